//! Open periods with their real bounds, for what is shown to users and for anything that lasts until a window closes.

use jiff::Timestamp;

use super::occurrence::days_after;
use super::state::extended;
use super::{Occurrence, Open, Schedule};

/// The days in each step of the search for the end of a long period.
const STEP_DAYS: i64 = 32;
/// The steps after which only a blackout can still end a period. They cover more than a year, and so every clock change.
const STEPS: usize = 12;

/// An uninterrupted time in which at least one window is open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Period {
    /// The occurrence that is open at the time for which the period was computed. Of several, the first to start.
    pub occurrence: Occurrence,
    /// When it opens. `None` if that is more than a week before that time.
    pub since: Option<Timestamp>,
    /// The latest time at which a run may start, which may be in the past. `None` if the period never closes.
    pub latest_start: Option<Timestamp>,
    /// When it closes, which is the hard stop. `None` if it never does.
    pub ends_at: Option<Timestamp>,
}

impl Period {
    /// Whether a run that starts at this time of the period has enough time left.
    pub fn has_time_at(&self, at: Timestamp) -> bool {
        self.latest_start.is_none_or(|latest| at <= latest)
    }
}

impl Schedule<'_> {
    /// The period that is open at an instant, if there is one.
    pub fn period_at(&self, at: Timestamp) -> Option<Period> {
        let open = self.open_at(at)?;
        let ends_at = self.end_of(&open);
        Some(Period {
            since: open.has_start.then_some(open.since),
            latest_start: ends_at.map(|end| self.latest_before(end)),
            ends_at,
            occurrence: open.occurrence,
        })
    }

    /// The period in which the next run can start: the open one if enough of it is left, and otherwise a later one.
    pub fn next_period(&self, now: Timestamp) -> Option<Period> {
        let open = self.period_at(now).filter(|period| period.has_time_at(now));
        open.or_else(|| self.period_at(self.next_start(now)?.0.starts_at))
    }

    fn end_of(&self, open: &Open) -> Option<Timestamp> {
        let mut end = open.ends_at;
        if open.has_end {
            return Some(end);
        }
        for _ in 0..STEPS {
            let searched = days_after(end, STEP_DAYS);
            end = extended(end, &self.occurrences(end, searched));
            if end <= searched {
                return Some(end);
            }
        }
        self.next_blackouts(end).first().map(|blackout| blackout.starts_at)
    }
}
