//! Accumulates samples of the ready endpoint count into durations.

use jiff::Timestamp;

use crate::api::Time;
use crate::api::v1alpha1::{DnsEvent, DnsStatus};
use crate::facts::{EndpointSlice, Source};

/// Milliseconds.
const SECOND: i64 = 1000;
/// How long a sample stays valid, in milliseconds. Gates use the same limit.
const MAX_SAMPLE_AGE: i64 = EndpointSlice::SPEC.max_age_seconds * SECOND;

/// A [`DnsStatus`] being updated. Durations are in milliseconds and add to the seconds already in the record.
#[derive(Debug, Clone)]
pub(super) struct DnsStats {
    record: DnsStatus,
    /// The time of the last sample. `ready` is its value.
    until: Timestamp,
    ready: Option<i64>,
    zero: i64,
    unknown: i64,
    unwatched: i64,
    /// Time counted as watched since the last watch event.
    unconfirmed: i64,
}

impl DnsStats {
    /// Continues from stored statistics. The time since they were written counts as unknown.
    pub(super) fn resume(written: Option<&DnsStatus>, now: Timestamp) -> Self {
        let record = written.cloned().unwrap_or_default();
        let until = record.counted_until.as_ref().and_then(Time::instant).map_or(now, |until| until.min(now));
        Self { record, until, ready: None, zero: 0, unknown: 0, unwatched: 0, unconfirmed: 0 }
    }

    /// Adds a sample. `ready` is `None` if the read failed. `watched` is true if a watch has run since the last sample.
    pub(super) fn add_sample(&mut self, ready: Option<i64>, watched: bool, now: Timestamp) {
        let elapsed = (now.as_millisecond() - self.until.as_millisecond()).max(0);
        if self.ready.is_some() && ready.is_some() && elapsed <= MAX_SAMPLE_AGE {
            *(if watched { &mut self.unconfirmed } else { &mut self.unwatched }) += elapsed;
            self.zero += if self.ready == Some(0) { elapsed } else { 0 };
        } else if elapsed > 0 {
            self.unknown += elapsed;
            self.event(None);
        }
        (self.until, self.ready) = (now, ready);
        self.event(ready);
        if let Some(ready) = ready {
            let record = &mut self.record;
            let changed = record.last_ready.replace(ready).is_some_and(|last| last != ready);
            record.changes = record.changes.saturating_add(changed.into());
            record.min_ready = Some(record.min_ready.map_or(ready, |min| min.min(ready)));
        }
    }

    /// Records that the watch ran until now and reported no change.
    pub(super) fn watched_until(&mut self, now: Timestamp) {
        self.add_sample(self.ready, true, now);
        self.confirm_watch();
    }

    /// Confirms that the watch was alive up to this point.
    pub(super) const fn confirm_watch(&mut self) {
        self.unconfirmed = 0;
    }

    /// Counts the time since the last watch event as unwatched.
    pub(super) fn discount_watch(&mut self) {
        self.unwatched += std::mem::take(&mut self.unconfirmed);
    }

    fn event(&mut self, ready: Option<i64>) {
        let DnsStatus { events, events_left_out, .. } = &mut self.record;
        if events.last().is_none_or(|last| last.ready != ready) {
            events.push(DnsEvent { at: Time::from(self.until), ready });
        }
        if events.len() > 2 * DnsStatus::EVENTS_AT_EACH_END {
            events.remove(DnsStatus::EVENTS_AT_EACH_END);
            *events_left_out = events_left_out.saturating_add(1);
        }
    }

    pub(super) fn record(&self) -> DnsStatus {
        let record = self.record.clone();
        DnsStatus {
            // Any outage counts as at least one second.
            zero_ready_seconds: rounded_up(record.zero_ready_seconds, self.zero).max(record.had_outage().into()),
            unknown_seconds: rounded_up(record.unknown_seconds, self.unknown),
            // Rounded down, because each watch restart takes a few milliseconds.
            unwatched_seconds: record.unwatched_seconds.saturating_add(self.unwatched / SECOND),
            counted_until: Some(Time::from(self.until)),
            ..record
        }
    }
}

/// Adds milliseconds to whole seconds, and rounds up.
const fn rounded_up(seconds: i64, more: i64) -> i64 {
    seconds.saturating_add((more + SECOND - 1) / SECOND)
}
