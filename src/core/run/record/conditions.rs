//! Derives the conditions of a Maintenance from its status: the three kstatus conditions and maint's own.

use jiff::Timestamp;

use crate::api::v1alpha1::{ConditionStatus, MaintenanceStatus};
use crate::api::{GateId, Outcome, Phase, Strategy, Time};

/// Sets every condition that maint owns. A transition time changes only with the condition's status.
pub fn update(status: &mut MaintenanceStatus, now: Timestamp) {
    let phase: Phase = status.phase.get().unwrap_or(Phase::Held);
    let rows: [(&str, &str); 8] = [
        ("Ready", condition_status(phase == Phase::Succeeded)),
        ("Reconciling", condition_status(!phase.is_terminal() && phase != Phase::Held)),
        ("Stalled", condition_status(matches!(phase, Phase::Held | Phase::Failed | Phase::Cancelled))),
        ("GatesPassed", gates_passed(phase, status)),
        (
            "Drained",
            if status.strategy == Strategy::Drain { condition_status(past_drain(phase, status)) } else { "Unknown" },
        ),
        ("Rebooted", if status.reboots { condition_status(rebooted(status)) } else { "Unknown" }),
        ("KubeletReachable", reachable(phase, status)),
        ("Settled", condition_status(phase == Phase::Succeeded)),
    ];
    let reason = if status.outcome.is_empty() { status.phase.to_string() } else { status.outcome.to_string() };
    for (kind, value) in rows {
        let known = status.conditions.iter_mut().find(|condition| condition.kind == kind);
        match known {
            Some(condition) => {
                if condition.status != value {
                    condition.last_transition_time = Time::from(now);
                    value.clone_into(&mut condition.status);
                }
                condition.reason.clone_from(&reason);
                condition.message.clone_from(&status.message);
                condition.observed_generation = status.observed_generation;
            }
            None => status.conditions.push(ConditionStatus {
                kind: kind.to_owned(),
                status: value.to_owned(),
                reason: reason.clone(),
                message: status.message.clone(),
                last_transition_time: Time::from(now),
                observed_generation: status.observed_generation,
            }),
        }
    }
}

const fn condition_status(value: bool) -> &'static str {
    if value { "True" } else { "False" }
}

fn past_drain(phase: Phase, status: &MaintenanceStatus) -> bool {
    let left = status.drain.as_ref().is_some_and(|drain| drain.left == 0);
    left && !matches!(phase, Phase::Pending | Phase::Cordoning | Phase::Draining | Phase::BackingOut)
}

fn rebooted(status: &MaintenanceStatus) -> bool {
    let node = status.node.as_ref();
    node.is_some_and(|node| !node.boot_id_after.is_empty() && node.boot_id_after != node.boot_id_before)
}

/// The `GatesPassed` status. A run that was rolled back may never have evaluated some gates, so it is False if gates
/// caused the rollback and Unknown otherwise.
fn gates_passed(phase: Phase, status: &MaintenanceStatus) -> &'static str {
    let before = matches!(phase, Phase::BackingOut | Phase::Failed | Phase::Cancelled) && status.committed_at.is_none();
    let by_gates =
        [Outcome::HandoverTimeout, Outcome::StartTimeout, Outcome::OtherNodeUnavailable, Outcome::WindowClosed];
    if phase == Phase::Pending || by_gates.iter().any(|outcome| before && status.outcome == *outcome) {
        "False"
    } else if before {
        "Unknown"
    } else {
        condition_status(status.blocked_since.is_none())
    }
}

/// The `KubeletReachable` status. In Held it follows the findings, because a node that has not returned was not probed.
fn reachable(phase: Phase, status: &MaintenanceStatus) -> &'static str {
    let broken = status.is_blocked_by(GateId::KubeletReachability);
    match phase {
        Phase::Uncordoning | Phase::Settling | Phase::Succeeded if status.accepted_by.is_empty() && !broken => "True",
        Phase::Held | Phase::Verifying | Phase::Settling | Phase::Succeeded if broken => "False",
        _ => "Unknown",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v1alpha1::{FindingStatus, NodeStatus};

    fn status(phase: &str, outcome: &str) -> MaintenanceStatus {
        MaintenanceStatus {
            phase: phase.into(),
            outcome: outcome.into(),
            reboots: true,
            ..MaintenanceStatus::default()
        }
    }

    fn committed(phase: &str, outcome: &str) -> MaintenanceStatus {
        MaintenanceStatus { committed_at: Some("2026-11-30T01:00:00Z".into()), ..status(phase, outcome) }
    }

    fn back(phase: &str, outcome: &str) -> MaintenanceStatus {
        let node =
            NodeStatus { boot_id_before: "boot-1".into(), boot_id_after: "boot-2".into(), ..NodeStatus::default() };
        MaintenanceStatus { node: Some(node), ..committed(phase, outcome) }
    }

    fn broken(phase: &str, outcome: &str) -> MaintenanceStatus {
        let finding =
            FindingStatus { gate: "kubelet-reachability".into(), status: "block".into(), ..FindingStatus::default() };
        MaintenanceStatus { findings: vec![finding], ..back(phase, outcome) }
    }

    #[test]
    fn conditions_reflect_only_known_state() {
        // Ready, Reconciling, Stalled, GatesPassed, Drained, Rebooted, KubeletReachable, Settled
        #[rustfmt::skip]
        let rows: Vec<(&str, MaintenanceStatus, &str)> = vec![
            ("a request", status("Pending", ""), "F T F F ? F ? F"),
            ("in flight", status("Draining", ""), "F T F T ? F ? F"),
            ("could not start", status("Cancelled", "StartTimeout"), "F F T F ? F ? F"),
            ("gates blocked", status("Failed", "HandoverTimeout"), "F F T F ? F ? F"),
            ("rolled back for another cause", status("BackingOut", "CordonRemoved"), "F T F ? ? F ? F"),
            ("away", committed("Returning", ""), "F T F T ? F ? F"),
            ("not back: the kubelet was not probed", committed("Held", "NodeNotBack"), "F F T T ? F ? F"),
            ("a path is broken", broken("Held", "KubeletUnreachable"), "F F T T ? T F F"),
            ("uncordoned, not settled", back("Held", "NotSettled"), "F F T T ? T ? F"),
            ("settling", back("Settling", ""), "F T F T ? T T F"),
            ("verified", back("Succeeded", "Proven"), "T F F T ? T T T"),
            ("accepted unverified", MaintenanceStatus { accepted_by: "anna".into(), ..back("Succeeded", "AcceptedUnproven") }, "T F F T ? T ? T"),
        ];
        for (row, mut status, expected) in rows {
            update(&mut status, Timestamp::UNIX_EPOCH);
            let letter = |condition: &ConditionStatus| {
                if condition.status == "Unknown" { "?" } else { &condition.status[..1] }.to_owned()
            };
            let actual: Vec<String> = status.conditions.iter().map(letter).collect();
            assert_eq!(actual.join(" "), expected, "{row}");
        }
    }

    #[test]
    fn a_transition_has_the_time_of_the_change() {
        let at = |seconds| Timestamp::from_second(seconds).expect("a time");
        let mut status = status("Draining", "");
        update(&mut status, at(10));
        update(&mut status, at(20));
        status.phase = "Held".into();
        update(&mut status, at(30));
        let times: Vec<&str> =
            status.conditions.iter().map(|condition| condition.last_transition_time.as_str()).collect();
        assert_eq!(times[0], "1970-01-01T00:00:10Z", "Ready was false all along");
        assert_eq!(times[1], "1970-01-01T00:00:30Z", "Reconciling ended");
    }
}
