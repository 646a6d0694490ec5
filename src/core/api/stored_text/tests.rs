//! The sentences are literal, as release 0.4.0 stores them, so that a reworded constant fails a test.

use serde_json::{Value, json};

use super::*;

fn status(value: Value) -> MaintenanceStatus {
    serde_json::from_value(value).unwrap()
}

#[test]
fn warnings_show_what_a_run_has_done_once() {
    let rows = [
        ("the deadline was extended to read the workloads: HTTP 500", (true, false)),
        ("kured could still act on its grant 5m after it was withdrawn", (false, true)),
        ("also not recovered: Deployment shop/web", (false, false)),
    ];
    for (warning, expected) in rows {
        let stored = status(json!({"warnings": [warning]}));
        assert_eq!((was_deadline_extended(&stored), has_warned_of_open_grant(&stored)), expected, "{warning}");
    }
}

#[test]
fn a_surge_counts_only_in_the_phase_that_announced_it() {
    let entry = json!({
        "at": "2026-11-30T01:00:00Z", "phase": "Draining",
        "message": "replacements start before the eviction of shop/web-1",
    });
    for (started, expected) in [("2026-11-30T01:00:00Z", true), ("2026-11-30T01:00:01Z", false)] {
        assert_eq!(has_announced_surge(&status(json!({"stepStartedAt": started, "timeline": [entry]}))), expected);
    }
}

#[test]
fn a_message_has_its_topic() {
    let rows = [
        ("examining the host", Some(MessageTopic::Host)),
        ("held; halted by anna: paused until unhalt", Some(MessageTopic::Halt)),
        ("the examination of the host has ended", None),
    ];
    for (message, expected) in rows {
        assert_eq!(topic(message), expected, "{message}");
    }
}

#[test]
fn an_unrecovered_workload_is_unknown_or_has_a_count() {
    let down = "Deployment shop/web has not recovered (0/2 Ready): pod web-1: CrashLoopBackOff";
    assert!(is_unread("Deployment shop/web may not have recovered: its pods or controllers cannot be read"));
    assert!(!is_unread(down));

    assert!(is_same_shortfall(down, &down.replace("CrashLoopBackOff", "Error")));
    assert!(!is_same_shortfall(down, &down.replace("0/2", "1/2")));
}

#[test]
fn another_obstacle_of_the_same_pod_is_another_shortfall() {
    let message = |state: &str| format!("Deployment shop/web has not recovered (0/2 Ready): pod web-1: {state}");
    let cordoned = "Unschedulable (0/3 nodes are available: 1 node(s) were unschedulable)";
    let rows = [
        (cordoned, cordoned, true),
        (cordoned, "Unschedulable (0/3 nodes are available: 1 Insufficient memory)", false),
        (cordoned, "CreateContainerConfigError (configmap not found)", false),
        ("ContainerCreating", "ErrImagePull (not found)", false),
        ("ErrImagePull (not found)", "ImagePullBackOff (back-off)", true),
        ("ImagePullBackOff", "CrashLoopBackOff, exit code 1: Error", false),
        ("last exit code 1: Error", "CrashLoopBackOff, exit code 1: Error", true),
    ];
    for (one, other, expected) in rows {
        assert_eq!(is_same_shortfall(&message(one), &message(other)), expected, "{one}, {other}");
    }
}

#[test]
fn a_headline_marks_a_reminder() {
    assert!(is_reminder("worker2 is held (reminder)"));
    assert!(!is_reminder("worker2 is held"));
}

#[test]
fn a_line_describes_a_remaining_pod() {
    let rows = [
        ("shop/web-1 waits for its replacement, since 2026-11-30T01:00:00Z: Pending", PodWait::Waiting, true),
        ("shop/web-1 is waiting because it may not be able to surge: HTTP 500", PodWait::Waiting, true),
        ("shop/web-1 is terminating, due 2026-11-30T01:00:30Z", PodWait::Leaving, false),
    ];
    for (line, state, surges) in rows {
        let pod = remaining_pod(line);
        assert_eq!((pod.name.as_str(), pod.state, pod.surges), ("shop/web-1", state.into(), surges), "{line}");
    }
}

#[test]
fn a_message_is_read_without_its_label_and_its_cleanup() {
    assert_eq!(without_wait_label("waits: the window is closed"), "the window is closed");
    assert_eq!(without_cleanup("cancelled; by anna; still: deleting the action pod"), "cancelled; by anna");
}

#[test]
fn the_message_of_a_timeout_names_its_finding() {
    let message = "waiting for static-pods (StaticPodNotReady): static pod kube-system/etcd-worker2 is not Ready";
    for (reason, expected) in [("StaticPodNotReady", true), ("OutsideWindow", false)] {
        let finding = json!({"gate": "static-pods", "status": "block", "reason": reason, "message": ""});
        assert_eq!(names_finding(message, &serde_json::from_value(finding).unwrap()), expected, "{reason}");
    }
}
