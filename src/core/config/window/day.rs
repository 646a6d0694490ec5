//! The entries of a window's `days`: a day of every week, or of one week of the month.

use std::fmt;

use jiff::civil::Date;
use serde::{Serialize, Serializer};

use super::Weekday;

crate::api::names! {
    /// One of the four or five times that a weekday occurs in a month.
    Ordinal, "ordinal", {
        /// On days 1 to 7.
        First = "first",
        /// On days 8 to 14.
        Second = "second",
        /// On days 15 to 21.
        Third = "third",
        /// On days 22 to 28.
        Fourth = "fourth",
        /// From day 29, which not every month has for this weekday.
        Fifth = "fifth",
        /// On the last seven days.
        Last = "last",
    }
}

/// A day on which a window opens, such as `tue` or `second tue`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Day {
    /// Which one in the month; `None` for all.
    pub ordinal: Option<Ordinal>,
    /// The day of the week.
    pub weekday: Weekday,
}

impl Day {
    /// Whether the date is such a day.
    pub fn matches(self, date: Date) -> bool {
        let week = (date.day() + 6) / 7;
        Weekday::from_date(date) == self.weekday
            && self.ordinal.is_none_or(|ordinal| match ordinal {
                Ordinal::First => week == 1,
                Ordinal::Second => week == 2,
                Ordinal::Third => week == 3,
                Ordinal::Fourth => week == 4,
                Ordinal::Fifth => week == 5,
                Ordinal::Last => date.day() + 7 > date.days_in_month(),
            })
    }
}

impl From<Weekday> for Day {
    fn from(weekday: Weekday) -> Self {
        Self { ordinal: None, weekday }
    }
}

impl fmt::Display for Day {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.ordinal {
            Some(ordinal) => write!(f, "{ordinal} {}", self.weekday),
            None => write!(f, "{}", self.weekday),
        }
    }
}

impl Serialize for Day {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
