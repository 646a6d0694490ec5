//! Expands windows into their individual occurrences, and removes the blackouts from them.

use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

use super::{BlackoutPeriod, Schedule};
use crate::config::{TimeOfDay, Window, Zone};

/// How many years ahead a window must open to count as opening at all. February 29 can be eight years away.
pub const HORIZON_YEARS: i64 = 10;
pub(super) const HORIZON_DAYS: i64 = HORIZON_YEARS * 366;
/// The days that the first and the largest step of a search for upcoming occurrences cover.
const STEP_DAYS: (i64, i64) = (8, 128);
/// The days that each attempt to find the last occurrence covers. The largest is more than a year.
pub(super) const LOOKBACK_DAYS: [i64; 3] = [8, 64, 400];
/// Days to add to a window's duration for time zones and clock changes, when looking for its start.
const SPARE_DAYS: i64 = 3;

/// One occurrence of a window. A blackout can shorten it, or split it into parts that have the same ID.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Occurrence {
    /// Name of the window.
    pub window: String,
    /// The day for which it is scheduled, in the window's time zone. The entire occurrence belongs to this day.
    pub day: Date,
    /// The time for which it is scheduled, if the window has several start times a day.
    pub time: Option<TimeOfDay>,
    /// When it opens.
    pub starts_at: Timestamp,
    /// When it closes (exclusive).
    pub ends_at: Timestamp,
    /// The window's zone.
    pub zone: Zone,
}

impl Occurrence {
    /// Returns a stable ID such as `nightly-2026-11-30`, or `twice-2026-11-30-1430` with several start times a day.
    pub fn id(&self) -> String {
        match self.time {
            Some(time) => format!("{}-{}-{}", self.window, self.day, time.0.strftime("%H%M")),
            None => format!("{}-{}", self.window, self.day),
        }
    }

    /// Whether it is open at an instant.
    pub fn contains(&self, at: Timestamp) -> bool {
        self.starts_at <= at && at < self.ends_at
    }

    /// The parts outside the blackouts, which must be sorted by start time.
    fn without(mut self, blackouts: &[BlackoutPeriod]) -> Vec<Self> {
        let mut parts = Vec::new();
        for blackout in blackouts {
            if blackout.starts_at >= self.ends_at {
                break;
            }
            if blackout.starts_at > self.starts_at {
                parts.push(Self { ends_at: blackout.starts_at, ..self.clone() });
            }
            self.starts_at = self.starts_at.max(blackout.ends_at);
        }
        if self.starts_at < self.ends_at {
            parts.push(self);
        }
        parts
    }
}

impl Schedule<'_> {
    /// Returns the next `count` occurrences after `now`, earliest first, with ties in configuration order. Each part
    /// of a split occurrence counts. There are fewer only if no more open within [`HORIZON_YEARS`].
    pub fn next(&self, now: Timestamp, count: u8) -> Vec<Occurrence> {
        self.upcoming(now).take(usize::from(count)).collect()
    }

    /// Like [`Self::next`], but computes the occurrences as they are needed.
    pub fn upcoming(&self, now: Timestamp) -> impl Iterator<Item = Occurrence> {
        let horizon = if self.is_empty() { now } else { days_after(now, HORIZON_DAYS) };
        let (mut searched, mut step) = (now, STEP_DAYS.0);
        let steps = std::iter::from_fn(move || {
            let from = self.blackout_at(searched).and_then(last_instant).unwrap_or(searched);
            if from >= horizon {
                return None;
            }
            (searched, step) = (days_after(from, step).min(horizon), STEP_DAYS.1.min(2 * step));
            Some(self.occurrences(from, searched).into_iter().filter(move |found| found.starts_at > from))
        });
        steps.flatten()
    }

    /// Returns the occurrences that ended after `from` and at or before `to`, sorted by end time. A split occurrence
    /// is returned once, from the start of its first part to the end of its last.
    pub fn ended(&self, from: Timestamp, to: Timestamp) -> Vec<Occurrence> {
        let mut found: Vec<Occurrence> = self.parts(from, to).into_iter().filter_map(join).collect();
        found.retain(|occurrence| from < occurrence.ends_at && occurrence.ends_at <= to);
        found.sort_by(|a, b| (a.ends_at, &a.window).cmp(&(b.ends_at, &b.window)));
        found
    }

    /// The occurrence that ended last, if that was at most 400 days before `now` or the current blackout.
    pub(super) fn last_ended(&self, now: Timestamp) -> Option<Occurrence> {
        let to = self.blackout_at(now).map_or(now, |blackout| blackout.starts_at);
        LOOKBACK_DAYS.into_iter().find_map(|days| self.ended(days_after(to, -days), to).pop())
    }

    /// The zone of the window to which an occurrence ID belongs, if that window is still configured.
    pub fn zone_of(&self, id: &str) -> Option<&Zone> {
        let window =
            self.windows.iter().find(|window| id.strip_prefix(window.name.as_str()).is_some_and(is_suffix_of_id))?;
        Some(&window.zone)
    }

    /// Returns the parts of occurrences that end after `from` and start at or before `to`, sorted by start time.
    pub(super) fn occurrences(&self, from: Timestamp, to: Timestamp) -> Vec<Occurrence> {
        let parts = self.parts(from, to).into_iter().flatten();
        let mut found: Vec<Occurrence> = parts.filter(|part| part.ends_at > from && part.starts_at <= to).collect();
        // The sort is stable, so ties stay in configuration order.
        found.sort_by_key(|occurrence| occurrence.starts_at);
        found
    }

    /// For each occurrence that is scheduled to overlap the range, all parts that the blackouts leave.
    fn parts(&self, from: Timestamp, to: Timestamp) -> Vec<Vec<Occurrence>> {
        let scheduled: Vec<Occurrence> = self.windows.iter().flat_map(|window| of_window(window, from, to)).collect();
        let first = scheduled.iter().map(|occurrence| occurrence.starts_at).min();
        let last = scheduled.iter().map(|occurrence| occurrence.ends_at).max();
        let (Some(first), Some(last)) = (first, last) else { return Vec::new() };
        let blackouts = self.blackouts_between(first, last);
        scheduled.into_iter().map(|occurrence| occurrence.without(&blackouts)).collect()
    }
}

