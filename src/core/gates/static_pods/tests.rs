//! Crashing and missing static pods at each moment.

use serde_json::{Value, json};

use super::*;
use crate::api::Moment::{Handover, Settle, Start, Verify};
use crate::api::Status::{self, Block, Pass, Warn};
use crate::gates::testing::{Case, NODES, World};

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

fn case(moment: Moment, change: fn(&mut Vec<Value>)) -> Case {
    let mut pods = NODES.map(|node| mirror_pod("kube-scheduler", node)).to_vec();
    change(&mut pods);
    let mut world = World::healthy();
    world.0.extend([(SourceId::StaticPods, pods.clone()), (SourceId::TargetPods, pods)]);
    let mut case = Case { moment, ..world.case().with_run() };
    case.run.as_mut().unwrap().static_pods = vec!["kube-system/kube-scheduler-worker2".to_owned()];
    case
}

#[test]
fn other_nodes_block_the_start_and_the_target_blocks_its_verification() {
    let rows: [(&str, fn(&mut Vec<Value>), [Status; 4]); 6] = [
        ("healthy", |_| {}, [Pass; 4]),
        ("another node's crashes", |pods| crash(&mut pods[0]), [Block, Block, Pass, Block]),
        ("another node's is missing", |pods| drop(pods.remove(0)), [Block, Block, Pass, Block]),
        ("the target's crashes", |pods| crash(&mut pods[1]), [Warn, Warn, Block, Block]),
        ("the target's is missing", |pods| drop(pods.remove(1)), [Warn, Warn, Block, Block]),
        (
            "an ordinary pod fails",
            |pods| pods.push(json!({"metadata": {"name": "a"}, "spec": {}, "status": {}})),
            [Pass; 4],
        ),
    ];
    for (row, change, expected) in rows {
        assert_eq!(
            [Start, Handover, Verify, Settle].map(|moment| case(moment, change).evaluate(&GATE).status),
            expected,
            "{row}"
        );
    }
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
