//! Windows and blackouts that are valid, but probably do not do what the user intends.

use jiff::Timestamp;

use super::CheckResult;
use crate::api::{Reason, Status};
use crate::config::{Blackout, BlackoutDate, Cron, Mode, Settings, TimeOfDay};
use crate::scheduling::windows::{HORIZON_YEARS, Unusable};
use crate::text::duration;

pub(super) fn lint(settings: &Settings, now: Timestamp) -> Vec<CheckResult> {
    let mut results = unusable_windows(settings, now);
    for window in settings.windows.iter().filter(|window| window.cron.as_ref().is_some_and(Cron::matches_either_day)) {
        let message = format!("window {} opens when the day of the month or the day of the week matches", window.name);
        let help = "to require both, write `+` before the day of the week; to keep this meaning, use two windows";
        results.push(CheckResult::new(Status::Warn, None, message).help(help));
    }
    let next = settings.schedule().next_blackouts(now);
    for blackout in settings.blackouts.iter().filter(|blackout| !next.iter().any(|next| next.name == blackout.name)) {
        let message = format!("blackout {} is over: its last day was {}", blackout.name, blackout.last_day());
        results.push(CheckResult::new(Status::Warn, None, message).help("remove it, or omit the year to repeat it"));
    }
    results.extend(settings.blackouts.iter().filter_map(day_first));
    results
}

fn day_first(blackout: &Blackout) -> Option<CheckResult> {
    let other = blackout.day_first_reading()?;
    let (name, meant) = (&blackout.name, other.dates_in_words());
    let message =
        format!("blackout {name} is {}, because the month comes first; {meant} may be meant", blackout.in_words());
    let confirmed = BlackoutDate { time: Some(TimeOfDay::MIDNIGHT), ..blackout.from };
    let keep = if blackout.from.time.is_none() {
        format!("; to keep the dates without this warning, write from = \"{confirmed}\"")
    } else {
        String::new()
    };
    let help = format!("for {meant}, write from = \"{}\" and to = \"{}\"{keep}", other.from, other.last_day());
    Some(CheckResult::new(Status::Warn, None, message).help(help))
}

fn unusable_windows(settings: &Settings, now: Timestamp) -> Vec<CheckResult> {
    let unusable = settings.schedule().unusable(now);
    let starts_nothing = unusable.len() == settings.windows.len() && settings.mode != Mode::Observe;
    let status = if starts_nothing { Status::Block } else { Status::Warn };
    if starts_nothing && unusable.is_empty() {
        let message = format!("mode is {}, but no window is configured, so no unattended run starts", settings.mode);
        return vec![CheckResult::new(status, Some(Reason::NoWindowConfigured), message).help("add [[windows]]")];
    }
    let expected = duration(settings.expected_duration_seconds);
    let results = unusable.into_iter().map(|(window, why)| {
        let (reason, problem, help) = match why {
            Unusable::NoDate => (
                Reason::OutsideWindow,
                format!("never opens: no date in the next {HORIZON_YEARS} years matches"),
                "correct the day or the month",
            ),
            Unusable::TooShort => (
                Reason::WindowTooShort,
                format!("is never open for the {expected} that a run takes"),
                "make the window longer, or lower `expected_duration_seconds`",
            ),
            Unusable::BlackedOut => (
                Reason::OutsideWindow,
                format!("is never open outside a blackout for the {expected} that a run takes"),
                concat!(
                    "move the window, or shorten the blackouts; ",
                    crate::const_code!("maint windows"),
                    " lists them"
                ),
            ),
        };
        CheckResult::new(status, Some(reason), format!("window {} {problem}", window.name)).help(help)
    });
    results.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gates::testing::now;

    #[test]
    fn reports_windows_that_never_allow_a_run() {
        let never = "window w0 never opens: no date in the next 10 years matches";
        let covered = "block: window w0 is never open outside a blackout for the 30m that a run takes";
        // Cron rules, their duration, a blackout, and the results.
        let rows: [(&[&str], &str, &str, &str); 11] = [
            (&["0 2 29 2 *"], "1h", "from = '12-24'", ""),
            (&["0 2 30 2 *"], "1h", "from = '12-24'", &format!("block: {never}")),
            (&["0 2 31 4,6 *", "0 2 1 1 *"], "1h", "from = '12-24'", &format!("warn: {never}")),
            (&["0 * * * *"], "29m", "from = '12-24'", "block: window w0 is never open for the 30m that a run takes"),
            (&["0,15 2 * * *"], "15m", "from = '12-24'", ""),
            (&["0 2 * * *"], "1h", "from = '01-01', to = '12-31'", covered),
            (&["0 2 * * *"], "1h", "from = '2026-01-01', to = '9999-12-31'", covered),
            (&["45 23 23 12 *"], "1h", "from = '12-24'", covered),
            (&["0 2 * * *"], "1h", "from = '2026-01-01', to = '2029-12-31'", ""),
            (&["0 2 * * *"], "1h", "from = '2025-12-24'", "warn: blackout b is over: its last day was 2025-12-24"),
            (
                &["0 2 8-14 * TUE"],
                "1h",
                "from = '02-29'",
                "warn: window w0 opens when the day of the month or the day of the week matches",
            ),
        ];
        for (rules, length, blackout, expected) in rows {
            let window = |(index, rule)| {
                format!("{{ name = 'w{index}', cron = '{rule}', duration = '{length}', zone = 'UTC' }}")
            };
            let windows = rules.iter().enumerate().map(window).collect::<Vec<_>>().join(", ");
            let text = format!(
                "mode = 'auto'\nwindows = [{windows}]\nblackouts = [{{ name = 'b', zone = 'UTC', {blackout} }}]"
            );
            let results = lint(&Settings::parse(&text, "f").expect("settings"), now());
            let found: Vec<String> =
                results.iter().map(|result| format!("{}: {}", result.status.as_str(), result.message)).collect();
            assert_eq!(found.join("\n"), expected, "{text}");
        }
    }
}
