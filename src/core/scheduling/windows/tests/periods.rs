//! Tests of open periods that are merged, long or endless.

use jiff::Timestamp;

use super::at;
use crate::config::Settings;
use crate::scheduling::windows::Unusable;

const ALWAYS: &str = "days = 'mon-sun', start = '00:00', duration = '24h', zone = 'UTC'";

/// Windows named `w0`, `w1` and so on, and at most one blackout.
fn settings(windows: &[&str], blackout: &str) -> Settings {
    let windows: Vec<String> =
        windows.iter().enumerate().map(|(index, keys)| format!("{{ name = 'w{index}', {keys} }}")).collect();
    let blackout =
        if blackout.is_empty() { String::new() } else { format!("{{ name = 'b', zone = 'UTC', {blackout} }}") };
    Settings::parse(&format!("windows = [{}]\nblackouts = [{blackout}]", windows.join(", ")), "f").expect("settings")
}

#[test]
#[rustfmt::skip]
fn the_next_period_has_its_real_bounds() {
    let nightly = "days = 'mon-thu', start = '23:30', duration = '5h', zone = 'Europe/Berlin'";
    let monthly = "cron = '30 2 * * TUE#2', duration = '3h', zone = 'UTC'";
    // The time is 2027-01-11T12:00Z, a Monday. The columns of the result are the start, the latest start and the end.
    let rows: &[(&str, &[&str], &str, &str)] = &[
        ("always open", &[ALWAYS], "", "- - -"),
        ("a week", &["days = 'wed', start = '03:00', duration = '7d', zone = 'UTC'"], "", "- - -"),
        ("by the wall clock", &["days = 'mon-sun', start = '00:00', end = '24:00', zone = 'Europe/Berlin'"], "", "- - -"),
        ("a day of 25 hours", &["days = 'mon-sun', start = '00:00', duration = '24h', zone = 'Europe/Berlin'"], "", "- 2027-10-31T21:30 2027-10-31T22:00"),
        ("until a blackout", &[ALWAYS], "from = '12-24'", "- 2027-12-23T23:30 2027-12-24T00:00"),
        ("until a distant blackout", &[ALWAYS], "from = '2031-06-01'", "- 2031-05-31T23:30 2031-06-01T00:00"),
        ("since a blackout", &[ALWAYS], "from = '2027-01-09'", "2027-01-10T00:00 - -"),
        ("most of a month", &["cron = '0 0 10-25 * *', duration = '24h', zone = 'UTC'"], "", "2027-01-10T00:00 2027-01-25T23:30 2027-01-26T00:00"),
        ("merged", &[nightly, monthly], "", "2027-01-11T22:30 2027-01-12T05:00 2027-01-12T05:30"),
        ("too late in the open one", &["days = 'mon', start = '11:00', end = '12:20', zone = 'UTC'"], "", "2027-01-18T11:00 2027-01-18T11:50 2027-01-18T12:20"),
        ("no window", &[], "", ""),
    ];
    let shown = |at: Option<Timestamp>| at.map_or_else(|| "-".to_owned(), |at| at.strftime("%FT%H:%M").to_string());
    for (name, windows, blackout, expected) in rows {
        let period = settings(windows, blackout).schedule().next_period(at("2027-01-11T12:00:00Z"));
        let found = period.map(|period| [period.since, period.latest_start, period.ends_at].map(shown).join(" "));
        assert_eq!(found.unwrap_or_default(), *expected, "{name}");
    }
}

#[test]
fn a_short_window_is_usable_if_another_extends_it() {
    let windows = [
        "cron = '0 2 * * MON', duration = '20m', zone = 'UTC'",
        "cron = '20 2 * 6 MON#1', duration = '10m', zone = 'UTC'",
        "cron = '31 2 * * MON', duration = '20m', zone = 'UTC'",
    ];
    let settings = settings(&windows, "");
    let unusable = settings.schedule().unusable(at("2027-01-11T12:00:00Z"));
    assert_eq!(unusable, [(&settings.windows[2], Unusable::TooShort)]);
}
