//! Table tests for cron windows, monthly windows and blackouts.

use jiff::{SignedDuration, Timestamp};

use super::super::{Occurrence, WindowState};
use super::at;
use crate::config::Settings;

const NIGHTLY: &str = "cron = '0 22 * * *', duration = '6h'";
const MONTHLY: &str = "days = ['second tue'], start = '02:30', duration = '2h'";

/// One window named `w` and any blackouts named `b0`, `b1` and so on, all in Berlin.
fn settings(window: &str, blackouts: &[&str]) -> Settings {
    let entry = |name: &str, keys: &str| format!("{{ name = '{name}', zone = 'Europe/Berlin', {keys} }}");
    let blackouts: Vec<String> =
        blackouts.iter().enumerate().map(|(index, keys)| entry(&format!("b{index}"), keys)).collect();
    let text = format!("windows = [{}]\nblackouts = [{}]", entry("w", window), blackouts.join(", "));
    Settings::parse(&text, "f").expect("settings")
}

fn line(occurrences: &[Occurrence]) -> String {
    let text = |occurrence: &Occurrence| {
        let clock = |at: Timestamp| at.to_zoned(occurrence.zone.rules().clone()).strftime("%d %H:%M").to_string();
        format!("{} {} to {}", occurrence.id(), clock(occurrence.starts_at), clock(occurrence.ends_at))
    };
    occurrences.iter().map(text).collect::<Vec<_>>().join(", ")
}

#[test]
fn next_occurrences() {
    let rows: &[(&str, &str, &[&str], &str, &str)] = &[
        (
            "second Tuesday",
            MONTHLY,
            &[],
            "2026-12-09",
            "w-2027-01-12 12 02:30 to 12 04:30, w-2027-02-09 09 02:30 to 09 04:30",
        ),
        (
            "the same in cron",
            "cron = '30 2 * * TUE#2', end = '04:30'",
            &[],
            "2026-12-09",
            "w-2027-01-12 12 02:30 to 12 04:30, w-2027-02-09 09 02:30 to 09 04:30",
        ),
        (
            "fifth and last",
            "days = ['fifth mon', 'last fri'], start = '02:00', end = '03:00'",
            &[],
            "2026-11-01",
            "w-2026-11-27 27 02:00 to 27 03:00, w-2026-11-30 30 02:00 to 30 03:00",
        ),
        ("leap days", "cron = '0 2 29 2 *', duration = '1h'", &[], "2096-03-01", "w-2104-02-29 29 02:00 to 29 03:00"),
        ("February 30", "cron = '0 2 30 2 *', duration = '1h'", &[], "2026-12-01", ""),
        (
            "twice a day",
            "cron = '30 2,14 * * *', duration = '1h'",
            &[],
            "2026-12-01",
            "w-2026-12-01-0230 01 02:30 to 01 03:30, w-2026-12-01-1430 01 14:30 to 01 15:30",
        ),
        (
            "every minute of three hours",
            "cron = '* 2-4 * * *', duration = '1m'",
            &[],
            "2026-12-01",
            "w-2026-12-01-0200 01 02:00 to 01 05:00, w-2026-12-02-0200 02 02:00 to 02 05:00",
        ),
        (
            "a skipped start meets the next",
            "cron = '30 2,3 * * *', duration = '30m'",
            &[],
            "2027-03-28",
            "w-2027-03-28-0230 28 03:30 to 28 04:00, w-2027-03-29-0230 29 02:30 to 29 03:00",
        ),
        (
            "a repeated start opens once",
            "cron = '15 2 * * *', duration = '30m'",
            &[],
            "2026-10-25",
            "w-2026-10-25 25 02:15 to 25 02:45, w-2026-10-26 26 02:15 to 26 02:45",
        ),
        (
            "one day",
            NIGHTLY,
            &["from = '2026-12-24'"],
            "2026-12-23",
            "w-2026-12-23 23 22:00 to 24 00:00, w-2026-12-24 25 00:00 to 25 04:00",
        ),
        (
            "across New Year",
            NIGHTLY,
            &["from = '12-24', to = '01-02'"],
            "2030-12-23",
            "w-2030-12-23 23 22:00 to 24 00:00, w-2031-01-02 03 00:00 to 03 04:00",
        ),
        (
            "from last year",
            NIGHTLY,
            &["from = '12-24', to = '01-02 12:00'"],
            "2027-01-01",
            "w-2027-01-02 02 22:00 to 03 04:00, w-2027-01-03 03 22:00 to 04 04:00",
        ),
        (
            "one after another",
            NIGHTLY,
            &["from = '12-26'", "from = '12-24', to = '12-25'"],
            "2026-12-23",
            "w-2026-12-23 23 22:00 to 24 00:00, w-2026-12-26 27 00:00 to 27 04:00",
        ),
        (
            "inside an occurrence",
            NIGHTLY,
            &["from = '12-31 23:00', to = '01-01 01:00'"],
            "2026-12-31",
            "w-2026-12-31 31 22:00 to 31 23:00, w-2026-12-31 01 01:00 to 01 04:00",
        ),
        (
            "February 29",
            NIGHTLY,
            &["from = '02-29'"],
            "2028-02-28",
            "w-2028-02-28 28 22:00 to 29 00:00, w-2028-02-29 01 00:00 to 01 04:00",
        ),
        (
            "no February 29",
            NIGHTLY,
            &["from = '02-29'"],
            "2027-02-28",
            "w-2027-02-28 28 22:00 to 01 04:00, w-2027-03-01 01 22:00 to 02 04:00",
        ),
        (
            "to no February 29",
            NIGHTLY,
            &["from = '02-01', to = '02-29'"],
            "2027-02-20",
            "w-2027-02-28 01 00:00 to 01 04:00, w-2027-03-01 01 22:00 to 02 04:00",
        ),
        (
            "from no February 29",
            NIGHTLY,
            &["from = '02-29', to = '03-01'"],
            "2027-02-28",
            "w-2027-02-28 28 22:00 to 01 00:00, w-2027-03-01 02 00:00 to 02 04:00",
        ),
        (
            "a month is skipped",
            MONTHLY,
            &["from = '12-01', to = '01-12'"],
            "2026-11-20",
            "w-2027-02-09 09 02:30 to 09 04:30, w-2027-03-09 09 02:30 to 09 04:30",
        ),
        ("all year", NIGHTLY, &["from = '01-01', to = '12-31'"], "2026-12-01", ""),
    ];
    for (name, window, blackouts, day, expected) in rows {
        let settings = settings(window, blackouts);
        let (schedule, now) = (settings.schedule(), at(&format!("{day}T00:00:00Z")));
        let found = schedule.next(now, 2);
        assert_eq!(line(&found), *expected, "{name}");
        assert!(found.iter().all(|occurrence| schedule.zone_of(&occurrence.id()) == Some(&occurrence.zone)), "{name}");
    }
}

