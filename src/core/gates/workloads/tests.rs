//! Tests for gate `workloads`.

use super::daemon_sets_of;
use crate::api::Action;
use crate::gates::testing::prelude::*;

/// A target node with one Deployment pod and one DaemonSet pod.
fn world() -> World {
    let mut world = World::healthy();
    *world.of(TargetPods) = vec![pod("web-a"), daemon("agent-a", "agent")];
    *world.of(DaemonSets) = vec![daemon_set("agent")];
    world
}

fn bare(world: &mut World) {
    drop(world.named(TargetPods, "web-a")["metadata"].as_object_mut().expect("an object").remove("ownerReferences"));
}

fn skipped(world: &mut World) {
    world.named(TargetPods, "web-a")["metadata"]["labels"]["cluster.x-k8s.io/drain"] = json!("skip");
}

fn at(case: &mut Case, moment: Moment) {
    case.moment = moment;
    case.run = Some(RunContext { daemon_sets: vec!["shop/agent".to_owned()], ..RunContext::default() });
}

fn by_kured(case: &mut Case) {
    case.run = Some(RunContext { action: Some(Action::Kured), ..RunContext::default() });
}

fn handover(case: &mut Case) {
    at(case, Handover);
}
fn verify(case: &mut Case) {
    at(case, Verify);
}

fn lost_pods() -> Table {
    let rows: &[Row] = &[
        ("a Deployment's pod", same, start, Pass, Passed, "no pod on worker2 would be lost"),
        (
            "bare",
            bare,
            start,
            Block,
            PodWithoutController,
            "pod shop/web-a has no controller and would not be recreated; delete it, or allow its eviction: kubectl -n shop annotate pod web-a maint.dev/evict=true",
        ),
        (
            "bare, with eviction allowed",
            |w| {
                bare(w);
                w.named(TargetPods, "web-a")["metadata"]["annotations"] = json!({"maint.dev/evict": "true"});
            },
            start,
            Pass,
            Passed,
            "no pod on worker2 would be lost",
        ),
        (
            "bare and finished",
            |w| {
                bare(w);
                w.named(TargetPods, "web-a")["status"]["phase"] = json!("Succeeded");
            },
            start,
            Pass,
            Passed,
            "no pod on worker2 would be lost",
        ),
        (
            "bare, cordon-only",
            bare,
            |case| case.strategy = Strategy::CordonOnly,
            NotApplicable,
            Passed,
            "cordon-only evicts no pod",
        ),
        (
            "a pod of a deleted DaemonSet",
            |w| w.of(DaemonSets).clear(),
            start,
            Block,
            PodWithoutController,
            "belongs to deleted DaemonSet agent",
        ),
        ("skipped", skipped, start, Pass, Passed, "no pod on worker2 would be lost"),
        ("skipped, and kured drains", skipped, by_kured, Block, PodSkippedWithKured, "but kured would evict it"),
        (
            "pinned",
            |w| {
                w.named(TargetPods, "web-a")["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": "worker2"});
            },
            start,
            Warn,
            PodPinnedToNode,
            "shop/web-a can run only on this node",
        ),
        (
            "longer than the drain",
            |w| w.named(TargetPods, "web-a")["spec"]["terminationGracePeriodSeconds"] = json!(7200),
            start,
            Warn,
            GraceTooLong,
            "has a grace period of 2h",
        ),
    ];
    Table::new(world, rows)
}

/// Without kured's pods, it is unknown what its own drain would evict.
#[test]
fn a_failed_read_of_kured_is_no_fault_of_kured() {
    for moment in [Moment::Start, Handover] {
        let mut world = World::healthy().with_kured();
        world.set(TargetPods, &[crate::testing::pod("web-a")]);
        skipped(&mut world);
        let mut case = Case { moment, ..world.case() };
        by_kured(&mut case);
        case.facts.kured_pods = crate::testing::failed(crate::facts::FailureKind::Transport);

        let finding = case.evaluate(&super::GATE);
        assert!(finding.standing().is_failed_request(), "{moment}: {finding:?}");
    }
}

fn remaining_pods() -> Table {
    let rows: &[Row] = &[
        ("one is left", same, handover, Block, PodsRemaining, "pod shop/web-a is still on worker2"),
        (
            "DaemonSets stay",
            |w| drop(w.of(TargetPods).remove(0)),
            handover,
            Pass,
            Passed,
            "no pods are left to evict on worker2",
        ),
        ("skipped ones stay", skipped, handover, Pass, Passed, "no pods are left to evict"),
        (
            "a terminating pod still counts",
            |w| w.named(TargetPods, "web-a")["metadata"]["deletionTimestamp"] = json!("2026-11-30T00:59:59Z"),
            handover,
            Block,
            PodsRemaining,
            "still on worker2",
        ),
        (
            "cordon-only leaves them",
            same,
            |case| {
                handover(case);
                case.strategy = Strategy::CordonOnly;
            },
            NotApplicable,
            Passed,
            "cordon-only",
        ),
        (
            "maint's action pod stays",
            |w| {
                w.named(TargetPods, "web-a")["metadata"] = json!({"name": "web-a", "namespace": "maint-actions", "uid": "a",
                    "labels": {"app.kubernetes.io/managed-by": "maint"}});
            },
            handover,
            Pass,
            Passed,
            "no pods are left to evict",
        ),
    ];
    Table::new(world, rows)
}

