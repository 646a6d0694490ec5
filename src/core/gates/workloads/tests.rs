//! Tests for gate `workloads`.

use serde_json::json;

use super::super::RunContext;
use super::super::testing::table::{Row, Table};
use super::super::testing::{Case, World, survivors};
use super::{GATE, daemon_sets_of};
use crate::api::{Action, Moment, Reason, SourceId, Status, Strategy};
use crate::facts::{FailureKind, Observation};
use crate::testing::{daemon, daemon_set, pod};

/// A target node with one Deployment pod and one DaemonSet pod.
fn world() -> World {
    let mut world = World::healthy();
    *world.of(SourceId::TargetPods) = vec![pod("web-a"), daemon("agent-a", "agent")];
    *world.of(SourceId::DaemonSets) = vec![daemon_set("agent")];
    world
}

fn bare(world: &mut World) {
    drop(
        world.named(SourceId::TargetPods, "web-a")["metadata"]
            .as_object_mut()
            .expect("an object")
            .remove("ownerReferences"),
    );
}

fn skipped(world: &mut World) {
    world.named(SourceId::TargetPods, "web-a")["metadata"]["labels"]["cluster.x-k8s.io/drain"] = json!("skip");
}

fn at(case: &mut Case, moment: Moment) {
    case.moment = moment;
    case.run = Some(RunContext { daemon_sets: vec!["shop/agent".to_owned()], ..RunContext::default() });
}

fn by_kured(case: &mut Case) {
    case.run = Some(RunContext { action: Some(Action::Kured), ..RunContext::default() });
}

fn check(rows: &[Row]) {
    Table(&GATE, world).check(rows);
}

fn unchanged(_: &mut World) {}
fn start(_: &mut Case) {}
fn handover(case: &mut Case) {
    at(case, Moment::Handover);
}
fn verify(case: &mut Case) {
    at(case, Moment::Verify);
}

#[test]
fn blocks_when_a_pod_would_be_lost() {
    check(&[
        ("a Deployment's pod", unchanged, start, Status::Pass, Reason::Passed, "no pod on worker2 would be lost"),
        (
            "bare",
            bare,
            start,
            Status::Block,
            Reason::PodWithoutController,
            "pod shop/web-a has no controller and would not be recreated; delete it, or allow its eviction: kubectl -n shop annotate pod web-a maint.dev/evict=true",
        ),
        (
            "bare, with eviction allowed",
            |w| {
                bare(w);
                w.named(SourceId::TargetPods, "web-a")["metadata"]["annotations"] = json!({"maint.dev/evict": "true"});
            },
            start,
            Status::Pass,
            Reason::Passed,
            "no pod on worker2 would be lost",
        ),
        (
            "bare and finished",
            |w| {
                bare(w);
                w.named(SourceId::TargetPods, "web-a")["status"]["phase"] = json!("Succeeded");
            },
            start,
            Status::Pass,
            Reason::Passed,
            "no pod on worker2 would be lost",
        ),
        (
            "bare, cordon-only",
            bare,
            |case| case.strategy = Strategy::CordonOnly,
            Status::NotApplicable,
            Reason::Passed,
            "cordon-only evicts no pod",
        ),
        (
            "a pod of a deleted DaemonSet",
            |w| w.of(SourceId::DaemonSets).clear(),
            start,
            Status::Block,
            Reason::PodWithoutController,
            "belongs to deleted DaemonSet agent",
        ),
        ("skipped", skipped, start, Status::Pass, Reason::Passed, "no pod on worker2 would be lost"),
        (
            "skipped, and kured drains",
            skipped,
            by_kured,
            Status::Block,
            Reason::PodSkippedWithKured,
            "but kured would evict it",
        ),
        (
            "pinned",
            |w| {
                w.named(SourceId::TargetPods, "web-a")["spec"]["nodeSelector"] =
                    json!({"kubernetes.io/hostname": "worker2"});
            },
            start,
            Status::Warn,
            Reason::PodPinnedToNode,
            "shop/web-a can run only on this node",
        ),
        (
            "longer than the drain",
            |w| w.named(SourceId::TargetPods, "web-a")["spec"]["terminationGracePeriodSeconds"] = json!(7200),
            start,
            Status::Warn,
            Reason::GraceTooLong,
            "has a grace period of 2h",
        ),
    ]);
}

