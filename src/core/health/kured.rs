//! A kured that reboots nodes whatever maint answers.

use super::{HealthInput, Level, Problem, ProblemKind};
use crate::api::NextStep;
use crate::command::Command;
use crate::kured::gating;
use crate::text::redact_urls;

pub(super) fn not_gated(input: &HealthInput<'_>) -> Option<Problem> {
    let (_, causes) = gating(input.facts, input.settings, input.now);
    let next = NextStep::required("To make it ask, see", Command::explain(causes.first()?.reason));
    let summary = "NOT GATED: kured can reboot nodes without asking maint; windows, gates and halts do not stop it";
    let details = causes.iter().map(|issue| redact_urls(&format!("kured {}", issue.description))).collect();
    Some(Problem { details, ..Problem::new(ProblemKind::KuredNotGated, Level::Warning, summary, next) })
}
