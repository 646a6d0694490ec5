//! The mode and the windows, which control when unattended runs can start.
//!
//! Time zones come from the bundled database, never from the host. The CLI, the service and the simulator therefore
//! agree, and the image needs no time zone files.

use std::fmt;
use std::str::FromStr;

use jiff::civil::{self, Time};
use jiff::tz::{TimeZone, TimeZoneDatabase};
use jiff::{SignedDuration, Span, SpanRelativeTo};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::api::UnknownName;

crate::api::names! {
    /// Whether maint starts unattended runs. Manual runs depend only on the gates.
    Mode, "mode", {
        /// maint evaluates the gates and reports what it would have done.
        Observe = "observe",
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
    pub fn of(date: civil::Date) -> Self {
        match date.weekday() {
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

/// One `[[windows]]` entry: days, a start time, and a duration or an end time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Window {
    /// The window's kebab-case name, which identifies its occurrences and reports.
    pub name: String,
    /// Days on which the window opens. A window that extends past midnight belongs to the day on which it opened.
    pub days: Vec<Weekday>,
    /// The local time at which the window opens.
    pub start: TimeOfDay,
    /// How long the window stays open, in elapsed time. Exactly one of `duration` and `end` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration: Option<WindowDuration>,
    /// The local time at which the window closes. A time before `start` means the next day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<TimeOfDay>,
    /// The time zone of `start` and `end`.
    pub zone: Zone,
}

impl Window {
    /// The maximum duration: one week, after which the window repeats.
    pub const MAX_DURATION: WindowDuration = WindowDuration::from_minutes(7 * 24 * 60);

    /// Returns the duration on a day without a daylight saving change, or `None` if neither `duration` nor `end` is
    /// set.
    pub fn nominal_duration(&self) -> Option<WindowDuration> {
        match (self.duration, self.end) {
            (Some(duration), _) => Some(duration),
            (None, Some(end)) => {
                let minutes = |time: TimeOfDay| i64::from(time.0.hour()) * 60 + i64::from(time.0.minute());
                let day = 24 * 60;
                Some(WindowDuration::from_minutes((minutes(end) - minutes(self.start)).rem_euclid(day)))
            }
            (None, None) => None,
        }
    }
}

/// A wall-clock time: `HH:MM`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TimeOfDay(pub Time);

impl FromStr for TimeOfDay {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || format!("`{text}` is not a valid time of day, expected HH:MM from 00:00 to 23:59");
        // jiff also accepts other formats, such as a full date and time.
        let plain = text.len() == 5 && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b':');
        text.parse().ok().filter(|_| plain).map(Self).ok_or_else(invalid)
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
        let invalid = || format!("`{text}` is not a valid duration, expected whole minutes such as 6h, 1h30m or 2d");
        let span: Span = text.parse().map_err(|_| invalid())?;
        let duration = span.to_duration(SpanRelativeTo::days_are_24_hours()).map_err(|_| invalid())?;
        let is_exact = duration.as_secs() % 60 == 0 && duration.subsec_nanos() == 0;
        if is_exact { Ok(Self(duration)) } else { Err(invalid()) }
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
            _ => {
                // The full list is too long to print, so only suggest the closest match.
                let known = database.available().map(|known| known.as_str().to_owned()).collect();
                Err(match UnknownName::new("time zone", name, known).nearest {
                    Some(nearest) => format!("unknown time zone `{name}`, did you mean `{nearest}`?"),
                    None => format!("unknown time zone `{name}`; known: IANA names such as Europe/Berlin, and UTC"),
                })
            }
        }
    }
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
                let text = <std::borrow::Cow<'de, str> as Deserialize>::deserialize(deserializer)?;
                text.parse().map_err(de::Error::custom)
            }
        }
    )* };
}
as_text!(TimeOfDay, WindowDuration, Zone);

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
            ("no seconds", shown::<TimeOfDay>("22:30:15"), Err("`22:30:15` is not a valid time of day")),
            ("not short", shown::<TimeOfDay>("7:00"), Err("`7:00` is not a valid time of day")),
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
            ("no abbreviation", shown::<Zone>("CEST-7"), Err("unknown time zone `CEST-7`")),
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
