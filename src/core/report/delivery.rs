//! Selects the next notification for each receiver and records the result in the outbox.
//!
//! Each receiver independently gets a run's notifications in order, at least once, with a stable ID. A failed attempt
//! is retried after 5s, 30s, 2m, 10m and then every 30m, or immediately when a newer notification is queued, and is
//! abandoned after 24h. A notification that was not attempted for 24h is sent only if it is critical and no receiver
//! got it. Of the notifications from before it was configured, a receiver gets only those that still need the user.
//!
//! A critical or `held` notification overtakes a failing routine one. What it overtook is obsolete, because it would
//! arrive after newer news. So is an instruction that has expired or been replaced, and a notification whose reminder
//! is queued.

mod alerts;
mod layout;
#[cfg(test)]
mod tests;
mod title;

use jiff::{SignedDuration, Timestamp};

use crate::api::v1alpha1::{GIVE_UP_SECONDS, OutboxEntry, PendingDelivery};
use crate::api::{Attention, MessageKind, Reason, Time};
use crate::config::Severity;
use crate::messages::ACTION_NEEDED;

pub use crate::api::v1alpha1::is_resolved;
pub use alerts::{AlertState, alerts, repeat_until};
pub use layout::{Escape, Layout, Origin, fit, inert, layout, verbatim};
pub use title::{TITLE_CHARACTERS, attention};

/// Seconds to wait after each failed attempt. The last value repeats.
pub const BACKOFF_SECONDS: [i64; 5] = [5, 30, 120, 600, 1_800];
/// Upper limit for a receiver's `Retry-After`, in seconds.
pub const RETRY_AFTER_MAX_SECONDS: i64 = 3_600;
/// Maximum characters of a stored error.
const ERROR_CHARACTERS: usize = 200;

/// Which notifications a receiver gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subscription {
    /// Those of at least this severity, and those that resolve one of them.
    Messages(Severity),
    /// The same for a receiver that people read. It is called once for a problem, and gets one message for a good night
    /// and one quiet report a week.
    Chat(Severity),
    /// Those of at least this severity, and all that follow one, since each may end an alert.
    Alerts(Severity),
    /// Window reports, as a sign of life. A cluster that is shut down sends none.
    Reports,
}

impl Subscription {
    /// Lays out an entry for this receiver. `resolved` is whether its problem ended before the delivery.
    pub fn layout(self, entry: &OutboxEntry, resolved: bool, origin: &Origin) -> Layout {
        match self {
            Self::Chat(_) => layout::for_chat(entry, resolved, origin),
            Self::Messages(_) | Self::Alerts(_) | Self::Reports => layout(entry, resolved, origin),
        }
    }

    fn includes(self, receiver: &str, entry: &OutboxEntry, earlier: &[OutboxEntry]) -> bool {
        let mut omitted_for = entry.content.iter().flat_map(|content| &content.omitted_for);
        match self {
            Self::Chat(_) if entry.is_routine() || omitted_for.any(|name| name == receiver) => false,
            Self::Messages(_) if entry.kind == MessageKind::Night.as_str() => false,
            Self::Messages(min) | Self::Chat(min) => {
                urgency(entry) >= min || earlier.iter().any(|other| urgency(other) >= min && resolves(entry, other))
            }
            Self::Alerts(min) => earlier.iter().chain([entry]).any(|other| urgency(other) >= min),
            Self::Reports => {
                let reason = entry.content.as_ref().map(|content| content.reason.as_str());
                entry.kind == MessageKind::Report.as_str() && reason != Some(Reason::ClusterShutDown.as_str())
            }
        }
    }
}

/// The next step for one receiver and one outbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// Send this entry now.
    Send(usize),
    /// This entry is too old and must be marked with [`Attempt::TooOld`].
    GiveUp(usize),
    /// This entry must be marked with [`Attempt::Obsolete`].
    Skip(usize),
    /// Wait until this time.
    Wait(Timestamp),
    /// Nothing is left to send.
    Nothing,
}

