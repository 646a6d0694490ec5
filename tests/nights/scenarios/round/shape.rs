//! The fault-free parameters of a round: the cluster, maint's settings and the requests.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use maint_core::api::{Moment, Policy};
use maint_core::config::{MonitorSettings, Settings, WhenHealed};
use maint_core::gates::GATES;
use serde_json::{Value, json};

use crate::apiserver::ObjectKey;
use crate::apiserver::http::Inner;
use crate::cluster::fixture::{self, METRICS_SERVER};
use crate::cluster::longhorn::{self, Delays, DrainPolicy, Longhorn, Volume};
use crate::cluster::{self, World};
use crate::random::Random;
use crate::scenarios::{defaults, scenario};

/// Three servers, then the workers.
const NODES: [&str; 5] = ["n1", "n2", "n3", "n4", "n5"];
const SERVERS: usize = 3;
/// The database.
const DATABASE: &str = "db";

/// How maintenance is requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestMethod {
    /// By node annotation, unattended and for all nodes at once.
    Annotation,
    /// The same by `/var/run/reboot-required`, which is there from the start.
    File {
        /// The reboot does not remove it.
        survives: bool,
    },
    /// By a user, one reboot at a time.
    Reboot,
    /// By a user who restarts k3s on one node at a time.
    Restart,
}

/// The options of a database that change its drain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DatabaseSpec {
    /// `enablePDB`
    pub has_budgets: bool,
    /// Its anti-affinity is only preferred, so a drain can join its instances.
    pub may_share_nodes: bool,
}

/// A cluster and the maintenance requested in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shape {
    /// Three to five nodes.
    pub nodes: &'static [&'static str],
    /// The nodes to maintain.
    pub requested: Vec<&'static str>,
    /// How they are requested.
    pub method: RequestMethod,
    /// The replica count of each volume. One pod uses each volume.
    pub volumes: Vec<usize>,
    /// Longhorn's settings.
    pub longhorn: longhorn::Settings,
    /// Instances of the database; 0 where CloudNativePG is not installed.
    pub instances: usize,
    /// How the database is set up.
    pub database: DatabaseSpec,
    /// How long a node is down. The shortest reboot ends before it is noticed.
    pub reboot: Duration,
    /// Each start of a server sets CoreDNS to one replica.
    pub resets_coredns: bool,
    /// What a Held run does when its node becomes healthy.
    pub when_healed: WhenHealed,
    /// Whether every gate is set to `require` and alerts are checked at every moment.
    pub strict: bool,
}

impl Shape {
    /// The most constrained cluster that must still succeed. Each of three nodes has a replica of every volume and a
    /// database instance, so nothing can move or recover while a node is cordoned.
    pub fn tight() -> Self {
        Self {
            nodes: &NODES[..SERVERS],
            requested: NODES[..SERVERS].to_vec(),
            method: RequestMethod::Annotation,
            volumes: vec![3; 3],
            longhorn: longhorn::Settings::default(),
            instances: 3,
            database: DatabaseSpec { has_budgets: true, may_share_nodes: false },
            reboot: Duration::from_secs(90),
            resets_coredns: false,
            when_healed: WhenHealed::Finish,
            strict: true,
        }
    }

    /// A random shape in which every request can succeed.
    pub fn random(random: &mut Random) -> Self {
        let nodes = &NODES[..random.one_of([3, 3, 3, 4, 5])];
        let (first, count) = (random.one_of([0, 1, 2, 3, 4]), random.one_of([1, 1, 2, 2, 3]));
        let volumes: Vec<usize> = (0..random.one_of([1, 2, 3])).map(|_| random.one_of([2, 3])).collect();
        let has_room = volumes.iter().all(|replicas| *replicas < nodes.len());
        let moving = if has_room { DrainPolicy::BlockForEviction } else { DrainPolicy::BlockForEvictionIfLast };
        let mut shape = Self {
            nodes,
            requested: nodes.iter().cycle().skip(first).take(count).copied().collect(),
            method: random.one_of([
                RequestMethod::Annotation,
                RequestMethod::Annotation,
                RequestMethod::Reboot,
                RequestMethod::Reboot,
                RequestMethod::Restart,
            ]),
            volumes,
            longhorn: longhorn::Settings {
                policy: random.one_of([
                    DrainPolicy::BlockIfLast,
                    DrainPolicy::AllowIfStopped,
                    DrainPolicy::AlwaysAllow,
                    moving,
                ]),
                replenishment: SignedDuration::from_secs(random.one_of([30, 600, 600])),
                rebuild_step: random.one_of([10, 25, 50]),
                ..longhorn::Settings::default()
            },
            instances: random.one_of([0, 2, 3, 3]),
            database: DatabaseSpec { has_budgets: first % 2 == 0, may_share_nodes: count > 1 && first < 3 },
            reboot: Duration::from_secs(random.one_of([5, 20, 20, 70])),
            resets_coredns: random.chance(250),
            when_healed: random.one_of([WhenHealed::Finish, WhenHealed::Wait]),
            strict: random.chance(500),
        };
        // Another random value would change the faults of every seed.
        if shape.longhorn.rebuild_step == 50 {
            shape.longhorn.delays = Delays::MEASURED;
        }
        shape
    }

