//! The spellings of days and times. kured's flags accept exactly those of its `pkg/timewindow`. A window accepts them
//! too, and also ranges of days, days such as `second tue`, and any letter case.

use jiff::civil::{self, Time};
use jiff::{Span, SpanRelativeTo};
use serde::{Deserialize, Deserializer, de};
use toml::Value;

use super::{Day, Ordinal, TimeOfDay, Weekday};
use crate::api::UnknownName;

const DAY_NAMES: [&str; 7] = ["sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"];

/// Parses `mo`, `mon` or `monday` in any letter case, or a number where 0 is Sunday.
pub(crate) fn kured_weekday(text: &str) -> Option<civil::Weekday> {
    let text = text.to_ascii_lowercase();
    let number = match text.parse() {
        Ok(number) => number,
        Err(_) => i8::try_from(DAY_NAMES.iter().position(|name| spells_day(&text, name))?).ok()?,
    };
    civil::Weekday::from_sunday_zero_offset(number).ok()
}

/// Whether a text is the name of a day, or its first two or three letters.
fn spells_day(text: &str, name: &str) -> bool {
    text == name || (matches!(text.len(), 2 | 3) && name.starts_with(text))
}

/// Parses Go's layouts `15`, `15:04`, `15:04:05`, `3pm` and `03:04pm`.
pub(crate) fn kured_time(text: &str) -> Option<Time> {
    let half_day = text.strip_suffix("am").map(|clock| (clock, 0)).or(text.strip_suffix("pm").map(|clock| (clock, 12)));
    let parts: Vec<&str> = half_day.map_or(text, |(clock, _)| clock).split(':').collect();
    let (hour, minute, second) = match (parts.as_slice(), half_day) {
        ([hour], Some((_, offset))) => (hour_of_day(number(hour, 1)?, offset)?, 0, 0),
        ([hour, minute], Some((_, offset))) => (hour_of_day(number(hour, 2)?, offset)?, number(minute, 2)?, 0),
        ([hour], None) => (number(hour, 1)?, 0, 0),
        ([hour, minute], None) => (number(hour, 1)?, number(minute, 2)?, 0),
        ([hour, minute, second], None) => {
            // Go accepts a fraction after the seconds, which kured then ignores.
            let whole = second.split_once(['.', ',']).filter(|(_, fraction)| is_digits(fraction));
            (number(hour, 1)?, number(minute, 2)?, number(whole.map_or(*second, |(whole, _)| whole), 2)?)
        }
        _ => return None,
    };
    Time::new(hour, minute, second, 0).ok()
}

fn is_digits(part: &str) -> bool {
    !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit())
}

/// Parses a number of at most two digits.
fn number(part: &str, least_digits: usize) -> Option<i8> {
    if !is_digits(part) || !(least_digits..=2).contains(&part.len()) {
        return None;
    }
    part.parse().ok()
}

/// Converts an hour of the 12-hour clock. `offset` is 0 for `am` and 12 for `pm`.
const fn hour_of_day(hour: i8, offset: i8) -> Option<i8> {
    if hour <= 12 { Some(hour % 12 + offset) } else { None }
}

/// Parses one of kured's spellings, or one like `2:30 AM`.
pub(super) fn time(text: &str) -> Result<Time, String> {
    let plain = text.trim().to_ascii_lowercase().replace(" am", "am").replace(" pm", "pm");
    let mut time = kured_time(&plain);
    if time.is_none() && plain.starts_with(|c: char| c.is_ascii_digit()) {
        // The layout `03:04pm` needs two digits for the hour.
        time = kured_time(&format!("0{plain}"));
    }
    time.ok_or_else(|| format!("`{text}` is not a valid time of day, expected HH:MM from 00:00 to 23:59"))
}

/// Parses a duration such as `90s`, `1h30m` or `2d`. A day is 24 hours, and months have no fixed length.
pub(in crate::config) fn whole_seconds(text: &str) -> Option<i64> {
    let duration = text.trim().parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
    (duration.subsec_nanos() == 0).then(|| duration.as_secs())
}

