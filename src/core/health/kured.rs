//! A kured that reboots nodes whatever maint answers.

use super::{HealthEntry, HealthInput, Level, ProblemKind};
use crate::api::{NextStep, Reason};
use crate::kured::{gating, without_drain};
use crate::text::command::Command;
use crate::text::redact_urls;

pub(super) fn not_gated(input: &HealthInput<'_>) -> Option<HealthEntry> {
    if let Some(set) = without_drain(input.facts) {
        let next = NextStep::required("To correct its flags, see", Command::explain(Reason::KuredDoesNotDrain));
        let summary = "NO DRAIN: kured can reboot nodes without draining them, and without asking maint";
        let details =
            vec![format!("DaemonSet {} has maint's --drain-pod-selector, but not its URL", set.metadata.full_name())];
        return Some(HealthEntry {
            details,
            ..HealthEntry::new(ProblemKind::KuredDoesNotDrain, Level::Broken, summary, next)
        });
    }

    let (_, causes) = gating(input.facts, input.settings, input.now);
    let next = NextStep::required("To make it ask, see", Command::explain(causes.first()?.reason));
    let summary = "NOT GATED: kured can reboot nodes without asking maint; windows, gates and halts do not stop it";
    let details = causes.iter().map(|issue| redact_urls(&format!("kured {}", issue.description))).collect();
    Some(HealthEntry { details, ..HealthEntry::new(ProblemKind::KuredNotGated, Level::Warning, summary, next) })
}
