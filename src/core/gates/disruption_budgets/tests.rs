//! Tests for gate `disruption-budgets`.

use crate::gates::testing::prelude::*;

/// Two of three pods are on the node, and the budget allows one eviction at a time.
fn world() -> World {
    let mut world = World::healthy();
    *world.of(TargetPods) = vec![pod("web-a"), pod("web-b")];
    *world.of(PodDisruptionBudgets) = vec![budget("web", 2, 3, 3)];
    world
}

fn budgets() -> Table {
    let rows: &[Row] = &[
        ("one at a time", same, start, Pass, Passed, "worker2 has 2 pods to evict in 1 wave"),
        (
            "minAvailable equals the replica count",
            |w| w.of(PodDisruptionBudgets)[0] = budget("web", 3, 3, 3),
            start,
            Block,
            DisruptionBudgetPermanent,
            "budget shop/web: ",
        ),
        (
            "two on one pod",
            |w| {
                let mut second = budget("all", 1, 3, 3);
                second["spec"]["selector"] = json!({});
                w.of(PodDisruptionBudgets).push(second);
            },
            start,
            Block,
            DisruptionBudgetsOverlap,
            "shop/web-a has more than one budget (shop/web, shop/all)",
        ),
        (
            "a pod elsewhere is not Ready: for now",
            |w| w.of(PodDisruptionBudgets)[0] = budget("web", 2, 2, 3),
            start,
            Warn,
            DisruptionBudgetExhausted,
            "budget shop/web: ",
        ),
        (
            "without /scale",
            |w| {
                let candidate = &mut w.of(PodDisruptionBudgets)[0];
                candidate["status"]["disruptionsAllowed"] = json!(0);
                candidate["status"]["conditions"] = json!([{
                    "type": "DisruptionAllowed",
                    "status": "False",
                    "reason": "SyncFailed",
                    "message": "foos.example.com does not implement the scale subresource",
                }]);
            },
            start,
            Block,
            DisruptionBudgetPermanent,
            "scale subresource",
        ),
        (
            "a budget of another namespace",
            |w| {
                let mut other = budget("web", 3, 3, 3);
                other["metadata"]["namespace"] = json!("other");
                w.of(PodDisruptionBudgets)[0] = other;
            },
            start,
            Pass,
            Passed,
            "worker2 has 2 pods to evict",
        ),
        (
            "a permanent one over pods that stay",
            |w| {
                *w.of(TargetPods) = vec![daemon("agent-a", "agent")];
                *w.of(DaemonSets) = vec![daemon_set("agent")];
                w.of(PodDisruptionBudgets)[0] = budget("web", 3, 3, 3);
            },
            start,
            Pass,
            Passed,
            "worker2 has nothing to drain",
        ),
        (
            "a permanent one over pods of another node",
            |w| {
                for pod in w.of(TargetPods) {
                    pod["spec"]["nodeName"] = json!("worker1");
                }
                w.of(PodDisruptionBudgets)[0] = budget("web", 3, 3, 3);
            },
            start,
            Pass,
            Passed,
            "worker2 has nothing to drain",
        ),
        (
            "cordon-only",
            |w| w.of(PodDisruptionBudgets)[0] = budget("web", 3, 3, 3),
            |case| case.strategy = Strategy::CordonOnly,
            NotApplicable,
            Passed,
            "cordon-only evicts no pod",
        ),
        (
            "pods not queried",
            same,
            |case| case.facts.target_pods = Observation::NotQueried,
            Unknown,
            NotAsked,
            "no data for target-pods: not queried",
        ),
        (
            "a pod without its phase",
            |w| w.of(TargetPods)[0]["status"]["conditions"] = json!("odd"),
            start,
            Unknown,
            ObservationMalformed,
            "Pod shop/web-a",
        ),
    ];
    Table::new(world, rows)
}

fn edit_pods(world: &mut World, pointer: &str, value: &Value) {
    let (parent, key) = pointer.rsplit_once('/').expect("a pointer");
    for pod in world.of(TargetPods) {
        pod.pointer_mut(parent).expect("a parent")[key] = value.clone();
    }
}

/// Gives each pod a volume that only the node with the same index can mount.
fn local_volumes(world: &mut World, nodes: [&str; 2]) {
    for (name, node) in ["web-a", "web-b"].into_iter().zip(nodes) {
        world.named(TargetPods, name)["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": name}}]);
        let term = json!({"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["worker2", node]}]});
        world.of(PersistentVolumes).push(json!({"metadata": {"name": name}, "spec": {
            "claimRef": {"namespace": "shop", "name": name}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}}));
    }
}

fn pin(world: &mut World) {
    local_volumes(world, ["worker2"; 2]);
}

