//! kured's reboot window (`pkg/timewindow`). It reproduces kured's bug of checking the current weekday even after
//! midnight.

use jiff::Timestamp;
use jiff::civil::{Date, Time, Weekday};
use jiff::tz::TimeZone;

/// The times at which kured may decide to reboot.
#[derive(Debug, Clone)]
pub struct Window {
    days: [bool; 7],
    start: Time,
    end: Time,
    zone: TimeZone,
}

impl Default for Window {
    /// Always open: every day from 0:00 to 23:59:59 UTC.
    fn default() -> Self {
        Self { days: [true; 7], start: Time::midnight(), end: Time::constant(23, 59, 59, 0), zone: TimeZone::UTC }
    }
}

/// An invalid window flag.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WindowError {
    /// An invalid weekday.
    #[error("Invalid weekday: {0}")]
    Day(String),
    /// A time in an unsupported format.
    #[error("Invalid time format: {0}")]
    Time(String),
    /// An unknown time zone.
    #[error("unknown time zone {0}")]
    Zone(String),
}

const DAYS: [[&str; 3]; 7] = [
    ["sun", "su", "sunday"],
    ["mon", "mo", "monday"],
    ["tue", "tu", "tuesday"],
    ["wed", "we", "wednesday"],
    ["thu", "th", "thursday"],
    ["fri", "fr", "friday"],
    ["sat", "sa", "saturday"],
];

impl Window {
    /// Parses the values of the four flags. A window without days never opens.
    ///
    /// # Errors
    /// Fails on the values that kured rejects at startup.
    pub fn parse(days: &[String], start: &str, end: &str, zone: &str) -> Result<Self, WindowError> {
        let mut open = [false; 7];
        for word in days.iter().filter(|word| !word.is_empty()) {
            let lowercase = word.to_ascii_lowercase();
            let found = DAYS.iter().position(|names| names.contains(&lowercase.as_str()));
            let index = found.or_else(|| lowercase.parse().ok().filter(|index| *index < 7));
            open[index.ok_or_else(|| WindowError::Day(word.clone()))?] = true;
        }
        let zone_error = |_| WindowError::Zone(zone.to_owned());
        let known = if zone == "UTC" { TimeZone::UTC } else { TimeZone::get(zone).map_err(zone_error)? };
        Ok(Self { days: open, start: time(start)?, end: time(end)?, zone: known })
    }

    /// Whether `now` is inside the window, including both ends. The weekday is checked before the wrap at midnight. For
    /// example, 22:00 to 04:00 on `fri` covers Friday 00:00 to 04:00 and 22:00 to 24:00, but not Saturday morning.
    pub fn contains(&self, now: Timestamp) -> bool {
        let local = now.to_zoned(self.zone.clone());
        if !self.days[usize::from(index(local.weekday()))] {
            return false;
        }
        let at = |date: Date, time: Time| date.to_datetime(time).to_zoned(self.zone.clone());
        let (Ok(start), Ok(end)) = (at(local.date(), self.start), at(local.date(), self.end)) else { return false };
        // kured includes the last second up to its final nanosecond.
        let day = jiff::SignedDuration::from_hours(24);
        let nearly = jiff::SignedDuration::new(0, 999_999_999);
        let (mut start, mut end) = (start.timestamp(), end.timestamp() + nearly);
        if self.start > self.end {
            if now < end {
                start -= day;
            } else {
                end += day;
            }
        }
        start <= now && now <= end
    }
}

const fn index(day: Weekday) -> u8 {
    day.to_sunday_zero_offset().unsigned_abs()
}

/// Parses the formats that kured accepts: `15:04`, `15:04:05`, `03:04pm`, `15`, `03pm`, `3pm`.
fn time(text: &str) -> Result<Time, WindowError> {
    let wrong = || WindowError::Time(text.to_owned());
    let (digits, half) = match (text.strip_suffix("pm"), text.strip_suffix("am")) {
        (Some(rest), _) => (rest, Some(12)),
        (_, Some(rest)) => (rest, Some(0)),
        _ => (text, None),
    };
    let parts: Vec<i8> =
        digits.split(':').map(|part| part.parse().map_err(|_| wrong())).collect::<Result<_, WindowError>>()?;
    let (hour, minute, second) = match (parts.as_slice(), half) {
        ([hour], _) => (*hour, 0, 0),
        ([hour, minute], _) => (*hour, *minute, 0),
        ([hour, minute, second], None) => (*hour, *minute, *second),
        _ => return Err(wrong()),
    };
    let hour = match half {
        Some(half) if (1..=12).contains(&hour) => hour % 12 + half,
        Some(_) => return Err(wrong()),
        None => hour,
    };
    Time::new(hour, minute, second, 0).map_err(|_| wrong())
}
