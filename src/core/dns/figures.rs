//! Numbers of ready endpoints at instants, added up to lengths of time.

use jiff::Timestamp;

use crate::api::Time;
use crate::api::record::{DnsEvent, DnsRecord};
use crate::facts::{EndpointSlice, Source};

/// Milliseconds.
const SECOND: i64 = 1000;
/// A number holds for as long as a gate would believe it, in milliseconds.
const BELIEVED: i64 = EndpointSlice::SPEC.max_age_seconds * SECOND;

/// A record that is being added to. Lengths are in milliseconds, and come on top of the record's seconds.
#[derive(Debug, Clone)]
pub(super) struct Figures {
    record: DnsRecord,
    /// Up to when it is counted, and the number then.
    until: Timestamp,
    ready: Option<i64>,
    zero: i64,
    unknown: i64,
    unwatched: i64,
    /// Counted as watched since the watch last said something.
    on_trust: i64,
}

impl Figures {
    /// Goes on from what a record has. What happened since it was written is not known.
    pub(super) fn after(written: Option<&DnsRecord>, now: Timestamp) -> Self {
        let record = written.cloned().unwrap_or_default();
        let until = record.counted_until.as_ref().and_then(Time::instant).map_or(now, |until| until.min(now));
        Self { record, until, ready: None, zero: 0, unknown: 0, unwatched: 0, on_trust: 0 }
    }

    /// So many are ready now; none: it could not be read. `watched`: a watch was at work since the last number.
    pub(super) fn note(&mut self, ready: Option<i64>, watched: bool, now: Timestamp) {
        let length = (now.as_millisecond() - self.until.as_millisecond()).max(0);
        if self.ready.is_some() && ready.is_some() && length <= BELIEVED {
            *(if watched { &mut self.on_trust } else { &mut self.unwatched }) += length;
            self.zero += if self.ready == Some(0) { length } else { 0 };
        } else if length > 0 {
            self.unknown += length;
            self.event(None);
        }
        (self.until, self.ready) = (now, ready);
        self.event(ready);
        if let Some(ready) = ready {
            let record = &mut self.record;
            let changed = record.last_ready.replace(ready).is_some_and(|last| last != ready);
            record.changes = record.changes.saturating_add(changed.into());
            record.min_ready = Some(record.min_ready.map_or(ready, |least| least.min(ready)));
        }
    }

    /// The watch was at work until now, and told of no change.
    pub(super) fn watched_until(&mut self, now: Timestamp) {
        self.note(self.ready, true, now);
        self.trust_watch();
    }

    /// The watch said something: it was alive.
    pub(super) const fn trust_watch(&mut self) {
        self.on_trust = 0;
    }

    /// The watch was dead, perhaps since its last word.
    pub(super) fn doubt_watch(&mut self) {
        self.unwatched += std::mem::take(&mut self.on_trust);
    }

    fn event(&mut self, ready: Option<i64>) {
        let DnsRecord { events, events_left_out, .. } = &mut self.record;
        if events.last().is_none_or(|last| last.ready != ready) {
            events.push(DnsEvent { at: Time::from(self.until), ready });
        }
        if events.len() > 2 * DnsRecord::EVENTS_AT_EACH_END {
            events.remove(DnsRecord::EVENTS_AT_EACH_END);
            *events_left_out = events_left_out.saturating_add(1);
        }
    }

    pub(super) fn record(&self) -> DnsRecord {
        let rounded_up = |seconds: i64, more: i64| seconds.saturating_add((more + SECOND - 1) / SECOND);
        let record = self.record.clone();
        DnsRecord {
            // The shortest outage is one.
            zero_ready_seconds: rounded_up(record.zero_ready_seconds, self.zero).max(record.had_outage().into()),
            unknown_seconds: rounded_up(record.unknown_seconds, self.unknown),
            // Rounded down: each renewal of a watch takes a few milliseconds.
            unwatched_seconds: record.unwatched_seconds.saturating_add(self.unwatched / SECOND),
            counted_until: Some(Time::from(self.until)),
            ..record
        }
    }
}
