//! The timeline, the warnings and the message of a run.

use crate::api::Time;
use crate::api::v1alpha1::TimelineEntry;
use crate::mutant;
use crate::run::state::Run;

/// Maximum lengths of the status lists. The oldest entries are dropped first.
const MAX_TIMELINE: usize = 60;
const MAX_WARNINGS: usize = 20;
/// Separates the message of a finished run from the description of its pending cleanup.
const CLEANUP_SEPARATOR: &str = "; still: ";

impl Run<'_> {
    pub fn note(&mut self, message: impl Into<String>) {
        let entry =
            TimelineEntry { at: Time::from(self.input.now), phase: self.status.phase.clone(), message: message.into() };
        self.status.timeline.push(entry);
        let surplus = self.status.timeline.len().saturating_sub(MAX_TIMELINE);
        mutant!(ForgetsHistory => let surplus = self.status.timeline.len().saturating_sub(3));
        // Always keep the first entry, which shows how the run started.
        if surplus > 0 {
            self.status.timeline.drain(1..=surplus);
        }
    }

    pub fn warn(&mut self, warning: impl Into<String>) {
        let warning = warning.into();
        if !self.status.warnings.contains(&warning) && self.status.warnings.len() < MAX_WARNINGS {
            self.note(format!("warning: {warning}"));
            self.status.warnings.push(warning);
        }
    }

    /// Appends the pending cleanup to the status message. An empty `what` removes it.
    pub fn set_pending_cleanup(&mut self, what: &str) {
        let why = self.status.message.split(CLEANUP_SEPARATOR).next().unwrap_or_default().to_owned();
        self.status.message = if what.is_empty() { why } else { format!("{why}{CLEANUP_SEPARATOR}{what}") };
    }
}
