//! Computes whether a window is open at a given time, and the bounds of the open period.

use jiff::Timestamp;

use super::Schedule;
use super::occurrence::{Occurrence, days_after};

/// How many days an open period is followed in each direction. A limit is needed because windows such as a daily
/// 24-hour one never close.
const MAX_PERIOD_DAYS: i64 = 8;
/// How many occurrences are searched for one with enough time. This covers two years of an hourly window.
const MAX_OCCURRENCES: usize = 20_000;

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
    pub occurrence: Occurrence,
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
    /// The occurrence that closed last, if that was within about a year.
    pub last: Option<Occurrence>,
    /// The next occurrence; `None` if no window will open.
    pub next: Option<Occurrence>,
}

impl Schedule<'_> {
    /// Returns the state of the windows at `now`.
    pub fn state(&self, now: Timestamp) -> WindowState {
        let ahead = self.occurrences(now, days_after(now, MAX_PERIOD_DAYS));
        // The list is sorted by start time and has no past occurrences, so the first one opened first.
        let Some(occurrence) = ahead.first().filter(|occurrence| occurrence.contains(now)) else {
            return WindowState::Closed(Closed { last: self.last_ended(now), next: self.upcoming(now).next() });
        };
        let ends_at = ahead
            .iter()
            .fold(occurrence.ends_at, |end, next| if next.starts_at <= end { end.max(next.ends_at) } else { end });
        let mut back = self.occurrences(days_after(now, -MAX_PERIOD_DAYS), now);
        back.sort_by_key(|occurrence| std::cmp::Reverse(occurrence.ends_at));
        let since = back.iter().fold(occurrence.starts_at, |since, earlier| {
            if earlier.ends_at >= since { since.min(earlier.starts_at) } else { since }
        });
        let latest_start = ends_at.saturating_sub(self.expected).unwrap_or(ends_at);
        WindowState::Open(Open { occurrence: occurrence.clone(), since, ends_at, latest_start })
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
        let mut open_until = match self.state(now) {
            WindowState::Open(open) => open.ends_at,
            WindowState::Closed(_) => now,
        };
        // The first occurrence of an open period has the most time.
        let mut first: Option<Occurrence> = None;
        for next in self.upcoming(now).take(MAX_OCCURRENCES) {
            let is_same_period = next.starts_at <= open_until;
            open_until = open_until.max(next.ends_at);
            let candidate = first.filter(|_| is_same_period).unwrap_or(next);
            if open_until.duration_since(candidate.starts_at) >= self.expected {
                return self.latest_start(&candidate).map(|latest| (candidate, latest));
            }
            first = Some(candidate);
        }
        None
    }
}