/// Reads a string, or a number or TOML time that was written without quotes.
pub(super) fn text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    text_of(Value::deserialize(deserializer)?).map_err(de::Error::custom)
}

fn text_of(value: Value) -> Result<String, String> {
    match value {
        Value::String(text) => Ok(text),
        Value::Integer(number) => Ok(number.to_string()),
        Value::Datetime(time) => Ok(time.to_string()),
        other => Err(format!("invalid type: {}, expected a string", other.type_str())),
    }
}

/// Reads the end of a window, which may also be `24:00`.
pub(super) fn end<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<TimeOfDay>, D::Error> {
    let Some(value) = Option::<Value>::deserialize(deserializer)? else { return Ok(None) };
    let end = text_of(value).and_then(|text| match text.trim() {
        "24:00" | "24:00:00" => Ok(Time::midnight()),
        _ => time(&text),
    });
    end.map(|end| Some(TimeOfDay::ending_with(end))).map_err(de::Error::custom)
}

/// Reads a list of days and ranges of days, or one string with commas.
pub(super) fn days<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<Day>>, D::Error> {
    let entries = match Value::deserialize(deserializer)? {
        Value::Array(entries) => entries,
        other => vec![other],
    };
    let mut days = Vec::new();
    for entry in entries {
        let text = text_of(entry).map_err(de::Error::custom)?;
        for part in text.split(',').filter(|part| !part.trim().is_empty()) {
            let (ordinal, weekdays) = split_ordinal(part).map_err(de::Error::custom)?;
            for weekday in range(weekdays).map_err(de::Error::custom)? {
                let day = Day { ordinal, weekday };
                if !days.contains(&day) {
                    days.push(day);
                }
            }
        }
    }
    Ok(Some(days))
}

/// Splits `second tue` or `2nd tue` into the ordinal and the rest. A text that starts with a weekday has no ordinal.
fn split_ordinal(text: &str) -> Result<(Option<Ordinal>, &str), UnknownName> {
    let Some((word, rest)) = text.trim().split_once(char::is_whitespace) else { return Ok((None, text)) };
    if !word.chars().all(char::is_alphanumeric) || kured_weekday(word).is_some() {
        return Ok((None, text));
    }
    let word = word.to_ascii_lowercase();
    let short = ["1st", "2nd", "3rd", "4th", "5th"]
        .into_iter()
        .zip(Ordinal::ALL.iter().copied())
        .find(|(short, _)| *short == word);
    let ordinal = match short {
        Some((_, ordinal)) => ordinal,
        None => word.parse()?,
    };
    Ok((Some(ordinal), rest))
}

/// Parses a day, or a range such as `mon-fri` or `fri-mon`.
fn range(text: &str) -> Result<impl Iterator<Item = Weekday> + use<>, UnknownName> {
    let (first, last) = text.split_once(['-', '–']).or_else(|| text.split_once("..")).unwrap_or((text, text));
    let (first, last) = (weekday(first)?, weekday(last)?);
    Ok((0..=last.since(first)).map(move |later| first.wrapping_add(later).into()))
}