/// The result of a delivery attempt. Errors never contain secrets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Attempt {
    /// The receiver accepted the notification. A receiver that edits its messages also returned the message's ID.
    Delivered(Option<String>),
    /// A temporary failure.
    Retry {
        /// The receiver's `Retry-After` in seconds.
        retry_after_seconds: Option<i64>,
        /// The cause.
        error: String,
    },
    /// A permanent failure.
    Refused {
        /// The cause.
        error: String,
    },
    /// Not attempted, because the notification is too old.
    TooOld,
    /// Not attempted, because the notification has expired or a later one has replaced it.
    Obsolete,
}

/// The next step for `receiver` and this outbox.
pub fn next(outbox: &[OutboxEntry], receiver: &str, subscription: Subscription, now: Timestamp) -> Next {
    // The retry of a failing routine entry. It applies unless a critical entry follows.
    let mut routine_retry = None;
    for (index, entry) in outbox.iter().enumerate() {
        let (earlier, later) = (&outbox[..index], &outbox[index + 1..]);
        let pending = entry.pending.iter().find(|pending| pending.receiver == receiver);
        let is_settled = is_delivered(entry, receiver) || pending.is_some_and(|pending| pending.given_up);
        // Later news does not say that a run is held, so it must not overtake that.
        let is_critical = urgency(entry) == Severity::Critical || entry.kind == MessageKind::Held.as_str();
        if is_settled || !subscription.includes(receiver, entry, earlier) || (routine_retry.is_some() && !is_critical) {
            continue;
        }
        let first = pending.is_none().then(|| first_attempt(entry, now));
        if matches!(first, Some(FirstAttempt::Settled)) {
            continue;
        }
        let is_replaced = later.iter().any(|newer| is_delivered(newer, receiver) || repeats(newer, entry));
        if is_replaced || is_void_instruction(entry, later, now) {
            return Next::Skip(index);
        }
        let Some(pending) = pending else {
            return if matches!(first, Some(FirstAttempt::TooOld)) { Next::GiveUp(index) } else { Next::Send(index) };
        };
        // An unparsable time must not suppress the notification.
        let retry = match pending.next_attempt_at.instant() {
            Some(at) if at > now && !has_news_since_attempt(later, pending, now) => Next::Wait(at),
            _ => Next::Send(index),
        };
        if is_critical {
            return retry;
        }
        routine_retry = Some(retry);
    }
    routine_retry.unwrap_or(Next::Nothing)
}

/// Whether one of the entries was queued after the last attempt of this delivery.
fn has_news_since_attempt(later: &[OutboxEntry], pending: &PendingDelivery, now: Timestamp) -> bool {
    later.iter().any(|newer| is_between(&newer.created_at, &pending.last_attempt_at, now))
}

/// Whether an entry is history for a receiver that was added to the configuration at `added_at`. A receiver of alerts
/// gets every entry, because it shows only the problems that last.
pub fn is_history(
    outbox: &[OutboxEntry],
    index: usize,
    receiver: &str,
    subscription: Subscription,
    added_at: Timestamp,
) -> bool {
    let Some((entry, later)) = outbox.get(index..).and_then(<[_]>::split_first) else { return false };
    let was_attempted = entry.pending.iter().any(|pending| pending.receiver == receiver);
    let needs_user = rings(entry) && !is_resolved(later, entry);
    entry.created_at.instant().is_some_and(|at| at < added_at)
        && !was_attempted
        && !needs_user
        && !matches!(subscription, Subscription::Alerts(_))
}

/// The entries that `receiver` still has to get.
pub fn queued<'a>(
    outbox: &'a [OutboxEntry],
    receiver: &str,
    subscription: Subscription,
    now: Timestamp,
) -> Vec<&'a OutboxEntry> {
    let mut queued = Vec::new();
    for (index, entry) in outbox.iter().enumerate() {
        let is_open = match entry.pending.iter().find(|pending| pending.receiver == receiver) {
            Some(pending) => !pending.given_up,
            None => !matches!(first_attempt(entry, now), FirstAttempt::Settled),
        };
        if is_open && !is_delivered(entry, receiver) && subscription.includes(receiver, entry, &outbox[..index]) {
            queued.push(entry);
        }
    }
    queued
}

