//! A scenario in which two concurrent drains each have one of the last two Ready replicas of a workload.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::kured::maintenance_key;
use super::scenario::{SUCCESS, Scenario};
use super::{MAINTENANCE, Person, Simulation};
use crate::apiserver::http::Inner;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::cluster::fixture;
use crate::faults::{Chances, FaultKind};

/// The name of each run, and its node.
const RUNS: [(&str, &str); 2] = [(MAINTENANCE, "w1"), ("w2-too", "w2")];
/// The node whose replica fails.
const THIRD_NODE: &str = "n3";
/// Longer than maint may take to notice the failure.
const HALT_TIME: Duration = Duration::from_secs(60);

/// Two runs start while a workload has three Ready replicas. The third fails, and then both drains begin at once.
pub(super) const LAST_TWO_REPLICAS: Scenario = Scenario {
    name: "last-two-replicas",
    prepare,
    configure: |settings| settings.limits.max_unavailable = 2,
    script: |sim| Box::pin(script(sim)),
    boots: 0,
    ..SUCCESS
};

fn prepare(inner: &mut Inner, now: Timestamp) {
    for (index, (_, name)) in RUNS.into_iter().enumerate() {
        let mut node = fixture::node(name, &format!("10.0.1.{}", index + 1), false, name, now);
        // The workers share no other workload.
        node["spec"]["taints"] = json!([{"key": "batch", "effect": "NoSchedule"}]);
        inner.store.seed(node, now);
    }
    let (labels, containers) = (json!({"app": "portal"}), json!([{"name": "main", "image": "portal"}]));
    let set = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet",
        "metadata": {"name": "portal", "namespace": "default", "uid": "portal"},
        "spec": {"replicas": 3, "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": containers}}}});
    inner.store.seed(set, now);
    let owner =
        json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "portal", "uid": "portal", "controller": true});
    for node in RUNS.into_iter().map(|(_, node)| node).chain([THIRD_NODE]) {
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "status": {"phase": "Pending"},
            "metadata": {"name": format!("portal-{node}"), "namespace": "default", "labels": labels, "ownerReferences": [owner]},
            "spec": {"nodeName": node, "containers": containers}});
        inner.store.seed(pod, now);
    }
}

async fn script(sim: &Simulation) {
    let person = Person::new(sim, "person");
    sim.cluster.lock().faults.on_evictions(Chances::from_weights([(FaultKind::EvictionDelay, 1000)]));
    for (name, node) in RUNS {
        person.request_reboot(name, node).await;
    }
    sim.until(|sim| both(sim, |run| object::text(run, "/status/phase") == "Cordoning")).await;
    // The end of the halt lets both runs continue at the same moment.
    person.set_halt(true).await;
    set_third_replica_ready(sim, "False");
    sleep(HALT_TIME).await;
    person.set_halt(false).await;
    sim.until(|sim| both(sim, |run| !object::text(run, "/status/committedAt").is_empty())).await;
    set_third_replica_ready(sim, "True");
    while !both(sim, |run| !object::has_finalizers(run)) {
        sleep(Duration::from_millis(250)).await;
    }
}

fn both(sim: &Simulation, condition: impl Fn(&Value) -> bool) -> bool {
    RUNS.iter().all(|(name, _)| sim.object(&maintenance_key(name)).is_some_and(|run| condition(&run)))
}

fn set_third_replica_ready(sim: &Simulation, status: &str) {
    let key = ObjectKey::pod("default", &format!("portal-{THIRD_NODE}"));
    sim.with(|_, inner, now| {
        inner.store.edit(&key, |pod| {
            object::set_condition(pod, "Ready", status, "", "", now);
        })
    });
}
