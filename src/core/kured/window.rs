//! Evaluates kured's own reboot window exactly as kured does.
//!
//! kured (`pkg/timewindow`) checks the current weekday first and the time second. A window of `fri` 22:00 to 04:00 is
//! therefore open on Friday from 00:00 to 04:00 and from 22:00 to 24:00, but not on Saturday morning. Both bounds are
//! inclusive, to the end of the last second. kured checks the window only before it takes the lock.

use std::collections::BTreeSet;

use jiff::civil::{Date, Time, Weekday};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan, Zoned};

use super::flag::Flag;
use super::flags::{FlagProblem, Flags};
use crate::config::{self, TimeOfDay, kured_time, kured_weekday};

/// Days to search for the next window. Every weekday recurs within this span.
const DAYS_AHEAD: usize = 8;
const DAY_SECONDS: i64 = 86_400;
/// A window that closes for at most this many seconds a day, as with `--end-time=23:59`, is the same in any zone.
const NEGLIGIBLE_SECONDS: i64 = 60;

/// kured's window.
#[derive(Debug, Clone, PartialEq)]
pub struct Window {
    days: BTreeSet<i8>,
    start: Time,
    end: Time,
    zone: TimeZone,
    description: String,
}

impl Window {
    /// Parses the window from the flags.
    ///
    /// # Errors
    /// A flag is unreadable or invalid, or the window depends on an unknown zone. kured does not start with an invalid
    /// flag.
    pub fn from_flags(flags: &Flags) -> Result<Self, FlagProblem> {
        let mut days = BTreeSet::new();
        for text in flags.list(Flag::RebootDays)?.iter().filter(|text| !text.is_empty()) {
            let day = kured_weekday(text)
                .ok_or_else(|| invalid(Flag::RebootDays, text, "days such as mon, or 0 to 6 from Sunday"))?;
            days.insert(day.to_sunday_zero_offset());
        }
        let (start, end) = (time_of(flags, Flag::StartTime)?, time_of(flags, Flag::EndTime)?);
        let mut name = flags.text(Flag::TimeZone)?;
        let depends_on_zone = !days.is_empty() && !covers_week(&days, start, end);
        let zone = match name.as_str() {
            "" | "UTC" => TimeZone::UTC,
            "Local" => match flags.local_zone.get() {
                Ok(zone) => {
                    name = format!("Local ({})", zone.iana_name().unwrap_or("UTC"));
                    zone
                }
                Err(source) if depends_on_zone => {
                    let problem = format!(
                        "is Local, and maint cannot read that zone from {source}; name a zone such as Europe/Berlin"
                    );
                    return Err(FlagProblem { flag: Flag::TimeZone.as_str().to_owned(), value: name, problem });
                }
                Err(_) => TimeZone::UTC,
            },
            name => TimeZone::get(name).map_err(|_| invalid(Flag::TimeZone, name, "a zone such as Europe/Berlin"))?,
        };
        let days_text = flags.format_value(Flag::RebootDays);
        let description = format!(
            "{days_text} {} to {} {name}",
            flags.format_value(Flag::StartTime),
            flags.format_value(Flag::EndTime)
        );
        Ok(Self { days, start, end, zone, description })
    }

    /// The days, times and zone, formatted for messages.
    pub fn description(&self) -> &str {
        &self.description
    }

    /// The window's zone, or `None` if maint lacks it.
    pub fn zone(&self) -> Option<config::Zone> {
        self.zone.iana_name().unwrap_or("UTC").parse().ok()
    }

