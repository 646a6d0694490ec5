//! Selects the next notification for each receiver and records the result in the outbox.
//!
//! Each receiver independently gets a run's notifications in order, at least once, with a stable ID. A failed attempt
//! is retried after 5s, 30s, 2m, 10m and then every 30m, or immediately when a newer notification is queued, and is
//! abandoned after 24h. A notification that was not attempted for 24h is sent only if it is critical and no receiver
//! got it, so a newly configured receiver gets no old notifications.

use jiff::{SignedDuration, Timestamp};

use crate::api::Time;
use crate::api::record::{GIVE_UP_SECONDS, OutboxEntry, PendingDelivery};

/// Seconds to wait after each failed attempt. The last value repeats.
pub const BACKOFF_SECONDS: [i64; 5] = [5, 30, 120, 600, 1_800];
/// Upper limit for a receiver's `Retry-After`, in seconds.
pub const RETRY_AFTER_MAX_SECONDS: i64 = 3_600;
/// Maximum characters of a stored error.
const ERROR_CHARACTERS: usize = 200;

/// The next step for one receiver and one outbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// Send this entry now.
    Send(usize),
    /// This entry is too old and must be marked with [`Attempt::TooOld`].
    GiveUp(usize),
    /// Wait until this time.
    Wait(Timestamp),
    /// Nothing is left to send.
    Nothing,
}

/// The result of a delivery attempt. Errors never contain secrets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Attempt {
    /// The receiver accepted the notification.
    Delivered,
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
}

/// The next step for `receiver` and this outbox.
pub fn next(outbox: &[OutboxEntry], receiver: &str, now: Timestamp) -> Next {
    for (index, entry) in outbox.iter().enumerate() {
        if entry.delivered_to.iter().any(|name| name == receiver) {
            continue;
        }
        let Some(pending) = entry.pending.iter().find(|pending| pending.receiver == receiver) else {
            match first_attempt(entry, now) {
                FirstAttempt::Yes => return Next::Send(index),
                FirstAttempt::TooOld => return Next::GiveUp(index),
                FirstAttempt::Settled => continue,
            }
        };
        if pending.given_up {
            continue;
        }
        let has_newer =
            || outbox.iter().skip(index + 1).any(|later| is_between(&later.created_at, &pending.last_attempt_at, now));
        // An unparsable time must not suppress the notification.
        return match pending.next_attempt_at.instant() {
            Some(at) if at > now && !has_newer() => Next::Wait(at),
            _ => Next::Send(index),
        };
    }
    Next::Nothing
}

/// Whether nothing is left to send to any receiver.
pub fn is_settled(outbox: &[OutboxEntry], receivers: &[String], now: Timestamp) -> bool {
    receivers.iter().all(|receiver| next(outbox, receiver, now) == Next::Nothing)
}

enum FirstAttempt {
    Yes,
    TooOld,
    Settled,
}

