//! Validation rules for `[[windows]]`.

use super::{Violations, path};
use crate::config::{Settings, TimeOfDay, Window, WindowDuration};

/// Applies `problem` to every window and reports the results under `key`.
fn check_windows<'s>(s: &'s Settings, key: &str, problem: impl Fn(usize, &'s Window) -> Option<String>) -> Violations {
    let windows = s.windows.iter().enumerate();
    windows
        .filter_map(|(index, window)| Some((path(&["windows", &index.to_string(), key]), problem(index, window)?)))
        .collect()
}

pub(super) fn starts(s: &Settings) -> Violations {
    let found = s.windows.iter().enumerate().filter_map(|(index, window)| {
        let (key, problem) = match (&window.cron, &window.days, &window.start) {
            (Some(_), None, None) | (None, Some(_), Some(_)) => return None,
            (Some(_), Some(_), _) => ("days", "conflicts with `cron`, which has the days and the start time"),
            (Some(_), None, Some(_)) => ("start", "conflicts with `cron`, which has the days and the start time"),
            (None, None, _) => ("days", "is missing: set `days` and `start`, or `cron`"),
            (None, Some(_), None) => ("start", "is missing: set `days` and `start`, or `cron`"),
        };
        Some((path(&["windows", &index.to_string(), key]), problem.to_owned()))
    });
    found.collect()
}

pub(super) fn days(s: &Settings) -> Violations {
    check_windows(s, "days", |_, window| {
        window.days.as_ref().is_some_and(Vec::is_empty).then(|| "is empty, so the window would never open".to_owned())
    })
}

pub(super) fn ends(s: &Settings) -> Violations {
    check_windows(s, "end", |_, window| match (&window.duration, &window.end) {
        (None, None) => Some("is missing: set `end` or `duration`".to_owned()),
        (Some(_), Some(_)) => Some("conflicts with `duration`: set only one of them".to_owned()),
        (None, Some(end)) if *end != TimeOfDay::MIDNIGHT && window.start_times().contains(end) => {
            let start = if window.cron.is_some() { "a time in `cron`" } else { "`start`" };
            Some(format!("is {end}, the same as {start}: use `duration = \"24h\"` for a full day"))
        }
        _ => None,
    })
}

pub(super) fn durations(s: &Settings) -> Violations {
    check_windows(s, "duration", |_, window| {
        let duration = window.duration?;
        let fits = duration >= WindowDuration::from_minutes(1) && duration <= Window::MAX_DURATION;
        (!fits).then(|| format!("is {duration}, expected 1m to {}", Window::MAX_DURATION))
    })
}

