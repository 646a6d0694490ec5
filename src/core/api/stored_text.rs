//! The parts of stored sentences that this release reads back.
//!
//! Decisions read fields, so add one for any new state. The text in this module is a stored format: to reword it, add a rule to
//! [`super::migration`].

mod evidence;
#[cfg(test)]
mod tests;

use crate::api::Time;
use crate::api::v1alpha1::{Content, MaintenanceStatus, TimelineEntry};

pub(crate) use evidence::{CANDIDATE, Observed, WINDOW, add_missing, failed_server, lacks_candidate, path_field};

/// The start of the warnings about a cordon that a rollback leaves.
pub(crate) const STAYS_CORDONED: &str = "the node stays cordoned";
/// The start of the timeline entry that is written together with `surges`.
pub(crate) const SURGE_ANNOUNCEMENT: &str = "replacements start before the eviction of ";
/// The end of a reminder's headline.
pub(crate) const REMINDER: &str = " (reminder)";
/// The start of the message of a run that waits.
pub(crate) const WAITS: &str = "waits: ";
/// Separates the message of a finished run from the description of its pending cleanup.
pub(crate) const CLEANUP_SEPARATOR: &str = "; still: ";

/// A run's message without [`WAITS`].
pub(crate) fn without_wait_label(message: &str) -> &str {
    message.strip_prefix(WAITS).unwrap_or(message)
}

/// A finished run's message without its pending cleanup.
pub(crate) fn without_cleanup(message: &str) -> &str {
    message.split_once(CLEANUP_SEPARATOR).map_or(message, |(result, _)| result)
}

/// Whether a warning ceases to be true when the node is uncordoned.
pub(crate) fn is_about_remaining_cordon(warning: &str) -> bool {
    warning.starts_with(STAYS_CORDONED)
}

/// Whether the current phase has written `surges`. No field can say so, because this detects a CRD that drops fields.
pub(crate) fn has_announced_surge(status: &MaintenanceStatus) -> bool {
    let started = status.step_started_at.as_ref().and_then(Time::instant);
    let is_of_phase = |entry: &&TimelineEntry| entry.at.instant() >= started;
    status.timeline.iter().filter(is_of_phase).any(|entry| entry.message.starts_with(SURGE_ANNOUNCEMENT))
}

/// A headline without [`REMINDER`].
pub(crate) fn without_reminder(headline: &str) -> &str {
    headline.strip_suffix(REMINDER).unwrap_or(headline)
}

/// The statements of a notification's headline, the most important first.
pub(crate) fn statements(content: &Content) -> impl Iterator<Item = &str> {
    without_reminder(&content.headline).split("; ")
}

/// The number of a notification's lines before its advice, which leads to the command and must stay last.
pub(crate) fn lines_before_advice(content: &Content) -> usize {
    content.lines.len() - usize::from(content.lines.last().is_some_and(|line| line.ends_with(':')))
}

/// The cause with which a finding's message begins, and the advice with which it ends, if it has more than a cause.
pub(crate) fn cause_and_advice(message: &str) -> impl Iterator<Item = &str> {
    let mut parts = message.split("; ").filter(|part| !part.starts_with("and "));
    parts.next().into_iter().chain(parts.last())
}
