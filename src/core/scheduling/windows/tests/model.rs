//! Compares cron windows and blackouts with a model that watches a wall clock minute by minute.
//!
//! The model uses neither croner nor jiff's rules for ambiguous times. It only converts instants to local times.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::LazyLock;

use jiff::civil::DateTime;
use jiff::{SignedDuration, Timestamp, ToSpan};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};

use super::super::{Occurrence, WindowState};
use super::at;
use crate::config::{Settings, Zone};

const DAY: usize = 24 * 60;
/// The minutes that the model covers, with the event in the middle.
const MINUTES: usize = 10 * DAY;
/// The minutes that are compared. No window or blackout reaches them from outside the model.
const COMPARED: Range<usize> = 3 * DAY..7 * DAY;

/// Zones and times: clock changes of an hour, of 30 minutes, at midnight and of a full day, New Year and February 29.
const EVENTS: [(&str, &str); 12] = [
    ("Europe/Berlin", "2026-03-29T01:00:00Z"),
    ("Europe/Berlin", "2026-10-25T01:00:00Z"),
    ("America/New_York", "2027-03-14T07:00:00Z"),
    ("America/New_York", "2026-11-01T06:00:00Z"),
    ("Australia/Lord_Howe", "2026-10-03T15:30:00Z"),
    ("Australia/Lord_Howe", "2026-04-04T15:00:00Z"),
    ("America/Santiago", "2026-09-06T04:00:00Z"),
    ("America/Santiago", "2026-04-05T03:00:00Z"),
    ("America/Havana", "2026-11-01T05:00:00Z"),
    ("Pacific/Apia", "2011-12-30T10:00:00Z"),
    ("Asia/Kathmandu", "2027-01-01T00:00:00Z"),
    ("Pacific/Kiritimati", "2028-02-29T00:00:00Z"),
];

/// Every local minute once and in order, with the number of the minute at which it takes effect.
type WallClock = Vec<(DateTime, usize)>;

/// For each event, the clock of its zone and that of UTC.
static CLOCKS: LazyLock<Vec<[WallClock; 2]>> =
    LazyLock::new(|| (0..EVENTS.len()).map(|event| [EVENTS[event].0, "UTC"].map(|zone| watch(event, zone))).collect());

fn instant(event: usize, minute: usize) -> Timestamp {
    let minutes = |count: usize| SignedDuration::from_mins(i64::try_from(count).expect("minutes"));
    at(EVENTS[event].1) - minutes(MINUTES / 2) + minutes(minute)
}

/// A repeated minute counts the first time. A skipped minute counts when the clock would have shown it.
fn watch(event: usize, zone: &str) -> WallClock {
    let (zone, step) = (zone.parse::<Zone>().expect("a zone"), SignedDuration::from_mins(1));
    let mut now = instant(event, 0);
    let mut expected = zone.rules().to_datetime(now);
    let mut clock = WallClock::new();
    for minute in 0..MINUTES {
        let (shown, mut late) = (zone.rules().to_datetime(now), 0);
        while expected <= shown {
            clock.push((expected, if expected == shown { minute } else { minute + late }));
            (expected, late) = (expected + step, late + 1);
        }
        now += step;
    }
    clock
}

#[derive(Debug, Clone)]
enum Days {
    All,
    Weekdays(Vec<i8>),
    OddOrWeekday(i8),
    LastOfMonth,
    /// Every weekday in this week of the month.
    Week(i8),
}

#[derive(Debug, Clone)]
enum Close {
    AfterMinutes(usize),
    At(i8, i8),
}

#[derive(Debug, Clone)]
struct Rule {
    minutes: Vec<i8>,
    hours: Vec<i8>,
    days: Days,
    close: Close,
}