#[test]
fn blocks_handover_while_pods_remain() {
    check(&[
        (
            "one is left",
            unchanged,
            handover,
            Status::Block,
            Reason::PodsRemaining,
            "pod shop/web-a is still on worker2",
        ),
        (
            "DaemonSets stay",
            |w| drop(w.of(SourceId::TargetPods).remove(0)),
            handover,
            Status::Pass,
            Reason::Passed,
            "no pods are left to evict on worker2",
        ),
        ("skipped ones stay", skipped, handover, Status::Pass, Reason::Passed, "no pods are left to evict"),
        (
            "a terminating pod still counts",
            |w| w.named(SourceId::TargetPods, "web-a")["metadata"]["deletionTimestamp"] = json!("2026-11-30T00:59:59Z"),
            handover,
            Status::Block,
            Reason::PodsRemaining,
            "still on worker2",
        ),
        (
            "cordon-only leaves them",
            unchanged,
            |case| {
                handover(case);
                case.strategy = Strategy::CordonOnly;
            },
            Status::NotApplicable,
            Reason::Passed,
            "cordon-only",
        ),
        (
            "maint's action pod stays",
            |w| w.named(SourceId::TargetPods, "web-a")["metadata"]["namespace"] = json!("maint-actions"),
            handover,
            Status::Pass,
            Reason::Passed,
            "no pods are left to evict",
        ),
    ]);
}

#[test]
fn daemon_sets_come_back() {
    check(&[
        (
            "Ready again",
            unchanged,
            verify,
            Status::Pass,
            Reason::Passed,
            "the DaemonSet that had a Ready pod on the node at the start has one again",
        ),
        (
            "not Ready",
            |w| w.named(SourceId::TargetPods, "agent-a")["status"]["conditions"][0]["status"] = json!("False"),
            verify,
            Status::Block,
            Reason::DaemonSetPodNotReady,
            "DaemonSet shop/agent had a Ready pod on worker2 at the start and has none now",
        ),
        (
            "no pod",
            |w| drop(w.of(SourceId::TargetPods).remove(1)),
            verify,
            Status::Block,
            Reason::DaemonSetPodNotReady,
            "has none now",
        ),
        (
            "also checked for cordon-only",
            |w| drop(w.of(SourceId::TargetPods).remove(1)),
            |case| {
                verify(case);
                case.strategy = Strategy::CordonOnly;
            },
            Status::Block,
            Reason::DaemonSetPodNotReady,
            "has none now",
        ),
        (
            "deleted meanwhile",
            |w| {
                w.of(SourceId::DaemonSets).clear();
                w.of(SourceId::TargetPods).remove(1);
            },
            verify,
            Status::Pass,
            Reason::Passed,
            "has one again",
        ),
        (
            "it was not Ready at the start",
            |w| drop(w.of(SourceId::TargetPods).remove(1)),
            |case| {
                verify(case);
                case.run = Some(RunContext::default());
            },
            Status::Pass,
            Reason::Passed,
            "no DaemonSet had a Ready pod",
        ),
        (
            "pods failed",
            unchanged,
            |case| {
                verify(case);
                case.facts.target_pods =
                    Observation::Failed { kind: FailureKind::Server, detail: "500".to_owned(), at: case.now };
            },
            Status::Unknown,
            Reason::ObservationFailed,
            "cannot read target-pods",
        ),
        (
            "DaemonSets not requested",
            unchanged,
            |case| {
                verify(case);
                case.facts.daemon_sets = Observation::NotAsked;
            },
            Status::Unknown,
            Reason::NotAsked,
            "no data for daemon-sets: not queried",
        ),
    ]);
}

