//! Crashing and missing static pods at each moment.

use super::GATE;
use crate::facts::Pod;
use crate::gates::testing::prelude::*;

pub(in crate::gates) fn mirror_pod(component: &str, node: &str) -> Value {
    json!({
        "metadata": {"name": format!("{component}-{node}"), "namespace": "kube-system", "annotations": {Pod::MIRROR_ANNOTATION: "1"}},
        "spec": {"nodeName": node},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    })
}

pub(in crate::gates) fn crash(pod: &mut Value) {
    pod["status"] = json!({"phase": "Running", "containerStatuses": [{
        "restartCount": 4, "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": {"terminated": {"exitCode": 1, "reason": "Error"}},
    }]});
}

fn world() -> World {
    let mut world = World::healthy();
    world.0.extend(
        [StaticPods, TargetPods].map(|source| (source, NODES.map(|node| mirror_pod("kube-scheduler", node)).to_vec())),
    );
    world
}

/// Changes the pods in both sources that list them.
fn pods(world: &mut World, change: fn(&mut Vec<Value>)) {
    change(world.of(StaticPods));
    change(world.of(TargetPods));
}

fn run(case: &mut Case) {
    case.run = Some(RunContext {
        static_pods: vec!["kube-system/kube-scheduler-worker2".to_owned()],
        ..RunContext::default()
    });
}

fn case(moment: Moment, change: fn(&mut Vec<Value>)) -> Case {
    let mut world = world();
    pods(&mut world, change);
    let mut case = Case { moment, ..world.case() };
    run(&mut case);
    case
}

#[test]
fn preexisting_failure_only_warns() {
    let at = |moment| case(moment, |pods| crash(&mut pods[1]));
    for mut later in [at(Verify), at(Settle)] {
        later.run.as_mut().unwrap().baseline = vec![at(Start).evaluate(&GATE)];
        assert_eq!(later.evaluate(&GATE).status, Warn);
    }
}

#[test]
fn the_post_check_names_the_pod_and_the_cause() {
    let Case { facts, settings, now, .. } = &case(Settle, |pods| crash(&mut pods[1]));
    let result = crate::post_check::examine(&crate::post_check::PostCheckInput {
        facts,
        settings,
        nodes: &[],
        is_dump: false,
        now: *now,
    });
    let expected = "static pod kube-system/kube-scheduler-worker2 is not Ready: CrashLoopBackOff, exit code 1: Error";
    assert_eq!((result.lines[0].status, result.lines[0].message.as_str()), (Block, expected));
}
