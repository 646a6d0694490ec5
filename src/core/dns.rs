//! DNS over a run: the looks of its driver and a watch on the slices, added up to the figures of its record.
//!
//! The figures are evidence and decide nothing. Each second is counted as what it was: watched, only looked at now and
//! then, or unknown (`runbooks/decisions/0023-dns-figures-and-canary.md`).

mod stats;

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::api::after;
use crate::api::record::{DnsRecord, Maintenance};
use crate::config::Settings;
use crate::facts::{EndpointSlice, Facts, Item};
use crate::gates::DnsSnapshot;
use stats::DnsStats;

/// Slices that are kept of what a watch tells between two looks; DNS has one for each address family and 100 pods.
const MAX_SLICES: usize = 64;

/// What one leader has seen of DNS in one run.
#[derive(Debug, Clone, Default)]
pub struct DnsTracker {
    /// None before the first look in flight.
    stats: Option<DnsStats>,
    /// The last look that could be read.
    snapshot: Option<DnsSnapshot>,
    /// What the watch told since that look began, by name: when, and the slice unless it is gone.
    watch_events: BTreeMap<String, (Timestamp, Option<EndpointSlice>)>,
    watching: bool,
    /// When a look last failed.
    last_failure: Option<Timestamp>,
}

impl DnsTracker {
    /// The figures for the record; none before the first look in flight.
    #[must_use]
    pub fn record(&self) -> Option<DnsRecord> {
        self.stats.as_ref().map(DnsStats::record)
    }

    /// Counts a whole look of the leader of `term`. The first one goes on from what the record has.
    pub fn on_refresh(&mut self, record: &Maintenance, term: i64, facts: &Facts, settings: &Settings, now: Timestamp) {
        // Until the record has our term the leader before may still add to it.
        let current = record.status.as_ref().filter(|status| status.term == term && record.phase().is_in_flight());
        let Some(status) = current else { return };
        let stats = self.stats.get_or_insert_with(|| DnsStats::resume(status.dns.as_ref(), now));
        let Some(snapshot) = DnsSnapshot::of(facts, settings, now) else {
            self.last_failure = Some(now);
            return stats.add_sample(None, false, now);
        };
        // While we could not reach the API, kubelets may not have either: an old Lease is not yet a dead node.
        if snapshot.has_endpoint_on_down_node()
            && self.last_failure.is_some_and(|at| now < after(at, settings.limits.node_lease_max_age_seconds))
        {
            return stats.add_sample(None, false, now);
        }
        // A list may be older than what the watch told while it was on its way, and is newer than all before.
        self.watch_events.retain(|_, (at, _)| Some(*at) >= facts.endpoint_slices.at());
        self.snapshot = Some(snapshot);
        self.count(now);
    }

    /// Counts what the watch tells of a slice.
    pub fn on_watch_event(&mut self, slice: Item<EndpointSlice>, gone: bool, now: Timestamp) {
        match slice {
            Item::Good(slice) if self.snapshot.as_ref().is_some_and(|snapshot| !snapshot.covers(&slice)) => {}
            Item::Good(slice) if self.watch_events.len() < MAX_SLICES => {
                self.watch_events.insert(slice.metadata.name.clone(), (now, (!gone).then_some(slice)));
                self.count(now);
                self.watching = true;
                self.stats.iter_mut().for_each(DnsStats::confirm_watch);
            }
            _ => self.stats.iter_mut().for_each(|stats| stats.add_sample(None, false, now)),
        }
    }

    /// The watch ended. `hung`: it was given up for its silence, which therefore did not mean that nothing changed.
    pub fn watch_ended(&mut self, hung: bool, now: Timestamp) {
        let was_watching = std::mem::take(&mut self.watching);
        match &mut self.stats {
            Some(stats) if hung => stats.discount_watch(),
            Some(stats) if was_watching => stats.watched_until(now),
            _ => {}
        }
    }

    fn count(&mut self, now: Timestamp) {
        let (Some(stats), Some(snapshot)) = (&mut self.stats, &self.snapshot) else { return };
        let listed = snapshot.slices.iter().filter(|slice| !self.watch_events.contains_key(&slice.metadata.name));
        let ready =
            snapshot.ready_with(listed.chain(self.watch_events.values().filter_map(|(_, slice)| slice.as_ref())));
        stats.add_sample(i64::try_from(ready).ok(), self.watching, now);
    }
}

#[cfg(test)]
mod tests;
