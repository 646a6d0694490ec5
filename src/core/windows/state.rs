//! Computes whether a window is open at a given time, and the bounds of the open period.

use jiff::Timestamp;

use super::Schedule;
use super::occurrence::{Occurrence, days_after};

/// How many days an open period is followed in each direction. A limit is needed because windows such as a daily
/// 24-hour one never close.
const MAX_PERIOD_DAYS: i64 = 8;
/// How many days to search back for the last occurrence. This covers two weekly occurrences.
const LOOKBACK_DAYS: i64 = 16;

/// Whether the windows allow unattended runs to start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WindowState {
    /// A window is open.
    Open(Open),
    /// No window is open.
    Closed(Closed),
}

/// A window is open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Open {
    /// The open occurrence that started first.
    pub opening: Occurrence,
    /// The start of the uninterrupted open period. The search goes back 8 days.
    pub since: Timestamp,
    /// The hard stop, which is the end of the uninterrupted open period. The search goes ahead 8 days.
    pub ends_at: Timestamp,
    /// The latest time at which a run of the expected duration may start. It may be in the past.
    pub latest_start: Timestamp,
}

/// No window is open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Closed {
    /// The occurrence that closed last, if it is recent.
    pub last: Option<Occurrence>,
    /// The next occurrence; `None` without windows.
    pub next: Option<Occurrence>,
}

impl Schedule<'_> {
    /// Returns the state of the windows at `now`.
    pub fn state(&self, now: Timestamp) -> WindowState {
        let ahead = self.occurrences(now, days_after(now, MAX_PERIOD_DAYS));
        // The list is sorted by start time and has no past occurrences, so the first one opened first.
        let Some(opening) = ahead.first().filter(|opening| opening.contains(now)) else {
            let mut past = self.occurrences(days_after(now, -LOOKBACK_DAYS), now);
            past.sort_by_key(|opening| opening.ends_at);
            return WindowState::Closed(Closed { last: past.pop(), next: self.next(now, 1).pop() });
        };
        let ends_at = ahead
            .iter()
            .fold(opening.ends_at, |end, next| if next.starts_at <= end { end.max(next.ends_at) } else { end });
        let mut back = self.occurrences(days_after(now, -MAX_PERIOD_DAYS), now);
        back.sort_by_key(|opening| std::cmp::Reverse(opening.ends_at));
        let since = back.iter().fold(opening.starts_at, |since, earlier| {
            if earlier.ends_at >= since { since.min(earlier.starts_at) } else { since }
        });
        let latest_start = ends_at.saturating_sub(self.expected).unwrap_or(ends_at);
        WindowState::Open(Open { opening: opening.clone(), since, ends_at, latest_start })
    }

    /// The latest time at which a run may start in the open period of an occurrence. `None` if too little time is left
    /// when the occurrence opens. Adjacent windows form one period, so the time can be after the occurrence's own end.
    pub fn latest_start(&self, occurrence: &Occurrence) -> Option<Timestamp> {
        match self.state(occurrence.starts_at) {
            WindowState::Open(open) if open.latest_start >= occurrence.starts_at => Some(open.latest_start),
            _ => None,
        }
    }

    /// The first occurrence after `now` that opens with enough time for a run, and its latest start.
    pub fn next_start(&self, now: Timestamp) -> Option<(Occurrence, Timestamp)> {
        self.next(now, 14).into_iter().find_map(|next| self.latest_start(&next).map(|latest| (next, latest)))
    }
}