fn weekday(name: &str) -> Result<civil::Weekday, UnknownName> {
    let name = name.trim();
    kured_weekday(name)
        .ok_or_else(|| UnknownName::new("weekday", name, Weekday::ALL.iter().map(ToString::to_string).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Settings;

    #[test]
    fn parses_the_times_that_kured_parses() {
        let rows = [
            ("2", Some("02:00:00")),
            ("2:30", Some("02:30:00")),
            ("23:59:59", Some("23:59:59")),
            ("23:59:59.5", Some("23:59:59")),
            ("3pm", Some("15:00:00")),
            ("03pm", Some("15:00:00")),
            ("03:04pm", Some("15:04:00")),
            ("12am", Some("00:00:00")),
            ("0am", Some("00:00:00")),
            ("12pm", Some("12:00:00")),
            ("3:04pm", None),
            ("3PM", None),
            ("13pm", None),
            ("2:3", None),
            ("+2", None),
            ("24:00", None),
            ("", None),
        ];
        for (text, expected) in rows {
            assert_eq!(kured_time(text).map(|time| time.to_string()).as_deref(), expected, "{text}");
        }
    }

    /// Parses a window in which `line` replaces the line with the same key, and prints `days start end`.
    fn window(line: &str) -> Result<String, String> {
        let others = ["days = ['mon']", "start = '00:00'", "end = '05:00'", "name = 'w'", "zone = 'UTC'"];
        let others: Vec<&str> = others.into_iter().filter(|other| other[..3] != line[..3]).collect();
        let settings = Settings::parse(&format!("[[windows]]\n{line}\n{}", others.join("\n")), "f");
        let settings = settings.map_err(|errors| errors.errors[0].message.clone())?;
        let json = serde_json::to_string(&settings).expect("JSON");
        assert_eq!(serde_json::from_str::<Settings>(&json).expect("settings"), settings);
        assert_eq!(Settings::parse(&settings.to_toml().expect("TOML"), "f").as_ref(), Ok(&settings));
        let window = &settings.windows[0];
        let days: Vec<String> = window.days.iter().flatten().map(ToString::to_string).collect();
        Ok(format!("{} {} {}", days.join(","), window.start.expect("a start"), window.end.expect("an end")))
    }

    #[test]
    fn a_window_accepts_common_spellings() {
        let rows = [
            ("days = ['Monday', 'TUE', 'we']", "mon,tue,wed 00:00 05:00"),
            ("days = [0, '6']", "sun,sat 00:00 05:00"),
            ("days = ['mon-fri', 'tue']", "mon,tue,wed,thu,fri 00:00 05:00"),
            ("days = ['Fri - Mon']", "fri,sat,sun,mon 00:00 05:00"),
            ("days = 'sa, su'", "sat,sun 00:00 05:00"),
            ("days = ['Second Tuesday', 'last fri', '2nd tu']", "second tue,last fri 00:00 05:00"),
            ("days = 'first sat-sun, mon'", "first sat,first sun,mon 00:00 05:00"),
            ("start = '2am'", "mon 02:00 05:00"),
            ("start = '11:30 PM'", "mon 23:30 05:00"),
            ("start = '2:30am'", "mon 02:30 05:00"),
            ("start = 02:00:00", "mon 02:00 05:00"),
            ("start = 2", "mon 02:00 05:00"),
            ("start = '23:59:59'", "mon 23:59 05:00"),
            ("end = '04:29:59'", "mon 00:00 04:30"),
            ("end = '23:59:59'", "mon 00:00 00:00"),
            ("end = '24:00'", "mon 00:00 00:00"),
        ];
        for (line, expected) in rows {
            assert_eq!(window(line).as_deref(), Ok(expected), "{line}");
        }
        let rows = [
            ("days = ['mon-fry']", "unknown weekday `fry`"),
            ("days = ['secnd tue']", "unknown ordinal `secnd`"),
            ("days = ['last']", "unknown weekday `last`"),
            ("days = ['mon tue']", "unknown weekday `mon tue`"),
            ("days = [7]", "unknown weekday `7`"),
            ("days = ['t']", "unknown weekday `t`"),
            ("days = ['mon-']", "unknown weekday ``"),
            ("start = '24:00'", "`24:00` is not a valid time of day"),
            ("start = ''", "`` is not a valid time of day"),
            ("start = 230", "`230` is not a valid time of day"),
            ("start = 2.30", "invalid type: float"),
            ("start = 2026-01-01T02:00:00", "`2026-01-01T02:00:00` is not a valid time of day"),
        ];
        for (line, expected) in rows {
            assert!(window(line).is_err_and(|got| got.starts_with(expected)), "{line}: {:?}", window(line));
        }
    }
}
