//! Describes a blackout in words, since `01-08` is January 8 to maint and 1 August to most of the world.

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};

use super::{Blackout, BlackoutDate, TimeOfDay};
use crate::text::{count, duration};

/// The years in which a yearly blackout may start when it is measured. The first has no February 29 in reach.
const SAMPLE_YEARS: [i16; 3] = [2001, 2003, 2004];
/// A blackout is long if it lasts more than this.
const MONTH: SignedDuration = SignedDuration::from_hours(31 * 24);

impl Blackout {
    /// `8 January to 8 May, 121 days, every year`
    pub fn in_words(&self) -> String {
        let seconds = self.length().map_or(0, |length| length.as_secs());
        let length = if seconds % 86_400 == 0 { count(seconds / 86_400, "day") } else { duration(seconds) };
        let repeats = if self.from.year.is_none() { ", every year" } else { "" };
        format!("{}, {length}{repeats}", self.dates_in_words())
    }

    /// `8 January to 8 May`, `1 to 5 August` or `24 December 2026 18:00 to 2 January 2027`
    pub fn dates_in_words(&self) -> String {
        let (from, to) = (self.from, self.last_day());
        if from == to {
            return from.in_words();
        }
        let has_times = from.time.is_some() || to.time.is_some();
        if !has_times && (from.year, from.month) == (to.year, to.month) && from.day < to.day {
            return format!("{} to {}", from.day, to.in_words());
        }
        format!("{} to {}", from.in_words(), to.in_words())
    }

    /// The blackout with days and months swapped, if this one is yearly and long and that one is short. A start at
    /// `00:00` changes no time, so it serves to confirm the dates.
    pub fn day_first_reading(&self) -> Option<Self> {
        if self.from.year.is_some() || self.from.time == Some(TimeOfDay::MIDNIGHT) {
            return None;
        }
        let other = Self { from: self.from.day_first(), to: self.to.map(BlackoutDate::day_first), ..self.clone() };
        (self.length()? > MONTH && other.length()? <= MONTH).then_some(other)
    }

    /// The length by the wall clock. `None` if a date does not exist.
    fn length(&self) -> Option<SignedDuration> {
        let (from, to) = (self.from, self.last_day());
        let last_day = SignedDuration::from_hours(if to.time.is_none() { 24 } else { 0 });
        SAMPLE_YEARS.into_iter().find_map(|year| {
            let (start, end) = (from.in_year(year)?, to.in_year(year + i16::from(to.day_key() < from.day_key()))?);
            Some(end.duration_since(start) + last_day)
        })
    }
}

impl BlackoutDate {
    /// The local time, in `year` unless the date has its own.
    fn in_year(self, year: i16) -> Option<DateTime> {
        let date = Date::new(self.year.unwrap_or(year), self.month, self.day).ok()?;
        Some(date.to_datetime(self.time.map_or(Time::midnight(), |time| time.0)))
    }

    fn in_words(self) -> String {
        let year = if self.year.is_some() { " %Y" } else { "" };
        let format = format!("%-d %B{year}{}", if self.time.is_some() { " %H:%M" } else { "" });
        match SAMPLE_YEARS.into_iter().find_map(|year| self.in_year(year)) {
            Some(local) => local.strftime(&format).to_string(),
            None => self.to_string(),
        }
    }

    /// The date with its day and month swapped.
    const fn day_first(self) -> Self {
        Self { month: self.day, day: self.month, ..self }
    }
}

#[cfg(test)]
mod tests {
    use crate::config::Settings;

    #[test]
    fn describes_the_dates_and_a_likely_other_reading() {
        let rows = [
            ("01-08", "05-08", "8 January to 8 May, 121 days, every year", "1 to 5 August"),
            ("10-12", "02-01", "12 October to 1 February, 113 days, every year", "10 December to 2 January"),
            ("01-08 00:00", "05-08", "8 January 00:00 to 8 May, 121 days, every year", ""),
            ("08-01", "08-05", "1 to 5 August, 5 days, every year", ""),
            ("11-01", "01-01", "1 November to 1 January, 62 days, every year", ""),
            ("06-15", "09-15", "15 June to 15 September, 93 days, every year", ""),
            ("03-20", "03-19", "20 March to 19 March, 365 days, every year", ""),
            ("02-29", "02-29", "29 February, 1 day, every year", ""),
            ("12-31", "02-29", "31 December to 29 February, 61 days, every year", ""),
            ("2028-01-08", "2028-05-08", "8 January 2028 to 8 May 2028, 122 days", ""),
            ("2026-11-27 18:00", "2026-11-30 06:00", "27 November 2026 18:00 to 30 November 2026 06:00, 2d12h", ""),
            ("9999-12-30", "9999-12-31", "30 to 31 December 9999, 2 days", ""),
        ];
        for (from, to, words, other) in rows {
            let text = format!("blackouts = [{{ name = 'a', zone = 'UTC', from = '{from}', to = '{to}' }}]");
            let blackout = Settings::parse(&text, "f").expect("settings").blackouts.remove(0);
            let reading = blackout.day_first_reading().map(|other| other.dates_in_words());
            assert_eq!((blackout.in_words().as_str(), reading.unwrap_or_default().as_str()), (words, other));
        }
    }
}
