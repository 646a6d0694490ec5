//! Each row is a part of a record as a release has stored it, and what the migration adds.

use serde::de::DeserializeOwned;
use serde_json::json;

use super::*;
use crate::api::Document as _;
use crate::api::v1alpha1::OutboxEntry;

const AT: &str = "2026-11-30T01:00:00Z";
const LATER: &str = "2026-11-30T01:20:00Z";

/// An outbox as it is read from a report.
pub(crate) fn decoded(outbox: &[OutboxEntry]) -> Vec<OutboxEntry> {
    serde_json::from_value::<MaintenanceReportStatus>(json!({"outbox": outbox})).unwrap().outbox
}

/// A drain with the pods that its lines describe.
pub(crate) fn with_pods(mut drain: DrainStatus) -> DrainStatus {
    remaining_pods(&mut drain);
    drain
}

/// Also asserts that a second migration changes nothing.
fn migrated<T: DeserializeOwned + Serialize>(stored: &Value) -> Value {
    let once = json!(T::deserialize(stored).unwrap());
    assert_eq!(json!(T::deserialize(&once).unwrap()), once, "{stored}");
    once
}

/// A row is a stored status, the path of a field, and its value after the migration.
fn assert_rows(rows: &[(Value, &str, Value)]) {
    for (stored, path, expected) in rows {
        let status = migrated::<MaintenanceStatus>(stored);
        assert_eq!(status.pointer(path).unwrap_or(&Value::Null), expected, "{path} of {stored}");
    }
}

fn entry(kind: &str, severity: &str, text: &str, at: &str) -> Value {
    json!({"id": kind, "kind": kind, "severity": severity, "text": text, "createdAt": at})
}

#[test]
fn only_an_unattended_request_of_the_annotation_gets_a_cause() {
    let rows = [
        ("unattended", "annotation", Value::Null, json!("annotation")),
        ("unattended", "annotation", json!("user"), json!("user")),
        ("unattended", "kured", Value::Null, Value::Null),
        ("manual", "annotation", Value::Null, Value::Null),
    ];
    for (trigger, by, cause, expected) in rows {
        let spec = json!({"nodeName": "n1", "scope": "reboot", "action": "pod", "trigger": trigger, "requestedBy": by,
            "cause": cause});
        assert_eq!(migrated::<MaintenanceSpec>(&spec)["cause"], expected, "{spec}");
    }
}

#[test]
fn sentences_become_fields() {
    let extended = "the deadline was extended to read the workloads: HTTP 500";
    let noted = json!({"timeline": [{"at": AT, "phase": "BackingOut", "message": extended}]});
    let workload = |message: &str| json!({"unrecovered": [{"message": message}]});
    let unread = "Deployment shop/web may not have recovered: its pods or controllers cannot be read";
    let down = "Deployment shop/web has not recovered (0/2 Ready): pod web-1: exit code 1: Error";
    assert_rows(&[
        (json!({"warnings": [extended]}), "/deadlineExtended", json!(true)),
        (noted, "/deadlineExtended", json!(true)),
        (json!({"warnings": ["also not recovered: Deployment shop/web"]}), "/deadlineExtended", Value::Null),
        (json!({"message": "examining the host"}), "/messageTopic", json!("host")),
        (json!({"message": "held; halted by anna: paused until unhalt"}), "/messageTopic", json!("halt")),
        (json!({"message": "the examination of the host has ended"}), "/messageTopic", Value::Null),
        (workload(unread), "/unrecovered/0/unknown", json!(true)),
        (workload(down), "/unrecovered/0/unknown", Value::Null),
        (workload(&format!("{down} (password (hunter2) is wrong)")), "/unrecovered/0/message", json!(down)),
    ]);
}

#[test]
fn a_line_describes_a_remaining_pod() {
    let rows = [
        ("shop/web-1 waits for its replacement, since 2026-11-30T01:00:00Z: Pending", "waiting", json!(true)),
        ("shop/web-1 is waiting because it may not be able to surge: HTTP 500", "waiting", json!(true)),
        ("shop/web-1 is terminating, due 2026-11-30T01:00:30Z", "leaving", Value::Null),
    ];
    for (line, state, surges) in rows {
        let stored = json!({"drain": {"waiting": [line]}});
        assert_rows(&[
            (stored.clone(), "/drain/pods/0/name", json!("shop/web-1")),
            (stored.clone(), "/drain/pods/0/state", json!(state)),
            (stored, "/drain/pods/0/surges", surges),
        ]);
    }
    let listed = json!({"drain": {"waiting": ["a line"], "pods": [{"cause": "waits for its replacement"}]}});
    assert_rows(&[(listed.clone(), "/drain/pods/0/surges", json!(true)), (listed, "/drain/pods/1", Value::Null)]);
}

