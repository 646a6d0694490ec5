//! What is recorded before a drain, and when it counts as recovered.

use serde_json::{Value, json};

use super::*;
use crate::api::SourceId::{ReplicaSets, RolledBackDeployments, StatefulSets, TargetPods, WorkloadPods};
use crate::api::{Moment, Status};
use crate::facts::{FailureKind, Observation};
use crate::gates::testing::{Case, World, ago, dns_deployment, known};
use crate::gates::workloads::GATE;
use crate::testing::{failed, pod};

fn replica_set(name: &str, replicas: i64) -> Value {
    json!({
        "metadata": {"name": name, "namespace": "shop", "ownerReferences": [{"kind": "Deployment", "name": "web", "controller": true}]},
        "spec": {"replicas": replicas}, "status": {},
    })
}

fn case_of(world: &mut World) -> Case {
    *world.of(TargetPods) = world.of(WorkloadPods).clone();
    let mut case = Case { moment: Moment::Settle, ..world.case().with_run() };
    case.facts.workload_pods = known(world.of(WorkloadPods));
    case
}

/// A Deployment with two pods on the target and one elsewhere, changed before and after the run records it.
fn settling(before: fn(&mut World), after: fn(&mut World)) -> Case {
    let mut world = World::healthy();
    *world.of(WorkloadPods) = ["a", "b", "c"].map(pod).to_vec();
    world.named(WorkloadPods, "c")["spec"]["nodeName"] = json!("worker1");
    world.of(ReplicaSets).push(replica_set("web-1", 3));
    before(&mut world);
    let recorded = affected(&case_of(&mut world).input()).unwrap();
    after(&mut world);
    let mut case = case_of(&mut world);
    case.run.as_mut().unwrap().workloads = recorded;
    case
}

fn unchanged(_: &mut World) {}

fn lose_one(world: &mut World) {
    world.of(WorkloadPods).pop();
}

fn break_one(world: &mut World) {
    let state = json!({"waiting": {"reason": "ErrImagePull", "message": "not found"}});
    world.of(WorkloadPods)[0]["status"] =
        json!({"phase": "Pending", "containerStatuses": [{"restartCount": 0, "state": state}]});
}

fn crash_loop(world: &mut World) {
    world.of(WorkloadPods)[0]["status"] = working::tests::crashed(3, 12, 5);
}

fn leave_one_unscheduled(world: &mut World) {
    let condition =
        json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no memory"});
    let pod = &mut world.of(WorkloadPods)[0];
    (pod["spec"], pod["status"]) = (json!({}), json!({"phase": "Pending", "conditions": [condition]}));
}

fn own_by(world: &mut World, kind: &str, name: &str, restart_policy: &str) {
    for pod in world.of(WorkloadPods) {
        pod["metadata"]["ownerReferences"] = json!([{"kind": kind, "name": name, "controller": true}]);
        pod["spec"]["restartPolicy"] = json!(restart_policy);
    }
}

fn roll_out(world: &mut World) {
    *world.of(ReplicaSets) = vec![replica_set("web-1", 0), replica_set("web-2", 3)];
    own_by(world, "ReplicaSet", "web-2", "Always");
}

/// No pod is left, and each ReplicaSet is at zero. For each, oldest first, what the Deployment wanted when it scaled it.
fn scale_down_for(world: &mut World, wanted: &[&str]) {
    world.of(WorkloadPods).clear();
    world.of(ReplicaSets).clear();
    for (revision, replicas) in (8..).zip(wanted) {
        let mut set = replica_set(&format!("web-{revision}"), 0);
        set["metadata"]["annotations"] =
            json!({ReplicaSet::DESIRED_ANNOTATION: replicas, ReplicaSet::REVISION_ANNOTATION: format!("{revision}")});
        world.of(ReplicaSets).push(set);
    }
}

/// The same after a rollback, which has made an earlier ReplicaSet the last. The Deployment now wants `replicas`.
fn roll_back(world: &mut World, wanted: &[&str], replicas: i64) {
    scale_down_for(world, wanted);
    world.of(ReplicaSets)[wanted.len() - 1]["metadata"]["annotations"][ReplicaSet::HISTORY_ANNOTATION] = json!("1");

    let mut deployment = dns_deployment(replicas);
    deployment["metadata"] = json!({"name": "web", "namespace": "shop"});
    world.of(RolledBackDeployments).push(deployment);
}