    /// maint's windows that are open at the same times, to the minute. Returns `None` for a zone that maint lacks, or
    /// a window shorter than a minute.
    pub fn to_windows(&self) -> Option<Vec<config::Window>> {
        if (0..60).contains(&self.end.duration_since(self.start).as_secs()) {
            return None;
        }
        let zone = self.zone()?;
        let week = Weekday::Monday.cycle_forward().take(7);
        let days: Vec<config::Weekday> =
            week.filter(|day| self.days.contains(&day.to_sunday_zero_offset())).map(Into::into).collect();

        let (start, end) = (TimeOfDay::starting_with(self.start), TimeOfDay::ending_with(self.end));
        let parts = if self.midnight_warning().is_none() {
            vec![("reboots", start, end)]
        } else if end == TimeOfDay::MIDNIGHT {
            vec![("late", start, TimeOfDay::MIDNIGHT)]
        } else {
            vec![("early", TimeOfDay::MIDNIGHT, end), ("late", start, TimeOfDay::MIDNIGHT)]
        };
        let windows = parts.into_iter().map(|(name, start, end)| config::Window {
            end: Some(end),
            ..config::Window::weekly(name, &days, start, zone.clone())
        });
        Some(windows.collect())
    }

    /// Whether it is open on every day, for all but a negligible time.
    pub fn is_always_open(&self) -> bool {
        covers_week(&self.days, self.start, self.end)
    }

    /// Whether the window is open at `now`.
    pub fn is_open(&self, now: Timestamp) -> bool {
        self.closes_at(now).is_some()
    }

    /// When the current window closes (exclusive), or `None` if it is closed. The result is at most eight days ahead.
    pub fn closes_at(&self, now: Timestamp) -> Option<Timestamp> {
        let mut spans = self.spans(now).into_iter();
        let mut end = spans.by_ref().find(|(from, to)| *from <= now && now < *to)?.1;
        for (from, to) in spans {
            if from > end {
                break;
            }
            end = end.max(to);
        }
        Some(end)
    }

    /// When the window next opens. Returns `now` if it is open, and `None` if it never opens.
    pub fn opens_at(&self, now: Timestamp) -> Option<Timestamp> {
        self.spans(now).into_iter().find(|(_, to)| now < *to).map(|(from, _)| from.max(now))
    }

    /// An explanation, if the window crosses midnight on only some days and so may not behave as intended.
    pub fn midnight_warning(&self) -> Option<String> {
        if self.start <= self.end || self.days.is_empty() || self.days.len() == 7 {
            return None;
        }
        let (start, end) = (self.start.strftime("%H:%M"), self.end.strftime("%H:%M"));
        Some(format!(
            "kured checks the current weekday, so {} is open on the listed days from 00:00 to {end} and from \
             {start} to 24:00, not on the following mornings",
            self.description
        ))
    }

    /// The open intervals from today on, in order. Consecutive intervals may be adjacent.
    fn spans(&self, now: Timestamp) -> Vec<(Timestamp, Timestamp)> {
        let mut date = now.to_zoned(self.zone.clone()).date();
        let mut spans = Vec::new();
        for _ in 0..=DAYS_AHEAD {
            if self.days.contains(&date.weekday().to_sunday_zero_offset()) {
                self.spans_of(date, &mut spans);
            }
            let Ok(next) = date.tomorrow() else { break };
            date = next;
        }
        spans
    }

    fn spans_of(&self, date: Date, spans: &mut Vec<(Timestamp, Timestamp)>) {
        let at = |date: Date, time: Time| -> Option<Zoned> { date.to_datetime(time).to_zoned(self.zone.clone()).ok() };
        let start = at(date, self.start);
        // The last second is included.
        let end = at(date, self.end).and_then(|end| end.checked_add(1.second()).ok());
        let midnight = at(date, Time::midnight());
        let tomorrow = date.tomorrow().ok().and_then(|next| at(next, Time::midnight()));

        let parts = if self.start <= self.end { vec![(start, end)] } else { vec![(midnight, end), (start, tomorrow)] };
        for part in parts {
            if let (Some(from), Some(to)) = part {
                spans.push((from.timestamp(), to.timestamp()));
            }
        }
    }
}

fn invalid(flag: Flag, value: &str, expected: &str) -> FlagProblem {
    FlagProblem {
        flag: flag.as_str().to_owned(),
        value: value.to_owned(),
        problem: format!("has invalid value `{value}`: expected {expected}; kured will not start"),
    }
}

