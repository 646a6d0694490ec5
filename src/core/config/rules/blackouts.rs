//! Validation rules for `[[blackouts]]`.

use super::{Violations, path};
use crate::config::{Settings, TimeOfDay};

/// A yearly blackout may end on an earlier day, which is then in the next year. An earlier time on the same day is
/// more likely a mistake than a blackout of almost a year.
pub(super) fn ends(s: &Settings) -> Violations {
    let found = s.blackouts.iter().enumerate().filter_map(|(index, blackout)| {
        let (from, to) = (blackout.from, blackout.to?);
        let is_earlier_day = from.year.is_some() && to.day_key() < from.day_key();
        let is_earlier_time = to.time.is_some_and(|end| end <= from.time.unwrap_or(TimeOfDay::MIDNIGHT));
        let problem = if from.year.is_some() != to.year.is_some() {
            format!("is {to} and `from` is {from}, expected a year in both or in neither")
        } else if is_earlier_day || (to.day_key() == from.day_key() && is_earlier_time) {
            format!("is {to}, which is not after `from` ({from})")
        } else {
            return None;
        };
        Some((path(&["blackouts", &index.to_string(), "to"]), problem))
    });
    found.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the errors with their lines, or the dates of the first blackout.
    fn parse(dates: &str) -> String {
        match Settings::parse(&format!("[[blackouts]]\nname = 'a'\nzone = 'UTC'\n{dates}"), "f") {
            Err(errors) => errors.lines().join("\n"),
            Ok(settings) => {
                let json = serde_json::to_string(&settings).expect("JSON");
                assert_eq!(serde_json::from_str::<Settings>(&json).expect("settings"), settings);
                assert_eq!(Settings::parse(&settings.to_toml().expect("TOML"), "f").as_ref(), Ok(&settings));
                format!("{} to {}", settings.blackouts[0].from, settings.blackouts[0].last_day())
            }
        }
    }

    #[test]
    fn blackouts_are_parsed_and_checked() {
        let rows = [
            ("from = '2026-12-24'", "2026-12-24 to 2026-12-24"),
            ("from = 2026-12-24\nto = 2027-01-02T06:00:00", "2026-12-24 to 2027-01-02 06:00"),
            ("from = '12-24 6pm'", "12-24 18:00 to 12-24"),
            ("from = '12-24'\nto = '1-2'", "12-24 to 01-02"),
            ("from = '02-29'", "02-29 to 02-29"),
            ("from = '2027-02-29'", "f:4:8: `2027-02-29` is not a valid date"),
            ("from = '24-12'", "f:4:8: `24-12` is not a valid date"),
            ("from = '26-12-24'", "f:4:8: `26-12-24` is not a valid date"),
            ("from = '01/02/2026'", "f:4:8: `01/02/2026` is not a valid date"),
            ("from = 2026-12-24T06:00:00Z", "f:4:8: `2026-12-24T06:00:00Z` has an invalid time of day"),
            ("from = '12-24'\nto = '12-26 23:59:59'", "f:5:6: `12-26 23:59:59` has an invalid time of day"),
            ("to = '12-24'", "f:1:1: missing field `from`"),
            (
                "from = '2026-12-24'\nto = '01-02'",
                "f:5:6: `blackouts[0].to` is 01-02 and `from` is 2026-12-24, expected a year in both or in neither",
            ),
            (
                "from = '2026-12-24'\nto = '2026-01-02'",
                "f:5:6: `blackouts[0].to` is 2026-01-02, which is not after `from` (2026-12-24)",
            ),
            (
                "from = '12-24 18:00'\nto = '12-24 06:00'",
                "f:5:6: `blackouts[0].to` is 12-24 06:00, which is not after `from` (12-24 18:00)",
            ),
            (
                "from = '12-24'\n[[blackouts]]\nname = 'a'\nzone = 'UTC'\nfrom = '12-31'",
                "f:6:8: `blackouts[1].name` is `a`, which another blackout already uses",
            ),
        ];
        for (dates, expected) in rows {
            assert_eq!(parse(dates), expected, "{dates}");
        }
    }
}
