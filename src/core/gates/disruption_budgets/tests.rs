//! Tests for gate `disruption-budgets`.

use crate::gates::testing::prelude::*;

/// Two of three pods are on the node, and the budget allows one eviction at a time.
fn world() -> World {
    let mut world = World::healthy();
    *world.of(TargetPods) = vec![pod("web-a"), pod("web-b")];
    *world.of(PodDisruptionBudgets) = vec![budget("web", 2, 3, 3)];
    world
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

fn zalando(world: &mut World, operator: &str, standby: &str) {
    single(world, ("spilo-role", "master"), budget("web", 1, 1, 1));
    other(world, "operator", "postgres-operator", operator);
    other(world, "web-c", "web", standby);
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
