//! Expands windows into their individual occurrences.

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

use super::Schedule;
use crate::config::{Weekday, Window, Zone};

/// How many days earlier a window that is still open may have started: the maximum duration, plus two days for time
/// zones and clock changes.
const DAYS_BACK: i64 = 9;
/// Extra weeks to search for occurrences. A window can skip a week if a clock change removes its hours.
const SPARE_WEEKS: i64 = 3;

/// One occurrence of a window.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Occurrence {
    /// Name of the window.
    pub window: String,
    /// The day on which it opens, in the window's time zone. The entire occurrence belongs to this day.
    pub day: Date,
    /// When it opens.
    pub starts_at: Timestamp,
    /// When it closes (exclusive).
    pub ends_at: Timestamp,
    /// The window's zone.
    pub zone: Zone,
}

impl Occurrence {
    /// Returns a stable ID made of the window name and the day, such as `nightly-2026-11-30`.
    pub fn id(&self) -> String {
        format!("{}-{}", self.window, self.day)
    }

    /// Whether it is open at an instant.
    pub fn contains(&self, at: Timestamp) -> bool {
        self.starts_at <= at && at < self.ends_at
    }
}

impl Schedule<'_> {
    /// Returns the next `count` occurrences after `now`, earliest first, with ties in configuration order. There are fewer
    /// only without windows or at the end of the timestamp range.
    pub fn next(&self, now: Timestamp, count: u8) -> Vec<Occurrence> {
        let horizon = days_after(now, 7 * (i64::from(count) + SPARE_WEEKS));
        let mut found = self.occurrences(now, horizon);
        found.retain(|occurrence| occurrence.starts_at > now);
        found.truncate(usize::from(count));
        found
    }

    /// Returns the occurrences that ended after `from` and at or before `to`, sorted by end time.
    pub fn ended(&self, from: Timestamp, to: Timestamp) -> Vec<Occurrence> {
        let mut found = self.occurrences(from, to);
        found.retain(|occurrence| occurrence.ends_at <= to);
        found.sort_by(|a, b| (a.ends_at, &a.window).cmp(&(b.ends_at, &b.window)));
        found
    }

    /// Returns the occurrences that end after `from` and start at or before `to`, sorted by start time.
    pub(super) fn occurrences(&self, from: Timestamp, to: Timestamp) -> Vec<Occurrence> {
        let mut found: Vec<Occurrence> = self.windows.iter().flat_map(|window| of_window(window, from, to)).collect();
        // The sort is stable, so ties stay in configuration order.
        found.sort_by_key(|occurrence| occurrence.starts_at);
        found
    }
}

fn of_window(window: &Window, from: Timestamp, to: Timestamp) -> Vec<Occurrence> {
    let zone = window.zone.rules();
    let last = zone.to_datetime(days_after(to, 1)).date();
    let mut day = zone.to_datetime(days_after(from, -DAYS_BACK)).date();
    let mut found = Vec::new();
    while day <= last {
        if window.days.contains(&Weekday::of(day)) {
            found.extend(
                on_day(window, day).filter(|occurrence| occurrence.ends_at > from && occurrence.starts_at <= to),
            );
        }
        match day.tomorrow() {
            Ok(next) => day = next,
            Err(_) => break,
        }
    }
    found
}

/// Returns the occurrence for a day. Returns `None` if a clock change puts its end at or before its start, or if the
/// window has no end, which validation rules out.
fn on_day(window: &Window, day: Date) -> Option<Occurrence> {
    let zone = window.zone.rules();
    let starts_at = instant(zone, day, window.start.0)?;
    let ends_at = match (window.duration, window.end) {
        (Some(duration), _) => starts_at.checked_add(duration.0).ok()?,
        (None, Some(end)) => {
            let on = if end > window.start { day } else { day.tomorrow().ok()? };
            instant(zone, on, end.0)?
        }
        (None, None) => return None,
    };
    let (window, zone) = (window.name.clone(), window.zone.clone());
    (ends_at > starts_at).then_some(Occurrence { window, day, starts_at, ends_at, zone })
}

fn instant(zone: &TimeZone, day: Date, time: jiff::civil::Time) -> Option<Timestamp> {
    zone.to_ambiguous_zoned(day.to_datetime(time)).compatible().ok().map(|zoned| zoned.timestamp())
}

/// Adds a number of 24-hour days, saturating at the limits of the timestamp range.
pub(super) fn days_after(at: Timestamp, days: i64) -> Timestamp {
    at.saturating_add(SignedDuration::from_hours(days * 24)).unwrap_or(at)
}
