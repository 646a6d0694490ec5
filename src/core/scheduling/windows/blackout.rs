//! Expands blackouts into periods of time.

use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time};
use serde::Serialize;

use super::occurrence::{HORIZON_DAYS, days_after, instant};
use super::{Occurrence, Schedule};
use crate::config::{Blackout, BlackoutDate, Zone};

/// A blackout, or one year's instance of a yearly blackout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BlackoutPeriod {
    /// Name of the blackout.
    pub name: String,
    /// The blackout's zone.
    pub zone: Zone,
    /// When it starts.
    pub starts_at: Timestamp,
    /// When it ends (exclusive).
    pub ends_at: Timestamp,
}

impl Schedule<'_> {
    /// The blackout in effect at an instant. Of several, the one that ends last.
    pub fn blackout_at(&self, at: Timestamp) -> Option<BlackoutPeriod> {
        self.blackouts_between(at, at).into_iter().max_by_key(|period| period.ends_at)
    }

    /// The blackout that keeps a window from opening between `now` and the occurrence `next`, if there is one.
    pub fn delaying_blackout(&self, now: Timestamp, next: &Occurrence) -> Option<BlackoutPeriod> {
        if self.blackouts.is_empty() {
            return None;
        }
        let planned = Schedule { blackouts: &[], ..self.clone() }.upcoming(now).next()?.starts_at;
        if planned < next.starts_at { self.blackout_at(planned) } else { None }
    }

    /// The current or next period of each blackout that is not over, sorted by start time.
    pub fn next_blackouts(&self, now: Timestamp) -> Vec<BlackoutPeriod> {
        let horizon = days_after(now, HORIZON_DAYS);
        let mut found: Vec<BlackoutPeriod> =
            self.blackouts.iter().filter_map(|blackout| periods(blackout, now, horizon).next()).collect();
        found.sort_by_key(|period| period.starts_at);
        found
    }

    /// The periods that end after `from` and start at or before `to`, sorted by start time.
    pub fn blackouts_between(&self, from: Timestamp, to: Timestamp) -> Vec<BlackoutPeriod> {
        let all = self.blackouts.iter().flat_map(|blackout| periods(blackout, from, to));
        let mut found: Vec<BlackoutPeriod> = all.filter(|period| period.starts_at <= to).collect();
        found.sort_by_key(|period| period.starts_at);
        found
    }
}

/// The periods that end after `from`, earliest first. Those of a yearly blackout stop with the year of `to`.
fn periods(blackout: &Blackout, from: Timestamp, to: Timestamp) -> impl Iterator<Item = BlackoutPeriod> {
    let year = |at| blackout.zone.rules().to_datetime(at).year();
    let years = match blackout.from.year {
        Some(only) => only..=only,
        None => year(from) - 1..=year(to),
    };
    years.filter_map(move |year| starting_in(blackout, year)).filter(move |period| period.ends_at > from)
}

/// The period that starts in a year. `None` if it is empty, as February 29 is in most years.
fn starting_in(blackout: &Blackout, year: i16) -> Option<BlackoutPeriod> {
    let (first, last) = (blackout.from, blackout.last_day());
    let last_year = last.year.unwrap_or(year + i16::from(last.day_key() < first.day_key()));
    let resolve = |time| instant(blackout.zone.rules(), time);
    let starts_at = local(first, year, Some).and_then(resolve)?;
    // An end beyond the range of timestamps, such as 9999-12-31, must not cancel the blackout.
    let end = local(last, last_year, |day| if last.time.is_some() { Some(day) } else { day.tomorrow().ok() });
    let ends_at = end.and_then(resolve).unwrap_or(Timestamp::MAX);
    let (name, zone) = (blackout.name.clone(), blackout.zone.clone());
    (ends_at > starts_at).then_some(BlackoutPeriod { name, zone, starts_at, ends_at })
}

/// The time of `date`, or midnight, on the day that `shift` returns. A February 29 that the year lacks is the start of
/// March.
fn local(date: BlackoutDate, year: i16, shift: impl FnOnce(Date) -> Option<Date>) -> Option<DateTime> {
    match Date::new(year, date.month, date.day) {
        Ok(day) => Some(shift(day)?.to_datetime(date.time.map_or(Time::midnight(), |time| time.0))),
        Err(_) => Date::new(year, 3, 1).ok().map(DateTime::from),
    }
}
