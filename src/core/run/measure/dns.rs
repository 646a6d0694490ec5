//! Tracks DNS availability during a run, from the reconciler's polls and a watch on the EndpointSlices.
//!
//! The statistics are informational and affect no decision. Each second is counted as watched, polled or unknown
//! (decision 0023).

mod stats;

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::api::after;
use crate::api::v1alpha1::{DnsStatus, Maintenance};
use crate::config::Settings;
use crate::facts::{EndpointSlice, Facts, Item};
use crate::gates::DnsSnapshot;
use stats::DnsStats;

/// Maximum number of slices retained from watch events between polls. DNS has one slice per address family and 100
/// pods.
const MAX_SLICES: usize = 64;

/// What one leader has observed of DNS during one run.
#[derive(Debug, Clone, Default)]
pub struct DnsTracker {
    /// `None` until the first poll of a run in flight.
    stats: Option<DnsStats>,
    /// The last successful poll.
    snapshot: Option<DnsSnapshot>,
    /// Watch events since that poll started, by slice name: the time, and the slice unless it was deleted.
    watch_events: BTreeMap<String, (Timestamp, Option<EndpointSlice>)>,
    watching: bool,
    /// When a poll last failed, or this leader took over the run.
    last_failure: Option<Timestamp>,
}

impl DnsTracker {
    /// Returns the statistics for the status, or `None` before the first poll of a run in flight.
    pub fn record(&self) -> Option<DnsStatus> {
        self.stats.as_ref().map(DnsStats::record)
    }

    /// Records a full refresh by the leader of `term`. The first one continues from the stored statistics.
    pub fn on_refresh(&mut self, record: &Maintenance, term: i64, facts: &Facts, settings: &Settings, now: Timestamp) {
        // Until the status has this term, the previous leader can still add to it.
        let current = record.status.as_ref().filter(|status| status.term == term && record.phase().is_in_flight());
        let Some(status) = current else { return };
        if self.stats.is_none() && status.dns.is_some() {
            // An API outage ends the leader's term, so it may be what this tracker continues after.
            self.last_failure = Some(now);
        }
        let stats = self.stats.get_or_insert_with(|| DnsStats::resume(status.dns.as_ref(), now));
        let Some(snapshot) = DnsSnapshot::from_facts(facts, settings, now) else {
            self.last_failure = Some(now);
            return stats.add_sample(None, false, now);
        };
        // Kubelets might also have lost the API during an outage, so a stale Lease does not yet mean a dead node.
        if snapshot.has_endpoint_on_down_node()
            && self.last_failure.is_some_and(|at| now < after(at, settings.limits.node_lease_max_age_seconds))
        {
            return stats.add_sample(None, false, now);
        }
        // Watch events that arrived after the list request started can be newer than the list. Earlier ones are
        // superseded.
        self.watch_events.retain(|_, (at, _)| Some(*at) >= facts.endpoint_slices.at());
        self.snapshot = Some(snapshot);
        self.count(now);
    }

    /// Records a watch event for a slice.
    pub fn on_watch_event(&mut self, slice: Item<EndpointSlice>, gone: bool, now: Timestamp) {
        match slice {
            Item::Valid(slice) if self.snapshot.as_ref().is_some_and(|snapshot| !snapshot.covers(&slice)) => {}
            Item::Valid(slice) if self.watch_events.len() < MAX_SLICES => {
                self.watch_events.insert(slice.metadata.name.clone(), (now, (!gone).then_some(slice)));
                self.count(now);
                self.watching = true;
                self.stats.iter_mut().for_each(DnsStats::confirm_watch);
            }
            _ => self.stats.iter_mut().for_each(|stats| stats.add_sample(None, false, now)),
        }
    }

    /// Records the end of the watch. `hung` means that it was abandoned as unresponsive, so changes might have been
    /// missed.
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
