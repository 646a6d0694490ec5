//! One delivery queue per receiver. Each queue sends notifications one at a time and never waits for another receiver.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::record::OutboxEntry;
use maint_core::report::delivery::{self, Attempt, Next};
use tokio::sync::{mpsc, watch};

use super::receiver::Notification;
use crate::runtime::Env;

/// Sends notifications to one receiver.
pub trait NotificationSender: Send + Sync + 'static {
    /// Returns the receiver's name in the configuration.
    fn name(&self) -> &str;

    /// Makes one delivery attempt, with its own timeout.
    fn post(&self, notification: &Notification, now: Timestamp) -> impl Future<Output = Attempt> + Send;
}

/// The result of a delivery attempt. The writer of the outbox records it with [`delivery::mark`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeliveryOutcome {
    /// Name of the object that owns the outbox.
    pub record: String,
    /// `OutboxEntry::id`
    pub entry: String,
    /// Name of the receiver.
    pub receiver: String,
    /// The result of the attempt.
    pub attempt: Attempt,
    /// When the attempt ended.
    pub at: Timestamp,
}

/// A handle for submitting outboxes. The queues stop when all handles are dropped.
#[derive(Debug, Clone)]
pub struct Delivery {
    outboxes: SharedOutboxes,
    changed: Arc<watch::Sender<()>>,
}

/// Minimum interval between notifications to one receiver. Slack accepts about one per second.
const SEND_INTERVAL: Duration = Duration::from_secs(1);

/// The submitted outboxes, by object name.
#[derive(Debug, Default)]
struct OutboxMap(BTreeMap<String, SubmittedOutbox>);

#[derive(Debug, Default)]
struct SubmittedOutbox {
    node: String,
    outbox: Vec<OutboxEntry>,
}

#[derive(Debug, Clone, Default)]
struct SharedOutboxes(Arc<Mutex<OutboxMap>>);

impl SharedOutboxes {
    fn with<T>(&self, apply: impl FnOnce(&mut BTreeMap<String, SubmittedOutbox>) -> T) -> T {
        apply(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner).0)
    }
}

/// Starts delivery. The result channel can be unbounded because each receiver has one attempt at a time.
pub fn start_delivery<P: NotificationSender>(
    env: &Env,
    receivers: Vec<P>,
) -> (Delivery, mpsc::UnboundedReceiver<DeliveryOutcome>) {
    let (changed, seen) = watch::channel(());
    let (outcomes, results) = mpsc::unbounded_channel();
    let outboxes = SharedOutboxes::default();
    for receiver in receivers {
        let queue = ReceiverQueue {
            env: env.clone(),
            outboxes: outboxes.clone(),
            receiver,
            outcomes: outcomes.clone(),
            not_before: Timestamp::MIN,
        };
        env.tasks.spawn(queue.run(seen.clone()));
    }
    (Delivery { outboxes, changed: Arc::new(changed) }, results)
}

impl Delivery {
    /// Submits an outbox without waiting. Results that the outbox does not show yet are preserved. Call this after
    /// every write, and once per unfinished object when a new leader starts.
    pub fn offer(&self, record: &str, node: &str, mut outbox: Vec<OutboxEntry>) {
        self.outboxes.with(|records| {
            if let Some(submitted) = records.get(record) {
                delivery::merge(&mut outbox, &submitted.outbox);
            }
            records.insert(record.to_owned(), SubmittedOutbox { node: node.to_owned(), outbox });
        });
        self.changed.send_replace(());
    }

    /// Removes the outbox of an object that was deleted or has nothing left to send.
    pub fn forget(&self, record: &str) {
        self.outboxes.with(|records| records.remove(record));
    }
}

struct ReceiverQueue<P> {
    env: Env,
    outboxes: SharedOutboxes,
    receiver: P,
    outcomes: mpsc::UnboundedSender<DeliveryOutcome>,
    /// The end of the pause that the receiver requested with `Retry-After`.
    not_before: Timestamp,
}

enum QueueAction {
    Send(Notification),
    TooOld { record: String, entry: String },
    Wait(Option<Timestamp>),
}

