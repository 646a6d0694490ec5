//! DNS over a run: the looks of its driver and a watch on the slices, added up to the figures of its record.
//!
//! The figures are evidence and decide nothing. Each second is counted as what it was: watched, only looked at now and
//! then, or unknown (`runbooks/decisions/0023-dns-figures-and-canary.md`).

mod figures;

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::api::after;
use crate::api::record::{DnsRecord, Maintenance};
use crate::config::Settings;
use crate::facts::{EndpointSlice, Facts, Item};
use crate::gates::DnsSight;
use figures::Figures;

/// Slices that are kept of what a watch tells between two looks; DNS has one for each address family and 100 pods.
const MAX_SLICES: usize = 64;

/// What one leader has seen of DNS in one run.
#[derive(Debug, Clone, Default)]
pub struct Tally {
    /// None before the first look in flight.
    figures: Option<Figures>,
    /// The last look that could be read.
    sight: Option<DnsSight>,
    /// What the watch told since that look began, by name: when, and the slice unless it is gone.
    heard: BTreeMap<String, (Timestamp, Option<EndpointSlice>)>,
    watching: bool,
    /// When a look last failed.
    blind_at: Option<Timestamp>,
}

impl Tally {
    /// The figures for the record; none before the first look in flight.
    #[must_use]
    pub fn record(&self) -> Option<DnsRecord> {
        self.figures.as_ref().map(Figures::record)
    }

    /// Counts a whole look of the leader of `term`. The first one goes on from what the record has.
    pub fn looked(&mut self, record: &Maintenance, term: i64, facts: &Facts, settings: &Settings, now: Timestamp) {
        // Until the record has our term the leader before may still add to it.
        let ours = record.status.as_ref().filter(|status| status.term == term && record.phase().is_in_flight());
        let Some(status) = ours else { return };
        let figures = self.figures.get_or_insert_with(|| Figures::after(status.dns.as_ref(), now));
        let Some(sight) = DnsSight::of(facts, settings, now) else {
            self.blind_at = Some(now);
            return figures.note(None, false, now);
        };
        // While we could not reach the API, kubelets may not have either: an old Lease is not yet a dead node.
        if sight.doubts_a_node()
            && self.blind_at.is_some_and(|at| now < after(at, settings.limits.node_lease_max_age_seconds))
        {
            return figures.note(None, false, now);
        }
        // A list may be older than what the watch told while it was on its way, and is newer than all before.
        self.heard.retain(|_, (at, _)| Some(*at) >= facts.endpoint_slices.at());
        self.sight = Some(sight);
        self.count(now);
    }

    /// Counts what the watch tells of a slice.
    pub fn heard(&mut self, slice: Item<EndpointSlice>, gone: bool, now: Timestamp) {
        match slice {
            Item::Good(slice) if self.sight.as_ref().is_some_and(|sight| !sight.covers(&slice)) => {}
            Item::Good(slice) if self.heard.len() < MAX_SLICES => {
                self.heard.insert(slice.metadata.name.clone(), (now, (!gone).then_some(slice)));
                self.count(now);
                self.watching = true;
                self.figures.iter_mut().for_each(Figures::trust_watch);
            }
            _ => self.figures.iter_mut().for_each(|figures| figures.note(None, false, now)),
        }
    }

    /// The watch ended. `hung`: it was given up for its silence, which therefore did not mean that nothing changed.
    pub fn watch_ended(&mut self, hung: bool, now: Timestamp) {
        let was_watching = std::mem::take(&mut self.watching);
        match &mut self.figures {
            Some(figures) if hung => figures.doubt_watch(),
            Some(figures) if was_watching => figures.watched_until(now),
            _ => {}
        }
    }

    fn count(&mut self, now: Timestamp) {
        let (Some(figures), Some(sight)) = (&mut self.figures, &self.sight) else { return };
        let listed = sight.slices.iter().filter(|slice| !self.heard.contains_key(&slice.metadata.name));
        let ready = sight.ready_with(listed.chain(self.heard.values().filter_map(|(_, slice)| slice.as_ref())));
        figures.note(i64::try_from(ready).ok(), self.watching, now);
    }
}

#[cfg(test)]
mod tests;
