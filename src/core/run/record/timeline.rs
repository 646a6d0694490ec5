//! The timeline, the warnings and the message of a run.

use crate::api::v1alpha1::{MessageTopic, TimelineEntry};
use crate::api::{Finding, Reason, Time, stored_text};
use crate::mutant;
use crate::run::state::Run;

/// Maximum lengths of the status lists. The oldest entries are dropped first.
const MAX_TIMELINE: usize = 60;
const MAX_WARNINGS: usize = 20;
/// The most warnings about lasting effects, so that the list keeps room for what happens later.
const MAX_LASTING_EFFECTS: usize = 5;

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

    /// Keeps the warnings that a confirmation shows, because nobody has confirmed an unattended run.
    pub fn warn_of_lasting_effects(&mut self, findings: &[Finding]) {
        // The first is a skipped check, and the second a regression if it comes true.
        let reported_elsewhere = [Reason::ObservationFailed, Reason::CoreDNSReplicasColocated];
        let effects = findings.iter().flat_map(Finding::lasting_effects);
        let mut effects = effects.filter(|part| !reported_elsewhere.contains(&part.reason));

        for part in effects.by_ref().take(MAX_LASTING_EFFECTS) {
            self.warn(&part.message);
        }
        let others: Vec<&String> = effects.filter_map(|part| Some(&part.evidence.as_ref()?.object)).collect();
        if !others.is_empty() {
            self.warn(format!("the gates also warned of {}", crate::text::list(others, MAX_LASTING_EFFECTS)));
        }
    }

    /// Sets a message that a later step replaces when the wait has ended.
    pub fn describe_wait(&mut self, topic: MessageTopic, message: String) {
        self.status.message = message.clone();
        self.described_wait = Some((topic, message));
    }

    /// The wait that the current message describes, if any.
    pub fn message_topic(&self) -> Option<MessageTopic> {
        match &self.described_wait {
            Some((topic, message)) if *message == self.status.message => Some(*topic),
            _ if self.has_new_message() => None,
            _ => self.status.message_topic.known().or_else(|| stored_text::topic(&self.status.message)),
        }
    }

    /// The topic changes only with the message, so that a CRD that drops it causes no further writes.
    pub fn store_message_topic(&mut self) {
        if self.has_new_message() {
            self.status.message_topic = self.message_topic().map(Into::into).unwrap_or_default();
        }
    }

    fn has_new_message(&self) -> bool {
        self.input.maintenance.status.as_ref().is_none_or(|stored| stored.message != self.status.message)
    }

    /// Appends the pending cleanup to the status message. An empty `what` removes it.
    pub fn set_pending_cleanup(&mut self, what: &str) {
        let why = stored_text::without_cleanup(&self.status.message).to_owned();
        self.status.message =
            if what.is_empty() { why } else { format!("{why}{}{what}", stored_text::CLEANUP_SEPARATOR) };
    }
}
