//! The generated clusters.

use std::sync::Arc;

use jiff::Timestamp;
use maint_core::api::names;
use maint_core::config::{DrainSettings, MonitorSettings, Settings};
use serde_json::{Value, json};

use super::workload::{Disk, Pin, Workload};
use crate::apiserver::http::Inner;
use crate::cluster::needs::{self, MOVABLE_LABEL, Need};
use crate::cluster::{ACTION_NAMESPACE, fixture};
use crate::random::Random;
use crate::scenarios::{Plan, Simulation, TARGET, Transport, defaults, kured, scenario};

#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub(super) struct Site {
    pub seed: u64,
    pub nodes: usize,
    pub by_kured: bool,
    /// kured has the selector with which its drain evicts no pod.
    pub kured_leaves_pods: bool,
    /// Whether a run with the action pod is unattended. One with kured always is.
    pub is_unattended: bool,
    pub surges: bool,
    /// maint's pods tolerate the cordon, as the chart sets it for one node.
    pub single_node_values: bool,
    pub workloads: Vec<Workload>,
}

/// One digit, so that no name is the start of another.
pub(super) fn name_of(index: usize) -> String {
    format!("app{index:x}")
}

impl Site {
    pub(super) fn new(nodes: usize, by_kured: bool, workloads: &[Workload]) -> Self {
        Self {
            seed: 1,
            nodes,
            by_kured,
            kured_leaves_pods: false,
            is_unattended: false,
            surges: false,
            single_node_values: nodes == 1,
            workloads: workloads.to_vec(),
        }
    }

    pub(super) fn draw(seed: u64) -> Self {
        let random = &mut Random::new(seed.wrapping_mul(0x9e37_79b9) ^ 0x00d7_a119);
        let workloads: Vec<Workload> = (0..=random.below(3)).map(|_| Workload::draw(random)).collect();
        let nodes = usize::try_from(seed % 5).expect("few") + 1;
        Self {
            seed,
            kured_leaves_pods: seed.is_multiple_of(2),
            ..Self::new(nodes, random.one_of([true, false]), &workloads)
        }
    }

    /// A cluster whose applications can depend on their nodes, and whose user is asleep.
    pub(super) fn draw_home(seed: u64) -> Self {
        let random = &mut Random::new(seed.wrapping_mul(0x9e37_79b9) ^ 0x0040_3e51);
        let ports = 8000..random.one_of([8001, 8002, 8003, 8004]);
        let workloads: Vec<Workload> = ports.map(|port| Workload::draw_for_home(random, port)).collect();

        let site = Self::new(random.one_of([1, 2, 2, 3, 3, 3, 3, 4]), random.chance(500), &workloads);
        Self { seed, is_unattended: true, surges: random.chance(500), kured_leaves_pods: random.chance(600), ..site }
    }

    pub(super) const fn can_move(&self, workload: &Workload) -> bool {
        self.nodes > 1 && matches!(workload.pin, Pin::None | Pin::Preferred)
    }

    /// Without its selector, kured evicts every pod.
    pub(super) const fn is_drained_by_kured(&self) -> bool {
        self.by_kured && !self.kured_leaves_pods
    }

    /// A volume must detach before the reboot.
    pub(super) fn can_stay(&self, workload: &Workload) -> bool {
        workload.kind == "DaemonSet" || (!self.is_drained_by_kured() && workload.disk == Disk::None)
    }

    /// Whether the workload's pods are to go down with the target, as in a plain reboot.
    pub(super) fn keeps(&self, workload: &Workload) -> bool {
        let needs_node = workload.bound_by().is_some() || workload.has_node_address();
        let is_harmed = workload.has_state_in_pod() || (needs_node && self.can_move(workload));
        is_harmed && self.can_stay(workload) && !workload.accepts_move
    }

