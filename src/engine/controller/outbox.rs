//! Connects an object's outbox to delivery. Notifications are submitted after each write, and their results are
//! recorded in the next write.
//!
//! The reconciler remains the only writer of its Maintenance. The delivery queues handle retries, so delivery never
//! blocks a run.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use jiff::Timestamp;
use maint_core::api::record::{Maintenance, MaintenanceStatus, OutboxEntry};
use maint_core::mutant;
use maint_core::plan;
use maint_core::report::delivery;
use tokio::sync::{Notify, mpsc};

use crate::notify::{Delivery, DeliveryOutcome};
use crate::runtime::Env;

/// Submits notifications for all objects and routes each result to the reconciler that owns it.
pub struct Dispatcher {
    delivery: Delivery,
    receivers: Vec<String>,
    boxes: Mutex<BTreeMap<String, Mailbox>>,
    /// The runs in progress, by name. They outlive their reconcilers, which stop when the Lease is lost.
    in_flight: Mutex<BTreeMap<String, Maintenance>>,
}

/// The delivery results for one object.
struct Mailbox {
    outcomes: Vec<DeliveryOutcome>,
    wake: Arc<Notify>,
}

impl Dispatcher {
    /// Starts the task that routes delivery results.
    pub fn start(
        env: &Env,
        delivery: Delivery,
        receivers: Vec<String>,
        mut results: mpsc::UnboundedReceiver<DeliveryOutcome>,
    ) -> Arc<Self> {
        let dispatcher = Arc::new(Self { delivery, receivers, boxes: Mutex::default(), in_flight: Mutex::default() });
        let router = Arc::clone(&dispatcher);
        env.tasks.spawn(async move {
            while let Some(outcome) = results.recv().await {
                router.route(outcome);
            }
        });
        dispatcher
    }

    fn with<T>(&self, apply: impl FnOnce(&mut BTreeMap<String, Mailbox>) -> T) -> T {
        apply(&mut self.boxes.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn route(&self, outcome: DeliveryOutcome) {
        self.with(|boxes| {
            // Without a reconciler, the result is dropped. The next reconciler submits the notification again.
            if let Some(known) = boxes.get_mut(&outcome.record) {
                known.outcomes.push(outcome);
                known.wake.notify_one();
            }
        });
    }

    /// Notifies of an API outage for each run in flight, and waits for the delivery. The caller sets a limit.
    pub async fn notify_api_lost(self: &Arc<Self>, since: Timestamp, now: Timestamp) {
        let records = std::mem::take(&mut *self.in_flight.lock().unwrap_or_else(PoisonError::into_inner));
        for (name, record) in records {
            let Some(entry) = plan::api_lost(&record, since, now) else { continue };
            let (wake, mut entries) = (Arc::new(Notify::new()), [entry]);
            let mut outbox = Outbox::new(Arc::clone(self), name, Arc::clone(&wake));
            outbox.offer(&record.spec.node_name, &entries);
            while !outbox.are_settled(&entries, now) {
                wake.notified().await;
                outbox.mark(&mut entries);
                outbox.written();
            }
        }
    }

    /// Whether every notification of a status was delivered or given up for every receiver.
    pub fn is_settled(&self, status: Option<&MaintenanceStatus>, now: Timestamp) -> bool {
        status.is_none_or(|status| self.are_settled(&status.outbox, now))
    }

    /// Like [`Self::is_settled`], for a list of outbox entries.
    pub fn are_settled(&self, outbox: &[OutboxEntry], now: Timestamp) -> bool {
        delivery::is_settled(outbox, &self.receivers, now)
    }
}

/// The notifications of one object, owned by its writer.
pub struct Outbox {
    dispatcher: Arc<Dispatcher>,
    record: String,
    /// Results that have not been written to the status yet.
    unwritten: Vec<DeliveryOutcome>,
}

impl Outbox {
    /// Creates the outbox for an object. `wake` is notified when a result arrives.
    pub fn new(dispatcher: Arc<Dispatcher>, record: String, wake: Arc<Notify>) -> Self {
        dispatcher.with(|boxes| boxes.insert(record.clone(), Mailbox { outcomes: Vec::new(), wake }));
        Self { dispatcher, record, unwritten: Vec::new() }
    }

    /// Retains the Maintenance while its run is in progress, for [`Dispatcher::notify_api_lost`].
    pub fn track(&self, record: Option<&Maintenance>) {
        let mut in_flight = self.dispatcher.in_flight.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(record) = record.filter(|record| record.phase().is_in_flight()) {
            in_flight.entry(self.record.clone()).or_insert_with(|| record.clone());
        } else {
            in_flight.remove(&self.record);
        }
    }

    /// Applies the delivery results to the outbox entries.
    pub fn mark(&mut self, outbox: &mut [OutboxEntry]) {
        let arrived = self
            .dispatcher
            .with(|boxes| boxes.get_mut(&self.record).map(|known| std::mem::take(&mut known.outcomes)))
            .unwrap_or_default();
        self.unwritten.extend(arrived);
        for outcome in &self.unwritten {
            if let Some(entry) = outbox.iter_mut().find(|entry| entry.id == outcome.entry) {
                mutant!(LosesReceipts if outcome.attempt == delivery::Attempt::Delivered => continue);
                delivery::mark(entry, &outcome.receiver, &outcome.attempt, outcome.at);
            }
        }
    }

    /// Confirms that the changes from [`Self::mark`] were written.
    pub fn written(&mut self) {
        self.unwritten.clear();
    }

    /// Submits the undelivered notifications.
    pub fn offer(&self, node: &str, outbox: &[OutboxEntry]) {
        mutant!(SendsNothing => return);
        if !outbox.is_empty() {
            self.dispatcher.delivery.offer(&self.record, node, outbox.to_vec());
        }
    }

    /// Whether all notifications are settled and all results are written.
    pub fn is_settled(&self, status: Option<&MaintenanceStatus>, now: Timestamp) -> bool {
        self.unwritten.is_empty() && self.dispatcher.is_settled(status, now)
    }

    /// Like [`Self::is_settled`], for a list of outbox entries.
    pub fn are_settled(&self, outbox: &[OutboxEntry], now: Timestamp) -> bool {
        self.unwritten.is_empty() && self.dispatcher.are_settled(outbox, now)
    }
}

impl Drop for Outbox {
    fn drop(&mut self) {
        self.dispatcher.with(|boxes| boxes.remove(&self.record));
        self.dispatcher.delivery.forget(&self.record);
    }
}