fn returning_daemon_sets() -> Table {
    let rows: &[Row] = &[
        (
            "Ready again",
            same,
            verify,
            Pass,
            Passed,
            "the DaemonSet that had a Ready pod on the node at the start has one again",
        ),
        (
            "not Ready",
            |w| w.named(TargetPods, "agent-a")["status"]["conditions"][0]["status"] = json!("False"),
            verify,
            Block,
            DaemonSetPodNotReady,
            "DaemonSet shop/agent had a Ready pod on worker2 at the start and has none now",
        ),
        ("no pod", |w| drop(w.of(TargetPods).remove(1)), verify, Block, DaemonSetPodNotReady, "has none now"),
        (
            "also checked for cordon-only",
            |w| drop(w.of(TargetPods).remove(1)),
            |case| {
                verify(case);
                case.strategy = Strategy::CordonOnly;
            },
            Block,
            DaemonSetPodNotReady,
            "has none now",
        ),
        (
            "deleted meanwhile",
            |w| {
                w.of(DaemonSets).clear();
                w.of(TargetPods).remove(1);
            },
            verify,
            Pass,
            Passed,
            "has one again",
        ),
        (
            "it was not Ready at the start",
            |w| drop(w.of(TargetPods).remove(1)),
            |case| {
                verify(case);
                case.run = Some(RunContext::default());
            },
            Pass,
            Passed,
            "no DaemonSet had a Ready pod",
        ),
        (
            "pods failed",
            same,
            |case| {
                verify(case);
                case.facts.target_pods =
                    Observation::Failed { kind: FailureKind::Server, detail: "500".to_owned(), at: case.now };
            },
            Unknown,
            ObservationFailed,
            "cannot read target-pods",
        ),
        (
            "DaemonSets not requested",
            same,
            |case| {
                verify(case);
                case.facts.daemon_sets = Observation::NotQueried;
            },
            Unknown,
            NotAsked,
            "no data for daemon-sets: not queried",
        ),
    ];
    Table::new(world, rows)
}

#[test]
fn records_only_daemon_sets_ready_on_the_target() {
    let mut world = world();
    let mut unready = daemon("csi-a", "csi");
    unready["status"]["conditions"][0]["status"] = json!("False");
    let mut elsewhere = daemon("log-a", "log");
    elsewhere["spec"]["nodeName"] = json!("worker1");
    world.of(TargetPods).extend([unready, elsewhere]);
    let case = world.case();
    assert_eq!(daemon_sets_of(&case.facts.target_pods, "worker2"), ["shop/agent"]);
    assert!(daemon_sets_of(&Observation::NotQueried, "worker2").is_empty());
}

fn degraded_stateful_sets() -> Table {
    use Reason::StatefulSetDegraded as Degraded;
    fn vault(world: &mut World, ready: i64, replicas: i64) {
        world.named(TargetPods, "web-a")["metadata"]["ownerReferences"] =
            json!([{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "vault", "controller": true}]);
        world.of(StatefulSets).push(json!({"metadata": {"name": "vault", "namespace": "shop"},
            "spec": {"replicas": replicas}, "status": {"readyReplicas": ready}}));
    }
    fn with_budget(world: &mut World) {
        vault(world, 2, 3);
        world.of(PodDisruptionBudgets).push(budget("web", 1, 2, 3));
    }
    fn failing_on_target(world: &mut World) {
        vault(world, 2, 3);
        world.named(TargetPods, "web-a")["status"]["conditions"][0]["status"] = json!("False");
    }
    let rows: &[Row] = &[
        ("all Ready", |w| vault(w, 3, 3), start, Pass, Passed, ""),
        ("one of three is sealed", |w| vault(w, 2, 3), start, Block, Degraded, "shop/vault has only 2 of 3"),
        ("a majority remains", |w| vault(w, 4, 5), start, Warn, Degraded, "leaves 3"),
        ("a budget decides", with_budget, start, Warn, Degraded, "leaves 1"),
        ("the failing member is on the target", failing_on_target, start, Pass, Passed, ""),
    ];
    Table::new(world, rows)
}

