//! Tracks when findings first appeared, across restarts and leader changes.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::observed::is_cluster_wide;
use super::{ObservedState, SinceEntry};
use crate::api::{Finding, names};
use crate::config::Settings;
use crate::facts::{Facts, MaintenanceSummary};

/// Maximum number of entries. The oldest are retained, because the entries exist to report age.
const MAX_ENTRIES: usize = 100;

/// Returns the entries after an observation. An evaluated gate's entries are replaced. A gate that could not be
/// evaluated also keeps its old entries, because they may not be resolved.
pub(super) fn next(old: Vec<SinceEntry>, observed: &ObservedState, now: Timestamp) -> Vec<SinceEntry> {
    let mut found: BTreeMap<(String, String, String), Timestamp> = BTreeMap::new();
    let key = |entry: &SinceEntry| (entry.gate.clone(), entry.reason.clone(), entry.object.clone());
    let known: BTreeMap<_, _> = old.iter().map(|entry| (key(entry), entry.since)).collect();
    for entry in &old {
        let observed_gate = observed.gates.iter().find(|(gate, _)| gate.as_str() == entry.gate);
        if observed_gate.is_none_or(|(_, gate)| !gate.evaluated) {
            found.insert(key(entry), entry.since);
        }
    }
    for (gate, seen) in &observed.gates {
        for ((reason, object), first) in &seen.open {
            let key = (gate.as_str().to_owned(), reason.as_str().to_owned(), object.clone());
            // Ignore a time in the future. It was written by a clock that ran ahead.
            let since = known.get(&key).copied().filter(|since| *since <= now).unwrap_or(*first);
            found.insert(key, since);
        }
    }
    let mut entries: Vec<SinceEntry> =
        found.into_iter().map(|((gate, reason, object), since)| SinceEntry { gate, reason, object, since }).collect();
    if entries.len() > MAX_ENTRIES {
        entries.sort_by(|a, b| (a.since, a).cmp(&(b.since, b)));
        entries.truncate(MAX_ENTRIES);
        entries.sort();
    }
    entries
}

/// The persisted start times of findings.
#[derive(Debug, Clone, Default)]
pub struct FindingTimes(BTreeMap<(String, String, String), Timestamp>);

impl FindingTimes {
    /// Loads the times from the ConfigMap `maint-state`. If it is unreadable, the result is empty and the gates report
    /// the error.
    pub fn from_facts(facts: &Facts, settings: &Settings) -> Self {
        let text = super::data_of(facts, settings).and_then(|data| data.get(names::STATE_SINCE_KEY));
        let entries = text.and_then(|text| SinceEntry::parse_list(text).ok()).unwrap_or_default();
        Self(entries.into_iter().map(|entry| ((entry.gate, entry.reason, entry.object), entry.since)).collect())
    }

    /// Sets `since` on findings that have none, using the time stored for their first evidence object.
    pub fn fill(&self, findings: &mut [Finding]) {
        if self.0.is_empty() {
            return;
        }
        for finding in findings.iter_mut().filter(|finding| finding.since.is_none() && is_cluster_wide(finding)) {
            let Some(object) = finding.evidence.first().map(|evidence| evidence.object.to_string()) else { continue };
            let key = (finding.gate.as_str().to_owned(), finding.reason.as_str().to_owned(), object);
            finding.set_since(self.0.get(&key).copied());
        }
    }
}

/// Sets `since` on findings from the target node's pending Maintenance, which stores the node-specific times.
pub fn fill_since_from_request(request: &MaintenanceSummary, findings: &mut [Finding]) {
    for finding in findings.iter_mut().filter(|finding| finding.since.is_none()) {
        let Some(first) = finding.evidence.first() else { continue };
        let key = (finding.gate.as_str().to_owned(), finding.reason.as_str().to_owned(), first.object.to_string());
        finding.set_since(request.waits_since.iter().find(|(known, _)| *known == key).map(|(_, since)| *since));
    }
}