    /// maint's settings, with a window that outlasts the simulation.
    pub(super) fn settings(&self) -> Settings {
        let mut settings = defaults::settings(&scenario::SUCCESS);
        scenario::window(&mut settings, "01:00", "08:00");
        settings.monitor =
            MonitorSettings { post_check_timeout_seconds: 180, sweep_seconds: 120, ..MonitorSettings::default() };
        settings.max_nodes_per_window = 5;
        if matches!(self.method, RequestMethod::File { .. }) {
            (settings.requests.reboot_required, settings.image) = (true, Some("sim.invalid/maint:1".to_owned()));
        }
        settings.run.when_healed = self.when_healed;
        settings.run.drain_timeout_seconds = 180;
        settings.run.handover_timeout_seconds = 120;
        settings.run.return_timeout_seconds = 120;
        settings.run.settle_timeout_seconds = 240;
        if self.strict {
            settings.gates.extend(GATES.iter().map(|gate| (gate.id, Policy::Require)));
            settings.alerts.alertmanager = "http://alertmanager.monitoring:9093".to_owned();
            settings.alerts.moments = vec![Moment::Start, Moment::Handover, Moment::Verify, Moment::Settle];
        }
        settings
    }

    /// Creates the initial objects.
    pub(super) fn prepare(&self, inner: &mut Inner, seed: u64, now: Timestamp) {
        fixture::three_servers(inner, seed, now);
        fixture::register_longhorn(&mut inner.store, now);
        if self.instances > 0 {
            fixture::database(&mut inner.store, DATABASE, self.instances, now);
            inner.store.edit(&ObjectKey::new("postgresql.cnpg.io", "clusters", "default", DATABASE), |cluster| {
                cluster["spec"]["enablePDB"] = json!(self.database.has_budgets);
                if self.database.may_share_nodes {
                    cluster["spec"]["affinity"] = json!({});
                }
            });
        }
        let (mut objects, mut random) = (defaults::controllers(now).to_vec(), Random::new(!seed));
        for (index, name) in self.nodes.iter().enumerate().skip(SERVERS) {
            objects.push(fixture::node(name, &format!("10.0.0.{}", index + 1), false, &random.uuid(), now));
        }
        // One replica and no budget, as in k3s.
        let metrics = fixture::application("kube-system", METRICS_SERVER, &json!({"k8s-app": METRICS_SERVER}), 1);
        objects.extend(metrics.into_iter().take(1));
        let volumes = || (0..self.volumes.len()).map(|index| format!("data{index}"));
        objects.extend(volumes().map(|volume| user_of(&volume)));
        objects.extend(volumes().flat_map(|volume| fixture::bound_claim("default", &volume, &format!("pv-{volume}"))));
        for object in objects {
            inner.store.seed(object, now);
        }

        let RequestMethod::File { survives } = self.method else { return };
        let nodes = self.requested.iter().filter_map(|node| inner.store.object(&ObjectKey::node(node)));
        for file in nodes.map(|node| cluster::reboot_file(node, survives)).collect::<Vec<_>>() {
            inner.store.seed(file, now);
        }
    }

    /// Creates the controllers, including Longhorn.
    pub(super) fn world(&self, inner: &Inner, seed: u64, now: Timestamp) -> World {
        let volumes = self.volumes.iter().enumerate().map(|(index, replicas)| {
            let nodes: Vec<&str> = self.nodes.iter().cycle().skip(index).take(*replicas).copied().collect();
            (format!("data{index}"), Volume::on(&nodes, now))
        });
        let longhorn = Longhorn::new(self.longhorn, volumes.collect());
        let timing = cluster::Settings {
            reboot: self.reboot,
            resets_coredns: self.resets_coredns,
            updates_kubelets: true,
            ..defaults::timing()
        };
        let mut world = World::new(!seed.rotate_left(17), timing, &inner.store, now);
        world.install(longhorn, now);
        world
    }
}

/// A single-pod StatefulSet that uses the volume.
pub(crate) fn user_of(volume: &str) -> Value {
    let labels = json!({"app": volume});
    json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": volume, "namespace": "default"},
        "spec": {"replicas": 1, "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels},
            "spec": {"containers": [{"name": "main", "image": "store"}],
                "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": volume}}]}}}})
}
