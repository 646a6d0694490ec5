//! The outboxes that the leader is delivering, with the results that are not stored in the cluster yet.

use std::sync::Arc;

use maint_core::api::v1alpha1::OutboxEntry;
use maint_core::config::Severity;
use maint_core::mutant;
use maint_core::report::delivery::{self, Next, Subscription};
use maint_core::report::metrics::{Metric, label};
use tokio::sync::{Notify, watch};

use super::queues::{NotificationSender, ReceiverQueue};
use super::shared::{OutboxOwner, Shared, State, Submitted};
use crate::runtime::{Clock, Env};

/// Maximum number of outboxes without a writer. The others wait in the cluster, so a dead receiver costs bounded memory.
pub(super) const MAX_DETACHED: usize = 200;

/// A handle for submitting outboxes. The queues stop when all handles are dropped.
#[derive(Clone)]
pub struct Delivery {
    shared: Arc<Shared>,
    changed: Arc<watch::Sender<()>>,
    receivers: Arc<[Arc<dyn NotificationSender>]>,
    clock: Clock,
}

impl Delivery {
    /// Starts one queue for each receiver.
    pub fn start<P: NotificationSender>(env: &Env, receivers: Vec<P>) -> Self {
        let receivers = receivers.into_iter().map(|receiver| Arc::new(receiver) as Arc<dyn NotificationSender>);
        Self::with_receivers(env, receivers.collect())
    }

    /// Starts separate queues for the same receivers. They share no outbox with these.
    #[must_use]
    pub fn separate(&self, env: &Env) -> Self {
        Self::with_receivers(env, Arc::clone(&self.receivers))
    }

    /// The same for receivers of several types.
    pub(crate) fn with_receivers(env: &Env, receivers: Arc<[Arc<dyn NotificationSender>]>) -> Self {
        let (changed, seen) = watch::channel(());
        let shared = Arc::new(Shared::default());
        for receiver in receivers.iter() {
            env.tasks.spawn(ReceiverQueue::new(env, Arc::clone(&shared), Arc::clone(receiver)).run(seen.clone()));
        }
        Self { shared, changed: Arc::new(changed), receivers, clock: env.clock.clone() }
    }

    /// The receivers.
    pub fn receivers(&self) -> &[Arc<dyn NotificationSender>] {
        &self.receivers
    }

    /// Records that these receivers are new, so that they do not get the history.
    pub fn mark_added(&self, receivers: Vec<String>) {
        let now = self.clock.now();
        self.shared.with(|state| state.added = receivers.into_iter().map(|name| (name, now)).collect());
    }

    /// Whether nothing is left to send to any receiver.
    pub fn is_settled(&self, entries: &[OutboxEntry]) -> bool {
        let now = self.clock.now();
        self.receivers
            .iter()
            .all(|receiver| delivery::next(entries, receiver.name(), receiver.subscription(), now) == Next::Nothing)
    }

    /// The queue of each receiver.
    pub(crate) fn metrics(&self) -> [Metric; 3] {
        let now = self.clock.now();
        let (mut lengths, mut ages, mut failing) = (Vec::new(), Vec::new(), Vec::new());
        self.shared.with(|state| {
            for receiver in self.receivers.iter() {
                let (name, outboxes) = (receiver.name(), state.outboxes.values());
                let queued =
                    outboxes.flat_map(|outbox| delivery::queued(&outbox.entries, name, receiver.subscription(), now));
                let (mut length, mut oldest) = (0, 0);
                for entry in queued {
                    let age = entry.created_at.instant().map_or(0, |at| now.duration_since(at).as_secs());
                    length += 1;
                    oldest = age.max(oldest);
                }
                lengths.push((label("receiver", name), length));
                ages.push((label("receiver", name), oldest));
                failing.push((label("receiver", name), i64::from(state.failing.contains(name))));
            }
        });
        [
            Metric::gauge(
                "notification_queue_length",
                "Notifications that the `receiver` has not accepted yet",
                lengths,
            ),
            Metric::gauge("notification_oldest_age_seconds", "The age of the oldest that the `receiver` lacks", ages),
            Metric::gauge("notification_failing", "Whether the last attempt for the `receiver` failed", failing),
        ]
    }

    /// Registers the writer of an object. `wake` is notified when a result arrives.
    pub fn attach(&self, record: &str, wake: Arc<Notify>) {
        self.shared.with(|state| state.outboxes.entry(record.to_owned()).or_default().writer = Some(wake));
    }

    /// Unregisters the writer. Delivery continues, and [`Self::unwritten`] lists the object when it has results.
    pub fn detach(&self, record: &str) {
        self.shared.with(|state| {
            let Some(submitted) = state.outboxes.get_mut(record) else { return };
            submitted.writer = None;
            if submitted.unwritten {
                self.shared.detached_result.notify_one();
            }
            self.release(state, record);
        });
    }

    /// Makes [`Self::unwritten`] list a finished run, so that its outbox is read and submitted.
    pub fn adopt(&self, record: &str, node: &str) {
        let owner = OutboxOwner { node: Some(node.to_owned()), open: false };
        let unread = Submitted { owner, unwritten: true, ..Submitted::default() };
        self.shared.with(|state| {
            state.outboxes.entry(record.to_owned()).or_insert(unread);
        });
        self.shared.detached_result.notify_one();
    }