    /// The reason that blocks the run if the workload has a pod on the target that can neither move nor stay.
    pub(super) fn refusal(&self, workload: &Workload) -> Option<&'static str> {
        if self.can_stay(workload) || workload.accepts_move {
            return None;
        }
        if workload.has_state_in_pod() {
            return Some("EmptyDirDataLost");
        }
        let shared = (workload.disk == Disk::Shared && self.nodes > 2).then_some("ClaimShared");
        workload.bound_by().or(shared).filter(|_| self.can_move(workload))
    }

    pub(super) fn has_share(&self) -> bool {
        self.workloads.iter().any(|workload| workload.need == Need::Share)
    }

    fn drain_settings(&self) -> DrainSettings {
        let mut drain = DrainSettings::default();
        if self.workloads.iter().any(|workload| workload.accepts_move) {
            let rule = format!("name = 'moves', pods = '{MOVABLE_LABEL}', then = 'evict', surge = {}", self.surges);
            drain = Settings::parse(&format!("drain.rules = [{{ {rule} }}]"), "site").expect("a rule").drain;
        }
        if self.surges {
            drain.enable_surge();
        }
        drain
    }

    /// With two nodes the target is the worker, because two servers have no quorum to spare.
    fn add_nodes(&self, inner: &mut Inner, now: Timestamp) {
        let names = if self.nodes == 2 { &["n2", TARGET][..] } else { &[TARGET, "n2", "n3", "n4", "n5"][..self.nodes] };
        inner.servers.truncate(if self.nodes < 3 { 1 } else { 3 });
        for (index, name) in names.iter().enumerate() {
            let is_server = inner.servers.get_mut(index).map(|server| server.node = Some((*name).to_owned())).is_some();
            let (address, boot) = (format!("10.0.0.{}", index + 1), format!("boot-of-{name}"));
            inner.store.seed(fixture::node(name, &address, is_server, &boot, now), now);
        }
        defaults::mark_verified(inner, names, now);
    }

    fn objects(&self, now: Timestamp) -> Vec<Value> {
        let namespace = |name: &str| json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
        let dns = json!({"k8s-app": "kube-dns"});
        let mut objects = vec![namespace("maint"), namespace(ACTION_NAMESPACE), namespace(names::CANARY)];
        objects.extend(defaults::controllers(now).into_iter().filter(|controller| controller["kind"] == "Lease"));
        objects.extend(fixture::application("kube-system", "coredns", &dns, 2).into_iter().take(1));
        objects.push(json!({"apiVersion": "v1", "kind": "Service",
            "metadata": {"name": "kube-dns", "namespace": "kube-system", "labels": dns},
            "spec": {"selector": dns, "clusterIP": "10.43.0.10"}}));
        for (index, workload) in self.workloads.iter().enumerate() {
            objects.extend(workload.objects(&name_of(index)));
        }
        objects
    }

    pub(super) fn simulation(&self, with_maint: bool) -> Arc<Simulation> {
        let plan = Plan { seed: self.seed, ..Plan::default() };
        let (mut flags, _, mut settings) = kured::installation();
        if self.kured_leaves_pods {
            kured::leave_pods(&mut flags);
        }
        let daemon_set = kured::defaults::daemon_set(&flags);
        if !self.by_kured {
            settings = defaults::settings(&scenario::SUCCESS);
        }
        if self.by_kured || self.is_unattended {
            scenario::window(&mut settings, "01:30", "05:00");
        }
        settings.run.drain_timeout_seconds = 600;
        settings.drain = self.drain_settings();
        if self.has_share() {
            // The monitor examines the hosts between runs.
            (settings.monitor, settings.image) = (MonitorSettings::default(), Some("sim.invalid/maint:1".to_owned()));
        }
        if self.nodes == 1 {
            // The settings of `maint init`.
            (settings.coredns.min_replicas, settings.coredns.min_nodes) = (1, 1);
            (settings.run.allow_self, settings.control_plane.allow_quorum_loss) = (true, true);
        }

        let mut setup = plan.setup(settings, |inner, now| {
            fixture::register(&mut inner.store);
            self.add_nodes(inner, now);
            for object in self.objects(now).into_iter().chain(self.by_kured.then_some(daemon_set)) {
                inner.store.seed(object, now);
            }
            for index in (0..self.workloads.len()).filter(|index| self.workloads[*index].need == Need::ImportedImage) {
                needs::import_image(&mut inner.store, &name_of(index), TARGET);
            }
        });
        setup.replica_nodes = (self.nodes == 1).then_some([TARGET, TARGET]);
        setup.replicas_tolerate_cordon = self.single_node_values;
        setup.kured = (self.by_kured && with_maint).then_some((flags, &[TARGET][..]));
        Simulation::new(Transport::Typed, setup, &plan)
    }
}