fn last_instant(blackout: BlackoutPeriod) -> Option<Timestamp> {
    blackout.ends_at.checked_sub(SignedDuration::from_nanos(1)).ok()
}

/// One occurrence from the start of the first part to the end of the last.
fn join(parts: Vec<Occurrence>) -> Option<Occurrence> {
    parts.into_iter().reduce(|first, later| Occurrence { ends_at: later.ends_at, ..first })
}

/// Whether this can follow the name of a window in [`Occurrence::id`].
fn is_suffix_of_id(rest: &str) -> bool {
    let has_date = rest.get(1..="2026-11-30".len()).is_some_and(|day| day.parse::<Date>().is_ok());
    has_date && ["-2026-11-30".len(), "-2026-11-30-1430".len()].contains(&rest.len())
}

fn of_window(window: &Window, from: Timestamp, to: Timestamp) -> Vec<Occurrence> {
    let zone = window.zone.rules();
    let duration = window.duration.map_or(0, |duration| duration.min(Window::MAX_DURATION).0.as_hours() / 24);
    let first = zone.to_datetime(days_after(from, -duration - SPARE_DAYS)).date();
    let last = zone.to_datetime(days_after(to, 1)).date();
    let days = std::iter::successors(Some(first), |day| day.tomorrow().ok()).take_while(|day| *day <= last);
    let found = days.filter(|day| window.opens_on(*day)).flat_map(|day| on_day(window, day));
    found.filter(|occurrence| occurrence.ends_at > from && occurrence.starts_at <= to).collect()
}

/// Returns the occurrences of a day. A start while the window is still open extends that occurrence, so that a rule
/// such as `*/10 2 * * *` does not reset `max_nodes_per_window` every ten minutes.
fn on_day(window: &Window, day: Date) -> Vec<Occurrence> {
    let times = window.start_times();
    let mut spans: Vec<_> = times.iter().filter_map(|time| Some((span(window, day, *time)?, *time))).collect();
    // A skipped time can move behind a later one.
    spans.sort_by_key(|((starts_at, _), _)| *starts_at);
    let mut found: Vec<Occurrence> = Vec::new();
    for ((starts_at, ends_at), time) in spans {
        match found.last_mut() {
            Some(open) if starts_at <= open.ends_at => open.ends_at = open.ends_at.max(ends_at),
            _ => {
                let (name, time, zone) = (window.name.clone(), (times.len() > 1).then_some(time), window.zone.clone());
                found.push(Occurrence { window: name, day, time, starts_at, ends_at, zone });
            }
        }
    }
    found
}

/// When the window opens and closes for one start time. Returns `None` if a clock change puts its end at or before its
/// start, or if the window has no end, which validation rules out.
fn span(window: &Window, day: Date, start: TimeOfDay) -> Option<(Timestamp, Timestamp)> {
    let zone = window.zone.rules();
    let starts_at = instant(zone, day.to_datetime(start.0))?;
    let ends_at = match (window.duration, window.end) {
        (Some(duration), _) => starts_at.checked_add(duration.0).ok()?,
        (None, Some(end)) => {
            let on = if end > start { day } else { day.tomorrow().ok()? };
            instant(zone, on.to_datetime(end.0))?
        }
        (None, None) => return None,
    };
    (ends_at > starts_at).then_some((starts_at, ends_at))
}

/// Resolves a local time, also one that a clock change skips or repeats.
pub(super) fn instant(zone: &TimeZone, local: DateTime) -> Option<Timestamp> {
    zone.to_ambiguous_timestamp(local).compatible().ok()
}

/// Adds a number of 24-hour days, saturating at the limits of the timestamp range.
pub(super) fn days_after(at: Timestamp, days: i64) -> Timestamp {
    at.saturating_add(SignedDuration::from_hours(days * 24)).unwrap_or(at)
}
