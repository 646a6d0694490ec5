//! The life of an alert: it opens, is replaced by news, is repeated, and is resolved.
//!
//! The caller says what is wrong now, and the stored outbox says what the user has been told. So a new leader continues where
//! the last one stopped. A caller that cannot tell whether a problem lasts does not call at all.

use jiff::Timestamp;

use super::{Notification, is_reminder};
use crate::api::after;
use crate::api::v1alpha1::{OutboxEntry, open_entries};
use crate::config::{Settings, Severity};

/// After this many notifications, news of a problem that has reminders waits for the next of them.
const MAX_NEWS: usize = 20;
const DAY_SECONDS: i64 = 86_400;
/// The longest time until the first reminder of an instruction, which is valid only for the return timeout.
const INSTRUCTION_SECONDS: i64 = 600;
/// How much earlier than its interval a reminder may follow a window. Windows are not exactly a day apart.
const EARLY_SECONDS: i64 = 4 * 3_600;

/// When an alert is repeated. Each time is the start of its problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Repeat {
    Never,
    /// While it needs the user: whenever the problem's age has doubled, but at least daily.
    Since(Timestamp),
    /// The same for an instruction to act on a node, but sooner.
    Instruction(Timestamp),
    /// Daily or weekly, after the end of a window. Until then, nothing shows whether the user has removed the cause.
    AfterWindow {
        since: Timestamp,
        is_weekly: bool,
        /// `None` if no window has ended yet.
        last_window: Option<Timestamp>,
    },
    /// At once, because the reminder has news.
    Now(Timestamp),
}

impl Repeat {
    /// The reminder of `last`, which is the problem's latest notification, if one is due. `word` is called only then.
    pub(crate) fn reminder(
        self,
        last: Option<&OutboxEntry>,
        word: impl FnOnce() -> Option<Notification>,
        settings: &Settings,
        now: Timestamp,
    ) -> Option<Notification> {
        let (since, is_due) = match self {
            Self::Never => return None,
            Self::Now(since) => (since, true),
            Self::Since(since) => (since, has_doubled(last?, since, interval(last?, settings), now)),
            Self::Instruction(since) => {
                (since, has_doubled(last?, since, interval(last?, settings).min(INSTRUCTION_SECONDS), now))
            }
            Self::AfterWindow { since, is_weekly, last_window } => {
                (since, last.is_none_or(|last| follows_window(last, is_weekly, last_window, settings, now)))
            }
        };
        if is_due { Some(word()?.reminder(since, now)) } else { None }
    }
}

/// The seconds until the first reminder of a notification, or 0 for none. Only a critical one is repeated on the same day.
fn interval(last: &OutboxEntry, settings: &Settings) -> i64 {
    match settings.monitor.reminder_seconds {
        seconds if seconds == 0 || last.severity == Severity::Critical.as_str() => seconds,
        seconds => seconds.max(DAY_SECONDS),
    }
}

/// Whether the age of a problem has doubled since `last` was sent. The pause is at least `interval`, and else at most a day.
fn has_doubled(last: &OutboxEntry, since: Timestamp, interval: i64, now: Timestamp) -> bool {
    let Some(sent) = last.created_at.instant() else { return interval > 0 };
    interval > 0 && now >= after(sent, sent.duration_since(since).as_secs().min(DAY_SECONDS).max(interval))
}

fn follows_window(
    last: &OutboxEntry,
    is_weekly: bool,
    last_window: Option<Timestamp>,
    settings: &Settings,
    now: Timestamp,
) -> bool {
    let mut seconds = interval(last, settings);
    if seconds == 0 {
        return false;
    }
    if is_weekly {
        seconds = seconds.max(7 * DAY_SECONDS);
    }
    match (last.created_at.instant(), last_window) {
        (None, _) => true,
        (Some(sent), Some(ended)) => ended > after(sent, seconds - EARLY_SECONDS),
        (Some(sent), None) => now >= after(sent, seconds),
    }
}

/// The present state of a problem, with the notification that would describe it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Alert {
    /// The user has not been told this.
    New(Notification, Repeat),
    /// It lasts, and the user has been told.
    Notified(Notification, Repeat),
    /// It has ended. Only a user who was told of it is told so.
    Ended(Notification),
}