/// Adjacent windows add up, so this rule fails only if all windows together are shorter than one run.
pub(super) fn total_duration(s: &Settings) -> Violations {
    let Some(durations) = s.windows.iter().map(Window::nominal_duration).collect::<Option<Vec<_>>>() else {
        return Violations::new();
    };
    if durations.iter().any(|duration| *duration < WindowDuration::from_minutes(1)) {
        return Violations::new();
    }
    let together: i64 = durations.iter().map(|duration| duration.0.as_secs()).fold(0, i64::saturating_add);
    let expected = s.expected_duration_seconds;
    check_windows(s, "start", |index, _| {
        let short = index == 0 && together < expected;
        let all = WindowDuration::from_minutes(together / 60);
        short.then(|| format!("starts a window of only {all}, but `expected_duration_seconds` is {expected}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_can_have_hundreds_of_windows() {
        let window = |index| format!("[[windows]]\nname = 'w{index}'\ndays = 1\nstart = 2\nend = 3\nzone = 'UTC'\n");
        let settings = Settings::parse(&(0..300).map(window).collect::<String>(), "f").expect("settings");
        assert_eq!(settings.windows.len(), 300);
    }

    #[test]
    fn a_window_has_days_and_a_start_or_a_cron_expression() {
        let rows = [
            ("cron = '30 2 * * TUE#2'", ""),
            ("cron = '0 2 30 2 *'", ""),
            ("cron = '30 25 * * *'", "f:5:8: invalid cron expression `30 25 * * *`: `25` is not a valid hour"),
            ("cron = '0 1,5 * * *'", "f:4:7: `windows[0].end` is 05:00, the same as a time in `cron`"),
            ("cron = '@daily'\ndays = 'mon'", "f:6:8: `windows[0].days` conflicts with `cron`"),
            ("cron = '@daily'\nstart = '02:00'", "f:6:9: `windows[0].start` conflicts with `cron`"),
            ("days = 'mon'", "f:1:1: `windows[0].start` is missing"),
            ("days = 'mox'\nstart = '02:00'", "f:5:8: unknown weekday `mox`"),
            ("", "f:1:1: `windows[0].days` is missing: set `days` and `start`, or `cron`"),
        ];
        for (keys, expected) in rows {
            match Settings::parse(&format!("[[windows]]\nname = 'w'\nzone = 'UTC'\nend = '05:00'\n{keys}"), "f") {
                Ok(settings) => {
                    assert_eq!(expected, "", "{keys}");
                    assert_eq!(Settings::parse(&settings.to_toml().expect("TOML"), "f"), Ok(settings));
                }
                Err(errors) => {
                    let lines = errors.lines();
                    assert!(!expected.is_empty() && lines.len() == 1 && lines[0].starts_with(expected), "{lines:?}");
                }
            }
        }
    }

    #[test]
    fn windows_are_checked_at_their_boundaries() {
        let night = r#"{ name = "night", days = ["fri"], start = "22:00", duration = "6h", zone = "UTC" }"#;
        let with = |from: &str, to: &str| {
            assert!(night.contains(from), "{from}");
            night.replace(from, to)
        };
        let rows: &[(String, Option<&str>)] = &[
            (night.to_owned(), None),
            (with("fri", "mon\", \"sun"), None),
            (with("\"fri\"", ""), Some("`windows[0].days` is empty, so the window would never open")),
            (with("\"night", "\"Night"), Some("`windows[0].name` is `Night`, which is not a kebab-case name")),
            (with("\"night", "\""), Some("`windows[0].name` is ``, which is not a kebab-case name")),
            (
                format!("{night}, {}", with("22:00", "23:00")),
                Some("`windows[1].name` is `night`, which another window already uses"),
            ),
            (with("6h", "30m"), None),
            (
                with("6h", "29m"),
                Some("`windows[0].start` starts a window of only 29m, but `expected_duration_seconds` is 1800"),
            ),
            // Two adjacent windows are long enough together.
            (
                format!(
                    "{}, {}",
                    with("6h", "20m"),
                    with("night", "late").replace("22:00", "22:20").replace("6h", "20m")
                ),
                None,
            ),
            (with("6h", "7d"), None),
            (with("6h", "7d1m"), Some("`windows[0].duration` is 168h1m, expected 1m to 168h")),
            (with("6h", "0m"), Some("`windows[0].duration` is 0m, expected 1m to 168h")),
            (with("6h", "-6h"), Some("`windows[0].duration` is ")),
            (with("duration = \"6h\"", "end = \"04:00\""), None),
            (with("duration = \"6h\"", "end = \"21:59\""), None),
            (with("duration = \"6h\"", "end = \"22:00\""), Some("`windows[0].end` is 22:00, the same as `start`")),
            (with("duration = \"6h\", ", ""), Some("`windows[0].end` is missing: set `end` or `duration`")),
            (with("duration", "end = \"04:00\", duration"), Some("`windows[0].end` conflicts with `duration`")),
        ];
        for (text, expected) in rows {
            let got = Settings::parse(&format!("windows = [{text}]"), "f");
            let got = got.map_err(|errors| errors.errors[0].message.clone());
            match expected {
                None => assert!(got.is_ok(), "{text}: {got:?}"),
                Some(expected) => assert!(got.as_ref().is_err_and(|got| got.starts_with(expected)), "{text}: {got:?}"),
            }
        }
    }
}
