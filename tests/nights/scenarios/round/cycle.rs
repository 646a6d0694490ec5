//! Power cycles after `maint shutdown`, in the cluster of a round. The replicas run in that cluster, and go off with it.
//!
//! A [`Shape`] describes the cluster and what goes wrong, and `user` switches the nodes off and on. Afterward the
//! applications must return without a command, unless a rollout has replaced one. The cluster must be healthy, and
//! every boot must be verified.

mod user;

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use maint_core::config::Settings;
use serde_json::json;

use super::{RequestMethod, RoundEnd, RoundResult, WARM_UP, duty, let_replicas_thaw};
use crate::apiserver::ObjectKey;
use crate::apiserver::http::Inner;
use crate::cluster::{DATA_DISK, NODE_SERVICE, fixture};
use crate::faults::FaultKind;
use crate::random::Random;
use crate::scenarios::{Plan, Simulation, Transport, inject, kured};

/// A power cycle that has not finished by then has failed.
const LIMIT: Duration = Duration::from_hours(2);
/// The node in `ignore_nodes`.
const IGNORED: &str = "n9";
/// The application with a host path.
const PHOTOS: &str = "photos";

/// A cluster, and what happens to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shape {
    cluster: super::Shape,
    /// Whether only `n1` is a server.
    has_one_server: bool,
    /// Whether kured is installed. It then performs the run, if there is one.
    has_kured: bool,
    /// Whether an ignored node is on, if there is one. The user never switches it.
    is_ignored_node_on: Option<bool>,
    /// The phase that a run has reached when the shutdown begins.
    run: Option<&'static str>,
    faults: BTreeSet<FaultKind>,
}

impl Shape {
    /// A random cluster with these faults.
    pub fn random(random: &mut Random, faults: BTreeSet<FaultKind>) -> Self {
        let cluster = super::Shape {
            requested: Vec::new(),
            method: RequestMethod::Reboot,
            volumes: vec![random.one_of([2, 3]); random.one_of([1, 2])],
            instances: random.one_of([0, 3]),
            reboot: Duration::from_secs(random.one_of([20, 70])),
            strict: false,
            ..super::Shape::tight()
        };
        Self {
            cluster,
            has_one_server: random.chance(500),
            has_kured: random.chance(400),
            is_ignored_node_on: random.one_of([None, None, Some(false), Some(true)]),
            run: random.chance(500).then_some(random.one_of([
                "Draining",
                "Acting",
                "Returning",
                "Verifying",
                "Settling",
            ])),
            faults,
        }
    }

    fn settings(&self) -> Settings {
        let mut settings = self.cluster.settings();
        settings.image = Some("sim.invalid/maint:1".to_owned());
        settings.control_plane.allow_quorum_loss = self.has_one_server;
        settings.limits.ignore_nodes.extend(self.is_ignored_node_on.map(|_| IGNORED.to_owned()));
        // kured asks once a minute.
        settings.run.handover_timeout_seconds = 240;
        settings
    }

    fn prepare(&self, inner: &mut Inner, seed: u64, now: Timestamp) {
        self.cluster.prepare(inner, seed, now);
        let mut objects = Vec::new();
        if self.has_one_server {
            inner.servers.truncate(1);
            for (name, address) in [("n2", "10.0.0.2"), ("n3", "10.0.0.3")] {
                inner.store.remove(&ObjectKey::node(name));
                objects.push(fixture::node(name, address, false, &format!("boot-of-{name}"), now));
            }
        }
        if self.is_ignored_node_on.is_some() {
            let mut node = fixture::node(IGNORED, "10.0.0.9", false, "boot-of-n9", now);
            node["spec"]["taints"] = json!([{"key": "dedicated", "effect": "NoSchedule"}]);
            objects.push(node);
        }

        let mut manager = fixture::daemon_set("longhorn-manager");
        manager["metadata"]["namespace"] = json!(fixture::LONGHORN_NAMESPACE);
        let mut photos = fixture::application("default", PHOTOS, &json!({"app": PHOTOS}), 1).swap_remove(0);
        let pod = &mut photos["spec"]["template"]["spec"];
        pod["volumes"] = json!([{"name": "data", "hostPath": {"path": format!("{DATA_DISK}/{PHOTOS}")}}]);
        pod["containers"][0]["volumeMounts"] = json!([{"name": "data", "mountPath": "/photos"}]);

        for object in objects.into_iter().chain([fixture::daemon_set(NODE_SERVICE), manager, photos]) {
            inner.store.seed(object, now);
        }
    }

    /// The shape, the runs, the faults and the notifications, as text.
    pub fn details(&self, result: &RoundResult) -> String {
        let sent =
            result.history.truth.attempts.iter().map(|sent| format!("{:.0} notified: {}", sent.at, sent.headline));
        [format!("{self:?}"), result.details()].into_iter().chain(sent).collect::<Vec<_>>().join("\n")
    }
}

/// Runs one power cycle. Needs a single-threaded runtime with paused time.
pub async fn simulate(transport: Transport, shape: &Shape, plan: &Plan) -> RoundResult {
    let (flags, daemon_set, _) = kured::installation();
    let mut setup = plan.setup(shape.settings(), |inner, now| {
        shape.prepare(inner, plan.seed, now);
        if shape.has_kured {
            inner.store.seed(daemon_set, now);
        }
    });
    setup.world = Box::new(|inner, now| shape.cluster.world(inner, plan.seed, now));
    setup.replica_nodes = Some(["n2", "n1"]);
    setup.kured = shape.has_kured.then_some((flags, &[][..]));
    (setup.timing.warm_up, setup.timing.limit) = (WARM_UP, LIMIT);

    let sim = Simulation::new(transport, setup, plan);
    let script = async {
        let mut user = user::User::new(&sim, shape);
        user.prepare().await;
        tokio::select! {
            biased;
            () = Box::pin(inject::run(&sim)) => {}
            () = Box::pin(user.power_cycle()) => {}
        }

        sim.cluster.lock().faults.heal();
        duty::OnCall::start(&sim, &shape.cluster).recover().await;
        let_replicas_thaw(&sim).await;
    };
    Box::pin(sim.run(script, |history| RoundEnd::of(&sim, &shape.cluster, history))).await
}