fn without_budget(world: &mut World) {
    world.of(PodDisruptionBudgets).clear();
    edit_pods(world, "/metadata/ownerReferences/0/kind", &json!("StatefulSet"));
}

/// A pod on another node.
fn other(world: &mut World, name: &str, app: &str, phase: &str) {
    let mut other = pod(name);
    other["metadata"]["labels"] = json!({"app": app});
    other["spec"]["nodeName"] = json!("worker1");
    if app != "web" {
        other["metadata"]["namespace"] = json!("operators");
    }
    if phase != "Running" {
        other["status"] = json!({"phase": phase});
    }
    world.of(OtherPods).push(other);
}

/// Only `web-a` is on the node, with this label and under this budget.
fn single(world: &mut World, (key, value): (&str, &str), budget: Value) {
    world.of(TargetPods).truncate(1);
    world.of(TargetPods)[0]["metadata"]["labels"][key] = json!(value);
    *world.of(PodDisruptionBudgets) = vec![budget];
}

fn terminating(world: &mut World, seconds: i64, phase: &str) {
    let pod = world.named(TargetPods, "web-a");
    pod["metadata"]["deletionTimestamp"] = json!(ago(seconds));
    pod["metadata"]["finalizers"] = json!(["example.org/report"]);
    pod["status"]["phase"] = json!(phase);
}

fn rook(world: &mut World, mut budget: Value) {
    edit_pods(world, "/metadata/labels", &json!({"app": "rook-ceph-osd", "rook_cluster": "shop"}));
    budget["spec"]["selector"] = json!({});
    *world.of(PodDisruptionBudgets) = vec![budget];
    pin(world);
}

fn zalando(world: &mut World, operator: &str, standby: &str) {
    single(world, ("spilo-role", "master"), budget("web", 1, 1, 1));
    other(world, "operator", "postgres-operator", operator);
    other(world, "web-c", "web", standby);
}

/// Leaves only its ReplicaSet to identify the operator's pod.
fn relabel(world: &mut World, replica_set: &str) {
    let metadata = &mut world.named(OtherPods, "operator")["metadata"];
    metadata["labels"] = json!({"pod-template-hash": "5c"});
    metadata["ownerReferences"][0]["name"] = json!(replica_set);
}

fn strimzi(world: &mut World) {
    single(world, ("strimzi.io/cluster", "kafka"), budget("web", 3, 3, 3));
    other(world, "operator", "strimzi-cluster-operator", "Running");
}