fn exceed_quota(world: &mut World) {
    lose_one(world);
    let message = "pods \"web\" is forbidden: exceeded quota: small";
    world.of(ReplicaSets)[0]["status"] =
        json!({"conditions": [{"type": "ReplicaFailure", "status": "True", "message": message}]});
}

#[test]
fn the_annotation_of_a_replica_set_without_a_deployment_is_out_of_date() {
    let mut set = replica_set("web-1", 0);
    set["metadata"]["annotations"] = json!({ReplicaSet::DESIRED_ANNOTATION: "3"});
    let wanted = |set: &Value| {
        let sets = known::<ReplicaSet>(std::slice::from_ref(set));
        desired_by(&sets.valid().collect::<Vec<_>>(), &Facts::default())
    };
    assert_eq!(wanted(&set), 3);

    set["metadata"]["ownerReferences"] = json!([]);
    assert_eq!(wanted(&set), 0);
}

#[test]
fn a_rolled_back_deployment_that_cannot_be_read_is_unknown() {
    let mut case = settling(unchanged, |world| roll_back(world, &["3", "0"], 0));
    case.facts.rolled_back_deployments = failed(FailureKind::Timeout);
    assert_eq!(case.evaluate(&GATE).status, Status::Unknown);
    assert!(all(&case.facts).is_none());
}

#[test]
fn requires_the_previous_or_desired_ready_count() {
    let rows: [(&str, fn(&mut World), fn(&mut World), Option<&str>); 24] = [
        ("recovered", unchanged, unchanged, None),
        ("being recreated", unchanged, |world| scale_down_for(world, &["3"]), Some("(0/3 Ready)")),
        ("recreated once more", unchanged, |world| scale_down_for(world, &["0", "3", "3"]), Some("(0/3 Ready)")),
        ("scaled to zero", unchanged, |world| scale_down_for(world, &["3", "3", "0"]), None),
        ("scaled to zero and rolled back", unchanged, |world| roll_back(world, &["0", "3"], 0), None),
        ("scaled to zero and rolled back twice", unchanged, |world| roll_back(world, &["0", "3", "3"], 0), None),
        (
            "recreated after a rollout at zero",
            unchanged,
            |world| scale_down_for(world, &["0", "3"]),
            Some("(0/3 Ready)"),
        ),
        ("recreated after a rollback", unchanged, |world| roll_back(world, &["0", "3"], 3), Some("(0/3 Ready)")),
        ("recreated by a rollback", unchanged, |world| roll_back(world, &["3", "0"], 3), Some("(0/3 Ready)")),
        (
            "a replacement fails",
            unchanged,
            break_one,
            Some("Deployment shop/web has not recovered (2/3 Ready): pod a: ErrImagePull (not found)"),
        ),
        ("no room", unchanged, leave_one_unscheduled, Some("pod a: Unschedulable (no memory)")),
        ("no pod can be created", unchanged, exceed_quota, Some("exceeded quota: small")),
        ("Ready between two crashes", unchanged, crash_loop, Some("(2/3 Ready): pod a: Ready only since it crashed")),
        ("in a crash loop before", crash_loop, break_one, None),
        ("broken before", break_one, unchanged, None),
        ("broken before and worse now", break_one, lose_one, Some("(1/2 Ready)")),
        (
            "scaled down",
            unchanged,
            |world| {
                lose_one(world);
                *world.of(ReplicaSets) = vec![replica_set("web-1", 2)];
            },
            None,
        ),
        (
            "deleted",
            unchanged,
            |world| {
                world.of(WorkloadPods).clear();
                world.of(ReplicaSets).clear();
            },
            None,
        ),
        (
            "being deleted",
            unchanged,
            |world| {
                lose_one(world);
                world.of(ReplicaSets)[0]["metadata"]["deletionTimestamp"] = json!(ago(5));
            },
            None,
        ),
        ("rolled out", unchanged, roll_out, None),
        (
            "rolled out and failing",
            unchanged,
            |world| {
                roll_out(world);
                break_one(world);
            },
            Some("(2/3 Ready)"),
        ),
        (
            "a StatefulSet",
            |world| {
                own_by(world, "StatefulSet", "db", "Always");
                world.of(StatefulSets).push(replica_set("db", 3));
            },
            lose_one,
            Some("StatefulSet shop/db"),
        ),
        (
            "an operator's pods",
            |world| own_by(world, "StrimziPodSet", "kafka", "Always"),
            lose_one,
            Some("has created no replacement"),
        ),
        ("a Job ends", |world| own_by(world, "Job", "import", "Never"), lose_one, None),
    ];
    for (row, before, after, problem) in rows {
        let finding = settling(before, after).evaluate(&GATE);
        assert_eq!(finding.status, problem.map_or(Status::Pass, |_| Status::Block), "{row}: {}", finding.message);
        assert!(finding.message.contains(problem.unwrap_or("have recovered")), "{row}: {}", finding.message);
    }
}

