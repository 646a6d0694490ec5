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
    let rows: &[Row] = &[
        when("healthy").passes("0 other nodes are unavailable (limit 1)"),
        when("the target itself does not count")
            .cluster(|w| {
                w.set(Nodes, &[node("worker1"), cordoned(not_ready(node("worker2"))), node("worker3")]);
                w.set(Maintenances, &[run("worker2", "Draining")]);
            })
            .passes("0 other nodes"),
        when("another one is not Ready")
            .cluster(|w| w.set(Nodes, &[node("worker1"), node("worker2"), not_ready(node("worker3"))]))
            .blocks(
                TooManyUnavailable,
                "1 other node is unavailable, which reaches the limit of 1 (max_unavailable): worker3 is \
                 NotReady",
            ),
        when("another one is cordoned by anyone, the lock is free")
            .cluster(|w| w.set(Nodes, &[cordoned(node("worker1")), node("worker2"), node("worker3")]))
            .blocks(TooManyUnavailable, "worker1 is cordoned"),
        when("names the manager that cordoned it")
            .cluster(|w| {
                let mut other = cordoned(node("worker1"));
                other["metadata"]["managedFields"] =
                    json!([{ "manager": "kubectl-cordon", "fieldsV1": {"f:spec": {"f:unschedulable": {}}} }]);
                w.set(Nodes, &[other, node("worker2"), node("worker3")]);
            })
            .blocks(TooManyUnavailable, "worker1 is cordoned by kubectl-cordon"),
        when("cordoned by the taint only")
            .cluster(|w| {
                let mut other = node("worker1");
                other["spec"]["taints"] = json!([{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}]);
                w.set(Nodes, &[other, node("worker2"), node("worker3")]);
            })
            .blocks(TooManyUnavailable, "worker1 is cordoned"),
        when("about to be deleted by the cluster autoscaler")
            .cluster(|w| {
                let mut other = node("worker1");
                other["spec"]["taints"] = json!([{"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}]);
                w.set(Nodes, &[other, node("worker2"), node("worker3")]);
            })
            .blocks(TooManyUnavailable, "worker1 is about to be deleted"),
        when("other taints are ignored")
            .cluster(|w| {
                let mut other = node("worker1");
                other["spec"]["taints"] =
                    json!([{"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}]);
                w.set(Nodes, &[other, node("worker2"), node("worker3")]);
            })
            .passes("0 other nodes"),
        when("in flight")
            .cluster(|w| w.set(Maintenances, &[run("worker3", "Settling")]))
            .blocks(TooManyUnavailable, "worker3 is under maintenance (Maintenance worker3-1, Settling)"),
        when("held is in flight")
            .cluster(|w| w.set(Maintenances, &[run("worker3", "Held")]))
            .blocks(TooManyUnavailable, "(Maintenance worker3-1, Held)"),
        when("a phase of a later version is in flight")
            .cluster(|w| w.set(Maintenances, &[run("worker3", "Blessing")]))
            .blocks(TooManyUnavailable, "(Maintenance worker3-1, Blessing)"),
        when("pending and ended ones are not")
            .cluster(|w| {
                w.set(
                    Maintenances,
                    &[
                        json!({"metadata": {"name": "a"}, "spec": {"nodeName": "worker1"}}),
                        run("worker3", "Pending"),
                        run("worker3", "Succeeded"),
                        run("worker3", "Failed"),
                        run("worker1", "Cancelled"),
                    ],
                );
            })
            .passes("0 other nodes"),
        when("in flight on a node that is gone, ignored or not")
            .cluster(|w| w.set(Maintenances, &[run("gone", "Returning")]))
            .input(|c| c.settings.limits.ignore_nodes = vec!["gone".into()])
            .blocks(TooManyUnavailable, "gone is under maintenance"),
        when("one node counts once")
            .cluster(|w| {
                w.set(Nodes, &[worker("worker1"), worker("worker2"), cordoned(not_ready(worker("worker3")))]);
                w.set(Maintenances, &[run("worker3", "Draining")]);
                lock(w, r#"{"maxOwners":2,"locks":[]}"#);
            })
            .input(limit_of_two)
            .passes("1 other node is unavailable (limit 2)"),
        when("two of two")
            .cluster(|w| w.set(Nodes, &[cordoned(worker("worker1")), worker("worker2"), not_ready(worker("worker3"))]))
            .input(limit_of_two)
            .blocks(
                TooManyUnavailable,
                "2 other nodes are unavailable, which reaches the limit of 2 (max_unavailable): worker1 is \
                 cordoned; worker3 is NotReady",
            ),
        when("an ignored worker does not count, for any reason")
            .cluster(|w| {
                w.set(Nodes, &[node("worker1"), node("worker2"), cordoned(not_ready(worker("worker3")))]);
                w.set(Maintenances, &[run("worker3", "Held")]);
            })
            .input(|c| c.settings.limits.ignore_nodes = vec!["worker3".into()])
            .passes("0 other nodes"),
        when("an ignored control-plane node counts")
            .cluster(|w| w.set(Nodes, &[node("worker1"), node("worker2"), cordoned(node("worker3"))]))
            .input(|c| c.settings.limits.ignore_nodes = vec!["worker3".into()])
            .blocks(TooManyUnavailable, "worker3 is cordoned"),
        when("an etcd member is a server")
            .cluster(|w| w.set(Nodes, &[node("worker1"), node("worker2"), not_ready(worker("worker3"))]))
            .input(|c| {
                c.settings.limits.max_unavailable = 5;
                c.settings.control_plane.etcd_members = vec!["worker3".into()];
            })
            .blocks(TooManyUnavailable, "must be available: worker3 is NotReady"),
        when("a second server, whatever the limit")
            .cluster(|w| w.set(Nodes, &[node("worker1"), node("worker2"), not_ready(node("worker3"))]))
            .input(|c| c.settings.limits.max_unavailable = 5)
            .blocks(
                TooManyUnavailable,
                "worker2 is a control-plane node, so all other control-plane nodes must be available: \
                 worker3 is NotReady",
            ),
        when("a limit of 0").input(|c| c.settings.limits.max_unavailable = 0).blocks(
            TooManyUnavailable,
            "0 other nodes are unavailable, which reaches the limit of 0 (max_unavailable)",
        ),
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
    let rows: &[Row] = &[
        when("this run's entry")
            .cluster(|w| lock(w, RUN_LOCK))
            .input(|c| c.run = Some(RunContext { maintenance_uid: "u-1".into(), ..Default::default() }))
            .passes("no other holder"),
        when("the entry of a deleted Maintenance")
            .cluster(|w| lock(w, RUN_LOCK))
            .blocks(KuredLockHeldByMaint, "a deleted Maintenance holds kured's lock"),
        when("kured dropped the entry's owner")
            .cluster(|w| lock(w, r#"{"maxOwners":2,"locks":[{"nodeID":"maint:worker3"}]}"#))
            .blocks(KuredLockHeldByMaint, "a maint run holds kured's lock"),
        when("single: the entry of a concurrent run")
            .cluster(|w| beside(w, RUN_LOCK))
            .input(limit_of_two)
            .blocks(KuredLockHeldByMaint, "Maintenance worker3-1 (node worker3, Returning) holds"),
        when("multi: the entry of a concurrent run")
            .cluster(|w| beside(w, &format!(r#"{{"maxOwners":2,"locks":[{RUN_LOCK}]}}"#)))
            .input(limit_of_two)
            .passes("1 other node"),
        when("multi: kured's slot for a concurrent run")
            .cluster(|w| beside(w, r#"{"maxOwners":2,"locks":[{"nodeID":"worker3"}]}"#))
            .input(limit_of_two)
            .passes("1 other node is unavailable (limit 2)"),
        when("single: it has no second slot")
            .cluster(|w| beside(w, r#"{"nodeID":"worker3"}"#))
            .input(limit_of_two)
            .blocks(KuredLockHeld, "node worker3 holds kured's lock"),
        when("held by another node")
            .cluster(|w| lock(w, &format!(r#"{{"nodeID":"worker1","created":"{}","TTL":0}}"#, ago(600))))
            .blocks(
                KuredLockHeld,
                "node worker1 holds kured's lock on DaemonSet kube-system/kured, since 2026-11-30T00:50:00Z",
            ),
        when("expired, and the node is still there")
            .cluster(|w| lock(w, &format!(r#"{{"nodeID":"worker1","created":"{}","TTL":1000000000}}"#, ago(600))))
            .blocks(KuredLockHeld, "(TTL expired, but the node may still be down)"),
        when("held by the target").cluster(|w| lock(w, r#"{"nodeID":"worker2"}"#)).passes("no other holder"),
        when("kured#478: held by a node that is gone")
            .cluster(|w| lock(w, &format!(r#"{{"nodeID":"old","created":"{}","TTL":0}}"#, ago(600))))
            .warns(
                KuredLockHeld,
                "kured's lock on DaemonSet kube-system/kured is held by old, since 2026-11-30T00:50:00Z, but \
                 that node does not exist",
            ),
        when("held by a node whose object cannot be read: it exists")
            .cluster(|w| {
                let mut odd = node("worker1");
                odd["status"]["nodeInfo"]["bootID"] = Value::Null;
                w.set(Nodes, &[odd, node("worker2"), node("worker3")]);
                lock(w, r#"{"nodeID":"worker1"}"#);
            })
            .blocks(KuredLockHeld, "node worker1 holds kured's lock"),
        when("held by hand").cluster(|w| lock(w, r#"{"nodeID":"manual"}"#)).blocks(
            KuredLockHeld,
            "kured's lock on DaemonSet kube-system/kured is held manually (nodeID `manual`), no timestamp",
        ),
        when("released, multi").cluster(|w| lock(w, r#"{"maxOwners":2,"locks":[]}"#)).passes("no other holder"),
        when("multi: the target and another one")
            .cluster(|w| lock(w, r#"{"maxOwners":2,"locks":[{"nodeID":"worker2"},{"nodeID":"worker3"}]}"#))
            .blocks(KuredLockHeld, "node worker3 holds kured's lock"),
        when("multi: another one")
            .cluster(|w| lock(w, &json!({"maxOwners": 2, "locks": [entry()]}).to_string()))
            .blocks(KuredLockHeld, "node worker3 holds"),
        when("single: a complete entry")
            .cluster(|w| lock(w, &entry().to_string()))
            .blocks(KuredLockHeld, "node worker3 holds"),
        when("multi: the target twice")
            .cluster(|w| lock(w, r#"{"maxOwners":2,"locks":[{"nodeID":"worker2"},{"nodeID":"worker2"}]}"#))
            .passes("no other holder"),
        when("garbage")
            .cluster(|w| lock(w, "held by anna"))
            .is_unknown(KuredLockUnreadable, "kured's lock on DaemonSet kube-system/kured is not valid JSON"),
        when("the lock of a second kured")
            .cluster(|w| {
                let mut second = kured(Some(r#"{"nodeID":"worker3"}"#));
                second["metadata"]["name"] = json!("kured-gpu");
                w.set(DaemonSets, &[kured(None), second]);
            })
            .blocks(KuredLockHeld, "node worker3 holds kured's lock on DaemonSet kube-system/kured-gpu"),
        when("the annotation alone is only a request")
            .cluster(|w| {
                let mut other = node("worker1");
                other["metadata"]["annotations"] = json!({"weave.works/kured-reboot-in-progress": ago(60)});
                w.set(Nodes, &[other, node("worker2"), node("worker3")]);
            })
            .passes("no other holder"),
    ];
    Table::new(world, rows)
}

fn unreadable_sources() -> Table {
    let rows: &[Row] = &[
        when("Maintenances not queried, in a dump")
            .input(|c| c.facts.maintenances = Observation::NotQueried)
            .passes("0 other nodes"),
        when("Maintenances not queried in a run")
            .input(|c| {
                c.moment = Handover;
                c.facts.maintenances = Observation::NotQueried;
            })
            .is_unknown(NotAsked, "no data for maintenances: not queried"),
        when("nodes not queried")
            .input(|c| c.facts.nodes = Observation::NotQueried)
            .is_unknown(NotAsked, "no data for nodes: not queried"),
        when("DaemonSets absent: built in, so the response is invalid")
            .input(|c| c.facts.daemon_sets = Observation::Absent { at: now() })
            .is_unknown(
                ObservationFailed,
                "the API server reports that daemon-sets do not exist, although the kind is built in",
            ),
        when("no CRD, no runs").input(|c| c.facts.maintenances = Observation::Absent { at: now() }).passes("0"),
        when("a block wins over an unknown")
            .cluster(|w| w.set(Nodes, &[node("worker1"), node("worker2"), cordoned(node("worker3"))]))
            .input(|c| c.facts.daemon_sets = Observation::NotQueried)
            .blocks(TooManyUnavailable, "worker3 is cordoned; and 1 more"),
        when("a malformed node")
            .cluster(|w| {
                let mut odd = node("worker3");
                odd["spec"]["unschedulable"] = json!("false");
                w.set(Nodes, &[node("worker1"), node("worker2"), odd]);
            })
            .is_unknown(ObservationMalformed, "Node worker3: spec.unschedulable is a string, expected true or false"),
        when("stale")
            .input(|c| c.now = now() + jiff::SignedDuration::from_secs(31))
            .is_unknown(ObservationStale, "data for nodes is stale: 31s old (limit 30s)"),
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