impl Alert {
    /// The notification to queue now, if any. It resolves the open entries that `is_about` this problem.
    pub(crate) fn due(
        self,
        outbox: &[OutboxEntry],
        is_about: impl Fn(&OutboxEntry) -> bool,
        settings: &Settings,
        now: Timestamp,
    ) -> Option<Notification> {
        let open: Vec<&OutboxEntry> = open_entries(outbox).filter(|entry| is_about(entry)).collect();
        let has_room = outbox.iter().filter(|entry| !is_reminder(entry)).count() < MAX_NEWS;

        let due = match self {
            Self::New(news, repeat) if has_room || !matches!(repeat, Repeat::Since(_)) => news,
            Self::New(again, Repeat::Since(_)) | Self::Notified(again, Repeat::Since(_))
                if !again.content.needs_action =>
            {
                return None;
            }
            Self::New(again, repeat) | Self::Notified(again, repeat) => {
                repeat.reminder(open.last().copied(), || Some(again), settings, now)?
            }
            Self::Ended(_) if open.is_empty() => return None,
            Self::Ended(resolution) => resolution,
        };
        Some(due.resolves(open))
    }

    /// Updates the outbox of the object `owner`, which is about this problem alone. `complete` is called only for a
    /// notification that is queued, so it may be costly.
    pub(crate) fn update(
        self,
        outbox: &mut Vec<OutboxEntry>,
        owner: &str,
        complete: impl FnOnce(Notification) -> Notification,
        settings: &Settings,
        now: Timestamp,
    ) {
        if let Some(due) = self.due(outbox, |_| true, settings, now) {
            complete(due).queue(outbox, owner, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::MessageKind;

    fn down() -> Notification {
        Notification::new(MessageKind::Dns, Severity::Critical, "down").needs_action(true)
    }

    /// Returns the headline that is queued this many seconds after the start.
    fn sent(outbox: &mut Vec<OutboxEntry>, seconds: i64, alert: Alert) -> String {
        let (before, mut settings) = (outbox.len(), Settings::default());
        settings.monitor.reminder_seconds = 100;
        alert.update(outbox, "uid", |due| due, &settings, after(Timestamp::UNIX_EPOCH, seconds));
        outbox[before..].iter().flat_map(|entry| &entry.content).map(|content| content.headline.as_str()).collect()
    }

    #[test]
    fn an_alert_opens_repeats_and_ends_once() {
        let (outbox, repeat) = (&mut Vec::new(), Repeat::Since(Timestamp::UNIX_EPOCH));
        let up = || Alert::Ended(Notification::new(MessageKind::Dns, Severity::Info, "up"));
        assert_eq!(sent(outbox, 0, up()), "");
        assert_eq!(sent(outbox, 0, Alert::New(down(), repeat)), "down");
        assert_eq!(sent(outbox, 99, Alert::Notified(down(), repeat)), "");
        assert_eq!(sent(outbox, 100, Alert::Notified(down(), Repeat::Never)), "");
        assert_eq!(sent(outbox, 100, Alert::Notified(down().needs_action(false), repeat)), "");
        assert_eq!(sent(outbox, 100, Alert::Notified(down(), repeat)), "down (reminder)");
        assert_eq!(sent(outbox, 101, Alert::Notified(down(), Repeat::Now(Timestamp::UNIX_EPOCH))), "down (reminder)");
        assert_eq!(open_entries(outbox).count(), 1);
        assert_eq!(sent(outbox, 102, up()), "up");
        assert_eq!(sent(outbox, 103, up()), "");
    }

    #[test]
    fn too_much_news_waits_only_if_a_reminder_follows() {
        let (outbox, repeat) = (&mut Vec::new(), Repeat::Since(Timestamp::UNIX_EPOCH));
        for _ in 0..MAX_NEWS {
            assert_eq!(sent(outbox, 0, Alert::New(down(), repeat)), "down");
        }
        assert_eq!(sent(outbox, 1, Alert::New(down(), repeat)), "");
        assert_eq!(sent(outbox, 100, Alert::New(down(), repeat)), "down (reminder)");
        assert_eq!(sent(outbox, 101, Alert::New(down(), Repeat::Never)), "down");
    }
}
