//! The effect of each stop on each state of a run.

use serde_json::{Value, json};

use super::StopEffect::{Ends, NotRetried, Pauses, TooLate, Unaffected, Unknown, Waits};
use super::*;
use crate::api::v1alpha1::{MaintenanceSpec, OperatorCommand};

const AT: &str = "2026-11-30T01:00:00Z";

fn run(action: &str, status: Value) -> Maintenance {
    let mut run = Maintenance::new("r", MaintenanceSpec { action: action.into(), ..MaintenanceSpec::default() });
    run.status = serde_json::from_value(status).expect("a status");
    run
}

#[test]
fn a_stop_wins_only_while_no_action_is_offered() {
    let intent = json!({"bootId": "b", "at": AT, "validUntil": AT});
    let closing = |closing| json!({"phase": "BackingOut", "offeredAt": AT, "kured": {"closing": closing}});
    let wins = [Pauses, Ends, Ends, Ends];
    let rows = [
        ("pod", json!({"phase": "Pending"}), [Waits, Waits, Waits, Ends]),
        ("pod", json!({"phase": "Draining"}), wins),
        ("pod", json!({"phase": "Acting", "intent": intent}), wins),
        ("pod", json!({"phase": "Acting", "offeredAt": AT}), [Unknown; 4]),
        ("pod", json!({"phase": "BackingOut", "offeredAt": AT}), [Unknown; 4]),
        ("pod", json!({"phase": "Cancelled", "offeredAt": AT}), [Ends; 4]),
        ("external", json!({"phase": "Acting", "offeredAt": AT, "intent": intent}), [Unknown; 4]),
        ("external", json!({"phase": "Acting", "offeredAt": AT}), wins),
        ("kured", json!({"phase": "Acting", "offeredAt": AT, "intent": intent}), [Unknown; 4]),
        ("kured", closing(json!({})), [Unknown; 4]),
        ("kured", closing(json!({"takenAt": AT, "used": true})), [Unknown; 4]),
        ("kured", closing(json!({"takenAt": AT})), wins),
        ("pod", json!({"phase": "Returning"}), [TooLate; 4]),
        ("pod", json!({"phase": "Held"}), [NotRetried; 4]),
        ("pod", json!({"phase": "Settling"}), [Unaffected; 4]),
    ];
    for (action, status, expected) in rows {
        let run = run(action, status.clone());
        let effects = [Stop::Halt, Stop::Hold, Stop::Skip, Stop::Cancel].map(|stop| stop.effect(&run));
        assert_eq!(effects, expected, "{action} {status}");
    }
}

#[test]
fn a_claim_wins_before_the_leader_has_seen_it() {
    let mut claimed = run("external", json!({"phase": "Acting", "offeredAt": AT}));
    claimed.spec.claimed = Some(OperatorCommand::default());
    assert_eq!(Stop::Cancel.effect(&claimed), TooLate);
}

#[test]
fn a_commit_during_the_command_is_reported_in_any_later_phase() {
    for phase in ["Held", "Settling", "Succeeded"] {
        let mut stopped = Stopped::new(Stop::Skip, run("pod", json!({"phase": "Acting"})));
        stopped.run = run("pod", json!({"phase": phase, "committedAt": AT}));
        assert_eq!(stopped.effect(), TooLate, "{phase}");
    }
}

#[test]
fn a_stop_that_was_not_written_needs_the_leader() {
    for (phase, expected) in [("Acting", Unknown), ("BackingOut", Ends)] {
        let mut stopped = Stopped::new(Stop::Skip, run("pod", json!({"phase": phase})));
        stopped.unordered = Some("forbidden".to_owned());
        assert_eq!(stopped.effect(), expected, "{phase}");
    }
}

#[test]
fn a_skip_that_extends_a_hold_keeps_the_cordon() {
    let hold = |hour: u8, skip: bool| {
        let until = format!("2026-11-30T0{hour}:00:00Z").parse().ok();
        Hold { by: "anna".into(), username: None, reason: "r".into(), until, skip }
    };
    let rows = [
        (Restriction::Expired(hold(1, false)), Some(hold(5, true))),
        (Restriction::Active(hold(3, true)), Some(hold(5, true))),
        (Restriction::Active(hold(3, false)), Some(hold(5, false))),
        (Restriction::Active(hold(5, false)), None),
    ];
    for (current, expected) in rows {
        assert_eq!(hold_for_skip(&current, hold(5, true)), expected, "{current:?}");
    }
}