#[test]
fn a_pod_that_was_unready_does_not_stand_in_for_an_evicted_one() {
    let case = settling(break_one, |world| *world.of(WorkloadPods) = ["a", "b"].map(pod).to_vec());
    assert!(case.evaluate(&GATE).message.contains("(2/3 Ready)"));
}

#[test]
fn an_unready_pod_counts_only_if_it_worked_during_the_run() {
    // The ages of the pod and of its Ready condition, and its restarts. The run is 10 seconds old.
    let rows = [(900, 5, 0, true), (900, 5, 1, true), (900, 5, 6, false), (900, 15, 0, false), (5, 5, 0, false)];
    for (age, unready, restarts, expected) in rows {
        let mut document = pod("a");
        let last = json!({"terminated": {"exitCode": restarts, "finishedAt": ago(unready)}});
        document["status"] = json!({"phase": "Running", "startTime": ago(age),
            "conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": ago(unready)}],
            "containerStatuses": [{"restartCount": restarts, "lastState": last}]});
        let pods = known::<Pod>(&[document]);
        let found = has_worked(pods.valid().next().unwrap(), ago(10).parse().ok(), crate::testing::now());
        assert_eq!(found, expected, "{age} {unready} {restarts}");
    }
}

#[test]
fn a_rollback_answers_only_for_the_workloads_that_it_took_pods_from() {
    let required = |mut case: Case| {
        let run = case.run.as_mut().unwrap();
        (run.started_at, run.committed_at, run.returned_at) = (ago(0).parse().ok(), None, None);
        left_down(&case.input()).iter().map(|shortfall| shortfall.is_required).collect::<Vec<_>>()
    };
    assert!(required(settling(unchanged, lose_one)).is_empty(), "the pod was on another node");
    assert_eq!(required(settling(unchanged, leave_one_unscheduled)), [true]);
    let mut case = settling(unchanged, leave_one_unscheduled);
    case.settings.gates.insert(GateId::Workloads, Policy::Warn);
    assert_eq!(required(case), [false]);
    let mut case = settling(unchanged, unchanged);
    case.facts.workload_pods = Observation::NotQueried;
    assert_eq!(required(case), [true]);
}

#[test]
fn a_rollback_watches_a_replacement_until_it_has_stayed_ready() {
    for (created, ready, expected) in [(10, 5, vec!["Deployment shop/web"]), (50, 40, vec![]), (900, 5, vec![])] {
        let (mut case, mut new) = (settling(unchanged, unchanged), pod("d"));
        new["metadata"]["creationTimestamp"] = json!(ago(created));
        new["status"]["conditions"] = json!([{"type": "Ready", "status": "True", "lastTransitionTime": ago(ready)}]);
        case.facts.workload_pods = known(&[new]);
        case.run.as_mut().unwrap().started_at = ago(60).parse().ok();
        assert_eq!(just_replaced(&case.input()), expected, "{created} {ready}");
    }
}

