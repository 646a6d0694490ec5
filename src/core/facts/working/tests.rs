//! Tests of the pods that are Ready between two crashes.

use serde_json::{Value, json};

use super::*;
use crate::gates::testing::{ago, known, now};

/// The status of a pod that has been Ready for `ready` seconds. Ten seconds before that, its container crashed after
/// running for `lasted` seconds.
pub(crate) fn crashed(restarts: i64, lasted: i64, ready: i64) -> Value {
    let (finished, started) = (ago(ready + 10), ago(ready + 10 + lasted));
    let exit = json!({"exitCode": 1, "reason": "Error", "startedAt": started, "finishedAt": finished});
    json!({
        "phase": "Running",
        "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": ago(ready)}],
        "containerStatuses": [{"restartCount": restarts, "state": {"running": {}}, "lastState": {"terminated": exit}}],
    })
}

#[test]
fn a_container_that_only_a_user_can_have_stopped_has_not_crashed() {
    for (probe, is_trusted) in [("readinessProbe", true), ("livenessProbe", false), ("startupProbe", false)] {
        let mut status = crashed(3, 180, 5);
        status["containerStatuses"][0]["lastState"]["terminated"]["exitCode"] = json!(143);
        let spec = json!({"containers": [{"name": "a", probe: {"tcpSocket": {"port": 80}}}]});
        let pods = known::<Pod>(&[json!({"metadata": {"name": "a"}, "spec": spec, "status": status})]);
        let pod = pods.valid().next().expect("a pod");

        assert_eq!((is_stable(pod, now()), is_working(pod, now())), (is_trusted, is_trusted), "{probe}");
        assert_eq!(describe(pod), "Ready only since a user or a failed probe stopped it");
    }
}

#[test]
fn a_pod_is_stable_once_it_has_outlasted_its_crash() {
    let after_a_boot = || {
        let mut status = crashed(9, 100, 5);
        status["containerStatuses"][0]["lastState"]["terminated"]["reason"] = json!("Unknown");
        status
    };
    let (stable, unproven, looping) = ((true, false), (false, false), (false, true));
    let rows = [
        ("Ready for 12s at each start", crashed(3, 12, 11), looping),
        ("a crash every 70s", crashed(3, 70, 69), looping),
        ("the first of those", crashed(1, 70, 69), unproven),
        ("it waited for its database", crashed(4, 2, 30), stable),
        ("twice its last run", crashed(3, 70, 140), stable),
        ("a rare crash, just now", crashed(9, 86_400, 5), unproven),
        ("a rare crash, a minute ago", crashed(9, 86_400, 60), stable),
        ("after a boot", after_a_boot(), stable),
        ("the clock of its node was two hours ahead", crashed(3, 12, -7_200), stable),
    ];
    for (row, status, expected) in rows {
        let pods = known::<Pod>(&[json!({"metadata": {"name": "a"}, "spec": {}, "status": status})]);
        let pod = pods.valid().next().unwrap();
        assert_eq!((is_stable(pod, now()), is_in_crash_loop(pod, now())), expected, "{row}");
    }
}

#[test]
fn a_pod_that_has_restarted_is_known_to_work_only_after_a_while() {
    let without_exit = |restarts, ready| {
        let mut status = crashed(restarts, 25, ready);
        status["containerStatuses"][0]["lastState"] = json!({});
        status
    };
    let rows = [
        ("it has never restarted", without_exit(0, 1), true),
        ("its first crash", crashed(1, 25, 20), false),
        ("it has outlasted that", crashed(1, 25, 50), true),
        ("the status lacks the last exit", without_exit(7, 20), false),
        ("five minutes later", without_exit(7, 300), true),
    ];
    for (row, status, expected) in rows {
        let pods = known::<Pod>(&[json!({"metadata": {"name": "a"}, "spec": {}, "status": status})]);
        assert_eq!(is_known_to_work(pods.valid().next().unwrap(), now()), expected, "{row}");
    }
}
