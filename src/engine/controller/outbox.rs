//! Connects an object's outbox to delivery. Notifications are submitted after each write, and their results are
//! recorded in the next write.
//!
//! The reconciler remains the only writer of its Maintenance. The delivery queues handle retries, so delivery never
//! blocks a run. Once the reconciler has ended, [`Receipts`](super::Receipts) records the results.

use std::sync::Arc;

use jiff::Timestamp;
use maint_core::api::Phase;
use maint_core::api::v1alpha1::{Maintenance, OutboxEntry};
use maint_core::config::Settings;
use maint_core::mutant;
use maint_core::report::silences;
use maint_core::run;
use tokio::sync::Notify;

use crate::notify::{Delivery, KnownRuns, OutboxOwner, Silences};

/// Passes the state of all objects on to receivers and silences.
pub struct Dispatcher {
    /// The delivery queues.
    pub delivery: Delivery,
    /// The silences, if they are enabled.
    pub silences: Option<Silences>,
    /// The runs in flight. They outlive their reconcilers, which stop when the Lease is lost.
    pub runs: KnownRuns,
}

impl Dispatcher {
    /// Creates a dispatcher.
    pub fn new(delivery: Delivery, settings: &Settings) -> Arc<Self> {
        let silences = settings.alerts.silences.enabled.then(Silences::default);
        Arc::new(Self { delivery, silences, runs: KnownRuns::default() })
    }

    /// Forgets the outboxes and silences at the end of a term.
    pub fn clear(&self) {
        self.delivery.clear();
        self.silences.iter().for_each(Silences::clear);
    }

    /// Returns whether a run has finished and is cleaned up. If so, its undelivered notifications are submitted.
    pub(super) fn adopt_if_complete(&self, run: &Maintenance) -> bool {
        if !run::is_complete(run) {
            return false;
        }
        if !self.is_settled(run) {
            self.delivery.adopt(run.name(), &run.spec.node_name);
        } else if let Some(status) = &run.status {
            self.delivery.repeat_resolutions(run.name(), Some(&run.spec.node_name), &status.outbox);
        }
        true
    }

    /// Whether every notification of a run was delivered or given up for every receiver.
    pub fn is_settled(&self, record: &Maintenance) -> bool {
        record.status.as_ref().is_none_or(|status| self.delivery.is_settled(&status.outbox))
    }
}

/// The notifications of one object, owned by its writer.
pub struct Outbox {
    dispatcher: Arc<Dispatcher>,
    maintenance: String,
    /// Whether the node was last reported as silenced.
    silenced: Option<bool>,
}

impl Outbox {
    /// Creates the outbox for an object. `wake` is notified when a result arrives.
    pub fn new(dispatcher: Arc<Dispatcher>, record: String, wake: Arc<Notify>) -> Self {
        dispatcher.delivery.attach(&record, wake);
        Self { dispatcher, maintenance: record, silenced: None }
    }

    /// Submits a Maintenance as it is stored, or `None` if it was deleted.
    pub fn track(&mut self, record: Option<&Maintenance>, now: Timestamp) {
        self.dispatcher.runs.update(&self.maintenance, record);
        let node = record.filter(|record| silences::is_wanted(record, now)).map(silences::Target::from_run);
        if let Some(silences) = &self.dispatcher.silences
            && record.is_none_or(|record| record.phase() != Phase::Pending)
            && self.silenced.replace(node.is_some()) != Some(node.is_some())
        {
            silences.set(&self.maintenance, node, now);
        }
        let owner = record.map(|record| OutboxOwner {
            node: Some(record.spec.node_name.clone()),
            open: !record.phase().is_terminal(),
        });
        let entries = record.and_then(|record| record.status.as_ref()).map(|status| status.outbox.as_slice());
        self.offer(owner.unwrap_or_default(), entries.unwrap_or_default());
    }

    /// Adds the delivery results to entries that are about to be written. Returns whether they lacked any.
    pub fn mark(&self, entries: &mut [OutboxEntry]) -> bool {
        self.dispatcher.delivery.mark(&self.maintenance, entries)
    }

    /// Submits the entries as they are stored.
    pub fn offer(&self, owner: OutboxOwner, entries: &[OutboxEntry]) {
        mutant!(SendsNothing => return);
        self.dispatcher.delivery.offer(&self.maintenance, owner, entries);
    }

    /// See [`Dispatcher::is_settled`].
    pub fn is_settled(&self, record: &Maintenance) -> bool {
        self.dispatcher.is_settled(record)
    }
}

impl Drop for Outbox {
    fn drop(&mut self) {
        self.dispatcher.delivery.detach(&self.maintenance);
    }
}