fn first_attempt(entry: &OutboxEntry, now: Timestamp) -> FirstAttempt {
    let old = age_seconds(&entry.created_at, now) >= GIVE_UP_SECONDS;
    match (old, entry.delivered_to.is_empty(), entry.severity == "critical") {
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
    let known = entry.pending.iter().position(|pending| pending.receiver == receiver);
    let mut pending = known.map_or_else(
        || PendingDelivery {
            receiver: receiver.to_owned(),
            first_attempt_at: Time::from(now),
            ..PendingDelivery::default()
        },
        |index| entry.pending.remove(index),
    );
    if *attempt != Attempt::TooOld {
        entry.attempts += 1;
        pending.attempts += 1;
        pending.last_attempt_at = Time::from(now);
    }
    pending.next_attempt_at = Time::default();
    let error = match attempt {
        Attempt::Delivered => {
            if !entry.delivered_to.iter().any(|name| name == receiver) {
                entry.delivered_to.push(receiver.to_owned());
            }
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
            format!("{receiver}: abandoned, permanently rejected: {error}")
        }
        Attempt::TooOld => {
            pending.given_up = true;
            format!("{receiver}: abandoned, not attempted within 24h")
        }
    };
    entry.last_error = error.chars().take(ERROR_CHARACTERS).collect();
    entry.pending.push(pending);
}

/// Merges the attempt results from `known` that are not persisted yet into an outbox that was just read.
pub fn merge(outbox: &mut [OutboxEntry], known: &[OutboxEntry]) {
    for entry in outbox {
        let Some(known) = known.iter().find(|other| other.id == entry.id) else { continue };
        for receiver in &known.delivered_to {
            if !entry.delivered_to.contains(receiver) {
                entry.delivered_to.push(receiver.clone());
            }
        }
        for unsaved in &known.pending {
            match entry.pending.iter_mut().find(|current| current.receiver == unsaved.receiver) {
                Some(current) if current.attempts < unsaved.attempts || unsaved.given_up => current.clone_from(unsaved),
                Some(_) => {}
                None => entry.pending.push(unsaved.clone()),
            }
        }
        entry.pending.retain(|pending| !entry.delivered_to.contains(&pending.receiver));
    }
}

fn backoff_seconds(attempts: i64) -> i64 {
    let index = usize::try_from(attempts - 1).unwrap_or(0).min(BACKOFF_SECONDS.len() - 1);
    BACKOFF_SECONDS[index]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn now() -> Timestamp {
        Timestamp::from_second(1_796_000_400).expect("a time")
    }

    fn later(seconds: i64) -> Timestamp {
        now() + SignedDuration::from_secs(seconds)
    }

    fn entry(id: &str, created: i64) -> OutboxEntry {
        OutboxEntry {
            id: id.to_owned(),
            kind: "started".to_owned(),
            severity: "info".to_owned(),
            created_at: Time::from(later(created)),
            ..OutboxEntry::default()
        }
    }

    fn marked(mut entry: OutboxEntry, results: &[(&str, Attempt, i64)]) -> OutboxEntry {
        for (receiver, attempt, at) in results {
            mark(&mut entry, receiver, attempt, later(*at));
        }
        entry
    }

    fn failed() -> Attempt {
        Attempt::Retry { retry_after_seconds: None, error: "status 503".to_owned() }
    }

    fn refused() -> Attempt {
        Attempt::Refused { error: "status 404, no_service".to_owned() }
    }

    #[test]
    fn notifications_are_sent_in_order_and_retried() {
        use Attempt::Delivered;
        const DAY: i64 = 86_400;
        let critical = |created| OutboxEntry { severity: "critical".to_owned(), ..entry("1", created) };
        let rows = [
            ("nothing", vec![], Next::Nothing),
            ("new", vec![entry("1", 0)], Next::Send(0)),
            ("delivered", vec![marked(entry("1", -5), &[("team", Delivered, 0)])], Next::Nothing),
            ("another got it", vec![marked(entry("1", -5), &[("other", Delivered, 0)])], Next::Send(0)),
            ("another failed", vec![marked(entry("1", -5), &[("other", failed(), 0)])], Next::Send(0)),
            ("failed just now", vec![marked(entry("1", -5), &[("team", failed(), 0)])], Next::Wait(later(5))),
            ("failed 5 s ago", vec![marked(entry("1", -9), &[("team", failed(), -5)])], Next::Send(0)),
            (
                "failed twice",
                vec![marked(entry("1", -9), &[("team", failed(), -6), ("team", failed(), 0)])],
                Next::Wait(later(30)),
            ),
            (
                "Retry-After exceeds the backoff",
                vec![marked(
                    entry("1", -9),
                    &[("team", Attempt::Retry { retry_after_seconds: Some(90), error: "429".to_owned() }, 0)],
                )],
                Next::Wait(later(90)),
            ),
            (
                "Retry-After of a week",
                vec![marked(
                    entry("1", -9),
                    &[("team", Attempt::Retry { retry_after_seconds: Some(7 * DAY), error: "429".to_owned() }, 0)],
                )],
                Next::Wait(later(3_600)),
            ),
            (
                "the first waits, the second waits behind it",
                vec![marked(entry("1", -9), &[("team", failed(), 0)]), entry("2", -1)],
                Next::Wait(later(5)),
            ),
            (
                "a newer notification triggers a retry, in order",
                vec![marked(entry("1", -9), &[("team", failed(), -2)]), entry("2", -1)],
                Next::Send(0),
            ),
            (
                "refused: the next one",
                vec![marked(entry("1", -9), &[("team", refused(), 0)]), entry("2", -1)],
                Next::Send(1),
            ),
            ("not attempted for a day, never delivered", vec![entry("1", -DAY), entry("2", 0)], Next::GiveUp(0)),
            ("one second less", vec![entry("1", 1 - DAY)], Next::Send(0)),
            ("critical: late is better than never", vec![critical(-7 * DAY)], Next::Send(0)),
            (
                "critical, but another got it: this receiver is new",
                vec![marked(critical(-7 * DAY), &[("other", Delivered, -7 * DAY)])],
                Next::Nothing,
            ),
            ("queued with a future timestamp", vec![entry("1", 500)], Next::Send(0)),
            ("an invalid time", vec![OutboxEntry { created_at: "soon".into(), ..entry("1", 0) }], Next::Send(0)),
        ];
        for (name, outbox, expected) in rows {
            assert_eq!(next(&outbox, "team", now()), expected, "{name}");
            let settled = is_settled(&outbox, &["team".to_owned()], now());
            assert_eq!(settled, expected == Next::Nothing, "{name}");
        }
    }

    #[test]
    fn delivery_is_abandoned_after_a_day_of_failures() {
        let mut outbox = [entry("1", 0), OutboxEntry { severity: "critical".to_owned(), ..entry("2", 0) }];
        let (mut at, mut waits) = (now(), Vec::new());
        while next(&outbox, "team", at) != Next::Send(1) {
            match next(&outbox, "team", at) {
                Next::Send(0) => mark(&mut outbox[0], "team", &failed(), at),
                Next::Wait(until) => {
                    waits.push(until.duration_since(at).as_secs());
                    at = until;
                }
                other => panic!("{other:?}"),
            }
            assert!(waits.len() < 100);
        }
        assert_eq!(waits[..6], [5, 30, 120, 600, 1_800, 1_800]);
        assert!((GIVE_UP_SECONDS..GIVE_UP_SECONDS + 1_800).contains(&waits.iter().sum()), "{waits:?}");
        assert_eq!(outbox[0].last_error, "team: abandoned after 24h: status 503");
        assert!(outbox[0].pending[0].given_up);
        assert_eq!(usize::try_from(outbox[0].attempts), Ok(waits.len() + 1));
    }

    #[test]
    fn attempts_are_recorded() {
        let rows = [
            ("delivered", vec![("team", Attempt::Delivered, 0)], "", 1, 0),
            ("failed", vec![("team", failed(), 0)], "team: status 503", 1, 1),
            ("failed, then delivered", vec![("team", failed(), 0), ("team", Attempt::Delivered, 5)], "", 2, 0),
            (
                "one receiver fails",
                vec![("team", failed(), 0), ("other", Attempt::Delivered, 5)],
                "team: status 503",
                2,
                1,
            ),
            (
                "refused",
                vec![("team", refused(), 0)],
                "team: abandoned, permanently rejected: status 404, no_service",
                1,
                1,
            ),
            ("too old", vec![("team", Attempt::TooOld, 0)], "team: abandoned, not attempted within 24h", 0, 1),
        ];
        for (name, results, error, attempts, pending) in rows {
            let found = marked(entry("1", 0), &results);
            assert_eq!(
                (found.last_error.as_str(), found.attempts, found.pending.len()),
                (error, attempts, pending),
                "{name}"
            );
        }
        let long = Attempt::Refused { error: "x".repeat(5_000) };
        assert_eq!(marked(entry("1", 0), &[("team", long, 0)]).last_error.chars().count(), 200);
    }

    #[test]
    fn merge_adds_unpersisted_results() {
        let read = marked(entry("1", 0), &[("team", failed(), 0)]);
        let twice = marked(read.clone(), &[("team", failed(), 6)]);
        let done = marked(read.clone(), &[("team", Attempt::Delivered, 6)]);
        let rows = [
            ("a newer try", read.clone(), twice.clone(), 2),
            ("an older one", twice, read.clone(), 2),
            ("delivered meanwhile", read.clone(), done.clone(), 0),
            ("delivered already", done, read.clone(), 0),
            ("another message", read, marked(entry("2", 0), &[("team", Attempt::Delivered, 0)]), 1),
        ];
        for (name, read, known, attempts) in rows {
            let mut outbox = [read];
            merge(&mut outbox, &[known]);
            assert_eq!(outbox[0].pending.first().map_or(0, |pending| pending.attempts), attempts, "{name}");
        }
    }
}