#[test]
fn records_only_daemon_sets_ready_on_the_target() {
    let mut world = world();
    let mut unready = daemon("csi-a", "csi");
    unready["status"]["conditions"][0]["status"] = json!("False");
    let mut elsewhere = daemon("log-a", "log");
    elsewhere["spec"]["nodeName"] = json!("worker1");
    world.of(SourceId::TargetPods).extend([unready, elsewhere]);
    let case = world.case();
    assert_eq!(daemon_sets_of(&case.facts.target_pods, "worker2"), ["shop/agent"]);
    assert!(daemon_sets_of(&Observation::NotAsked, "worker2").is_empty());
}

#[test]
fn corrupt_fields_never_unblock() {
    let mut world = world();
    bare(&mut world);
    let left = survivors(&GATE, &world, |_| {});
    // Each of these mutations moves the pod elsewhere, finishes it or removes it from the list.
    let allowed = [
        "target-pods web-a: metadata.namespace",
        "target-pods web-a: spec.nodeName",
        "target-pods web-a: status.phase",
    ];
    let bad: Vec<_> = left.iter().filter(|path| !allowed.iter().any(|start| path.starts_with(start))).collect();
    assert!(bad.is_empty(), "{bad:#?}");
}

#[test]
fn stateful_set_that_is_short_of_members() {
    use {Reason::StatefulSetDegraded as Degraded, Status::Block, Status::Pass, Status::Warn};
    fn vault(world: &mut World, ready: i64, replicas: i64) {
        world.named(SourceId::TargetPods, "web-a")["metadata"]["ownerReferences"] =
            json!([{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "vault", "controller": true}]);
        world.of(SourceId::StatefulSets).push(json!({"metadata": {"name": "vault", "namespace": "shop"},
            "spec": {"replicas": replicas}, "status": {"readyReplicas": ready}}));
    }
    fn with_budget(world: &mut World) {
        vault(world, 2, 3);
        world.of(SourceId::PodDisruptionBudgets).push(crate::testing::budget("web", 1, 2, 3));
    }
    fn failing_on_target(world: &mut World) {
        vault(world, 2, 3);
        world.named(SourceId::TargetPods, "web-a")["status"]["conditions"][0]["status"] = json!("False");
    }
    check(&[
        ("all Ready", |w| vault(w, 3, 3), start, Pass, Reason::Passed, ""),
        ("one of three is sealed", |w| vault(w, 2, 3), start, Block, Degraded, "shop/vault has only 2 of 3"),
        ("a majority remains", |w| vault(w, 4, 5), start, Warn, Degraded, "leaves 3"),
        ("a budget decides", with_budget, start, Warn, Degraded, "leaves 1"),
        ("the failing member is on the target", failing_on_target, start, Pass, Reason::Passed, ""),
    ]);
}

