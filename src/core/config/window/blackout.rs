//! Blackouts: dates on which no window is open.

use std::fmt;
use std::str::FromStr;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::{TimeOfDay, Zone, spelling};
use crate::config::HELP;

/// A year that has every day of the calendar.
const LEAP_YEAR: i16 = 2000;

/// One `[[blackouts]]` entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Blackout {
    /// The blackout's kebab-case name, which findings show.
    pub name: String,
    /// The first day. Without a time, the blackout starts at the start of that day.
    pub from: BlackoutDate,
    /// The last day, by default the first. Without a time, the blackout includes all of that day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<BlackoutDate>,
    /// The time zone of `from` and `to`.
    pub zone: Zone,
}

impl Blackout {
    /// `to`, or its default.
    pub fn last_day(&self) -> BlackoutDate {
        self.to.unwrap_or(BlackoutDate { time: None, ..self.from })
    }
}

/// A date such as `2026-12-24`, or `12-24` for every year. A time of day may follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BlackoutDate {
    /// The year; `None` for every year.
    pub year: Option<i16>,
    /// The month, from 1.
    pub month: i8,
    /// The day of the month, from 1.
    pub day: i8,
    /// The local time.
    pub time: Option<TimeOfDay>,
}

impl BlackoutDate {
    /// Orders the days of two dates that both have a year, or both have none.
    pub fn day_key(self) -> (Option<i16>, i8, i8) {
        (self.year, self.month, self.day)
    }

    fn parse_day(text: &str) -> Option<Self> {
        let parts: Vec<&str> = text.split('-').collect();
        let (year, month, day) = match parts.as_slice() {
            _ if !text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-') => return None,
            [year, month, day] if year.len() == 4 => (Some(year.parse().ok()?), month, day),
            [month, day] => (None, month, day),
            _ => return None,
        };
        let date = Date::new(year.unwrap_or(LEAP_YEAR), month.parse().ok()?, day.parse().ok()?).ok()?;
        Some(Self { year, month: date.month(), day: date.day(), time: None })
    }
}

impl FromStr for BlackoutDate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let (day, time) = text.split_once([' ', 'T']).map_or((text, None), |(day, time)| (day, Some(time)));
        let date = Self::parse_day(day).ok_or_else(|| {
            format!("`{text}` is not a valid date{HELP}write YYYY-MM-DD, or MM-DD for every year, such as \"12-24\"")
        })?;
        let Some(time) = time else { return Ok(date) };
        match spelling::time(time) {
            Ok(time) if time.second() == 0 => Ok(Self { time: Some(TimeOfDay(time)), ..date }),
            _ => Err(format!(
                "`{text}` has an invalid time of day{HELP}write HH:MM from 00:00 to 23:59, without seconds or an \
                 offset; a date without a time covers the entire day"
            )),
        }
    }
}

impl fmt::Display for BlackoutDate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(year) = self.year {
            write!(f, "{year:04}-")?;
        }
        write!(f, "{:02}-{:02}", self.month, self.day)?;
        self.time.map_or(Ok(()), |time| write!(f, " {time}"))
    }
}