impl<P: NotificationSender> ReceiverQueue<P> {
    async fn run(mut self, mut changed: watch::Receiver<()>) {
        let stopping = self.env.tasks.stopping();
        loop {
            changed.mark_unchanged();
            let now = self.env.clock.now();
            match self.next_action(now) {
                QueueAction::Send(notification) => {
                    // If shutdown interrupts an attempt, the next leader sends the notification again.
                    let Some(attempt) = stopping.run_until_cancelled(self.receiver.post(&notification, now)).await
                    else {
                        return;
                    };
                    self.record_attempt(&notification.record, &notification.entry.id, attempt);
                    if stopping.run_until_cancelled(self.env.clock.sleep(SEND_INTERVAL)).await.is_none() {
                        return;
                    }
                }
                QueueAction::TooOld { record, entry } => self.record_attempt(&record, &entry, Attempt::TooOld),
                QueueAction::Wait(until) => {
                    let wait = until.map(|until| Duration::try_from(until.duration_since(now)).unwrap_or_default());
                    let clock = self.env.clock.clone();
                    let due = async move {
                        match wait {
                            Some(wait) => clock.sleep(wait).await,
                            None => std::future::pending().await,
                        }
                    };
                    tokio::select! {
                        biased;
                        () = stopping.cancelled() => return,
                        more = changed.changed() => if more.is_err() { return },
                        () = due => {}
                    }
                }
            }
        }
    }

    /// Selects the most urgent notification of all outboxes: critical ones first, then the oldest.
    fn next_action(&self, now: Timestamp) -> QueueAction {
        let name = self.receiver.name();
        self.outboxes.with(|records| {
            let mut best: Option<((bool, &str), Notification)> = None;
            let mut wait: Option<Timestamp> = None;
            for (record, SubmittedOutbox { node, outbox }) in records.iter() {
                match delivery::next(outbox, name, now) {
                    Next::GiveUp(index) => {
                        let entry = outbox.get(index).map(|entry| entry.id.clone()).unwrap_or_default();
                        return QueueAction::TooOld { record: record.clone(), entry };
                    }
                    Next::Wait(at) => wait = Some(wait.map_or(at, |wait| wait.min(at))),
                    Next::Nothing => {}
                    Next::Send(index) => {
                        let Some(entry) = outbox.get(index) else { continue };
                        // An outbox is sent in order, so a critical entry also raises the priority of the entries
                        // before it.
                        let critical = outbox.iter().skip(index).any(|entry| entry.severity == "critical");
                        let key = (!critical, entry.created_at.as_str());
                        if best.as_ref().is_none_or(|(other, _)| key < *other) {
                            let notification =
                                Notification { record: record.clone(), node: node.clone(), entry: entry.clone() };
                            best = Some((key, notification));
                        }
                    }
                }
            }
            match best {
                Some(_) if self.not_before > now => QueueAction::Wait(Some(self.not_before)),
                Some((_, notification)) => QueueAction::Send(notification),
                None => QueueAction::Wait(wait),
            }
        })
    }

    fn record_attempt(&mut self, record: &str, entry: &str, attempt: Attempt) {
        let (at, name) = (self.env.clock.now(), self.receiver.name().to_owned());
        if let Attempt::Retry { retry_after_seconds: Some(seconds), .. } = attempt {
            let pause = jiff::SignedDuration::from_secs(seconds.min(delivery::RETRY_AFTER_MAX_SECONDS));
            self.not_before = at.saturating_add(pause).unwrap_or(at);
        }
        match &attempt {
            Attempt::Delivered => tracing::info!(receiver = name, record, "notification delivered"),
            Attempt::Retry { error, .. } => {
                tracing::warn!(receiver = name, record, error, "notification failed, will retry");
            }
            Attempt::Refused { error } => tracing::error!(receiver = name, record, error, "notification rejected"),
            Attempt::TooOld => tracing::error!(receiver = name, record, "notification expired"),
        }
        self.outboxes.with(|records| {
            let known = records
                .get_mut(record)
                .and_then(|submitted| submitted.outbox.iter_mut().find(|known| known.id == entry));
            if let Some(known) = known {
                delivery::mark(known, &name, &attempt, at);
            }
        });
        let (record, entry) = (record.to_owned(), entry.to_owned());
        // If the writer is gone, the result is not stored and the next leader sends the notification again.
        let _ = self.outcomes.send(DeliveryOutcome { record, entry, receiver: name, attempt, at });
    }
}
