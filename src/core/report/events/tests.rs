//! Tests of which Events are created, and that a repeated step creates no new ones.

use super::*;
use crate::api::Time;
use crate::api::v1alpha1::{MaintenanceSpec, NodeStatus};

fn at(seconds: i64) -> Timestamp {
    "2026-11-30T02:00:00Z".parse::<Timestamp>().expect("a time") + jiff::SignedDuration::from_secs(seconds)
}

fn maintenance() -> Maintenance {
    let spec = MaintenanceSpec {
        node_name: "worker2".into(),
        scope: "reboot".into(),
        action: "pod".into(),
        requested_by: "anna".into(),
        requested_by_username: Some("anna".into()),
        ..MaintenanceSpec::default()
    };
    let mut maintenance = Maintenance::new("worker2-1", spec);
    maintenance.metadata.uid = Some("u-1".into());
    maintenance
}

fn status(phase: &str, seconds: i64) -> MaintenanceStatus {
    MaintenanceStatus {
        phase: phase.into(),
        step_started_at: Some(Time::from(at(seconds))),
        message: "a sentence".into(),
        ..MaintenanceStatus::default()
    }
}

fn finding(gate: &str, status: &str, reason: &str) -> FindingStatus {
    FindingStatus {
        gate: gate.into(),
        status: status.into(),
        reason: reason.into(),
        message: "it is so".into(),
        since: Some(Time::from(at(-5))),
        ..FindingStatus::default()
    }
}

/// `Maintenance MaintenanceStarted Normal`, ...
fn lines(notes: &[EventNote]) -> Vec<String> {
    let kind = |note: &EventNote| if note.warning { "Warning" } else { "Normal" };
    notes.iter().map(|note| format!("{} {} {} {}", note.regarding.kind, note.reason, kind(note), note.count)).collect()
}

#[test]
fn phase_change_creates_one_event_each_for_run_and_node() {
    let rows = [
        ("Pending", "MaintenanceWished Normal"),
        ("Cordoning", "MaintenanceStarted Normal"),
        ("Draining", "NodeDraining Normal"),
        ("Acting", "NodeReadyForAction Normal"),
        ("Returning", "MaintenanceCommitted Normal"),
        ("Verifying", "NodeVerifying Normal"),
        ("Uncordoning", "NodeProven Normal"),
        ("Settling", "ClusterSettling Normal"),
        ("BackingOut", "MaintenanceBackingOut Warning"),
        ("Held", "MaintenanceHeld Warning"),
        ("Succeeded", "MaintenanceFinished Normal"),
        ("Failed", "MaintenanceBackedOut Warning"),
        ("Cancelled", "MaintenanceBackedOut Normal"),
    ];
    assert_eq!(rows.len(), Phase::ALL.len());
    for (phase, expected) in rows {
        let new = status(phase, 7);
        let before = status("Other", 0);
        let events = changes(&maintenance(), Some(&before), &new);
        assert_eq!(lines(&events), [format!("Maintenance {expected} 1"), format!("Node {expected} 1")], "{phase}");
        assert_eq!(events, changes(&maintenance(), None, &new), "{phase}: a repeated step creates the same Events");
        assert_eq!(changes(&maintenance(), Some(&new), &new), [], "{phase}: nothing changed");
        let later = changes(&maintenance(), None, &status(phase, 8));
        assert_ne!(events[0].name, later[0].name, "{phase}: entering it again creates a new Event");
        assert_ne!(events[0].name, events[1].name);
        assert_eq!(events[0].at, at(7));
    }
}

#[test]
fn subjects_match_kubectl_lookups() {
    let mut new = status("Cordoning", 7);
    let events = changes(&maintenance(), None, &new);
    let who = |subject: &Subject| format!("{} {} {}", subject.kind, subject.name, subject.uid);
    assert_eq!(who(&events[0].regarding), "Maintenance worker2-1 u-1");
    assert_eq!(who(&events[1].regarding), "Node worker2 worker2", "without a uid the name, as the kubelet does");
    assert_eq!(
        (events[0].related.as_ref(), events[1].related.as_ref()),
        (Some(&events[1].regarding), Some(&events[0].regarding))
    );
    assert_eq!(events[1].namespace(), "default");
    new.node = Some(NodeStatus { uid: "n-2".into(), ..NodeStatus::default() });
    assert_eq!(who(&changes(&maintenance(), None, &new)[1].regarding), "Node worker2 n-2");
}

