//! Finds windows in which no run can ever start.

use std::collections::BTreeMap;
use std::ops::Range;

use jiff::Timestamp;

use super::occurrence::days_after;
use super::{Occurrence, Schedule};
use crate::config::Window;

/// The occurrences of a window that are examined for their length. This covers two months of a daily window.
const OCCURRENCES: usize = 62;
/// The days for which the open periods are computed together.
const BLOCK_DAYS: i64 = 32;

/// Why no run can start in a window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unusable {
    /// Its rule matches no date, such as February 30.
    NoDate,
    /// It is shorter than a run, even together with adjacent windows.
    TooShort,
    /// Blackouts cover it, or leave too little of it.
    BlackedOut,
}

impl<'a> Schedule<'a> {
    /// The windows in which no run can start after `now`, in configuration order.
    pub fn unusable(&self, now: Timestamp) -> Vec<(&'a Window, Unusable)> {
        let mut actual = Search::new(self.clone(), now);
        let mut planned = Search::new(Schedule { blackouts: &[], ..self.clone() }, now);
        let found = self.windows.iter().filter_map(|window| {
            let problem = actual.problem(window)?;
            let cause = if self.blackouts.is_empty() { Some(problem) } else { planned.problem(window) };
            Some((*window, cause.unwrap_or(Unusable::BlackedOut)))
        });
        found.collect()
    }
}

/// Keeps the open periods that it has computed, because doing so for each window would take quadratic time.
struct Search<'a> {
    schedule: Schedule<'a>,
    now: Timestamp,
    /// The periods around each block of days after `now`.
    blocks: BTreeMap<i64, Vec<Range<Timestamp>>>,
}

impl<'a> Search<'a> {
    const fn new(schedule: Schedule<'a>, now: Timestamp) -> Self {
        Self { schedule, now, blocks: BTreeMap::new() }
    }

    fn problem(&mut self, window: &'a Window) -> Option<Unusable> {
        let Schedule { blackouts, expected, .. } = self.schedule;
        let alone = Schedule { windows: vec![window], blackouts, expected };
        let mut problem = Unusable::NoDate;
        for occurrence in alone.upcoming(self.now).take(OCCURRENCES) {
            if self.has_time(&occurrence) {
                return None;
            }
            problem = Unusable::TooShort;
        }
        Some(problem)
    }

    /// Whether the open period of an occurrence is as long as a run.
    fn has_time(&mut self, occurrence: &Occurrence) -> bool {
        let (start, expected) = (occurrence.starts_at, self.schedule.expected);
        if occurrence.ends_at.duration_since(start) >= expected {
            return true;
        }
        let block = start.duration_since(self.now).as_hours() / 24 / BLOCK_DAYS;
        let periods = self.blocks.entry(block).or_insert_with(|| {
            let (first, spare) = (block * BLOCK_DAYS, expected.as_hours() / 24 + 1);
            let [from, to] = [first - spare, first + BLOCK_DAYS + spare].map(|days| days_after(self.now, days));
            merged(&self.schedule.occurrences(from, to))
        });
        let period = periods.get(periods.partition_point(|period| period.end <= start));
        period.is_some_and(|period| period.end.duration_since(period.start) >= expected)
    }
}

/// Joins the occurrences that overlap or touch. They must be sorted by start time.
fn merged(occurrences: &[Occurrence]) -> Vec<Range<Timestamp>> {
    let mut periods: Vec<Range<Timestamp>> = Vec::new();
    for occurrence in occurrences {
        match periods.last_mut() {
            Some(open) if occurrence.starts_at <= open.end => open.end = open.end.max(occurrence.ends_at),
            _ => periods.push(occurrence.starts_at..occurrence.ends_at),
        }
    }
    periods
}
