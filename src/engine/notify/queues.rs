//! One delivery queue per receiver. Each queue sends notifications one at a time and never waits for another receiver.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use jiff::{SignedDuration, Timestamp};
use maint_core::api::v1alpha1::OutboxEntry;
use maint_core::config::{ReceiverKind, Severity};
use maint_core::facts::ServiceName;
use maint_core::report::delivery::{self, Attempt, Next, Subscription};
use tokio::sync::watch;

use super::shared::{OutboxOwner, Shared, State, Submitted};
use crate::runtime::Env;

/// Minimum interval between notifications to one receiver. Slack accepts about one per second.
const SEND_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which alerts are sent again, because Alertmanager loses them when it restarts.
const RENEW_INTERVAL: SignedDuration = SignedDuration::from_secs(60);

/// Which alerts of an outbox are sent again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Renewal {
    /// Those that are firing.
    Firing,
    /// Those that are resolved, because a replica of Alertmanager may have missed that.
    Resolved,
}

/// A notification to deliver.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Notification {
    /// Name of the Maintenance or report that it belongs to.
    pub record: String,
    /// The state of that object.
    pub owner: OutboxOwner,
    /// The outbox entry.
    pub entry: OutboxEntry,
    /// The entire outbox, including the entry.
    pub outbox: Vec<OutboxEntry>,
    /// Set if this only repeats alerts, and is no attempt to deliver the entry.
    pub renewal: Option<Renewal>,
}

impl Notification {
    /// A notification that is not part of a stored outbox.
    pub fn standalone(entry: OutboxEntry) -> Self {
        Self { outbox: vec![entry.clone()], entry, ..Self::default() }
    }

    fn from_entry(record: &str, submitted: &Submitted, entry: &OutboxEntry, renewal: Option<Renewal>) -> Self {
        let (owner, outbox) = (submitted.owner.clone(), submitted.entries.clone());
        Self { record: record.to_owned(), owner, entry: entry.clone(), outbox, renewal }
    }
}

/// Sends notifications to one receiver.
pub trait NotificationSender: Send + Sync + 'static {
    /// Returns the receiver's name in the configuration.
    fn name(&self) -> &str;

    /// Makes one delivery attempt, with its own timeout.
    fn post<'a>(&'a self, notification: &'a Notification, now: Timestamp) -> BoxFuture<'a, Attempt>;

    /// Returns the receiver's protocol.
    fn kind(&self) -> ReceiverKind {
        ReceiverKind::Webhook
    }

    /// Returns which notifications the receiver gets.
    fn subscription(&self) -> Subscription {
        Subscription::Messages(Severity::Info)
    }

    /// Reads the receiver's secrets and builds a request without sending it. The error contains no secret.
    fn check(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }

    /// The Service that the receiver's URL may lead to from this namespace.
    fn service<'a>(&'a self, _namespace: &'a str) -> BoxFuture<'a, Option<ServiceName>> {
        Box::pin(async { None })
    }
}

pub(super) struct ReceiverQueue {
    env: Env,
    shared: Arc<Shared>,
    receiver: Arc<dyn NotificationSender>,
    /// The end of the pause that the receiver requested with `Retry-After`.
    not_before: Timestamp,
    /// When the next round of renewals starts.
    renew_at: Timestamp,
    /// The outboxes that are left in the current round.
    renewals: Vec<(String, Renewal)>,
}

enum QueueAction {
    Send(Box<Notification>),
    Abandon { record: String, entry: String, why: Attempt },
    Wait(Option<Timestamp>),
}

impl QueueAction {
    fn abandon(record: &str, entry: &OutboxEntry, why: Attempt) -> Self {
        Self::Abandon { record: record.to_owned(), entry: entry.id.clone(), why }
    }
}

impl ReceiverQueue {
    pub(super) fn new(env: &Env, shared: Arc<Shared>, receiver: Arc<dyn NotificationSender>) -> Self {
        let never = Timestamp::MIN;
        Self { env: env.clone(), shared, receiver, not_before: never, renew_at: never, renewals: Vec::new() }
    }

    pub(super) async fn run(mut self, mut changed: watch::Receiver<()>) {
        let (stopping, shared, clock) = (self.env.tasks.stopping(), Arc::clone(&self.shared), self.env.clock.clone());
        while !stopping.is_cancelled() {
            changed.mark_unchanged();
            let now = clock.now();
            match shared.with(|state| self.next_action(state, now)) {
                QueueAction::Send(notification) => {
                    // Shutdown does not interrupt an attempt, because its result must be recorded.
                    let attempt = self.receiver.post(&notification, now).await;
                    if notification.renewal.is_none() {
                        self.record_attempt(&notification.record, &notification.entry.id, &attempt);
                    } else if let Attempt::Retry { error, .. } | Attempt::Refused { error } = &attempt {
                        tracing::warn!(receiver = self.receiver.name(), error, "cannot renew alerts");
                    }
                    shared.with(|state| state.in_flight -= 1);
                    shared.attempt_ended.notify_one();
                    stopping.run_until_cancelled(clock.sleep(SEND_INTERVAL)).await;
                }
                QueueAction::Abandon { record, entry, why } => self.record_attempt(&record, &entry, &why),
                QueueAction::Wait(until) => {
                    let wait = until.map(|until| Duration::try_from(until.duration_since(now)).unwrap_or_default());
                    tokio::select! {
                        biased;
                        () = stopping.cancelled() => return,
                        more = changed.changed() => if more.is_err() { return },
                        () = clock.sleep(wait.unwrap_or_default()), if wait.is_some() => {}
                    }
                }
            }
        }
    }

