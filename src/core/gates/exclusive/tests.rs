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

fn run(node: &str, phase: &str) -> Value {
    json!({"metadata": {"name": format!("{node}-1"), "uid": "u-1"}, "spec": {"nodeName": node}, "status": {"phase": phase}})
}

fn unavailable_nodes() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("healthy", same, start, Pass, Passed, "0 other nodes are unavailable (limit 1)"),
        ("the target itself does not count", |w| { w.set(Nodes, &[node("worker1"), cordoned(not_ready(node("worker2"))), node("worker3")]); w.set(Maintenances, &[run("worker2", "Draining")]); }, start, Pass, Passed, "0 other nodes"),
        ("another one is not Ready", |w| w.set(Nodes, &[node("worker1"), node("worker2"), not_ready(node("worker3"))]), start, Block, TooManyUnavailable, "1 other node is unavailable, which reaches the limit of 1 (max_unavailable): worker3 is NotReady"),
        ("another one is cordoned by anyone, the lock is free", |w| w.set(Nodes, &[cordoned(node("worker1")), node("worker2"), node("worker3")]), start, Block, TooManyUnavailable, "worker1 is cordoned"),
        ("names the manager that cordoned it", |w| { let mut other = cordoned(node("worker1")); other["metadata"]["managedFields"] = json!([{ "manager": "kubectl-cordon", "fieldsV1": {"f:spec": {"f:unschedulable": {}}} }]); w.set(Nodes, &[other, node("worker2"), node("worker3")]); }, start, Block, TooManyUnavailable, "worker1 is cordoned by kubectl-cordon"),
        ("cordoned by the taint only", |w| { let mut other = node("worker1"); other["spec"]["taints"] = json!([{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}]); w.set(Nodes, &[other, node("worker2"), node("worker3")]); }, start, Block, TooManyUnavailable, "worker1 is cordoned"),
        ("about to be deleted by the cluster autoscaler", |w| { let mut other = node("worker1"); other["spec"]["taints"] = json!([{"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}]); w.set(Nodes, &[other, node("worker2"), node("worker3")]); }, start, Block, TooManyUnavailable, "worker1 is about to be deleted"),
        ("other taints are ignored", |w| { let mut other = node("worker1"); other["spec"]["taints"] = json!([{"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}]); w.set(Nodes, &[other, node("worker2"), node("worker3")]); }, start, Pass, Passed, "0 other nodes"),
        ("in flight", |w| w.set(Maintenances, &[run("worker3", "Settling")]), start, Block, TooManyUnavailable, "worker3 is under maintenance (Maintenance worker3-1, Settling)"),
        ("held is in flight", |w| w.set(Maintenances, &[run("worker3", "Held")]), start, Block, TooManyUnavailable, "(Maintenance worker3-1, Held)"),
        ("a phase of a later version is in flight", |w| w.set(Maintenances, &[run("worker3", "Blessing")]), start, Block, TooManyUnavailable, "(Maintenance worker3-1, Blessing)"),
        ("pending and ended ones are not", |w| w.set(Maintenances, &[json!({"metadata": {"name": "a"}, "spec": {"nodeName": "worker1"}}), run("worker3", "Pending"), run("worker3", "Succeeded"), run("worker3", "Failed"), run("worker1", "Cancelled")]), start, Pass, Passed, "0 other nodes"),
        ("in flight on a node that is gone, ignored or not", |w| w.set(Maintenances, &[run("gone", "Returning")]), |c| c.settings.limits.ignore_nodes = vec!["gone".into()], Block, TooManyUnavailable, "gone is under maintenance"),
        ("one node counts once", |w| { w.set(Nodes, &[worker("worker1"), worker("worker2"), cordoned(not_ready(worker("worker3")))]); w.set(Maintenances, &[run("worker3", "Draining")]); lock(w, r#"{"maxOwners":2,"locks":[]}"#); }, limit_of_two, Pass, Passed, "1 other node is unavailable (limit 2)"),
        ("two of two", |w| w.set(Nodes, &[cordoned(worker("worker1")), worker("worker2"), not_ready(worker("worker3"))]), limit_of_two, Block, TooManyUnavailable, "2 other nodes are unavailable, which reaches the limit of 2 (max_unavailable): worker1 is cordoned; worker3 is NotReady"),
        ("an ignored worker does not count, for any reason", |w| { w.set(Nodes, &[node("worker1"), node("worker2"), cordoned(not_ready(worker("worker3")))]); w.set(Maintenances, &[run("worker3", "Held")]); }, |c| c.settings.limits.ignore_nodes = vec!["worker3".into()], Pass, Passed, "0 other nodes"),
        ("an ignored control-plane node counts", |w| w.set(Nodes, &[node("worker1"), node("worker2"), cordoned(node("worker3"))]), |c| c.settings.limits.ignore_nodes = vec!["worker3".into()], Block, TooManyUnavailable, "worker3 is cordoned"),
        ("an etcd member is a server", |w| w.set(Nodes, &[node("worker1"), node("worker2"), not_ready(worker("worker3"))]), |c| { c.settings.limits.max_unavailable = 5; c.settings.control_plane.etcd_members = vec!["worker3".into()]; }, Block, TooManyUnavailable, "must be available: worker3 is NotReady"),
        ("a second server, whatever the limit", |w| w.set(Nodes, &[node("worker1"), node("worker2"), not_ready(node("worker3"))]), |c| c.settings.limits.max_unavailable = 5, Block, TooManyUnavailable, "worker2 is a control-plane node, so all other control-plane nodes must be available: worker3 is NotReady"),
        ("a limit of 0", same, |c| c.settings.limits.max_unavailable = 0, Block, TooManyUnavailable, "0 other nodes are unavailable, which reaches the limit of 0 (max_unavailable)"),
    ];
    Table::new(world, rows)
}

fn lock(world: &mut World, text: &str) {
    world.set(DaemonSets, &[kured(Some(text))]);
}

fn limit_of_two(case: &mut Case) {
    case.settings.limits.max_unavailable = 2;
}

fn kureds_lock() -> Table {
    fn beside(world: &mut World, text: &str) {
        world.set(Nodes, &NODES.map(worker));
        world.set(Maintenances, &[run("worker3", "Returning")]);
        lock(world, text);
    }
    fn entry() -> Value {
        json!({"nodeID": "worker3", "metadata": {"unschedulable": false}, "created": ago(9), "TTL": 0})
    }
    const RUN_LOCK: &str = r#"{"nodeID":"maint:worker3","maint":{"maintenance":"u-1"}}"#;
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("this run's entry", |w| lock(w, RUN_LOCK), |c| c.run = Some(RunContext { maintenance_uid: "u-1".into(), ..Default::default() }), Pass, Passed, "no other holder"),
        ("the entry of a deleted Maintenance", |w| lock(w, RUN_LOCK), start, Block, KuredLockHeldByMaint, "a deleted Maintenance holds kured's lock"),
        ("kured dropped the entry's owner", |w| lock(w, r#"{"maxOwners":2,"locks":[{"nodeID":"maint:worker3"}]}"#), start, Block, KuredLockHeldByMaint, "a maint run holds kured's lock"),
        ("single: the entry of a concurrent run", |w| beside(w, RUN_LOCK), limit_of_two, Block, KuredLockHeldByMaint, "Maintenance worker3-1 (node worker3, Returning) holds"),
        ("multi: the entry of a concurrent run", |w| beside(w, &format!(r#"{{"maxOwners":2,"locks":[{RUN_LOCK}]}}"#)), limit_of_two, Pass, Passed, "1 other node"),
        ("multi: kured's slot for a concurrent run", |w| beside(w, r#"{"maxOwners":2,"locks":[{"nodeID":"worker3"}]}"#), limit_of_two, Pass, Passed, "1 other node is unavailable (limit 2)"),
        ("single: it has no second slot", |w| beside(w, r#"{"nodeID":"worker3"}"#), limit_of_two, Block, KuredLockHeld, "node worker3 holds kured's lock"),
        ("held by another node", |w| lock(w, &format!(r#"{{"nodeID":"worker1","created":"{}","TTL":0}}"#, ago(600))), start, Block, KuredLockHeld, "node worker1 holds kured's lock on DaemonSet kube-system/kured, since 2026-11-30T00:50:00Z"),
        ("expired, and the node is still there", |w| lock(w, &format!(r#"{{"nodeID":"worker1","created":"{}","TTL":1000000000}}"#, ago(600))), start, Block, KuredLockHeld, "(TTL expired, but the node may still be down)"),
        ("held by the target", |w| lock(w, r#"{"nodeID":"worker2"}"#), start, Pass, Passed, "no other holder"),
        ("kured#478: held by a node that is gone", |w| lock(w, &format!(r#"{{"nodeID":"old","created":"{}","TTL":0}}"#, ago(600))), start, Warn, KuredLockHeld, "kured's lock on DaemonSet kube-system/kured is held by old, since 2026-11-30T00:50:00Z, but that node does not exist"),
        ("held by a node whose object cannot be read: it exists", |w| { let mut odd = node("worker1"); odd["status"]["nodeInfo"]["bootID"] = Value::Null; w.set(Nodes, &[odd, node("worker2"), node("worker3")]); lock(w, r#"{"nodeID":"worker1"}"#); }, start, Block, KuredLockHeld, "node worker1 holds kured's lock"),
        ("held by hand", |w| lock(w, r#"{"nodeID":"manual"}"#), start, Block, KuredLockHeld, "kured's lock on DaemonSet kube-system/kured is held manually (nodeID `manual`), no timestamp"),
        ("released, multi", |w| lock(w, r#"{"maxOwners":2,"locks":[]}"#), start, Pass, Passed, "no other holder"),
        ("multi: the target and another one", |w| lock(w, r#"{"maxOwners":2,"locks":[{"nodeID":"worker2"},{"nodeID":"worker3"}]}"#), start, Block, KuredLockHeld, "node worker3 holds kured's lock"),
        ("multi: another one", |w| lock(w, &json!({"maxOwners": 2, "locks": [entry()]}).to_string()), start, Block, KuredLockHeld, "node worker3 holds"),
        ("single: a complete entry", |w| lock(w, &entry().to_string()), start, Block, KuredLockHeld, "node worker3 holds"),
        ("multi: the target twice", |w| lock(w, r#"{"maxOwners":2,"locks":[{"nodeID":"worker2"},{"nodeID":"worker2"}]}"#), start, Pass, Passed, "no other holder"),
        ("garbage", |w| lock(w, "held by anna"), start, Unknown, KuredLockUnreadable, "kured's lock on DaemonSet kube-system/kured is not valid JSON"),
        ("the lock of a second kured", |w| { let mut second = kured(Some(r#"{"nodeID":"worker3"}"#)); second["metadata"]["name"] = json!("kured-gpu"); w.set(DaemonSets, &[kured(None), second]); }, start, Block, KuredLockHeld, "node worker3 holds kured's lock on DaemonSet kube-system/kured-gpu"),
        ("the annotation alone is only a request", |w| { let mut other = node("worker1"); other["metadata"]["annotations"] = json!({"weave.works/kured-reboot-in-progress": ago(60)}); w.set(Nodes, &[other, node("worker2"), node("worker3")]); }, start, Pass, Passed, "no other holder"),
    ];
    Table::new(world, rows)
}

fn unreadable_sources() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("Maintenances not queried, in a dump", same, |c| c.facts.maintenances = Observation::NotQueried, Pass, Passed, "0 other nodes"),
        ("Maintenances not queried in a run", same, |c| { c.moment = Handover; c.facts.maintenances = Observation::NotQueried; }, Unknown, NotAsked, "no data for maintenances: not queried"),
        ("nodes not queried", same, |c| c.facts.nodes = Observation::NotQueried, Unknown, NotAsked, "no data for nodes: not queried"),
        ("DaemonSets absent: built in, so the response is invalid", same, |c| c.facts.daemon_sets = Observation::Absent { at: now() }, Unknown, ObservationFailed, "the API server reports that daemon-sets do not exist, although the kind is built in"),
        ("no CRD, no runs", same, |c| c.facts.maintenances = Observation::Absent { at: now() }, Pass, Passed, "0"),
        ("a block wins over an unknown", |w| w.set(Nodes, &[node("worker1"), node("worker2"), cordoned(node("worker3"))]), |c| c.facts.daemon_sets = Observation::NotQueried, Block, TooManyUnavailable, "worker3 is cordoned; and 1 more"),
        ("a malformed node", |w| { let mut odd = node("worker3"); odd["spec"]["unschedulable"] = json!("false"); w.set(Nodes, &[node("worker1"), node("worker2"), odd]); }, start, Unknown, ObservationMalformed, "Node worker3: spec.unschedulable is a string, expected true or false"),
        ("stale", same, |c| c.now = now() + jiff::SignedDuration::from_secs(31), Unknown, ObservationStale, "data for nodes is stale: 31s old (limit 30s)"),
    ];
    Table::new(world, rows)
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

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![unavailable_nodes(), kureds_lock(), unreadable_sources()]
}
