//! Parses durations (`10m`, `1h30m`, `2d`) and timestamps (`2026-12-05T08:00:00Z`) on the command line.

use maint_core::config::Zone;
use maint_core::jiff::civil::Date;
use maint_core::jiff::{SignedDuration, Span, SpanRelativeTo, Timestamp};

/// Parses a duration of at least one second. A day has 24 hours.
pub fn parse_duration(text: &str) -> Result<SignedDuration, String> {
    let span: Span = text.parse().map_err(|_| "expected a duration such as 90s, 10m or 1h30m".to_owned())?;
    let duration = span
        .to_duration(SpanRelativeTo::days_are_24_hours())
        .map_err(|_| "expected a duration in days, hours, minutes or seconds".to_owned())?;
    if duration < SignedDuration::from_secs(1) { Err("expected at least 1s".to_owned()) } else { Ok(duration) }
}

/// Parses a timestamp with a time zone offset.
pub fn parse_timestamp(text: &str) -> Result<Timestamp, String> {
    text.parse().map_err(|_| "expected a time with a zone, such as 2026-12-05T01:00:00Z".to_owned())
}

/// The value of `--until`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// An absolute time.
    At(Timestamp),
    /// The end of a day, as for a blackout. Its zone is that of the windows.
    Day(Date),
    /// A duration from now.
    For(SignedDuration),
}

impl std::str::FromStr for Until {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(at) = text.parse() {
            return Ok(Self::At(at));
        }
        // `Date::from_str` would also take a time without a zone, and drop that time.
        if let Ok(day) = Date::strptime("%Y-%m-%d", text) {
            return Ok(Self::Day(day));
        }
        parse_duration(text).map(Self::For).map_err(|_| {
            "expected a date, a time with a zone, such as 2026-12-05T08:00:00Z, or a duration such as 8h".to_owned()
        })
    }
}

impl Until {
    /// Resolves to a timestamp, truncated to seconds.
    /// Fails if it is not in the future, or is a day without a `zone`. A guessed zone could end it before that day's window.
    pub fn instant(self, now: Timestamp, zone: Option<&Zone>) -> Result<Timestamp, String> {
        let at = match self {
            Self::At(at) => at,
            Self::Day(day) => {
                let Some(zone) = zone else {
                    return Err(format!(
                        "no window's time zone is known, so give --until a time with a zone, such as {day}T23:59:00+01:00"
                    ));
                };
                let end = day.tomorrow().and_then(|next| next.to_zoned(zone.rules().clone()));
                end.map_err(|_| "the end is too far in the future".to_owned())?.timestamp()
            }
            Self::For(duration) => {
                now.checked_add(duration).map_err(|_| "the end is too far in the future".to_owned())?
            }
        };
        if let Self::Day(day) = self
            && at <= now
        {
            return Err(format!("--until {day} is not in the future: that day has ended"));
        }
        if at <= now {
            return Err(format!("--until {at} is not in the future (the current time is {now})"));
        }
        Ok(Timestamp::from_second(at.as_second()).unwrap_or(at))
    }
}

/// The current time, for the timestamp of a report. No decision depends on it.
#[expect(clippy::disallowed_methods, reason = "only the timestamp of a report; no decision depends on it")]
pub fn machine_clock() -> Timestamp {
    Timestamp::now()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_durations() {
        let rows = [
            ("90s", Some(90)),
            ("10m", Some(600)),
            ("1h30m", Some(5_400)),
            ("2d", Some(172_800)),
            ("PT10M", Some(600)),
            ("1s", Some(1)),
            ("999ms", None),
            ("0s", None),
            ("-5m", None),
            ("1mo", None),
            ("10", None),
            ("soon", None),
            ("", None),
        ];
        for (text, seconds) in rows {
            assert_eq!(parse_duration(text).ok().map(|duration| duration.as_secs()), seconds, "{text}");
        }
    }

    #[test]
    fn parses_until() {
        let now: Timestamp = "2026-11-30T01:00:00Z".parse().expect("a time");
        let rows = [
            ("8h", Some("2026-11-30T09:00:00Z")),
            ("2026-12-05T08:00:00Z", Some("2026-12-05T08:00:00Z")),
            ("2026-12-05T08:00:00+02:00", Some("2026-12-05T06:00:00Z")),
            ("2026-11-30T01:00:01Z", Some("2026-11-30T01:00:01Z")),
            ("2026-11-30T01:00:00Z", None),
            ("2026-11-29", None),
            ("2026-11-30", Some("2026-11-30T23:00:00Z")),
            ("2027-07-01", Some("2027-07-01T22:00:00Z")),
            ("2026-12-05T08:00:00", None),
            ("tomorrow", None),
        ];
        let zone = "Europe/Berlin".parse().expect("a zone");
        for (text, expected) in rows {
            let got = text.parse::<Until>().and_then(|until| until.instant(now, Some(&zone)));
            assert_eq!(got.ok().map(|at| at.to_string()).as_deref(), expected, "{text}");
        }

        let without_zone = |text: &str| text.parse::<Until>().and_then(|until| until.instant(now, None));
        assert!(without_zone("2026-12-05").is_err_and(|error| error.ends_with("2026-12-05T23:59:00+01:00")));
        assert!(without_zone("2026-12-05T23:59:00+01:00").is_ok() && without_zone("8h").is_ok());
    }
}
