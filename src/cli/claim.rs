//! Decides whether `maint run` may claim the external action of a Maintenance.

use maint_core::api::Phase;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::facts::stop;
use maint_core::jiff::Timestamp;

/// Whether the action may be claimed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Claim {
    /// Not yet.
    Wait,
    /// The grant is valid, but the node's current boot ID must be checked first.
    NeedsBootId,
    /// Claim it now, by compare-and-swap on the Maintenance that was evaluated.
    Now,
    /// This process has already claimed it.
    Owned,
    /// The action can no longer be claimed.
    Never {
        /// The reason.
        why: String,
        /// Another client has claimed the action.
        taken: bool,
    },
}

/// Decides whether `by` may claim the action. A claim needs a grant for the node's current boot that is valid by the
/// local clock. `by` must be unique, so that a claim whose response was lost can be recognized.
pub fn evaluate_claim(maintenance: &Maintenance, by: &str, boot_id: Option<&str>, now: Timestamp) -> Claim {
    let spec = &maintenance.spec;
    let phase = maintenance.phase();
    if let Some(command) = &spec.claimed {
        if command.by == by {
            let in_time = matches!(phase, Phase::Acting | Phase::Returning);
            return if in_time { Claim::Owned } else { never(format!("the run is already {phase}")) };
        }
        return Claim::Never { why: format!("claimed by {}", command.author()), taken: true };
    }
    if let Some(command) = &spec.cancel {
        return never(format!("cancelled by {}", command.author()));
    }
    if let Some(newer) = &spec.superseded_by {
        return never(format!("superseded by {newer}"));
    }
    if maintenance.metadata.deletion_timestamp.is_some() {
        return never("the Maintenance is being deleted".to_owned());
    }
    match phase {
        Phase::Pending | Phase::Cordoning | Phase::Draining => return Claim::Wait,
        // The leader is about to roll the run back.
        Phase::Acting if stop::ending(maintenance, None).is_some() => return Claim::Wait,
        Phase::Acting => {}
        _ => return never(format!("the run is {phase}")),
    }
    let Some(intent) = maintenance.status.as_ref().and_then(|status| status.intent.as_ref()) else {
        return Claim::Wait;
    };
    // A grant with an invalid expiry time counts as expired.
    if intent.valid_until.instant().is_none_or(|until| until <= now) || intent.boot_id.is_empty() {
        return Claim::Wait;
    }
    match boot_id {
        None => Claim::NeedsBootId,
        Some(boot_id) if boot_id == intent.boot_id => Claim::Now,
        // The node has rebooted since the grant. The leader decides what happens next.
        Some(_) => Claim::Wait,
    }
}

/// An action that nobody else has claimed, and that can no longer be claimed.
const fn never(why: String) -> Claim {
    Claim::Never { why, taken: false }
}

#[cfg(test)]
mod tests {
    use super::*;
    use maint_core::api::v1alpha1::{Intent, MaintenanceSpec, MaintenanceStatus, OperatorCommand};

    fn now() -> Timestamp {
        "2026-11-30T01:00:00Z".parse().expect("a time")
    }

    fn acting(mutate: impl FnOnce(&mut Maintenance)) -> Maintenance {
        let mut maintenance = Maintenance::new("n", MaintenanceSpec::default());
        maintenance.status = Some(MaintenanceStatus {
            phase: "Acting".into(),
            intent: Some(Intent {
                boot_id: "b1".into(),
                at: "2026-11-30T00:59:50Z".into(),
                valid_until: "2026-11-30T01:00:20Z".into(),
            }),
            ..MaintenanceStatus::default()
        });
        mutate(&mut maintenance);
        maintenance
    }

    fn status(maintenance: &mut Maintenance) -> &mut MaintenanceStatus {
        maintenance.status.as_mut().expect("a status")
    }

    fn until(maintenance: &mut Maintenance, text: &str) {
        status(maintenance).intent.as_mut().expect("an intent").valid_until = text.into();
    }

    #[test]
    fn a_claim_needs_a_valid_grant_for_the_current_boot() {
        let command = || Some(OperatorCommand { by: "ben".into(), ..OperatorCommand::default() });
        let never = |why: &str, taken| Claim::Never { why: why.into(), taken };
        let rows: Vec<(&str, Maintenance, Option<&str>, Claim)> = vec![
            ("valid grant", acting(|_| {}), Some("b1"), Claim::Now),
            ("the boot ID was not read", acting(|_| {}), None, Claim::NeedsBootId),
            ("another boot", acting(|_| {}), Some("b2"), Claim::Wait),
            ("no intent", acting(|r| status(r).intent = None), Some("b1"), Claim::Wait),
            ("valid for a second", acting(|r| until(r, "2026-11-30T01:00:01Z")), Some("b1"), Claim::Now),
            ("just expired", acting(|r| until(r, "2026-11-30T01:00:00Z")), Some("b1"), Claim::Wait),
            ("invalid time", acting(|r| until(r, "soon")), Some("b1"), Claim::Wait),
            ("no status", acting(|r| r.status = None), Some("b1"), Claim::Wait),
            ("pending", acting(|r| status(r).phase = "Pending".into()), Some("b1"), Claim::Wait),
            ("draining", acting(|r| status(r).phase = "Draining".into()), Some("b1"), Claim::Wait),
            (
                "backing out",
                acting(|r| status(r).phase = "BackingOut".into()),
                Some("b1"),
                never("the run is BackingOut", false),
            ),
            (
                "rebooted elsewhere",
                acting(|r| status(r).phase = "Verifying".into()),
                Some("b1"),
                never("the run is Verifying", false),
            ),
            (
                "a phase of a later version",
                acting(|r| status(r).phase = "Resting".into()),
                Some("b1"),
                never("the run is Held", false),
            ),
            (
                "claimed",
                acting(|r| r.spec.claimed = command()),
                Some("b1"),
                never("claimed by ben (self-reported name)", true),
            ),
            (
                "own claim whose response was lost",
                acting(|r| r.spec.claimed = Some(OperatorCommand { by: "anna".into(), ..OperatorCommand::default() })),
                None,
                Claim::Owned,
            ),
            (
                "the same, too late",
                acting(|r| {
                    r.spec.claimed = Some(OperatorCommand { by: "anna".into(), ..OperatorCommand::default() });
                    status(r).phase = "Held".into();
                }),
                None,
                never("the run is already Held", false),
            ),
            (
                "cancelled",
                acting(|r| r.spec.cancel = command()),
                Some("b1"),
                never("cancelled by ben (self-reported name)", false),
            ),
            (
                "superseded",
                acting(|r| r.spec.superseded_by = Some("m".into())),
                Some("b1"),
                never("superseded by m", false),
            ),
        ];
        for (row, maintenance, boot_id, expected) in rows {
            assert_eq!(evaluate_claim(&maintenance, "anna", boot_id, now()), expected, "{row}");
        }
    }
}