fn returning_pods() -> Table {
    use Reason::PodReturnsToNode as Returns;
    fn tolerant(world: &mut World) {
        world.named(TargetPods, "web-a")["spec"]["tolerations"] = json!([{"operator": "Exists"}]);
    }
    fn bound(world: &mut World) {
        world.of(ReplicaSets).push(json!({"metadata": {"name": "web-1", "namespace": "shop", "uid": "uid-web-1"},
            "spec": {"template": {"spec": {"nodeName": "worker2"}}}, "status": {}}));
    }
    fn with_volume(world: &mut World) {
        bound(world);
        world.named(TargetPods, "web-a")["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": "data"}}]);
        world.of(PersistentVolumes).push(json!({"metadata": {"name": "pv"}, "spec": {"accessModes": ["ReadWriteOnce"],
            "claimRef": {"namespace": "shop", "name": "data"}, "csi": {"driver": "driver.longhorn.io"}}}));
        let mut manager = pod("manager");
        manager["metadata"]["labels"] = json!({"longhorn.io/component": "instance-manager"});
        manager["metadata"]["ownerReferences"] =
            json!([{"apiVersion": "longhorn.io/v1beta2", "kind": "InstanceManager", "name": "m", "controller": true}]);
        world.of(TargetPods).push(manager);
    }
    fn two(world: &mut World, desired: i64) {
        tolerant(world);
        let mut second = pod("web-b");
        second["spec"]["tolerations"] = json!([{"operator": "Exists"}]);
        world.of(TargetPods).push(second);
        world.of(PodDisruptionBudgets).push(budget("web", desired, 3, 3));
    }
    fn all_here(world: &mut World) {
        two(world, 0);
        world.of(PodDisruptionBudgets).clear();
        world.of(ReplicaSets).push(json!({"metadata": {"name": "web-1", "namespace": "shop", "uid": "uid-web-1"},
            "spec": {"replicas": 2}, "status": {}}));
    }
    fn forbidden(case: &mut Case) {
        case.facts.replica_sets =
            Observation::Failed { kind: FailureKind::Forbidden, detail: "403".to_owned(), at: case.now };
    }
    fn not_queried(case: &mut Case) {
        case.facts.replica_sets = Observation::NotQueried;
    }
    fn returned(world: &mut World, healthy: i64) {
        world.named(TargetPods, "web-a")["metadata"]["creationTimestamp"] = json!(ago(10));
        world.of(PodDisruptionBudgets).push(budget("web", 2, healthy, 3));
    }
    fn cordoned(world: &mut World, seconds: i64) {
        returned(world, 3);
        world.named(Nodes, "worker2")["spec"]["taints"] =
            json!([{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule", "timeAdded": ago(seconds)}]);
    }
    fn drained(case: &mut Case) {
        case.moment = Handover;
        case.run = Some(RunContext { drain_cutoff: Some(crate::api::after(now(), -60)), ..RunContext::default() });
    }
    let rows: &[Row] = &[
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
        ("their number is not known", all_here, not_queried, Unknown, NotAsked, "replica-sets"),
        ("the template is unreadable", bound, forbidden, Unknown, ObservationFailed, "replica-sets"),
        ("it has returned", |w| returned(w, 3), drained, Warn, Returns, "is not evicted"),
        ("its budget needs it", |w| returned(w, 2), drained, Block, PodsRemaining, "blocked by budget shop/web"),
        ("newer than the cordon", |w| cordoned(w, 60), handover, Warn, Returns, "is not evicted"),
        ("older than the cordon", |w| cordoned(w, 5), handover, Block, PodsRemaining, "still on worker2"),
    ];
    Table::new(world, rows)
}

fn last_daemon_pods() -> Table {
    /// The user has accepted the DaemonSet with this many Ready pods, and only the target's is left.
    fn accepted(case: &mut Case, ready: i64) {
        let fault = json!({"reason": "DaemonSetPodNotReady", "object": "DaemonSet shop/agent", "ready": ready});
        let record =
            json!({"acceptances": [{"source": "worker1-1", "by": "ops", "at": ago(86_400), "faults": [fault]}]});

        let mut world = World::healthy();
        let metadata = json!({"name": "maint-state", "namespace": "maint"});
        *world.of(ConfigMaps) = vec![json!({"metadata": metadata, "data": {"accepted": record.to_string()}})];
        case.facts.config_maps = world.case().facts.config_maps;
    }
    fn with_another_pod(world: &mut World) {
        let mut other = daemon("agent-b", "agent");
        other["spec"]["nodeName"] = json!("worker3");
        world.of(DaemonPods).push(other);
    }

    let harmless = "no pod on worker2 would be lost";
    let rows = [
        when("the last pod of an accepted DaemonSet")
            .input(|case| accepted(case, 2))
            .blocks(DaemonSetLastPodOnTarget, "DaemonSet shop/agent works only on worker2"),
        when("accepted, with a pod elsewhere")
            .cluster(with_another_pod)
            .input(|case| accepted(case, 2))
            .passes(harmless),
        when("accepted without any pod").input(|case| accepted(case, 0)).passes(harmless),
    ];
    Table::new(world, &rows)
}

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![
        last_daemon_pods(),
        lost_pods(),
        remaining_pods(),
        returning_daemon_sets(),
        degraded_stateful_sets(),
        returning_pods(),
        super::volume_servers::tests::table(),
        super::obstacles::tests::table(),
    ]
}
