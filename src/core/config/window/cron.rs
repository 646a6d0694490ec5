//! Cron expressions. croner parses them and matches dates. It never sees a time zone, so that all windows follow the
//! same daylight saving rules.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use croner::parser::CronParser;
use jiff::civil::{Date, Time};

use super::TimeOfDay;
use crate::config::HELP;

/// The name of each field, and what it accepts.
const FIELDS: [(&str, &str); 5] = [
    ("minute", "0 to 59"),
    ("hour", "0 to 23"),
    ("day of the month", "1 to 31, L for the last day, or 15W for the weekday nearest to the 15th"),
    ("month", "1 to 12, or JAN to DEC"),
    ("day of the week", "0 (Sunday) to 6, SUN to SAT, TUE#2 for the second Tuesday, or SUN#L for the last Sunday"),
];
const DAY_OF_WEEK: usize = 4;

/// A cron expression with five fields, or a name such as `@monthly`.
#[derive(Clone)]
pub struct Cron {
    text: String,
    parsed: Arc<croner::Cron>,
    times: Vec<TimeOfDay>,
}

impl Cron {
    /// The times of day that match, earliest first. There is at least one.
    pub fn times(&self) -> &[TimeOfDay] {
        &self.times
    }

    /// Whether the month and the day match.
    pub fn matches(&self, date: Date) -> bool {
        let pattern = &self.parsed.pattern;
        let (month, day) = (date.month().unsigned_abs().into(), date.day().unsigned_abs().into());
        let weekday =
            croner::Weekday::from_days_from_sunday(date.weekday().to_sunday_zero_offset().unsigned_abs().into());
        pattern.month_match(month).unwrap_or(false)
            && pattern.day_match(date.year().into(), month, day, weekday).unwrap_or(false)
    }

    /// Whether both day fields are restricted, so that a day matches if either of them does.
    pub fn matches_either_day(&self) -> bool {
        let pattern = &self.parsed.pattern;
        !pattern.is_dom_wildcard() && !pattern.is_dow_wildcard() && !pattern.matches_dom_and_dow()
    }
}

/// The field as croner must see it. croner reads `SUN` at the end of a range as 7, so `0-SUN` would
/// be the entire week.
fn normalized(index: usize, text: &str) -> String {
    let mut parts = Vec::new();
    for part in text.to_ascii_uppercase().split(',') {
        if index == DAY_OF_WEEK
            && let Some((first, rest)) = part.split_once("-SUN")
            && is_sunday(first.trim_start_matches('+'))
        {
            parts.push(format!("{first}-0{rest}"));
        } else {
            parts.push(part.to_owned());
        }
    }
    parts.join(",")
}

fn is_sunday(word: &str) -> bool {
    word == "SUN" || word.parse() == Ok(0_u8)
}

/// Also accepts a step from a single value, such as `5/15`, as a CronJob does.
fn parse(text: &str) -> Option<croner::Cron> {
    CronParser::builder().sloppy_ranges(true).build().parse(text).ok()
}

/// Whether `text` is valid as the field with this index. croner's own error does not name the field.
fn is_valid(index: usize, text: &str) -> bool {
    let mut alone = ["*"; FIELDS.len()];
    alone[index] = text;
    parse(&alone.join(" ")).is_some()
}

impl FromStr for Cron {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts: Vec<&str> = text.split_whitespace().collect();
        let text = parts.join(" ");
        let invalid = |problem: &str, help: &str| format!("invalid cron expression `{text}`: {problem}{HELP}{help}");
        let fields: Vec<String> = parts.iter().enumerate().map(|(index, part)| normalized(index, part)).collect();
        if !matches!(parts.as_slice(), [name] if name.starts_with('@')) {
            // A sixth field is the second in some programs and the year in others.
            if parts.len() != FIELDS.len() {
                let help = "write minute, hour, day of the month, month and day of the week, such as \
                     \"30 2 * * TUE#2\", without seconds, year or time zone";
                return Err(invalid(&format!("expected 5 fields, found {}", parts.len()), help));
            }
            for (index, ((name, accepted), part)) in FIELDS.iter().zip(&parts).enumerate() {
                if !is_valid(index, &fields[index]) {
                    let help = format!("use {accepted}; also *, lists (a,b), ascending ranges (a-b) and steps (*/n)");
                    return Err(invalid(&format!("`{part}` is not a valid {name}"), &help));
                }
            }
        }
        let parsed = parse(&fields.join(" "))
            .ok_or_else(|| invalid("unknown name", "use five fields, @hourly, @daily, @weekly, @monthly or @yearly"))?;
        let pattern = &parsed.pattern;
        let hours = (0..24_i8).filter(|hour| pattern.hour_match(hour.unsigned_abs().into()).unwrap_or(false));
        let minutes = (0..60_i8).filter(|minute| pattern.minute_match(minute.unsigned_abs().into()).unwrap_or(false));
        let times = hours.flat_map(|hour| minutes.clone().filter_map(move |minute| Time::new(hour, minute, 0, 0).ok()));
        let times = times.map(TimeOfDay).collect();
        Ok(Self { text, parsed: Arc::new(parsed), times })
    }
}