#[test]
fn pods_that_return_to_the_node() {
    use crate::gates::testing::{ago, now};
    use crate::testing::budget;
    use {Reason::PodReturnsToNode as Returns, Status::Block, Status::Warn};
    fn tolerant(world: &mut World) {
        world.named(SourceId::TargetPods, "web-a")["spec"]["tolerations"] = json!([{"operator": "Exists"}]);
    }
    fn bound(world: &mut World) {
        world
            .of(SourceId::ReplicaSets)
            .push(json!({"metadata": {"name": "web-1", "namespace": "shop", "uid": "uid-web-1"},
            "spec": {"template": {"spec": {"nodeName": "worker2"}}}, "status": {}}));
    }
    fn with_volume(world: &mut World) {
        bound(world);
        world.named(SourceId::TargetPods, "web-a")["spec"]["volumes"] =
            json!([{"persistentVolumeClaim": {"claimName": "data"}}]);
        world
            .of(SourceId::PersistentVolumes)
            .push(json!({"metadata": {"name": "pv"}, "spec": {"accessModes": ["ReadWriteOnce"],
            "claimRef": {"namespace": "shop", "name": "data"}, "csi": {"driver": "driver.longhorn.io"}}}));
        let mut manager = pod("manager");
        manager["metadata"]["labels"] = json!({"longhorn.io/component": "instance-manager"});
        manager["metadata"]["ownerReferences"] =
            json!([{"apiVersion": "longhorn.io/v1beta2", "kind": "InstanceManager", "name": "m", "controller": true}]);
        world.of(SourceId::TargetPods).push(manager);
    }
    fn two(world: &mut World, desired: i64) {
        tolerant(world);
        let mut second = pod("web-b");
        second["spec"]["tolerations"] = json!([{"operator": "Exists"}]);
        world.of(SourceId::TargetPods).push(second);
        world.of(SourceId::PodDisruptionBudgets).push(budget("web", desired, 3, 3));
    }
    fn all_here(world: &mut World) {
        two(world, 0);
        world.of(SourceId::PodDisruptionBudgets).clear();
        world
            .of(SourceId::ReplicaSets)
            .push(json!({"metadata": {"name": "web-1", "namespace": "shop", "uid": "uid-web-1"},
            "spec": {"replicas": 2}, "status": {}}));
    }
    fn forbidden(case: &mut Case) {
        case.facts.replica_sets =
            Observation::Failed { kind: FailureKind::Forbidden, detail: "403".to_owned(), at: case.now };
    }
    fn not_asked(case: &mut Case) {
        case.facts.replica_sets = Observation::NotAsked;
    }
    fn returned(world: &mut World, healthy: i64) {
        world.named(SourceId::TargetPods, "web-a")["metadata"]["creationTimestamp"] = json!(ago(10));
        world.of(SourceId::PodDisruptionBudgets).push(budget("web", 2, healthy, 3));
    }
    fn cordoned(world: &mut World, seconds: i64) {
        returned(world, 3);
        world.named(SourceId::Nodes, "worker2")["spec"]["taints"] =
            json!([{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule", "timeAdded": ago(seconds)}]);
    }
    fn drained(case: &mut Case) {
        case.moment = Moment::Handover;
        case.run = Some(RunContext { drain_cutoff: Some(crate::api::after(now(), -60)), ..RunContext::default() });
    }
    assert!(GATE.reads_at(Moment::Start).any(|source| source == SourceId::ReplicaSets));
    check(&[
        ("a toleration", tolerant, start, Warn, Returns, "shop/web-a tolerates the cordon"),
        ("nodeName", bound, start, Warn, Returns, "its template sets nodeName"),
        ("a Longhorn volume", with_volume, start, Block, Returns, "could not be evicted; replace nodeName"),
        ("two within their budget", |w| two(w, 1), start, Warn, Returns, "evicted once"),
        (
            "two beyond it",
            |w| two(w, 2),
            start,
            Block,
            Returns,
            "allows 1 disruption, and the reboot would stop 2 pods",
        ),
        ("all replicas", all_here, start, Block, Returns, "would stop all 2 replicas of web-1; change its tolerations"),
        ("their number is not known", all_here, not_asked, Status::Unknown, Reason::NotAsked, "replica-sets"),
        ("the template is unreadable", bound, forbidden, Status::Unknown, Reason::ObservationFailed, "replica-sets"),
        ("it has returned", |w| returned(w, 3), drained, Warn, Returns, "is not evicted"),
        (
            "its budget needs it",
            |w| returned(w, 2),
            drained,
            Block,
            Reason::PodsRemaining,
            "blocked by budget shop/web",
        ),
        ("newer than the cordon", |w| cordoned(w, 60), handover, Warn, Returns, "is not evicted"),
        ("older than the cordon", |w| cordoned(w, 5), handover, Block, Reason::PodsRemaining, "still on worker2"),
    ]);
}