/// The entry as a receiver gets it. In a chat, it does not ask again for what an earlier notification has asked for.
pub fn as_sent(entry: &OutboxEntry, receiver: &str, subscription: Subscription) -> OutboxEntry {
    let mut sent = entry.clone();
    let Some(content) = &mut sent.content else { return sent };
    content.already_notified.retain(|name| name == receiver);
    content.quiet &= !entry.is_routine() && (!content.needs_action || entry.has_already_notified(receiver));

    if matches!(subscription, Subscription::Chat(_)) && entry.has_already_notified(receiver) {
        (content.needs_action, content.attention) = (false, Attention::Never.into());
        sent.severity = Severity::Info.to_string();
        sent.text = entry.text.replacen(&format!("\n{ACTION_NEEDED}"), "", 1);
    }
    sent
}

/// The entry's severity, but at least a warning if the user has to act. An unknown severity counts as critical.
pub fn urgency(entry: &OutboxEntry) -> Severity {
    let severity = entry.severity.parse().unwrap_or(Severity::Critical);
    if needs_action(entry) { severity.max(Severity::Warning) } else { severity }
}

/// Whether the entry must alert the user's phone, which an edited message does not.
pub fn rings(entry: &OutboxEntry) -> bool {
    needs_action(entry) || urgency(entry) == Severity::Critical
}

/// The ID of the message that `entry` replaces, or `None` if it needs a new message. A message that rang is never
/// overwritten.
pub fn message_to_edit<'a>(entry: &OutboxEntry, outbox: &'a [OutboxEntry], receiver: &str) -> Option<&'a str> {
    let earlier = outbox.iter().take_while(|other| other.id != entry.id);
    let shown = earlier.filter(|other| is_delivered(other, receiver)).last()?;
    if rings(entry) || rings(shown) {
        return None;
    }
    shown.message_ids.get(receiver).map(String::as_str)
}

/// Whether the receiver accepted the entry.
pub fn is_delivered(entry: &OutboxEntry, receiver: &str) -> bool {
    entry.delivered_to.iter().any(|name| name == receiver)
}

fn needs_action(entry: &OutboxEntry) -> bool {
    entry.content.as_ref().is_some_and(|content| content.needs_action)
}

fn resolves(entry: &OutboxEntry, problem: &OutboxEntry) -> bool {
    entry.content.as_ref().is_some_and(|content| content.resolves.contains(&problem.id))
}

/// Whether the entry is a reminder or an update of the same problem.
fn repeats(entry: &OutboxEntry, problem: &OutboxEntry) -> bool {
    resolves(entry, problem) && entry.kind == problem.kind && urgency(entry) >= urgency(problem)
}

/// Whether the entry is an instruction that must no longer be followed.
fn is_void_instruction(entry: &OutboxEntry, later: &[OutboxEntry], now: Timestamp) -> bool {
    if entry.kind != MessageKind::Go.as_str() {
        return false;
    }

    let Some(content) = &entry.content else { return false };
    let expired = !content.expires_at.is_empty() && content.expires_at.instant().is_none_or(|at| at <= now);
    expired || is_resolved(later, entry) || later.iter().any(ends_run)
}

fn ends_run(entry: &OutboxEntry) -> bool {
    matches!(entry.kind.parse(), Ok(MessageKind::Finished | MessageKind::BackedOut))
}

enum FirstAttempt {
    Yes,
    TooOld,
    Settled,
}

fn first_attempt(entry: &OutboxEntry, now: Timestamp) -> FirstAttempt {
    let old = age_seconds(&entry.created_at, now) >= GIVE_UP_SECONDS;
    match (old, entry.delivered_to.is_empty(), urgency(entry) == Severity::Critical) {
        (false, ..) | (true, true, true) => FirstAttempt::Yes,
        (true, true, false) => FirstAttempt::TooOld,
        (true, false, _) => FirstAttempt::Settled,
    }
}

/// Seconds since a stored time. Zero if it is invalid or in the future.
fn age_seconds(time: &Time, now: Timestamp) -> i64 {
    time.instant().map_or(0, |at| now.duration_since(at).as_secs().max(0))
}

/// Whether the time is after `start` and not in the future. Another leader's clock must not trigger a retry on every
/// poll.
fn is_between(time: &Time, start: &Time, now: Timestamp) -> bool {
    matches!((time.instant(), start.instant()), (Some(at), Some(start)) if start < at && at <= now)
}