impl fmt::Display for Cron {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for Cron {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.text, f)
    }
}

impl PartialEq for Cron {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Cron {}

#[cfg(test)]
mod tests {
    use jiff::ToSpan;

    use super::*;

    #[test]
    fn matches_days() {
        // The matching days of August 2026, which starts on a Saturday, and whether either day field is enough.
        let rows = [
            ("30 2 * * TUE#2", "11", false),
            ("  30  2\t? *  tue#2,Tue#4 ", "11 25", false),
            ("0 2 * * FRI#L", "28", false),
            ("0 2 * * 0L,MON#5", "30 31", false),
            ("0 2 * * 7", "2 9 16 23 30", false),
            ("0 2 * * SAT-SUN#1", "1 2", false),
            ("0 2 * * SUN-SUN", "2 9 16 23 30", false),
            ("0 2 * * 0-sun/2", "2 9 16 23 30", false),
            ("0 2 * * 7-SUN", "2 9 16 23 30", false),
            ("0 2 * * MON#1,00-SUN#2,Sun-Sun#L", "3 9 30", false),
            ("0 2 1-7 * +SUN-SUN", "2", false),
            ("0 2 1-7 * +MON-SUN", "1 2 3 4 5 6 7", false),
            ("0 2 1-7 * +0-7", "1 2 3 4 5 6 7", false),
            ("0 2 * * 7#L", "30", false),
            ("0 2 * * 5/2", "7 14 21 28", false),
            ("5/15 2 2/10 * *", "2 12 22", false),
            ("0 2 L * *", "31", false),
            ("0 2 1W,16W * ?", "3 17", false),
            ("0 2 */10 jul-sep *", "1 11 21 31", false),
            ("0 2 * JAN,DEC *", "", false),
            ("0 2 8-10 * TUE", "4 8 9 10 11 18 25", true),
            ("0 2 8-14 * +TUE", "11", false),
            ("@monthly", "1", false),
        ];
        for (text, expected, is_either) in rows {
            let cron: Cron = text.parse().expect(text);
            let days = jiff::civil::date(2026, 8, 1).series(1.day()).take(31).filter(|day| cron.matches(*day));
            assert_eq!(days.map(|day| day.day().to_string()).collect::<Vec<_>>().join(" "), expected, "{text}");
            assert_eq!(cron.matches_either_day(), is_either, "{text}");
            assert_eq!(cron.to_string().parse::<Cron>(), Ok(cron));
        }
    }

    #[test]
    fn an_error_names_the_field() {
        let rows = [
            ("", "expected 5 fields, found 0"),
            ("0 30 2 * * TUE", "expected 5 fields, found 6"),
            ("CRON_TZ=UTC 30 2 * * *", "expected 5 fields, found 6"),
            ("@reboot", "unknown name"),
            ("60 2 * * *", "`60` is not a valid minute"),
            (", 2 * * *", "`,` is not a valid minute"),
            ("*/0 2 * * *", "`*/0` is not a valid minute"),
            ("2 30 * * *", "`30` is not a valid hour"),
            ("0 22-4 * * *", "`22-4` is not a valid hour"),
            ("0 2 0 * *", "`0` is not a valid day of the month"),
            ("0 2 TUE * *", "`TUE` is not a valid day of the month"),
            ("0 2 L-3 * *", "`L-3` is not a valid day of the month"),
            ("0 2 * MON *", "`MON` is not a valid month"),
            ("0 2 * 1JAN *", "`1JAN` is not a valid month"),
            ("0 2 * * MAR", "`MAR` is not a valid day of the week"),
            ("0 2 * * TUE#6", "`TUE#6` is not a valid day of the week"),
            ("0 2 * * L", "`L` is not a valid day of the week"),
            ("0 2 * * ü", "`ü` is not a valid day of the week"),
        ];
        for (text, expected) in rows {
            let error = text.parse::<Cron>().expect_err(text);
            assert!(error.contains(&format!("`: {expected}{HELP}")), "{text}: {error}");
        }
    }
}