    /// Selects the most urgent notification of all outboxes: critical ones first, then the oldest, then renewals.
    fn next_action(&mut self, state: &mut State, now: Timestamp) -> QueueAction {
        if state.paused {
            return QueueAction::Wait(None);
        }
        let subscription = self.receiver.subscription();
        let (mut due, mut waits) = (Vec::new(), Vec::new());
        for (record, submitted) in &state.outboxes {
            let entries = &submitted.entries;
            let name = self.receiver.name();
            match delivery::next(entries, name, subscription, now) {
                Next::GiveUp(index) => return QueueAction::abandon(record, &entries[index], Attempt::TooOld),
                Next::Skip(index) => return QueueAction::abandon(record, &entries[index], Attempt::Obsolete),
                Next::Send(index) if self.is_history(state, entries, index) => {
                    return QueueAction::abandon(record, &entries[index], Attempt::Obsolete);
                }
                Next::Wait(at) => waits.push(at),
                Next::Nothing => {}
                Next::Send(index) => {
                    // A critical entry also raises the priority of the entries before it.
                    let critical = entries[index..].iter().any(|entry| delivery::urgency(entry) == Severity::Critical);
                    due.push(((!critical, &entries[index].created_at), record, submitted, &entries[index]));
                }
            }
        }
        if self.not_before > now {
            return QueueAction::Wait(Some(self.not_before));
        }
        let best = due.into_iter().min_by_key(|(key, ..)| *key);
        let mut notification = best.map(|(_, record, submitted, entry)| {
            let sent = delivery::as_sent(entry, self.receiver.name(), subscription);
            Notification::from_entry(record, submitted, &sent, None)
        });
        if notification.is_none() && matches!(subscription, Subscription::Alerts(_)) {
            notification = self.next_renewal(state, now);
            waits.push(self.renew_at);
        }
        match notification {
            Some(notification) => {
                state.in_flight += 1;
                QueueAction::Send(Box::new(notification))
            }
            None => QueueAction::Wait(waits.into_iter().min()),
        }
    }

    /// Whether the receiver was added to the configuration so late that the entry is history for it.
    fn is_history(&self, state: &State, entries: &[OutboxEntry], index: usize) -> bool {
        let name = self.receiver.name();
        let Some(added_at) = state.added.get(name) else { return false };
        delivery::is_history(entries, index, name, self.receiver.subscription(), *added_at)
    }

    fn next_renewal(&mut self, state: &mut State, now: Timestamp) -> Option<Notification> {
        if self.renewals.is_empty() && now >= self.renew_at {
            self.renew_at = now.saturating_add(RENEW_INTERVAL).unwrap_or(Timestamp::MAX);
            let resolved = state.resolutions.due(now).into_iter().map(|record| (record, Renewal::Resolved));
            let firing = state.outboxes.keys().map(|record| (record.clone(), Renewal::Firing));
            self.renewals = resolved.chain(firing).collect();
        }
        let name = self.receiver.name();
        std::iter::from_fn(|| self.renewals.pop()).find_map(|(record, kind)| {
            let renewal = Some(kind);
            if kind == Renewal::Resolved {
                let repeated = state.resolutions.get(&record, now)?;
                let (owner, outbox) = (repeated.owner.clone(), repeated.entries.clone());
                return Some(Notification { record, owner, entry: outbox.last()?.clone(), outbox, renewal });
            }
            let submitted = state.outboxes.get(&record).filter(|submitted| submitted.owner.open)?;
            // A problem can outlast the 24 hours of retries, so an entry counts even if it was never delivered.
            let entry = submitted.entries.iter().rfind(|entry| is_delivered_or_given_up(entry, name))?;
            Some(Notification::from_entry(&record, submitted, entry, renewal))
        })
    }

    fn record_attempt(&mut self, record: &str, entry: &str, attempt: &Attempt) {
        let (at, name) = (self.env.clock.now(), self.receiver.name());
        if let Attempt::Retry { retry_after_seconds: Some(seconds), .. } = attempt {
            let pause = SignedDuration::from_secs((*seconds).min(delivery::RETRY_AFTER_MAX_SECONDS));
            self.not_before = at.saturating_add(pause).unwrap_or(at);
        }
        self.shared.with(|state| match attempt {
            Attempt::Delivered(_) => state.failing.remove(name),
            Attempt::Retry { .. } | Attempt::Refused { .. } => state.failing.insert(name.to_owned()),
            Attempt::TooOld | Attempt::Obsolete => false,
        });
        match attempt {
            Attempt::Delivered(_) => tracing::info!(receiver = name, record, "notification delivered"),
            Attempt::Retry { error, .. } => {
                tracing::warn!(receiver = name, record, error, "notification failed, will retry");
            }
            Attempt::Refused { error } => tracing::error!(receiver = name, record, error, "notification rejected"),
            Attempt::TooOld => tracing::error!(receiver = name, record, "notification expired"),
            Attempt::Obsolete => tracing::info!(receiver = name, record, "skipped an obsolete notification"),
        }
        self.shared.with(|state| {
            let Some(submitted) = state.outboxes.get_mut(record) else { return };
            let Some(known) = submitted.entries.iter_mut().find(|known| known.id == entry) else { return };
            delivery::mark(known, name, attempt, at);
            if matches!((attempt, self.receiver.subscription()), (Attempt::Delivered(_), Subscription::Alerts(_))) {
                state.resolutions.update(record, &submitted.owner, &submitted.entries, true, at);
            }
            submitted.unwritten = true;
            submitted.writer.as_deref().unwrap_or(&self.shared.detached_result).notify_one();
        });
    }
}

fn is_delivered_or_given_up(entry: &OutboxEntry, receiver: &str) -> bool {
    delivery::is_delivered(entry, receiver)
        || entry.pending.iter().any(|delivery| delivery.receiver == receiver && delivery.given_up)
}