fn drains_that_cannot_finish() -> Table {
    use Reason::{DisruptionBudgetExhausted as Exhausted, DisruptionBudgetPermanent as Permanent};
    let rows: &[Row] = &[
        when("two local volumes")
            .cluster(pin)
            .blocks(Permanent, "allows 1 disruption, but 2 of its pods can run only on this node"),
        when("one local volume").cluster(|w| local_volumes(w, ["worker2", "worker3"])).passes(""),
        when("two local volumes and two disruptions")
            .cluster(|w| {
                pin(w);
                w.of(PodDisruptionBudgets)[0] = budget("web", 1, 3, 3);
            })
            .passes(""),
        when("unreadable volumes")
            .cluster(pin)
            .input(|case| case.facts.persistent_volumes = failed(FailureKind::Timeout))
            .is_unknown(ObservationFailed, "persistent-volumes"),
        when("a label of no other node")
            .cluster(|w| edit_pods(w, "/spec/nodeSelector", &json!({"gpu": "yes"})))
            .blocks(Permanent, "web-a, web-b"),
        when("an affinity to no other node")
            .cluster(|w| {
                edit_pods(
                    w,
                    "/spec/affinity",
                    &json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution":
            {"nodeSelectorTerms": [{"matchExpressions": [{"key": "gpu", "operator": "Exists"}]}]}}}),
                );
            })
            .blocks(Permanent, "web-a, web-b"),
        when("all other nodes are tainted")
            .cluster(|w| {
                for node in ["worker1", "worker3"] {
                    w.named(Nodes, node)["spec"]["taints"] = json!([{"key": "x", "effect": "NoSchedule"}]);
                }
            })
            .blocks(Permanent, "web-a, web-b"),
        when("a pinned StatefulSet")
            .cluster(|w| {
                pin(w);
                without_budget(w);
            })
            .blocks(StatefulSetPinned, "StatefulSet web-1"),
        when("a StatefulSet with one pinned pod")
            .cluster(|w| {
                local_volumes(w, ["worker2", "worker3"]);
                without_budget(w);
            })
            .passes(""),
        when("a StatefulSet on a single node")
            .cluster(|w| {
                without_budget(w);
                *w.of(Nodes) = vec![w.named(Nodes, "worker2").clone()];
            })
            .passes(""),
        when("a finished pod here")
            .cluster(|w| {
                w.named(TargetPods, "web-b")["status"] = json!({"phase": "Failed"});
                w.of(PodDisruptionBudgets)[0] = budget("web", 1, 1, 2);
            })
            .blocks(Permanent, "not counting 1 finished"),
        when("a finished pod elsewhere")
            .cluster(|w| {
                other(w, "old", "web", "Succeeded");
                w.of(PodDisruptionBudgets)[0] = budget("web", 2, 2, 3);
            })
            .blocks(Permanent, "not counting 1 finished"),
        when("a finished pod and a spare one")
            .cluster(|w| {
                other(w, "old", "web", "Failed");
                w.of(PodDisruptionBudgets)[0] = budget("web", 1, 2, 3);
            })
            .passes(""),
        when("a starting pod elsewhere")
            .cluster(|w| {
                other(w, "new", "web", "Pending");
                w.of(PodDisruptionBudgets)[0] = budget("web", 2, 2, 3);
            })
            .warns(Exhausted, ""),
        when("a failing pod elsewhere")
            .cluster(|w| {
                other(w, "new", "web", "Pending");
                w.named(OtherPods, "new")["metadata"]["creationTimestamp"] = json!(ago(600));
                w.of(PodDisruptionBudgets)[0] = budget("web", 2, 2, 3);
            })
            .blocks(Exhausted, "pod new is failing"),
        when("unreadable pods elsewhere")
            .cluster(|w| w.of(PodDisruptionBudgets)[0] = budget("web", 2, 2, 3))
            .input(|case| case.facts.other_pods = failed(FailureKind::Timeout))
            .is_unknown(ObservationFailed, "other-pods"),
        when("terminating").cluster(|w| terminating(w, 599, "Running")).passes(""),
        when("stuck")
            .cluster(|w| terminating(w, 600, "Running"))
            .blocks(PodStuckTerminating, "shop/web-a has been terminating for 10m (finalizers example.org/report)"),
        when("stuck and finished")
            .cluster(|w| terminating(w, 777_600, "Failed"))
            .warns(PodStuckTerminating, "shop/web-a"),
        when("stuck and finished, with kured")
            .cluster(|w| {
                terminating(w, 777_600, "Failed");
                w.of(DaemonSets).push(kured_daemon_set());
            })
            .blocks(PodStuckTerminating, "kured's drain"),
        when("stuck and finished, with a kured that drains nothing")
            .cluster(|w| {
                terminating(w, 777_600, "Failed");
                let mut kured = kured_daemon_set();
                kured["spec"]["template"]["spec"]["containers"][0]["args"] =
                    json!([crate::kured::drain_selector_argument()]);
                w.of(DaemonSets).push(kured);
            })
            .warns(PodStuckTerminating, "the drain ignores it"),
        when("Rook's blocking budget")
            .cluster(|w| rook(w, budget("osd-host", 2, 2, 2)))
            .blocks(RookBlocksDrain, "shop/osd-host"),
        when("an OSD is down elsewhere")
            .cluster(|w| rook(w, budget("osd", 5, 5, 6)))
            .blocks(RookBlocksDrain, "shop/osd"),
        when("two OSDs of a healthy Ceph")
            .cluster(|w| {
                rook(w, budget("osd", 5, 6, 6));
                other(w, "rook", "rook-ceph-operator", "Running");
            })
            .passes(""),
        when("two OSDs without Rook")
            .cluster(|w| rook(w, budget("osd", 5, 6, 6)))
            .blocks(OperatorCannotMovePod, "rook-ceph-operator has no pod"),
        when("a user's budget over a Rook pod")
            .cluster(|w| single(w, ("rook_cluster", "shop"), budget("web", 1, 1, 1)))
            .blocks(Permanent, ""),
        when("a Zalando leader").cluster(|w| zalando(w, "Running", "Running")).warns(Exhausted, "switches over"),
        when("without its operator")
            .cluster(|w| zalando(w, "Pending", "Running"))
            .blocks(OperatorCannotMovePod, "operators/operator is not Ready"),
        when("its operator has other labels")
            .cluster(|w| {
                zalando(w, "Running", "Running");
                relabel(w, "db-postgres-operator-5c");
            })
            .warns(Exhausted, "switches over"),
        when("only its web interface runs")
            .cluster(|w| {
                zalando(w, "Running", "Running");
                relabel(w, "postgres-operator-ui-5c");
            })
            .blocks(OperatorCannotMovePod, "has no pod"),
        when("without a standby")
            .cluster(|w| zalando(w, "Running", "Pending"))
            .blocks(OperatorCannotMovePod, "no Ready standby"),
        when("Strimzi")
            .cluster(|w| {
                strimzi(w);
                other(w, "cleaner", "strimzi-drain-cleaner", "Running");
            })
            .warns(Exhausted, ""),
        when("without Drain Cleaner")
            .cluster(strimzi)
            .blocks(OperatorCannotMovePod, "strimzi-drain-cleaner has no pod"),
    ];
    Table::new(world, rows)
}

