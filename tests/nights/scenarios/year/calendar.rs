//! The windows and blackouts of the year, in Central European Time. The model shares no code and no time zone data
//! with maint.

use std::ops::Range;
use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::{Date, Weekday, date};
use jiff::tz::Offset;

use crate::invariants::Occurrence;

/// The simulated year.
pub const YEAR: i16 = 2027;
/// The Sundays on which summer time starts and ends, both at 01:00 UTC.
pub(super) const CLOCK_CHANGES: [Date; 2] = [date(YEAR, 3, 28), date(YEAR, 10, 31)];
const HOUR: Duration = Duration::from_secs(3600);

/// The first and last day of each blackout.
const BLACKOUT_DAYS: [(Date, Date); 4] = [
    (date(YEAR - 1, 12, 20), date(YEAR, 1, 3)),
    (date(YEAR, 3, 21), date(YEAR, 3, 21)),
    (date(YEAR, 7, 11), date(YEAR, 7, 24)),
    (date(YEAR, 12, 20), date(YEAR + 1, 1, 3)),
];
/// The same blackouts in maint's configuration.
pub(super) const BLACKOUTS: &str = r#"blackouts = [
    { name = "holidays", from = "12-20", to = "01-03", zone = "Europe/Berlin" },
    { name = "launch", from = "2027-03-21", zone = "Europe/Berlin" },
    { name = "summer", from = "2027-07-11", to = "2027-07-24", zone = "Europe/Berlin" },
]"#;

/// A window, as maint is configured and as the model knows it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Window {
    pub(super) name: &'static str,
    /// The keys of the configuration, except `name` and `zone`.
    pub(super) keys: &'static str,
    /// `None` for every day, in a cluster without blackouts.
    weekday: Option<Weekday>,
    /// The week of the month, counted from 1, or `None` for every week.
    week: Option<i8>,
    /// The start and end on a day.
    span: fn(Date) -> Range<Timestamp>,
}

/// Starts in the hour that is skipped in March and repeated in October.
pub(super) const SUNDAY_IN_THE_GAP: Window = Window {
    name: "sunday",
    keys: r#"days = ["sun"], start = "02:30", duration = "1h""#,
    weekday: Some(Weekday::Sunday),
    week: None,
    span: |day| local(day, 2, 30)..local(day, 2, 30) + HOUR,
};
/// Lasts one hour in March and three in October.
pub(super) const SUNDAY_ACROSS_THE_GAP: Window = Window {
    keys: r#"days = ["sun"], start = "01:30", end = "03:30""#,
    span: |day| local(day, 1, 30)..local(day, 3, 30),
    ..SUNDAY_IN_THE_GAP
};
/// The second Tuesday of each month. It starts on Monday in UTC.
pub(super) const PATCH_DAY: Window = Window {
    name: "patch-day",
    keys: r#"cron = "30 0 * * TUE#2", duration = "2h""#,
    weekday: Some(Weekday::Tuesday),
    week: Some(2),
    span: |day| local(day, 0, 30)..local(day, 0, 30) + 2 * HOUR,
};
/// Every night.
pub(super) const NIGHTLY: Window = Window {
    name: "nightly",
    keys: r#"cron = "0 3 * * *", duration = "1h""#,
    weekday: None,
    week: None,
    span: |day| local(day, 3, 0)..local(day, 3, 0) + HOUR,
};

impl Window {
    /// When the window would be open if there were no blackouts and it opened every week.
    pub(super) fn candidate(&self, day: Date) -> Option<Range<Timestamp>> {
        self.weekday.is_none_or(|weekday| day.weekday() == weekday).then(|| (self.span)(day))
    }

    /// The occurrence on a day. No window crosses midnight, so a blackout covers all of it or nothing.
    pub(super) fn occurrence(&self, day: Date) -> Option<Occurrence> {
        let is_due = self.week.is_none_or(|week| (day.day() - 1) / 7 + 1 == week);
        if !is_due || (self.weekday.is_some() && is_blacked_out(day)) {
            return None;
        }

        let span = self.candidate(day)?;
        let (id, window) = (format!("{}-{day}", self.name), self.name.to_owned());
        Some(Occurrence { id, window, starts: span.start, ends: span.end })
    }
}

fn is_blacked_out(day: Date) -> bool {
    BLACKOUT_DAYS.iter().any(|(first, last)| (*first..=*last).contains(&day))
}

/// The blackouts.
pub(super) fn blackouts() -> Vec<Range<Timestamp>> {
    BLACKOUT_DAYS.map(|(first, last)| local(first, 0, 0)..local(last, 0, 0) + 24 * HOUR).to_vec()
}

fn utc(day: Date, hour: i8, minute: i8) -> Timestamp {
    Offset::UTC.to_timestamp(day.at(hour, minute, 0, 0)).unwrap_or(Timestamp::MAX)
}

/// The instant of a local time. A skipped time is an hour later, and a repeated one is the first.
pub(super) fn local(day: Date, hour: i8, minute: i8) -> Timestamp {
    let [starts, ends] = CLOCK_CHANGES.map(|day| utc(day, 1, 0));
    let in_summer = utc(day, hour, minute) - 2 * HOUR;
    if (starts..ends).contains(&in_summer) { in_summer } else { in_summer + HOUR }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn occurrences_match_the_calendar() {
        let [march, october] = CLOCK_CHANGES;
        let rows = [
            (SUNDAY_IN_THE_GAP, march, Some("03-28 01:30 to 02:30")),
            (SUNDAY_IN_THE_GAP, october, Some("10-31 00:30 to 01:30")),
            (SUNDAY_ACROSS_THE_GAP, march, Some("03-28 00:30 to 01:30")),
            (SUNDAY_ACROSS_THE_GAP, october, Some("10-30 23:30 to 02:30")),
            (SUNDAY_IN_THE_GAP, date(YEAR, 1, 3), None),
            (SUNDAY_IN_THE_GAP, date(YEAR, 7, 25), Some("07-25 00:30 to 01:30")),
            (PATCH_DAY, date(YEAR, 6, 1), None),
            (PATCH_DAY, date(YEAR, 6, 8), Some("06-07 22:30 to 00:30")),
            (PATCH_DAY, date(YEAR, 7, 13), None),
            (PATCH_DAY, date(YEAR, 12, 14), Some("12-13 23:30 to 01:30")),
        ];
        for (window, day, expected) in rows {
            let format = |occurrence: Occurrence| {
                format!("{} to {}", occurrence.starts.strftime("%m-%d %H:%M"), occurrence.ends.strftime("%H:%M"))
            };
            assert_eq!(window.occurrence(day).map(format).as_deref(), expected, "{} on {day}", window.keys);
        }
    }
}