#[test]
fn a_finished_run_blocks_only_while_it_lists_a_workload() {
    let workload = json!({"kind": "Deployment", "namespace": "shop", "name": "db", "ready": 1, "stillDown": true});
    let listed = json!([{"object": "Deployment shop/db", "message": "is down"}]);
    for (unrecovered, status) in [(Value::Null, Status::Pass), (listed, Status::Block)] {
        let mut world = World::healthy();
        world.of(SourceId::Maintenances).push(json!({"metadata": {"name": "a"}, "spec": {"nodeName": "worker1"},
            "status": {"phase": "Cancelled", "workloads": [workload], "downtime": {"workloads": [workload]},
                "unrecovered": unrecovered}}));
        assert_eq!(world.case().evaluate(&GATE).status, status);
    }
}

#[test]
fn an_unreadable_controller_is_not_a_deleted_one() {
    for replica_sets in [Observation::NotQueried, known(&[json!({})])] {
        let mut case = settling(unchanged, lose_one);
        case.facts.replica_sets = replica_sets;
        assert_eq!(case.evaluate(&GATE).status, Status::Unknown);
    }
}

#[test]
fn cordoned_node_tolerates_only_unschedulable_pods() {
    let rows: [(fn(&mut World), Status); 2] = [(leave_one_unscheduled, Status::Warn), (break_one, Status::Block)];
    for (after, status) in rows {
        let mut case = Case { moment: Moment::Verify, ..settling(unchanged, after) };
        case.run.as_mut().unwrap().was_unschedulable = true;
        assert_eq!(case.evaluate(&GATE).status, status);
    }
}

#[test]
fn a_lost_device_is_a_regression() {
    let before = json!({"cpu": "8", "nvidia.com/gpu": "2", "hugepages-2Mi": "1Gi", "hugepages-1Gi": "0"});
    let rows = [
        (json!({"cpu": "4", "nvidia.com/gpu": "3", "hugepages-2Mi": "1024Mi"}), None),
        (
            json!({"nvidia.com/gpu": "1", "hugepages-2Mi": "1Gi"}),
            Some("2 of nvidia.com/gpu before its maintenance and offers 1"),
        ),
        (json!({"nvidia.com/gpu": "0", "hugepages-2Mi": "1Gi"}), Some("2 of nvidia.com/gpu")),
        (json!({"hugepages-2Mi": "1Gi"}), Some("2 of nvidia.com/gpu")),
        (json!({"nvidia.com/gpu": "2", "hugepages-2Mi": "0"}), Some("of hugepages-2Mi")),
    ];
    let offering = |allocatable: &Value| {
        let mut world = World::healthy();
        world.named(SourceId::Nodes, "worker2")["status"]["allocatable"] = allocatable.clone();
        case_of(&mut world)
    };
    for (after, problem) in rows {
        let mut case = offering(&after);
        case.run.as_mut().unwrap().devices_before =
            offering(&before).facts.nodes.named("worker2").unwrap().devices.offered();
        let findings = [case.evaluate(&GATE)];
        let found = crate::gates::regressions(&case.settings, &[], None, &findings);
        assert_eq!(found.len(), usize::from(problem.is_some()), "{after}");
        assert!(findings[0].message.contains(problem.unwrap_or("have recovered")), "{findings:?}");
    }
}

fn with_unsettled_run() -> Case {
    let mut world = World::healthy();
    world.of(SourceId::Nodes).iter_mut().for_each(crate::testing::make_worker);
    world.of(TargetPods).push(pod("a"));
    world.of(SourceId::Maintenances).push(json!({
        "metadata": {"name": "a"}, "spec": {"nodeName": "worker1"},
        "status": {"phase": "Held", "outcome": "NotSettled", "workloads": [{"namespace": "media"}]},
    }));
    world.case()
}

#[test]
fn unsettled_run_blocks_regardless_of_the_limit() {
    let mut case = with_unsettled_run();
    case.settings.limits.max_unavailable = 3;
    let finding = case.evaluate(&crate::gates::exclusive::GATE);
    assert!(finding.blocks() && finding.message.contains("has not recovered"), "{finding:?}");
}

#[test]
fn a_large_cluster_is_listed_only_in_the_affected_namespaces() {
    let mut case = with_unsettled_run();
    case.settings.workloads.set_large_above(2);
    let selections = crate::gates::follow_up::selections(WorkloadPods, &case.facts, &case.settings);
    assert_eq!(selections, ["media", "shop"].map(|namespace| (namespace.to_owned(), String::new())));
}
