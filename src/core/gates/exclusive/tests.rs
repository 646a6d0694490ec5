//! Tests for gate `exclusive`.

use super::GATE;
use crate::gates::testing::prelude::*;

fn world() -> World {
    let mut world = World::healthy();
    world.set(DaemonSets, &[kured(None)]);
    world
}

fn kured(lock: Option<&str>) -> Value {
    let mut document = json!({
        "metadata": {"name": "kured", "namespace": "kube-system", "annotations": {}},
        "spec": {"template": {"spec": {"containers": [{"image": "ghcr.io/kubereboot/kured:1.23.0"}]}}},
        "status": {"desiredNumberScheduled": 3, "numberReady": 3},
    });
    if let Some(lock) = lock {
        document["metadata"]["annotations"]["weave.works/kured-node-lock"] = json!(lock);
        if lock.contains("maxOwners") {
            document["spec"]["template"]["spec"]["containers"][0]["args"] = json!(["--concurrency=2"]);
        }
    }
    document
}

fn cordoned(mut document: Value) -> Value {
    document["spec"]["unschedulable"] = json!(true);
    document
}

fn not_ready(mut document: Value) -> Value {
    document["status"]["conditions"][0]["status"] = json!("Unknown");
    document["status"]["conditions"][0]["reason"] = json!("NodeStatusUnknown");
    document
}

#[test]
fn evidence_has_one_entry_per_node() {
    let mut case = world().case();
    case.settings.limits.max_unavailable = 2;
    case.facts.nodes =
        valid(&NODES.map(|name| if name == "worker2" { node(name) } else { cordoned(not_ready(node(name))) }));
    let finding = case.evaluate(&GATE);
    let shown: Vec<_> =
        finding.evidence.iter().map(|evidence| (evidence.object.as_str(), evidence.value.as_str())).collect();
    assert_eq!(shown, [("Node worker1", "NotReady, cordoned"), ("Node worker3", "NotReady, cordoned")]);
    assert_eq!(finding.since.map(|since| since.to_string()).as_deref(), Some(ago(86_400).as_str()));
}

#[test]
fn counts_nodes_that_something_else_is_taking() {
    let tainted = |key: &str| ("spec", "taints", json!([{"key": key, "effect": "NoSchedule"}]));
    let rows = [
        (tainted("karpenter.sh/disrupted"), "worker1 is about to be deleted"),
        (("metadata", "deletionTimestamp", json!(ago(40))), "worker1 is being deleted"),
        (tainted("node.kubernetes.io/out-of-service"), "worker1 is shutting down"),
        (tainted("node.cloudprovider.kubernetes.io/shutdown"), "worker1 is shutting down"),
        (tainted("DeletionCandidateOfClusterAutoscaler"), "0 other nodes"),
        (tainted("node.cluster.x-k8s.io/outdated-revision"), "0 other nodes"),
    ];
    for ((part, field, value), message) in rows {
        let (mut case, mut nodes) = (world().case(), NODES.map(worker));
        nodes[0][part][field] = value;
        case.facts.nodes = valid(&nodes);
        let finding = case.evaluate(&GATE);
        assert!(finding.message.contains(message), "{finding:?}");
        assert_eq!(finding.blocks(), message.starts_with("worker1"), "{finding:?}");
    }
}
