//! Queues notifications in the status.

use crate::api::MessageKind;
use crate::api::v1alpha1::{OutboxEntry, open_entries};
use crate::command;
use crate::facts::RunRecord;
use crate::failures::{self, Failures};
use crate::messages::Notification;
use crate::messages::alerts::Alert;
use crate::messages::run::RunMessages;
use crate::mutant;
use crate::run::input::StepInput;
use crate::run::state::Run;

impl Run<'_> {
    /// Queues a notification in the same write as the change that it reports.
    pub fn notify(&mut self, mut notification: Notification) {
        mutant!(SkipsOutbox => return);
        mutant!(SkipsHeldNotification if notification.kind == MessageKind::Held => return);
        notification.content.outcome = self.status.outcome.to_string();
        self.node_name().clone_into(&mut notification.content.node);
        let uid = self.uid().to_owned();
        notification.queue(&mut self.status.outbox, &uid, self.input.now);
    }

    /// Reports the end of a problem if the user was told of it, by a notification of the same kind and this reason.
    pub fn notify_end(&mut self, end: Notification, reason: &str) {
        let kind = end.kind;
        let is_about = |entry: &OutboxEntry| entry.kind == kind.as_str() && has_reason(entry, reason);
        if let Some(end) = Alert::Ended(end).due(&self.status.outbox, is_about, self.input.settings, self.input.now) {
            self.notify(end);
        }
    }

    /// Words the notifications of the run as it is now.
    pub fn messages(&self) -> RunMessages<'_> {
        let StepInput { settings, maintenance, now, .. } = *self.input;
        // The record of a deleted run is gone by the time that a user reads the command.
        let show = if self.is_deleted() { command!("maint status") } else { command!("maint show {}", self.name()) };
        RunMessages { run: maintenance, status: &self.status, settings, now, show }
    }

    /// What is wrong now, as far as this step has read it.
    pub fn failures(&self) -> Failures {
        self.with_records(|_, input| Failures::collect(input))
    }

    /// Calls `read` with the record of this run as it is now, and with all records.
    pub fn with_records<T>(&self, read: impl FnOnce(&RunRecord, &failures::Input<'_>) -> T) -> T {
        let StepInput { facts, settings, maintenance, now, .. } = *self.input;
        let own = RunRecord::from_status(self.name(), self.node_name(), &self.status, maintenance.spec.resume.as_ref());
        let mut runs = RunRecord::all(facts);
        runs.retain(|run| run.name != self.name());
        runs.push(&own);
        read(&own, &failures::Input { facts, settings, runs: &runs, reports: &[], now })
    }

    /// The open notifications of one kind.
    pub fn open_notifications(&self, kind: MessageKind) -> impl Iterator<Item = &OutboxEntry> {
        open_entries(&self.status.outbox).filter(move |entry| entry.kind == kind.as_str())
    }

    /// The open notifications of one kind that have this reason.
    pub fn open_for(&self, kind: MessageKind, reason: &str) -> Vec<OutboxEntry> {
        self.open_notifications(kind).filter(|entry| has_reason(entry, reason)).cloned().collect()
    }
}

fn has_reason(entry: &OutboxEntry, reason: &str) -> bool {
    entry.content.as_ref().is_some_and(|content| content.reason == reason)
}
