//! The visits: the parts of the year that are simulated even if nothing happens.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use jiff::Timestamp;

use super::calendar::{CLOCK_CHANGES, NIGHTLY, local};
use super::{Period, Site, TICK, home};
use crate::random::Random;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
/// The time until the cluster is up, the old Lease has expired, and kured has queried the new leader.
const START_UP: Duration = Duration::from_secs(150);
/// The probability, per thousand, that a day has a visit at a random time.
const RANDOM_VISIT: u32 = 100;

/// The visits that are not over.
#[derive(Debug)]
pub(super) struct Agenda {
    /// By start time.
    coming: VecDeque<Range<Timestamp>>,
    /// The visits that have started without a gap between them.
    current: Range<Timestamp>,
}

impl Agenda {
    /// Visits the installation, the start and end of each window, the times at which a window must stay closed because
    /// of a blackout or the week of the month, random times, and the 24 hours around each clock change. The home
    /// cluster has too many windows for that: only their ends are planned.
    pub(super) fn of(site: Site, period: &Period, begin: Timestamp, random: &mut Random) -> Self {
        let around = |at: Timestamp| at - START_UP..at + MINUTE;
        let mut visits = Vec::new();
        for day in period.each_day() {
            if site == Site::Home {
                let end = NIGHTLY.candidate(day).map(|span| span.end);
                visits.extend(end.map(|end| end - home::START_UP..end + TICK));
                continue;
            }
            for window in site.windows() {
                visits.extend(window.candidate(day).map(|span| around(span.start)));
                visits.extend(window.occurrence(day).map(|occurrence| around(occurrence.ends - MINUTE / 2)));
            }
            if random.chance(RANDOM_VISIT) {
                visits.push(around(local(day, 0, 0) + Duration::from_secs(random.below(86_400))));
            }
            if period.has_whole_days && CLOCK_CHANGES.contains(&day) {
                visits.push(local(day, 0, 0) - 12 * HOUR..local(day, 0, 0) + 12 * HOUR);
            }
        }
        visits.retain(|visit| visit.start > begin);
        visits.push(begin..begin + START_UP);
        visits.sort_by_key(|visit| visit.start);
        Self { coming: visits.into(), current: Timestamp::MIN..Timestamp::MIN }
    }

    /// When the next visit starts.
    pub(super) fn next_start(&self) -> Option<Timestamp> {
        self.coming.front().map(|visit| visit.start)
    }

    /// Adds a visit, unless another one starts before it or the period is over.
    pub(super) fn add_if_next(&mut self, visit: Range<Timestamp>) {
        if self.next_start().is_some_and(|next| visit.start < next) {
            self.coming.push_front(visit);
        }
    }

    /// Whether a visit is in progress or about to start.
    pub(super) fn is_visiting(&mut self, now: Timestamp) -> bool {
        while let Some(visit) = self.coming.front().filter(|visit| visit.start <= now + MINUTE).cloned() {
            self.coming.pop_front();
            if visit.start > self.current.end {
                self.current.start = visit.start;
            }
            self.stay_until(visit.end);
        }
        now < self.current.end
    }

    /// Extends the current visit.
    pub(super) fn stay_until(&mut self, end: Timestamp) {
        self.current.end = self.current.end.max(end);
    }

    /// Whether the current visit has lasted this long since a time.
    pub(super) fn has_lasted(&self, now: Timestamp, since: Timestamp, duration: Duration) -> bool {
        now >= since.max(self.current.start) + duration
    }
}
