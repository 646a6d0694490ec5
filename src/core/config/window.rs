//! The mode, the windows and the blackouts, which control when unattended runs can start.
//!
//! Time zones come from the bundled database, never from the host. The CLI, the service and the simulator therefore
//! agree, and the image needs no time zone files.

mod blackout;
mod blackout_words;
mod cron;
mod day;
pub(super) mod spelling;

use std::fmt;
use std::str::FromStr;

use jiff::SignedDuration;
use jiff::civil::{self, Time};
use jiff::tz::{TimeZone, TimeZoneDatabase};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::HELP;

pub use blackout::{Blackout, BlackoutDate};
pub use cron::Cron;
pub use day::{Day, Ordinal};

crate::api::names! {
    /// Whether maint starts unattended runs. Manual runs depend only on the gates.
    Mode, "mode", {
        /// maint evaluates the gates and reports what it would have done.
        Observe = "observe",
        /// Like `auto`, but each request also needs `maint approve`.
        Approve = "approve",
        /// maint starts runs inside windows when all gates pass.
        Auto = "auto",
    }
}

crate::api::names! {
    /// A day of the week on which a window opens.
    Weekday, "weekday", {
        /// Monday.
        Monday = "mon",
        /// Tuesday.
        Tuesday = "tue",
        /// Wednesday.
        Wednesday = "wed",
        /// Thursday.
        Thursday = "thu",
        /// Friday.
        Friday = "fri",
        /// Saturday.
        Saturday = "sat",
        /// Sunday.
        Sunday = "sun",
    }
}

impl Weekday {
    /// The day of the week of a date.
    pub fn from_date(date: civil::Date) -> Self {
        date.weekday().into()
    }
}

impl From<civil::Weekday> for Weekday {
    fn from(day: civil::Weekday) -> Self {
        match day {
            civil::Weekday::Monday => Self::Monday,
            civil::Weekday::Tuesday => Self::Tuesday,
            civil::Weekday::Wednesday => Self::Wednesday,
            civil::Weekday::Thursday => Self::Thursday,
            civil::Weekday::Friday => Self::Friday,
            civil::Weekday::Saturday => Self::Saturday,
            civil::Weekday::Sunday => Self::Sunday,
        }
    }
}

/// One `[[windows]]` entry: days and a start time or a cron expression, and a duration or an end time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Window {
    /// The window's kebab-case name, which identifies its occurrences and reports.
    pub name: String,
    /// Days on which the window opens. A window that extends past midnight belongs to the day on which it opened.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "spelling::days")]
    pub days: Option<Vec<Day>>,
    /// The local time at which the window opens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<TimeOfDay>,
    /// The local days and times at which the window opens, instead of `days` and `start`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cron: Option<Cron>,
    /// How long the window stays open, in elapsed time. Exactly one of `duration` and `end` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration: Option<WindowDuration>,
    /// The local time at which the window closes. A time before `start` means the next day.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "spelling::end")]
    pub end: Option<TimeOfDay>,
    /// The time zone of the days and times.
    pub zone: Zone,
}

impl Window {
    /// The maximum duration: one week.
    pub const MAX_DURATION: WindowDuration = WindowDuration::from_minutes(7 * 24 * 60);

    /// Creates a window that opens every week. The caller sets `duration` or `end`.
    pub fn weekly(name: &str, days: &[Weekday], start: TimeOfDay, zone: Zone) -> Self {
        let days = Some(days.iter().copied().map(Day::from).collect());
        Self { name: name.to_owned(), days, start: Some(start), cron: None, duration: None, end: None, zone }
    }

    /// Whether the window is defined by days of every week.
    pub fn is_weekly(&self) -> bool {
        self.days.iter().flatten().any(|day| day.ordinal.is_none())
    }

    /// Whether the window opens on a date in its zone.
    pub fn opens_on(&self, date: civil::Date) -> bool {
        match &self.cron {
            Some(cron) => cron.matches(date),
            None => self.days.iter().flatten().any(|day| day.matches(date)),
        }
    }