#[test]
fn lists_other_pods_only_where_they_matter() {
    let related = |world: &mut World| super::related_pods(&world.case().facts).collect::<Vec<_>>();
    let mut world = world();
    assert_eq!(related(&mut world), []);
    zalando(&mut world, "Running", "Running");
    for (namespace, labels) in [("", "name=postgres-operator"), ("shop", "")] {
        assert!(related(&mut world).contains(&(namespace.to_owned(), labels.to_owned())), "{namespace} {labels}");
    }
}

fn last_ready_replica() -> Table {
    fn with(world: &mut World, phase: &str, age: i64) {
        world.of(PodDisruptionBudgets).clear();
        world.of(TargetPods).truncate(1);
        other(world, "web-c", "web", phase);
        world.named(OtherPods, "web-c")["metadata"]["creationTimestamp"] = json!(ago(age));
    }
    let rows: &[Row] = &[
        ("failing", |w| with(w, "Pending", 600), start, Block, LastReadyReplicaOnTarget, "web-c"),
        ("starting", |w| with(w, "Pending", 599), start, Pass, Passed, ""),
        ("Ready", |w| with(w, "Running", 600), start, Pass, Passed, ""),
    ];
    Table::new(world, rows)
}

#[test]
fn lists_the_other_replicas_of_a_pod_without_a_budget() {
    let mut world = world();
    world.of(PodDisruptionBudgets).clear();
    let mut case = world.case();
    case.settings.workloads.set_large_above(0);
    let found = crate::gates::follow_up::selections(OtherPods, &case.facts, &case.settings);
    assert_eq!(found, [("shop".to_owned(), String::new())]);
}

#[test]
fn a_large_cluster_lists_other_replicas_only_if_one_is_not_ready() {
    for (max_nodes, ready, is_listed) in [(0, 2, false), (0, 1, true), (50, 2, true)] {
        let mut world = world();
        world.of(PodDisruptionBudgets).clear();
        // The pods of several nodes, as in a check without a target.
        world.of(TargetPods)[0]["spec"]["nodeName"] = json!("worker3");
        *world.of(ReplicaSets) = vec![json!({"metadata": {"name": "web-1", "namespace": "shop", "uid": "uid-web-1"},
            "spec": {"replicas": 2}, "status": {"readyReplicas": ready}})];
        let mut case = world.case();
        case.settings.workloads.set_large_above(max_nodes);
        let found = crate::gates::follow_up::selections(OtherPods, &case.facts, &case.settings);
        assert_eq!(!found.is_empty(), is_listed, "{max_nodes} nodes, {ready} Ready");
    }
}

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![budgets(), drains_that_cannot_finish(), last_ready_replica()]
}

#[test]
fn a_failing_pod_on_the_target_blocks_if_its_budget_keeps_it() {
    // The seconds since it was Ready, its restarts, and the budget's desired, healthy and expected pods.
    let rows = [
        ("a single replica", 600, 0, (0, 0, 1), "IfHealthyBudget", Block),
        ("Ready after each restart", 60, 9, (0, 0, 1), "IfHealthyBudget", Block),
        ("it may still recover", 60, 0, (0, 0, 1), "IfHealthyBudget", Warn),
        ("the policy lets it go", 600, 9, (0, 0, 1), "AlwaysAllow", Pass),
        ("the budget is met", 600, 9, (1, 1, 2), "IfHealthyBudget", Pass),
        ("another pod is starting", 600, 9, (1, 0, 2), "IfHealthyBudget", Warn),
    ];
    for (name, seconds, restarts, (desired, healthy, expected), policy, status) in rows {
        let mut failing = pod("web-a");
        failing["status"]["conditions"] =
            json!([{"type": "Ready", "status": "False", "lastTransitionTime": ago(seconds)}]);
        failing["status"]["containerStatuses"] = json!([{
            "name": "web", "ready": false, "restartCount": restarts,
            "state": {"waiting": {"reason": "CrashLoopBackOff"}},
            "lastState": {"terminated": {"exitCode": 1, "startedAt": ago(62), "finishedAt": ago(60)}},
        }]);
        let mut budget = budget("web", desired, healthy, expected);
        budget["spec"]["unhealthyPodEvictionPolicy"] = json!(policy);

        let mut world = World::healthy();
        *world.of(TargetPods) = vec![failing];
        *world.of(PodDisruptionBudgets) = vec![budget];
        let finding = world.case().evaluate(&super::GATE);
        assert_eq!(finding.status, status, "{name}: {}", finding.message);
        assert_eq!(finding.message.contains("AlwaysAllow"), status != Pass, "{name}: {}", finding.message);
    }
}