#[test]
fn each_blocking_gate_has_its_own_repeating_event() {
    let rows: &[(&str, i64, i64, usize)] = &[
        // Phase, seconds since it is blocked, count, Events.
        ("Pending", 0, 1, 4),
        ("Pending", 599, 1, 4),
        ("Pending", 600, 2, 4),
        ("Draining", 6_000, 11, 4),
        ("Acting", 5, 1, 4),
        ("Verifying", 600, 0, 0),
        ("Held", 600, 0, 0),
        ("Failed", 600, 0, 0),
    ];
    for (phase, seconds, count, number) in rows {
        let mut status = status(phase, 0);
        status.blocked_since = Some(Time::from(at(0)));
        status.findings = vec![
            finding("coredns-hpa", "block", "HPAScalingInactive"),
            finding("attachments", "unknown", "ObservationFailed"),
            finding("control", "warn", "PostCheckMissing"),
        ];
        let mut maintenance = maintenance();
        maintenance.status = Some(status.clone());
        let events = blocking(&maintenance, &status, at(*seconds));
        assert_eq!(events.len(), *number, "{phase} {seconds}: {events:#?}");
        let expected = format!("Maintenance HPAScalingInactive Warning {count}");
        assert!(*number == 0 || lines(&events)[0] == expected, "{phase} {seconds}: {events:#?}");
        let again = blocking(&maintenance, &status, at(*seconds + 1));
        let names = |events: &[EventNote]| events.iter().map(|note| note.name.clone()).collect::<Vec<_>>();
        assert_eq!(names(&events), names(&again), "{phase}: one series");
        status.blocked_since = None;
        assert_eq!(blocking(&maintenance, &status, at(*seconds)), [], "{phase}: no longer blocked");
    }
}

#[test]
fn halt_creates_events_at_start_and_end() {
    let halted_before = |phase: &str| MaintenanceStatus { halted_since: Some(Time::from(at(3))), ..status(phase, 0) };
    let halted_after =
        |phase: &str| MaintenanceStatus { findings: vec![finding("control", "block", "Halted")], ..status(phase, 0) };
    let begins = ["Maintenance MaintenanceHalted Warning 1", "Node MaintenanceHalted Warning 1"];
    let ends = ["Maintenance MaintenanceUnhalted Normal 1", "Node MaintenanceUnhalted Normal 1"];
    let none: [&str; 0] = [];
    let rows: Vec<(&str, MaintenanceStatus, MaintenanceStatus, Vec<&str>)> = vec![
        ("before commit", status("Draining", 0), halted_before("Draining"), begins.to_vec()),
        ("and goes on", halted_before("Draining"), status("Draining", 0), ends.to_vec()),
        ("held", status("Held", 0), halted_after("Held"), begins.to_vec()),
        ("and goes on", halted_after("Held"), status("Held", 0), ends.to_vec()),
        ("it is still so", halted_after("Held"), halted_after("Held"), none.to_vec()),
        ("a request: reported by its gate", status("Pending", 0), halted_after("Pending"), none.to_vec()),
    ];
    for (name, old, new, expected) in rows {
        assert_eq!(lines(&changes(&maintenance(), Some(&old), &new)), expected, "{name}");
    }
}

#[test]
fn events_respect_api_limits() {
    let mut new = status("Held", 7);
    new.message = "\u{e4}".repeat(2_000);
    let mut maintenance = maintenance();
    maintenance.metadata.name = Some("n".repeat(253));
    for note in changes(&maintenance, None, &new) {
        assert!(note.note.len() <= MAX_NOTE && note.note.ends_with('…'), "{}", note.note.len());
        assert!(note.name.len() <= 253, "{}", note.name.len());
    }
    let reasons =
        EventReason::ALL.iter().map(|reason| reason.as_str()).chain(Reason::ALL.iter().map(|reason| reason.as_str()));
    for reason in reasons {
        assert!(reason.len() <= 128 && reason.chars().all(char::is_alphanumeric), "{reason}");
    }
    let twice =
        EventReason::ALL.iter().find(|other| Reason::ALL.iter().any(|reason| reason.as_str() == other.as_str()));
    assert_eq!(twice, None, "Event reasons must not collide with gate reasons");
}

#[test]
fn unreadable_key_event_is_in_the_config_map_namespace() {
    let problem = UnreadableKey { key: "since", problem: "expected value".into(), text: "x".into(), replaced: false };
    let note = unreadable(&problem, "maint", "cm-1", at(0));
    assert_eq!((note.namespace(), note.regarding.uid.as_str(), note.warning), ("maint", "cm-1", true));
    assert_eq!(note.note, "ConfigMap maint-state: cannot read data.since: expected value; it was left unchanged");
    let other = UnreadableKey { text: "y".into(), ..problem };
    assert_ne!(note.name, unreadable(&other, "maint", "cm-1", at(0)).name, "another text is another problem");
}