    /// The local times at which the window opens on each of its days, earliest first.
    pub fn start_times(&self) -> &[TimeOfDay] {
        self.cron.as_ref().map_or(self.start.as_slice(), Cron::times)
    }

    /// Returns the duration on a day without a daylight saving change. `None` for a cron window, whose start times
    /// can add up, and if neither `duration` nor `end` is set.
    pub fn nominal_duration(&self) -> Option<WindowDuration> {
        let start = self.start?;
        match (self.duration, self.end) {
            (Some(duration), _) => Some(duration),
            (None, Some(end)) if [start, end] == [TimeOfDay::MIDNIGHT; 2] => {
                Some(WindowDuration::from_minutes(24 * 60))
            }
            (None, Some(end)) => {
                let day = 24 * 60;
                Some(WindowDuration::from_minutes((minute_of_day(end) - minute_of_day(start)).rem_euclid(day)))
            }
            (None, None) => None,
        }
    }
}

fn minute_of_day(time: TimeOfDay) -> i64 {
    i64::from(time.0.hour()) * 60 + i64::from(time.0.minute())
}

/// A wall-clock time: `HH:MM`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TimeOfDay(pub Time);

impl TimeOfDay {
    /// 00:00.
    pub const MIDNIGHT: Self = Self(Time::midnight());

    /// The minute that contains `time`.
    pub fn starting_with(time: Time) -> Self {
        Self(time.wrapping_sub(SignedDuration::from_secs(time.second().into())))
    }

    /// The end of a window whose last second is `time`, as in kured: 23:59:59 is midnight.
    pub fn ending_with(time: Time) -> Self {
        Self::starting_with(time.wrapping_add(SignedDuration::from_secs(1)))
    }
}

impl FromStr for TimeOfDay {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        spelling::time(text).map(Self::starting_with)
    }
}

impl fmt::Display for TimeOfDay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:02}:{:02}", self.0.hour(), self.0.minute())
    }
}

/// A duration with a precision of one minute, such as `6h`, `1h30m` or `2d`. A day is 24 hours.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct WindowDuration(pub SignedDuration);

impl WindowDuration {
    /// Creates a duration from a number of minutes.
    pub const fn from_minutes(minutes: i64) -> Self {
        Self(SignedDuration::from_secs(minutes.saturating_mul(60)))
    }
}

impl FromStr for WindowDuration {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match spelling::whole_seconds(text) {
            Some(seconds) if seconds % 60 == 0 => Ok(Self(SignedDuration::from_secs(seconds))),
            _ => Err(format!("`{text}` is not a valid duration, expected whole minutes such as 6h, 1h30m or 2d")),
        }
    }
}

impl fmt::Display for WindowDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let minutes = self.0.as_mins();
        match (minutes / 60, minutes % 60) {
            (0, minutes) => write!(f, "{minutes}m"),
            (hours, 0) => write!(f, "{hours}h"),
            (hours, minutes) => write!(f, "{hours}h{minutes}m"),
        }
    }
}

/// A time zone by its IANA name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Zone(TimeZone);

impl Zone {
    /// UTC.
    pub const UTC: Self = Self(TimeZone::UTC);

    /// Returns the time zone's rules.
    pub const fn rules(&self) -> &TimeZone {
        &self.0
    }
}

impl FromStr for Zone {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let database = TimeZoneDatabase::bundled();
        match database.get(name) {
            Ok(zone) if zone.iana_name().is_some() && !zone.is_unknown() => Ok(Self(zone)),
            _ => Err(unknown_zone(name, &database)),
        }
    }
}

/// The error for an unknown zone. It suggests only the same city or a typo, because a similar name may have another
/// offset.
fn unknown_zone(name: &str, database: &TimeZoneDatabase) -> String {
    if name.contains(|c: char| c.is_ascii_digit()) {
        return format!(
            "unknown time zone `{name}`{HELP}an offset does not follow daylight saving time; use the IANA name of \
             your region, in the form Area/City (`timedatectl` shows it), or write the times in UTC"
        );
    }
    let written = name.trim().to_lowercase().replace(' ', "_");
    let known = database.available().map(|known| known.as_str().to_owned());
    match known.filter_map(|known| Some((zone_distance(&known.to_lowercase(), &written)?, known))).min() {
        Some((_, nearest)) => format!("unknown time zone `{name}`, did you mean `{nearest}`?"),
        None => format!("unknown time zone `{name}`{HELP}use an IANA name in the form Area/City, or UTC"),
    }
}