/// Reports and the metric of the last close must not see the first part as an end.
#[test]
fn a_split_occurrence_ends_once() {
    let settings = settings(NIGHTLY, &["from = '12-31 23:00', to = '01-01 01:00'"]);
    let (schedule, noon, gap) = (settings.schedule(), at("2026-12-31T12:00:00Z"), at("2026-12-31T23:00:00Z"));
    assert_eq!(line(&schedule.ended(noon, gap)), "");
    assert_eq!(line(&schedule.ended(noon, at("2027-01-01T12:00:00Z"))), "w-2026-12-31 31 22:00 to 01 04:00");
    let WindowState::Closed(closed) = schedule.state(gap) else { panic!("open") };
    assert_eq!(line(closed.last.as_slice()), "w-2026-12-30 30 22:00 to 31 04:00");
}

#[test]
fn a_yearly_window_has_a_last_and_a_next_occurrence() {
    let settings = settings("cron = '0 2 1 1 *', duration = '1h'", &[]);
    for now in ["2026-01-02T00:00:00Z", "2026-12-31T00:00:00Z"] {
        let WindowState::Closed(closed) = settings.schedule().state(at(now)) else { panic!("open") };
        let ids = [closed.last, closed.next].map(|occurrence| occurrence.expect("an occurrence").id());
        assert_eq!(ids, ["w-2026-01-01", "w-2027-01-01"]);
    }
}

#[test]
fn the_next_start_skips_occurrences_that_are_too_short() {
    let text = "windows = [
        { name = 'hourly', cron = '0 * * * *', duration = '10m', zone = 'UTC' },
        { name = 'monthly', cron = '10 2 L * *', duration = '20m', zone = 'UTC' },
    ]";
    let settings = Settings::parse(text, "f").expect("settings");
    let (next, latest) = settings.schedule().next_start(at("2026-12-01T00:00:00Z")).expect("a start");
    assert_eq!((next.id().as_str(), latest), ("hourly-2026-12-31-0200", at("2026-12-31T02:00:00Z")));
}

#[test]
fn the_limits_of_time_are_harmless() {
    let settings = settings("cron = '0 2 L * FRI#L', duration = '7d'", &["from = '12-30', to = '01-02'"]);
    let schedule = settings.schedule();
    assert_eq!(schedule.next(Timestamp::MIN, 1).len(), 1);
    assert_eq!(schedule.next(Timestamp::MAX, 1), []);
    assert!(!schedule.is_overdue(Timestamp::MAX, u32::MAX, Timestamp::MAX));
    assert!(matches!(schedule.state(Timestamp::MIN), WindowState::Closed(_)));
}

#[test]
fn a_wait_that_the_schedule_asks_for_is_not_overdue() {
    let weekly = "days = ['sun'], start = '02:00', duration = '2h'";
    // The first moment at which a request of 2026-12-20T00:00Z is overdue with a limit of 7 days.
    let rows: &[(&str, &[&str], &str)] = &[
        (weekly, &[], "2026-12-27T00:00:01Z"),
        (NIGHTLY, &[], "2026-12-27T00:00:01Z"),
        (MONTHLY, &[], "2027-01-12T03:30:00Z"),
        (MONTHLY, &["from = '01-12'"], "2027-02-09T03:30:00Z"),
        (weekly, &["from = '12-24', to = '01-02'"], "2027-01-06T00:00:01Z"),
        (
            weekly,
            &["from = '12-24', to = '12-31'", "from = '12-25'", "from = '12-30', to = '01-02'"],
            "2027-01-06T00:00:01Z",
        ),
        (weekly, &["from = '12-01', to = '12-31'"], "2027-01-07T23:00:01Z"),
        ("cron = '0 2 30 2 *', duration = '1h'", &[], "2026-12-27T00:00:01Z"),
        (weekly, &["from = '01-01', to = '12-31'"], "2026-12-27T00:00:01Z"),
    ];
    for (window, blackouts, first) in rows {
        let settings = settings(window, blackouts);
        let is_overdue = |days, now| settings.schedule().is_overdue(at("2026-12-20T00:00:00Z"), days, now);
        let found = [
            is_overdue(7, at(first) - SignedDuration::from_secs(1)),
            is_overdue(7, at(first)),
            is_overdue(0, at(first)),
        ];
        assert_eq!(found, [false, true, false], "{window} {blackouts:?}");
    }
}
