//! Property tests for windows.

use jiff::{SignedDuration, Timestamp};
use proptest::prelude::*;

use super::super::{Occurrence, WindowState};
use super::{HOUR, at, next_occurrences, state};
use crate::config::{TimeOfDay, Weekday, Window, WindowDuration};

/// Zones with different clock changes: none, one hour in both hemispheres, 30 minutes, around midnight, and a full day.
const ZONES: [&str; 8] = [
    "UTC",
    "Europe/Berlin",
    "America/New_York",
    "Australia/Lord_Howe",
    "America/Nuuk",
    "Africa/Cairo",
    "Asia/Kathmandu",
    "Pacific/Apia",
];

/// Clock changes: both in Berlin, the day that Samoa skipped, and midnight in Cairo.
const CHANGES: [&str; 4] =
    ["2026-03-29T01:00:00Z", "2026-10-25T01:00:00Z", "2011-12-30T10:00:00Z", "2024-04-25T22:00:00Z"];

fn any_time() -> impl Strategy<Value = TimeOfDay> {
    (0..24_i8, 0..60_i8).prop_map(|(hour, minute)| TimeOfDay(jiff::civil::time(hour, minute, 0, 0)))
}

fn any_window() -> impl Strategy<Value = Window> {
    let days = prop::sample::subsequence(Weekday::ALL.to_vec(), 1..=7);
    let length = prop_oneof![(1_i64..=24 * 60).boxed(), (1_i64..=7 * 24 * 60).boxed()];
    let close = prop_oneof![
        length.prop_map(|minutes| (Some(WindowDuration::from_minutes(minutes)), None)),
        any_time().prop_map(|end| (None, Some(end))),
    ];
    (days, any_time(), close, prop::sample::select(&ZONES[..])).prop_filter_map(
        "the end equals the start",
        |(days, start, (duration, end), zone)| {
            let zone = zone.parse().expect("a zone");
            (end != Some(start)).then(|| Window { duration, end, ..Window::weekly("w", &days, start, zone) })
        },
    )
}

/// A time between 2011 and 2037, often near a clock change.
fn any_now() -> impl Strategy<Value = Timestamp> {
    let near = (prop::sample::select(&CHANGES[..]), -700_000_i64..700_000)
        .prop_map(|(change, seconds)| at(change) + SignedDuration::from_secs(seconds));
    let anywhere =
        (1_293_840_000_i64..2_114_380_800).prop_map(|second| Timestamp::from_second(second).expect("a time"));
    prop_oneof![near.boxed(), anywhere.boxed()]
}

proptest! {
    #![proptest_config(crate::testing::properties(512))]

    /// By definition, a window is open at T if an occurrence starts at or before T and ends after T.
    #[test]
    fn open_state_matches_the_definition(
        windows in prop::collection::vec(any_window(), 0..4),
        now in any_now(),
    ) {
        let defined = windows.iter().any(|window| {
            let zone = window.zone.rules();
            let start = window.start.expect("a start");
            let today = zone.to_datetime(now).date();
            (-10..=2).any(|shift| {
                let day = today.checked_add(jiff::Span::new().days(shift)).expect("a day");
                let instant = |day: jiff::civil::Date, time: TimeOfDay| {
                    zone.to_ambiguous_zoned(day.to_datetime(time.0)).compatible().expect("a time").timestamp()
                };
                let starts_at = instant(day, start);
                let ends_at = match (window.duration, window.end) {
                    (Some(length), _) => starts_at + length.0,
                    (None, Some(end)) if end > start => instant(day, end),
                    (None, Some(end)) => instant(day.tomorrow().expect("a day"), end),
                    (None, None) => unreachable!("a window has an end"),
                };
                window.days.iter().flatten().any(|other| other.weekday == Weekday::from_date(day)) && starts_at <= now && now < ends_at
            })
        });
        prop_assert_eq!(matches!(state(&windows, HOUR, now), WindowState::Open(_)), defined);
    }

    /// An open period has the same bounds at every time within it. Outside one, the windows open exactly when the next
    /// occurrence starts.
    #[test]
    fn states_and_occurrences_agree(windows in prop::collection::vec(any_window(), 1..4), now in any_now()) {
        let second = SignedDuration::from_secs(1);
        let is_open = |at: Timestamp| matches!(state(&windows, HOUR, at), WindowState::Open(_));
        match state(&windows, HOUR, now) {
            WindowState::Open(open) => {
                prop_assert!(open.occurrence.contains(now));
                prop_assert!(open.since <= open.occurrence.starts_at && open.occurrence.ends_at <= open.ends_at);
                prop_assert!(open.since <= now && now < open.ends_at && open.latest_start < open.ends_at);
                prop_assert!(is_open(open.since) && is_open(open.ends_at - second));
                // An open period that reaches beyond a week may be truncated.
                let days = SignedDuration::from_hours(7 * 24);
                if open.ends_at.duration_since(now) < days {
                    prop_assert!(!is_open(open.ends_at));
                    let WindowState::Open(last) = state(&windows, HOUR, open.ends_at - second) else { unreachable!() };
                    prop_assert_eq!(last.ends_at, open.ends_at);
                }
                if now.duration_since(open.since) < days {
                    prop_assert!(!is_open(open.since - second));
                    let WindowState::Open(first) = state(&windows, HOUR, open.since) else { unreachable!() };
                    prop_assert_eq!(first.since, open.since);
                }
            }
            WindowState::Closed(closed) => {
                let next = closed.next.expect("a window opens again");
                let listed = next_occurrences(&windows, now, 1);
                prop_assert_eq!(Some(&next), listed.first());
                prop_assert!(next.starts_at > now && is_open(next.starts_at) && !is_open(next.starts_at - second));
                if let Some(last) = closed.last {
                    prop_assert!(last.ends_at <= now && !is_open(last.ends_at));
                }
            }
        }
    }

    /// Upcoming occurrences are sorted, in the future, uniquely named, and consistent between query times.
    #[test]
    fn occurrences_are_monotonic(
        window in any_window(),
        now in any_now(),
        wait in 1_i64..2_000_000,
    ) {
        let windows = [window];
        let found = next_occurrences(&windows, now, 5);
        prop_assert_eq!(found.len(), 5);
        prop_assert!(found.iter().all(|occurrence| occurrence.starts_at > now && occurrence.ends_at > occurrence.starts_at));
        prop_assert!(found.is_sorted_by_key(|occurrence| occurrence.starts_at));
        let ids: std::collections::BTreeSet<String> = found.iter().map(Occurrence::id).collect();
        prop_assert_eq!(ids.len(), 5);
        let later = now + SignedDuration::from_secs(wait);
        let after = next_occurrences(&windows, later, 5);
        prop_assert!(after[0].starts_at >= found[0].starts_at);
        for occurrence in found.iter().filter(|occurrence| occurrence.starts_at > later) {
            prop_assert!(after.contains(occurrence), "{} is missing", occurrence.id());
        }
    }
}
