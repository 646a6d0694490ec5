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

fn skipped(world: &mut World) {
    world.named(TargetPods, "web-a")["metadata"]["labels"]["cluster.x-k8s.io/drain"] = json!("skip");
}

fn by_kured(case: &mut Case) {
    case.run = Some(RunContext { action: Some(Action::Kured), ..RunContext::default() });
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
