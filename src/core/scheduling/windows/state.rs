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

/// A window is open. The bounds of a long period are those of the search, so show those of [`Schedule::period_at`].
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
    /// Whether the period opens at `since`. Otherwise the search stopped there.
    pub has_start: bool,
    /// Whether the period closes at `ends_at`. Otherwise the search stopped there, and `latest_start` is no limit.
    pub has_end: bool,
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
        match self.open_at(now) {
            Some(open) => WindowState::Open(open),
            None => WindowState::Closed(Closed { last: self.last_ended(now), next: self.upcoming(now).next() }),
        }
    }

    pub(super) fn open_at(&self, now: Timestamp) -> Option<Open> {
        let [from, to] = [-MAX_PERIOD_DAYS, MAX_PERIOD_DAYS].map(|days| days_after(now, days));
        let ahead = self.occurrences(now, to);
        // The list is sorted by start time and has no past occurrences, so the first one opened first.
        let occurrence = ahead.first().filter(|occurrence| occurrence.contains(now))?;
        let ends_at = extended(occurrence.ends_at, &ahead);
        let mut back = self.occurrences(from, now);
        back.sort_by_key(|occurrence| std::cmp::Reverse(occurrence.ends_at));
        let since = back.iter().fold(occurrence.starts_at, |since, earlier| {
            if earlier.ends_at >= since { since.min(earlier.starts_at) } else { since }
        });
        let (latest_start, has_start, has_end) = (self.latest_before(ends_at), since > from, ends_at <= to);
        Some(Open { occurrence: occurrence.clone(), since, ends_at, latest_start, has_start, has_end })
    }

    /// The latest start of a run that must be over at `end`.
    pub(super) fn latest_before(&self, end: Timestamp) -> Timestamp {
        end.saturating_sub(self.expected).unwrap_or(end)
    }

    /// The latest time at which a run may start in the open period of an occurrence. `None` if too little time is left
    /// when the occurrence opens. Adjacent windows form one period, so the time can be after the occurrence's own end.
    pub fn latest_start(&self, occurrence: &Occurrence) -> Option<Timestamp> {
        self.open_at(occurrence.starts_at).map(|open| open.latest_start).filter(|at| *at >= occurrence.starts_at)
    }

    /// The first occurrence after `now` that opens with enough time for a run, and its latest start.
    pub fn next_start(&self, now: Timestamp) -> Option<(Occurrence, Timestamp)> {
        let mut open_until = self.open_at(now).map_or(now, |open| open.ends_at);
        // The first occurrence of an open period has the most time.
        let mut first: Option<Occurrence> = None;
        for next in self.upcoming(now).take(MAX_OCCURRENCES) {
            let is_same_period = next.starts_at <= open_until;
            open_until = open_until.max(next.ends_at);
            let candidate = match first {
                Some(first) if is_same_period => first,
                _ => next,
            };
            if open_until.duration_since(candidate.starts_at) >= self.expected {
                return self.latest_start(&candidate).map(|latest| (candidate, latest));
            }
            first = Some(candidate);
        }
        None
    }
}

/// The end of a period that is open until `end`, and then for the occurrences that follow without a gap. They must be
/// sorted by start time.
pub(super) fn extended(end: Timestamp, occurrences: &[Occurrence]) -> Timestamp {
    occurrences.iter().fold(end, |end, next| if next.starts_at <= end { end.max(next.ends_at) } else { end })
}
