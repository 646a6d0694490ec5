//! The timeline, the warnings and the message of a run.

use crate::api::v1alpha1::{MessageTopic, Prediction, TimelineEntry};
use crate::api::{Finding, Problem, Reason, Time, stored_text};
use crate::mutant;
use crate::run::state::Run;

/// Maximum lengths of the status lists. The oldest entries are dropped first.
const MAX_TIMELINE: usize = 60;
const MAX_WARNINGS: usize = 20;
/// The most warnings about lasting effects, so that the list keeps room for what happens later.
const MAX_LASTING_EFFECTS: usize = 5;
/// The risks of a move whose harm the run would find: a pod that is away from its data, or a workload that is not back.
const CHECKED_LATER: [Reason; 6] = [
    Reason::HostPathDataLeftBehind,
    Reason::HostDeviceLeftBehind,
    Reason::ImageMissingElsewhere,
    Reason::VolumeDriverMissing,
    Reason::ClaimShared,
    Reason::PodSecurityViolated,
];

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

    /// Warns of a harm that the run checks for later. The warning lasts until the end of the run.
    pub fn predict(&mut self, message: String) {
        self.store_prediction(Prediction { message, follows_from_eviction: false });
    }

    fn predict_of_eviction(&mut self, message: String) {
        self.store_prediction(Prediction { message, follows_from_eviction: true });
    }

    fn store_prediction(&mut self, prediction: Prediction) {
        self.warn(&prediction.message);
        if self.status.warnings.contains(&prediction.message) {
            self.status.predictions.push(prediction);
        }
    }

    /// Leaves the warnings about what has happened. The timeline keeps the others.
    pub fn drop_predictions(&mut self) {
        let has_stopped_pods = self.status.drain.is_some() || self.status.committed_at.is_some();
        for prediction in std::mem::take(&mut self.status.predictions) {
            if !(prediction.follows_from_eviction && has_stopped_pods) {
                self.status.warnings.retain(|warning| *warning != prediction.message);
            }
        }
    }

    /// Keeps the warnings that a confirmation shows, because nobody has confirmed an unattended run.
    pub fn warn_of_lasting_effects(&mut self, findings: &[Finding]) {
        // The first is a skipped check, and the second a regression if it comes true.
        let reported_elsewhere = [Reason::ObservationFailed, Reason::CoreDNSReplicasColocated];
        let effects = findings.iter().flat_map(Finding::lasting_effects);
        let mut effects = effects.filter(|part| !reported_elsewhere.contains(&part.reason));

        for part in effects.by_ref().take(MAX_LASTING_EFFECTS) {
            match part.reason {
                Reason::EmptyDirDataLost | Reason::SystemPathLeftBehind | Reason::PodAddressChanges => {
                    self.predict_of_eviction(part.message.clone());
                }
                reason if CHECKED_LATER.contains(&reason) => self.predict(part.message.clone()),
                _ => self.warn(&part.message),
            }
        }

        let (checked, others): (Vec<_>, Vec<_>) = effects.partition(|part| CHECKED_LATER.contains(&part.reason));
        if let Some(message) = summary(&checked) {
            self.predict(message);
        }
        if let Some(message) = summary(&others) {
            self.warn(message);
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
            _ => self.status.message_topic.known(),
        }
    }

    /// The topic changes only with the message.
    pub fn store_message_topic(&mut self) {
        if self.has_new_message() {
            self.status.message_topic = self.message_topic().map_or_default(Into::into);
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

/// Names the objects of the warnings that are not kept one by one.
fn summary(parts: &[&Problem]) -> Option<String> {
    let objects = parts.iter().filter_map(|part| Some(&part.subject()?.object));
    let objects = crate::text::list(objects, MAX_LASTING_EFFECTS);
    (!objects.is_empty()).then(|| format!("the gates also warned of {objects}"))
}