/// Compares two zone names in lower case. Returns 0 for the same city, and 1 for one typo.
fn zone_distance(known: &str, written: &str) -> Option<usize> {
    if known.contains('/') && city(known) == city(written) {
        Some(0)
    } else if written.contains('/') && strsim::damerau_levenshtein(known, written) == 1 {
        Some(1)
    } else {
        None
    }
}

fn city(zone: &str) -> &str {
    zone.rsplit('/').next().unwrap_or_default()
}

impl fmt::Display for Zone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.iana_name().unwrap_or("UTC"))
    }
}

/// Implements serde through `Display` and `FromStr`.
macro_rules! as_text {
    ($($type:ty),*) => { $(
        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                spelling::text(deserializer)?.parse().map_err(de::Error::custom)
            }
        }
    )* };
}
as_text!(BlackoutDate, Cron, TimeOfDay, WindowDuration, Zone);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_durations_and_zones_round_trip() {
        fn shown<T: FromStr<Err = String> + fmt::Display>(text: &str) -> Result<String, String> {
            text.parse::<T>().map(|value| value.to_string())
        }
        let rows = [
            ("a time", shown::<TimeOfDay>("22:30"), Ok("22:30")),
            ("midnight", shown::<TimeOfDay>("00:00"), Ok("00:00")),
            ("no 24:00", shown::<TimeOfDay>("24:00"), Err("`24:00` is not a valid time of day")),
            ("seconds", shown::<TimeOfDay>("22:30:15"), Ok("22:30")),
            ("short", shown::<TimeOfDay>("7:00"), Ok("07:00")),
            ("no dots", shown::<TimeOfDay>("22.30"), Err("`22.30` is not a valid time of day")),
            ("hours", shown::<WindowDuration>("6h"), Ok("6h")),
            ("hours and minutes", shown::<WindowDuration>("1h 30m"), Ok("1h30m")),
            ("minutes", shown::<WindowDuration>("45m"), Ok("45m")),
            ("days", shown::<WindowDuration>("2d"), Ok("48h")),
            (
                "no seconds",
                shown::<WindowDuration>("90s"),
                Err("`90s` is not a valid duration, expected whole minutes"),
            ),
            ("no months", shown::<WindowDuration>("1mo"), Err("`1mo` is not a valid duration")),
            ("no bare number", shown::<WindowDuration>("6"), Err("`6` is not a valid duration")),
            ("a zone", shown::<Zone>("Europe/Berlin"), Ok("Europe/Berlin")),
            ("lowercase", shown::<Zone>("europe/berlin"), Ok("Europe/Berlin")),
            ("UTC", shown::<Zone>("UTC"), Ok("UTC")),
            (
                "misspelt",
                shown::<Zone>("Europe/Berln"),
                Err("unknown time zone `Europe/Berln`, did you mean `Europe/Berlin`?"),
            ),
            (
                "a city",
                shown::<Zone>("new york"),
                Err("unknown time zone `new york`, did you mean `America/New_York`?"),
            ),
            ("an offset", shown::<Zone>("UTC+1"), Err("unknown time zone `UTC+1`; help: an offset does not follow")),
            ("an abbreviation", shown::<Zone>("PST"), Err("unknown time zone `PST`; help: use an IANA name")),
            ("jiff's placeholder zone", shown::<Zone>("Etc/Unknown"), Err("unknown time zone `Etc/Unknown`")),
        ];
        for (name, got, expected) in rows {
            match expected {
                Ok(expected) => assert_eq!(got.as_deref(), Ok(expected), "{name}"),
                Err(expected) => assert!(got.as_ref().is_err_and(|got| got.starts_with(expected)), "{name}: {got:?}"),
            }
        }
    }
}
