//! The life of an alert: it opens, is replaced by news, is repeated, and is resolved.
//!
//! The caller says what is wrong now, and the stored outbox says what the user has been told. So a new leader continues where
//! the last one stopped. A caller that cannot tell whether a problem lasts does not call at all.

use jiff::Timestamp;

use super::{Notification, first_reminder_seconds, is_reminder, is_reminder_due};
use crate::api::v1alpha1::{OutboxEntry, open_entries};
use crate::config::Settings;

/// After this many notifications, news of a problem that has reminders waits for the next of them.
const MAX_NEWS: usize = 20;

/// When an alert is repeated. Each time is the start of its problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Repeat {
    Never,
    /// While it needs the user: whenever the problem's age has doubled, but at least daily.
    Since(Timestamp),
    /// At once. The caller has a schedule of its own.
    Now(Timestamp),
}

/// The present state of a problem, with the notification that would describe it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Alert {
    /// The user has not been told this.
    New(Notification, Repeat),
    /// It lasts, and the user has been told.
    Known(Notification, Repeat),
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
            Self::New(again, repeat) | Self::Known(again, repeat) => match repeat {
                Repeat::Never => return None,
                Repeat::Now(since) => again.reminder(since, now),
                Repeat::Since(since) => {
                    let last = open.last().filter(|_| again.content.needs_action)?;
                    let is_due = is_reminder_due(last, since, first_reminder_seconds(last, settings), now);
                    is_due.then(|| again.reminder(since, now))?
                }
            },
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
    use crate::api::{MessageKind, after};
    use crate::config::Severity;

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
        assert_eq!(sent(outbox, 99, Alert::Known(down(), repeat)), "");
        assert_eq!(sent(outbox, 100, Alert::Known(down(), Repeat::Never)), "");
        assert_eq!(sent(outbox, 100, Alert::Known(down().needs_action(false), repeat)), "");
        assert_eq!(sent(outbox, 100, Alert::Known(down(), repeat)), "down (reminder)");
        assert_eq!(sent(outbox, 101, Alert::Known(down(), Repeat::Now(Timestamp::UNIX_EPOCH))), "down (reminder)");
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