#[test]
fn the_outcome_or_the_message_names_the_finding_that_stopped_a_run() {
    let message = "waiting for static-pods (StaticPodNotReady): static pod kube-system/etcd-worker2 is not Ready";
    let stored = |phase: &str, outcome: &str, reason: &str| {
        let finding = json!({"gate": "static-pods", "status": "block", "reason": reason, "message": ""});
        json!({"phase": phase, "outcome": outcome, "message": message, "findings": [finding]})
    };
    let named = json!({"gate": "static-pods", "reason": "StaticPodNotReady"});
    assert_rows(&[
        (stored("Failed", "HandoverTimeout", "StaticPodNotReady"), "/stoppedBy", named.clone()),
        (stored("Held", "StaticPodNotReady", "StaticPodNotReady"), "/stoppedBy", named),
        (stored("Failed", "HandoverTimeout", "OutsideWindow"), "/stoppedBy", Value::Null),
        (stored("Held", "NodeNotBack", "StaticPodNotReady"), "/stoppedBy", Value::Null),
    ]);
}

#[test]
fn a_text_becomes_the_content_of_its_notification() {
    let only = |kind, severity, text| json!({"deadline": LATER, "outbox": [entry(kind, severity, text, AT)]});
    let followed = json!({"outbox": [entry("go", "info", "GO", AT), entry("held", "critical", "held", LATER)]});
    let report = json!({"headline": "1 node waiting", "lines": ["- n2 waits"], "attention": "tomorrow"});
    assert_rows(&[
        (only("report", "warning", "1 node waiting\n- n2 waits"), "/outbox/0/content", report),
        (only("finished", "info", "n1 is done"), "/outbox/0/content", json!({"headline": "n1 is done"})),
        (only("post-check", "warning", "not whole"), "/outbox/0/content/needsAction", json!(true)),
        (only("post-check", "info", "all is whole"), "/outbox/0/content/needsAction", Value::Null),
        (only("go", "info", "GO"), "/outbox/0/content/expiresAt", json!(LATER)),
        (followed, "/outbox/0/content/expiresAt", json!(LATER)),
    ]);
}

#[test]
fn a_headline_marks_a_reminder_and_each_receiver_gets_the_common_error() {
    let mut stored = entry("held", "critical", "", AT);
    let pending = |error: &str| json!({"receiver": "mail", "attempts": 1, "firstAttemptAt": AT, "lastAttemptAt": AT, "lastError": error});
    stored["content"] = json!({"headline": "n1 is held (reminder)"});
    stored["lastError"] = json!("HTTP 500");
    stored["pending"] = json!([pending(""), pending("HTTP 404")]);

    let report = migrated::<MaintenanceReportStatus>(&json!({"outbox": [stored]}));
    assert_eq!(report["outbox"][0]["content"]["reminder"], true);
    assert_eq!(report["outbox"][0]["pending"], json!([pending("HTTP 500"), pending("HTTP 404")]));
}

#[test]
fn a_record_without_containers_follows_the_shutdowns_before_its_time() {
    for (containers, at, follows) in [(Value::Null, LATER, true), (Value::Null, AT, false), (json!([]), LATER, false)] {
        let stored = json!({"at": at, "boots": {}, "workloads": {}, "containers": containers});
        let mut record = WorkingRecord::parse(&stored.to_string()).unwrap();
        let shutdown = AT.parse().ok();
        working_record(&mut record, shutdown);
        assert_eq!(record.after_shutdown == shutdown, follows, "{stored}");
    }
}

#[test]
fn a_move_behind_service_lb_has_lost_no_address() {
    let moved = |name: &str, address: &str| {
        json!({"gate": "workloads", "reason": "PodAddressChanges", "object": format!("Deployment home/{name}"),
            "message": format!("home/{name} served on {address}, and clients that use the address of n1 no longer reach it")})
    };
    let others = [("hub", "the host network"), ("mail", "the external IP of Service mail")];
    let all = || [("dns", "Service dns")].into_iter().chain(others);
    let served_at: Value = all().map(|(name, address)| (format!("Deployment home/{name}"), address)).collect();
    let regressions: Value = all().map(|(name, address)| moved(name, address)).collect();

    let stored = json!({"phase": "Succeeded", "node": {"servedAt": served_at}, "regressions": regressions});
    let status = serde_json::from_value::<MaintenanceStatus>(migrated::<MaintenanceStatus>(&stored)).unwrap();
    let kept = ["Deployment home/hub", "Deployment home/mail"];
    assert_eq!(status.regressions.iter().map(|entry| &entry.object).collect::<Vec<_>>(), kept);
    assert_eq!(status.node.unwrap().served_at.keys().collect::<Vec<_>>(), kept);
}