    /// Submits an outbox as it is stored. Results that it does not show yet are preserved.
    pub fn offer(&self, record: &str, owner: OutboxOwner, stored: &[OutboxEntry]) {
        self.shared.with(|state| self.submit(state, record, owner, stored));
    }

    /// Like [`Self::offer`], or removes the outbox of a deleted object. Does nothing if the object has a writer.
    pub fn offer_detached(&self, record: &str, stored: Option<&[OutboxEntry]>) {
        self.shared.with(|state| {
            let detached = state.outboxes.get(record).filter(|submitted| submitted.writer.is_none());
            match (detached.map(|submitted| submitted.owner.clone()), stored) {
                (Some(owner), Some(stored)) => self.submit(state, record, owner, stored),
                (Some(_), None) => drop(state.outboxes.remove(record)),
                (None, _) => {}
            }
        });
    }

    /// Repeats the recent resolutions of an outbox that has nothing left to deliver, as an earlier leader would have.
    pub fn repeat_resolutions(&self, record: &str, node: Option<&str>, stored: &[OutboxEntry]) {
        if self.sends_alerts() {
            let owner = OutboxOwner { node: node.map(str::to_owned), open: false };
            self.shared.with(|state| state.resolutions.update(record, &owner, stored, false, self.clock.now()));
        }
    }

    fn sends_alerts(&self) -> bool {
        self.receivers.iter().any(|receiver| matches!(receiver.subscription(), Subscription::Alerts(_)))
    }

    fn submit(&self, state: &mut State, record: &str, owner: OutboxOwner, stored: &[OutboxEntry]) {
        let submitted = state.outboxes.entry(record.to_owned()).or_default();
        let mut entries = stored.to_vec();
        submitted.unwritten = delivery::merge(&mut entries, &submitted.entries);
        if self.sends_alerts() {
            let has_ended = submitted.owner.open && !owner.open;
            state.resolutions.update(record, &owner, &entries, has_ended, self.clock.now());
        }
        submitted.owner = owner;
        if submitted.entries != entries {
            submitted.entries = entries;
            self.changed.send_replace(());
        }
        self.release(state, record);
    }

    /// Drops a detached outbox that needs nothing more. Beyond the limit, it also drops the least urgent one.
    fn release(&self, state: &mut State, record: &str) {
        if state.outboxes.get(record).is_some_and(|outbox| outbox.is_stored() && self.is_settled(&outbox.entries)) {
            state.outboxes.remove(record);
        }
        let stored = || state.outboxes.iter().filter(|(_, submitted)| submitted.is_stored());
        if stored().count() <= MAX_DETACHED {
            return;
        }
        let least_urgent = stored().min_by_key(|(_, Submitted { entries, .. })| {
            let critical = entries.iter().any(|entry| delivery::urgency(entry) == Severity::Critical);
            (critical, entries.last().map(|entry| entry.created_at.clone()))
        });
        if let Some(name) = least_urgent.map(|(name, _)| name.clone()) {
            state.outboxes.remove(&name);
            state.overflowed = true;
        }
    }

    /// Returns true once when outboxes that were dropped from memory fit again. They must then be adopted.
    pub fn has_room_again(&self) -> bool {
        self.shared.with(|state| state.outboxes.len() < MAX_DETACHED / 2 && std::mem::take(&mut state.overflowed))
    }

    /// Adds the results to an outbox that is about to be written. Returns whether it lacked any.
    pub fn mark(&self, record: &str, entries: &mut [OutboxEntry]) -> bool {
        mutant!(LosesReceipts => return false);
        self.shared
            .with(|state| state.outboxes.get(record).is_some_and(|known| delivery::merge(entries, &known.entries)))
    }

    /// The detached outboxes whose objects must be updated. Those with results come before those that were only adopted.
    pub fn unwritten(&self) -> Vec<(String, OutboxOwner)> {
        self.shared.with(|state| {
            let mut found: Vec<_> =
                state.outboxes.iter().filter(|(_, outbox)| outbox.writer.is_none() && outbox.unwritten).collect();
            found.sort_by_key(|(_, outbox)| outbox.entries.is_empty());
            found.into_iter().map(|(name, outbox)| (name.clone(), outbox.owner.clone())).collect()
        })
    }

    /// Waits until [`Self::unwritten`] may have grown.
    pub async fn wait_for_unwritten(&self) {
        self.shared.detached_result.notified().await;
    }

    /// Starts no further attempt, and waits for those in progress.
    pub async fn pause(&self) {
        self.shared.with(|state| state.paused = true);
        while self.shared.with(|state| state.in_flight > 0) {
            self.shared.attempt_ended.notified().await;
        }
    }

    /// Drops all outboxes at the end of a term, and ends a pause.
    pub fn clear(&self) {
        self.shared.with(|state| {
            *state = State { in_flight: state.in_flight, added: std::mem::take(&mut state.added), ..State::default() };
        });
    }
}