fn time_of(flags: &Flags, flag: Flag) -> Result<Time, FlagProblem> {
    let text = flags.text(flag)?;
    kured_time(&text).ok_or_else(|| invalid(flag, &text, "a time such as 22:00"))
}

fn covers_week(days: &BTreeSet<i8>, start: Time, end: Time) -> bool {
    let closed_seconds = (start.duration_since(end).as_secs() - 1).rem_euclid(DAY_SECONDS);
    days.len() == 7 && closed_seconds <= NEGLIGIBLE_SECONDS
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::Container;

    fn window(words: &[&str]) -> Result<Window, FlagProblem> {
        with_variable(words, Some("Asia/Tokyo"))
    }

    /// The window of a container with this value of `TZ`.
    fn with_variable(words: &[&str], zone: Option<&str>) -> Result<Window, FlagProblem> {
        let env = vec![("TZ".to_owned(), zone.map(str::to_owned))];
        let args = words.iter().map(|arg| (*arg).to_owned()).collect();
        let container = Container { image: "kured:1.23.0".into(), args, env, ..Container::default() };
        Window::from_flags(&Flags::from_container(&container, None))
    }

    fn at(text: &str) -> Timestamp {
        text.parse().expect("a time")
    }

    const FRIDAY_NIGHT: &[&str] = &["--reboot-days=fri", "--start-time=22:00", "--end-time=04:00"];

    #[test]
    fn evaluates_the_window_like_kured() {
        // 2026-11-27 is a Friday.
        let rows: [(&str, &[&str], &str, bool); 18] = [
            ("no window", &[], "2026-11-27T12:00:00Z", true),
            ("the last second counts", &["--end-time=04:00"], "2026-11-27T04:00:00.9Z", true),
            ("and then no more", &["--end-time=04:00"], "2026-11-27T04:00:01Z", false),
            ("the first one too", &["--start-time=22:00"], "2026-11-27T22:00:00Z", true),
            ("before", &["--start-time=22:00"], "2026-11-27T21:59:59Z", false),
            ("over midnight, late", FRIDAY_NIGHT, "2026-11-27T23:00:00Z", true),
            ("over midnight, early on the same day", FRIDAY_NIGHT, "2026-11-27T03:00:00Z", true),
            ("the morning after is Saturday", FRIDAY_NIGHT, "2026-11-28T03:00:00Z", false),
            ("between", FRIDAY_NIGHT, "2026-11-27T12:00:00Z", false),
            ("another day", FRIDAY_NIGHT, "2026-11-26T23:00:00Z", false),
            ("a number is a day", &["--reboot-days=5"], "2026-11-27T12:00:00Z", true),
            ("Sunday is 0", &["--reboot-days=0"], "2026-11-29T12:00:00Z", true),
            ("the zone's day", &["--reboot-days=sat", "--time-zone=Europe/Berlin"], "2026-11-27T23:30:00Z", true),
            ("not the UTC day", &["--reboot-days=fri", "--time-zone=Europe/Berlin"], "2026-11-27T23:30:00Z", false),
            ("Local is TZ", &["--reboot-days=sat", "--time-zone=Local"], "2026-11-27T16:00:00Z", true),
            ("an empty zone is UTC", &["--reboot-days=sat", "--time-zone="], "2026-11-27T16:00:00Z", false),
            ("no day is never", &["--reboot-days="], "2026-11-27T12:00:00Z", false),
            ("half a day", &["--start-time=3pm", "--end-time=11:00pm"], "2026-11-27T16:00:00Z", true),
        ];
        for (row, args, now, expected) in rows {
            assert_eq!(window(args).expect(row).is_open(at(now)), expected, "{row}");
        }
    }

    #[test]
    fn computes_next_open_and_close() {
        // Name, flags, now, next open time, close time of the current window.
        let rows: [(&str, &[&str], &str, Option<&str>, Option<&str>); 7] = [
            ("before", &["--start-time=22:00"], "2026-11-27T12:00:00Z", Some("2026-11-27T22:00:00Z"), None),
            ("after", &["--end-time=04:00"], "2026-11-27T12:00:00Z", Some("2026-11-28T00:00:00Z"), None),
            (
                "the part before noon counts first",
                FRIDAY_NIGHT,
                "2026-11-26T12:00:00Z",
                Some("2026-11-27T00:00:00Z"),
                None,
            ),
            (
                "it ends at midnight",
                FRIDAY_NIGHT,
                "2026-11-27T23:00:00Z",
                Some("2026-11-27T23:00:00Z"),
                Some("2026-11-28T00:00:00Z"),
            ),
            (
                "two days in a row have one night",
                &["--reboot-days=fri,sat", "--start-time=22:00", "--end-time=04:00"],
                "2026-11-27T23:00:00Z",
                Some("2026-11-27T23:00:00Z"),
                Some("2026-11-28T04:00:01Z"),
            ),
            ("never", &["--reboot-days="], "2026-11-27T12:00:00Z", None, None),
            (
                "the same day next week",
                &["--reboot-days=fri", "--end-time=01:00"],
                "2026-11-27T12:00:00Z",
                Some("2026-12-04T00:00:00Z"),
                None,
            ),
        ];
        for (row, args, now, occurrence, end) in rows {
            let window = window(args).expect(row);
            assert_eq!(window.opens_at(at(now)), occurrence.map(at), "{row}");
            assert_eq!(window.closes_at(at(now)), end.map(at), "{row}");
        }
        // The default window never closes, because each day's interval ends where the next one starts.
        let always = window(&[]).expect("a window");
        assert!(always.closes_at(at("2026-11-27T12:00:00Z")).expect("open") > at("2026-12-04T00:00:00Z"));
    }

    #[test]
    fn warns_about_windows_that_cross_midnight() {
        assert!(
            window(FRIDAY_NIGHT).expect("a window").midnight_warning().expect("one").contains("fri 22:00 to 04:00 UTC")
        );
        for args in
            [&["--start-time=22:00", "--end-time=04:00"] as &[&str], &["--reboot-days=fri"], &["--reboot-days="]]
        {
            assert_eq!(window(args).expect("a window").midnight_warning(), None, "{args:?}");
        }
    }

    #[test]
    fn an_unknown_zone_matters_only_for_a_limited_window() {
        let rows: [(&[&str], bool); 7] = [
            (&[], true),
            (&["--reboot-days=0,1,2,3,4,5,6", "--start-time=0:00", "--end-time=23:59"], true),
            (&["--start-time=04:00", "--end-time=03:59:59"], true),
            (&["--reboot-days="], true),
            (&["--reboot-days=sat"], false),
            (&["--end-time=23:58"], false),
            (&["--start-time=04:00", "--end-time=04:00"], false),
        ];
        for (args, is_known) in rows {
            let error = with_variable(&[args, &["--time-zone=Local"]].concat(), None).err();
            assert_eq!(error.is_none(), is_known, "{args:?}");
            assert!(error.is_none_or(|error| error.problem.contains("cannot read that zone from variable TZ")));
        }
    }

    #[test]
    fn reports_invalid_flags() {
        let rows: [(&str, &str); 9] = [
            ("--reboot-days=weekend", "--reboot-days has invalid value `weekend`: expected days such as mon"),
            ("--reboot-days=7", "--reboot-days has invalid value `7`"),
            ("--start-time=25:00", "--start-time has invalid value `25:00`: expected a time such as 22:00"),
            ("--start-time=10:5", "--start-time has invalid value `10:5`"),
            ("--end-time=3:30pm", "--end-time has invalid value `3:30pm`"),
            ("--end-time=", "--end-time has invalid value ``"),
            ("--end-time=13:00pm", "--end-time has invalid value `13:00pm`"),
            ("--time-zone=local", "--time-zone has invalid value `local`"),
            ("--time-zone=Europe/Nowhere", "--time-zone has invalid value `Europe/Nowhere`: expected a zone"),
        ];
        for (arg, expected) in rows {
            let error = window(&[arg]).expect_err(arg).to_string();
            assert!(error.starts_with(expected), "{arg}: {error}");
        }
    }
}
