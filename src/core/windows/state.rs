//! Computes whether a window is open at a given time, and the bounds of the open period.

use jiff::{SignedDuration, Timestamp};

use super::next_occurrences;
use super::occurrence::{Occurrence, days_after, occurrences};
use crate::config::Window;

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

/// Returns the state of the windows at `now`. `expected` is the expected duration of a run.
pub fn state(windows: &[Window], expected: SignedDuration, now: Timestamp) -> WindowState {
    let ahead = occurrences(windows, now, days_after(now, MAX_PERIOD_DAYS));
    // The list is sorted by start time and has no past occurrences, so the first one opened first.
    let Some(opening) = ahead.first().filter(|opening| opening.contains(now)) else {
        let mut past = occurrences(windows, days_after(now, -LOOKBACK_DAYS), now);
        past.sort_by_key(|opening| opening.ends_at);
        return WindowState::Closed(Closed { last: past.pop(), next: next_occurrences(windows, now, 1).pop() });
    };
    let ends_at =
        ahead.iter().fold(opening.ends_at, |end, next| if next.starts_at <= end { end.max(next.ends_at) } else { end });
    let mut back = occurrences(windows, days_after(now, -MAX_PERIOD_DAYS), now);
    back.sort_by_key(|opening| std::cmp::Reverse(opening.ends_at));
    let since = back.iter().fold(opening.starts_at, |since, earlier| {
        if earlier.ends_at >= since { since.min(earlier.starts_at) } else { since }
    });
    let latest_start = ends_at.saturating_sub(expected).unwrap_or(ends_at);
    WindowState::Open(Open { opening: opening.clone(), since, ends_at, latest_start })
}
