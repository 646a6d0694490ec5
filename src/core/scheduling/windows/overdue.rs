//! When a reboot request is overdue. A wait that the schedule itself asks for is not a problem.

use std::cmp::Reverse;

use jiff::Timestamp;

use super::Schedule;
use super::occurrence::{LOOKBACK_DAYS, days_after};

impl Schedule<'_> {
    /// Whether a request that has waited `since` then is overdue at `now`. With 0 `days`, it never is.
    ///
    /// A request is overdue after `days` outside blackouts. Unless all windows are weekly, an occurrence must also have
    /// opened and closed since the request. If no window will open, only the age counts.
    pub fn is_overdue(&self, since: Timestamp, days: u32, now: Timestamp) -> bool {
        let mut before = days_after(now, -i64::from(days));
        if days == 0 || since >= before {
            return false;
        }
        if self.upcoming(now).next().is_none() {
            return true;
        }
        let mut blackouts = self.blackouts_between(since, now);
        blackouts.sort_by_key(|blackout| Reverse(blackout.ends_at));
        let mut counted_from = now;
        for blackout in blackouts {
            let end = blackout.ends_at.min(counted_from);
            if end >= before && blackout.starts_at < end {
                before = before.saturating_sub(end.duration_since(blackout.starts_at)).unwrap_or(before);
                counted_from = blackout.starts_at;
            }
        }
        since < before && (self.windows.iter().all(|window| window.is_weekly()) || since < self.last_chance(now))
    }

    /// When the occurrence that ended last began, or else how far back the search for one goes.
    fn last_chance(&self, now: Timestamp) -> Timestamp {
        let [.., lookback] = LOOKBACK_DAYS;
        match self.last_ended(now) {
            Some(last) => last.starts_at,
            None => days_after(now, -lookback),
        }
    }
}