/// Records the result of an attempt. It is persisted only when the writer of the status calls this.
pub fn mark(entry: &mut OutboxEntry, receiver: &str, attempt: &Attempt, now: Timestamp) {
    let mut pending = match entry.pending.iter().position(|pending| pending.receiver == receiver) {
        Some(index) => entry.pending.remove(index),
        None => PendingDelivery {
            receiver: receiver.to_owned(),
            first_attempt_at: Time::from(now),
            ..PendingDelivery::default()
        },
    };
    if !matches!(attempt, Attempt::TooOld | Attempt::Obsolete) {
        entry.attempts += 1;
        pending.attempts += 1;
        pending.last_attempt_at = Time::from(now);
    }
    pending.next_attempt_at = Time::default();
    let error = match attempt {
        Attempt::Delivered(message_id) => {
            if !is_delivered(entry, receiver) {
                entry.delivered_to.push(receiver.to_owned());
            }
            entry.message_ids.extend(message_id.clone().map(|id| (receiver.to_owned(), id)));
            if entry.pending.is_empty() {
                entry.last_error = String::new();
            }
            return;
        }
        Attempt::Retry { retry_after_seconds, error } => {
            if age_seconds(&pending.first_attempt_at, now) >= GIVE_UP_SECONDS {
                pending.given_up = true;
                format!("{receiver}: abandoned after 24h: {error}")
            } else {
                let wait = backoff_seconds(pending.attempts).max(retry_after_seconds.unwrap_or(0));
                let wait = SignedDuration::from_secs(wait.min(RETRY_AFTER_MAX_SECONDS));
                pending.next_attempt_at = Time::from(now.saturating_add(wait).unwrap_or(Timestamp::MAX));
                format!("{receiver}: {error}")
            }
        }
        Attempt::Refused { error } => {
            pending.given_up = true;
            format!("{receiver}: abandoned: {error}")
        }
        Attempt::TooOld => {
            pending.given_up = true;
            format!("{receiver}: abandoned, not attempted within 24h")
        }
        Attempt::Obsolete => {
            (pending.given_up, pending.obsolete) = (true, true);
            format!("{receiver}: not sent, because it no longer applied")
        }
    };
    entry.last_error = crate::text::shorten(&error, ERROR_CHARACTERS);
    pending.last_error.clone_from(&entry.last_error);
    entry.pending.push(pending);
}

/// Adds the results in `known` to an outbox that was read from the cluster. Returns whether it lacked any.
pub fn merge(outbox: &mut [OutboxEntry], known: &[OutboxEntry]) -> bool {
    let mut lacked = false;
    for entry in outbox {
        let Some(known) = known.iter().find(|other| other.id == entry.id) else { continue };
        let mut changed = false;
        for receiver in &known.delivered_to {
            if !is_delivered(entry, receiver) {
                entry.delivered_to.push(receiver.clone());
                entry.message_ids.extend(known.message_ids.get(receiver).map(|id| (receiver.clone(), id.clone())));
                entry.pending.retain(|pending| pending.receiver != *receiver);
                changed = true;
            }
        }
        for result in &known.pending {
            if is_delivered(entry, &result.receiver) {
                continue;
            }
            match entry.pending.iter_mut().find(|stored| stored.receiver == result.receiver) {
                Some(stored) if progress(stored) >= progress(result) => continue,
                Some(stored) => stored.clone_from(result),
                None => entry.pending.push(result.clone()),
            }
            changed = true;
        }
        if changed {
            entry.attempts = entry.attempts.max(known.attempts);
            entry.last_error.clone_from(&known.last_error);
            lacked = true;
        }
    }
    lacked
}

/// Orders two records of one delivery. The greater one is the later.
const fn progress(pending: &PendingDelivery) -> (bool, i64) {
    (pending.given_up, pending.attempts)
}

fn backoff_seconds(attempts: i64) -> i64 {
    let index = usize::try_from(attempts - 1).unwrap_or(0).min(BACKOFF_SECONDS.len() - 1);
    BACKOFF_SECONDS[index]
}