fn list(numbers: &[i8]) -> String {
    numbers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

impl Rule {
    fn keys(&self) -> String {
        let days = match &self.days {
            Days::All => "* * *".to_owned(),
            Days::Weekdays(days) => format!("* * {}", list(days)),
            Days::OddOrWeekday(day) => format!("*/2 * {day}"),
            Days::LastOfMonth => "L * *".to_owned(),
            Days::Week(week) => format!("* * 0-6#{week}"),
        };
        let close = match self.close {
            Close::AfterMinutes(minutes) => format!("duration = '{minutes}m'"),
            Close::At(hour, minute) => format!("end = '{hour}:{minute:02}'"),
        };
        format!("cron = '{} {} {days}', {close}", list(&self.minutes), list(&self.hours))
    }

    fn fires(&self, time: DateTime) -> bool {
        let weekday = || time.weekday().to_sunday_zero_offset();
        self.minutes.contains(&time.minute())
            && self.hours.contains(&time.hour())
            && match &self.days {
                Days::All => true,
                Days::Weekdays(days) => days.contains(&weekday()),
                Days::OddOrWeekday(day) => time.day() % 2 == 1 || weekday() == *day,
                Days::LastOfMonth => (time + 1.day()).day() == 1,
                Days::Week(week) => (7 * week - 6..=7 * week).contains(&time.day()),
            }
    }

    fn open(&self, clock: &WallClock, open: &mut [bool]) {
        for (index, (_, start)) in clock.iter().enumerate().filter(|(_, (time, _))| self.fires(*time)) {
            let end = match self.close {
                Close::AfterMinutes(minutes) => start + minutes,
                Close::At(hour, minute) => {
                    let is_end = |(time, _): &&(DateTime, usize)| time.minute() == minute && time.hour() == hour;
                    clock[index + 1..].iter().find(is_end).map_or(MINUTES, |(_, end)| *end)
                }
            };
            set(open, *start..end, true);
        }
    }
}

fn set(open: &mut [bool], minutes: Range<usize>, value: bool) {
    open.get_mut(minutes.start..minutes.end.min(MINUTES)).unwrap_or_default().fill(value);
}

/// A blackout by its positions on the wall clock.
#[derive(Debug, Clone)]
struct Freeze {
    from: usize,
    minutes: usize,
    is_yearly: bool,
    has_times: bool,
    is_utc: bool,
}

impl Freeze {
    fn keys(&self, clock: &WallClock) -> String {
        let format = [if self.is_yearly { "" } else { "%Y-" }, "%m-%d", if self.has_times { " %H:%M" } else { "" }];
        let [from, to] =
            [self.from, self.from + self.minutes].map(|at| clock[at].0.strftime(&format.concat()).to_string());
        format!("from = '{from}', to = '{to}'")
    }

    fn close(&self, clock: &WallClock, open: &mut [bool]) {
        let (mut from, mut to) = (self.from, self.from + self.minutes);
        if !self.has_times {
            let (first, last) = (clock[from].0.date(), clock[to].0.date());
            from = clock.partition_point(|(time, _)| time.date() < first);
            to = clock.partition_point(|(time, _)| time.date() <= last);
        }
        set(open, clock[from].1..clock[to].1, false);
    }
}

fn any_rule() -> impl Strategy<Value = Rule> {
    let days = prop_oneof![
        4 => Just(Days::All),
        2 => subsequence(vec![0_i8, 1, 2, 3, 4, 5, 6], 2..=6).prop_map(Days::Weekdays),
        1 => (0..7_i8).prop_map(Days::OddOrWeekday),
        1 => Just(Days::LastOfMonth),
        1 => (1..=5_i8).prop_map(Days::Week),
    ];
    // Clocks change in these hours. An end never equals a start.
    let hours = vec![0_i8, 1, 2, 3, 12, 23];
    let close = prop_oneof![
        2 => (1..120_usize).prop_map(Close::AfterMinutes),
        1 => (1..DAY + 360).prop_map(Close::AfterMinutes),
        2 => (select(hours.clone()), select(vec![1_i8, 20, 45])).prop_map(|(hour, minute)| Close::At(hour, minute)),
    ];
    (subsequence(vec![0_i8, 15, 30, 59], 1..=2), subsequence(hours, 1..=3), days, close)
        .prop_map(|(minutes, hours, days, close)| Rule { minutes, hours, days, close })
}

fn any_freeze() -> impl Strategy<Value = Freeze> {
    let from = prop_oneof![3 * DAY..6 * DAY, MINUTES / 2 - 90..MINUTES / 2 + 90];
    (from, prop_oneof![1..120_usize, 1..2 * DAY], any::<[bool; 3]>()).prop_map(
        |(from, minutes, [is_yearly, has_times, is_utc])| Freeze { from, minutes, is_yearly, has_times, is_utc },
    )
}

proptest! {
    #![proptest_config(crate::testing::properties(800))]

    #[test]
    fn the_schedule_agrees_with_a_wall_clock(
        event in 0..EVENTS.len(),
        rules in prop::collection::vec(any_rule(), 1..3),
        freezes in prop::collection::vec(any_freeze(), 0..3),
        samples in prop::collection::vec(COMPARED, 4),
    ) {
        let (zones, clocks) = ([EVENTS[event].0, "UTC"], &CLOCKS[event]);
        let (mut open, mut text) = (vec![false; MINUTES], Vec::new());
        for (index, rule) in rules.iter().enumerate() {
            rule.open(&clocks[0], &mut open);
            text.push(format!("[[windows]], name = 'w{index}', zone = '{}', {}", zones[0], rule.keys()));
        }
        for (index, freeze) in freezes.iter().enumerate() {
            let (zone, clock) = (zones[usize::from(freeze.is_utc)], &clocks[usize::from(freeze.is_utc)]);
            freeze.close(clock, &mut open);
            text.push(format!("[[blackouts]], name = 'b{index}', zone = '{zone}', {}", freeze.keys(clock)));
        }
        let text = text.join("\n").replace(", ", "\n");
        let settings = Settings::parse(&text, "f").expect("settings");
        let schedule = settings.schedule();

        let ended = schedule.ended(instant(event, COMPARED.start), instant(event, MINUTES));
        let ids: BTreeSet<String> = ended.iter().map(Occurrence::id).collect();
        prop_assert_eq!(ids.len(), ended.len(), "{}", text);

        // Both sides of every change, and some other minutes. Each state must also predict the next change.
        let changes = COMPARED.filter(|minute| open[*minute] != open[minute + 1]).flat_map(|minute| [minute, minute + 1]);
        for minute in changes.chain(samples) {
            let now = instant(event, minute);
            let (is_open, predicted) = match schedule.state(now) {
                WindowState::Open(found) => {
                    let id = found.occurrence.id();
                    prop_assert!(ended.iter().any(|occurrence| occurrence.id() == id && occurrence.contains(now)), "{} {}", id, text);
                    (true, Some(found.ends_at))
                }
                WindowState::Closed(closed) => (false, closed.next.map(|next| next.starts_at)),
            };
            let change = (minute..COMPARED.end).find(|later| open[*later] != open[minute]);
            let predicted = predicted.filter(|at| *at < instant(event, COMPARED.end));
            let expected = (open[minute], change.map(|minute| instant(event, minute)));
            prop_assert_eq!((is_open, predicted), expected, "at {} with\n{}", now, text);
        }
    }
}
