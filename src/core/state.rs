//! The state that the leader persists in the ConfigMap `maint-state`: known good API servers, the last healthy matrix,
//! when cluster-wide findings first appeared, and what it publishes for the command line. This module is pure and only
//! computes what to write.
//!
//! - Each write contains only the changed keys, so keys unknown to this version are preserved.
//! - An unreadable key is reported, and replaced only by data verified from live reads. Until then, checks that depend
//!   on it report unknown.
//! - A new leader writes its term first, so that an in-flight write by the previous leader conflicts.
//! - An API server is recorded once it is ready and removed only when its Node is deleted. A server that loses its
//!   label or its EndpointSlice entry is therefore still expected.

mod document;
pub mod election;
mod grid;
pub mod installation;
mod observed;
mod published;
mod queries;
pub mod receivers;
mod since;
#[cfg(test)]
mod tests;
pub mod trust;
mod windows;

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::api::names;
use crate::config::Settings;
use crate::facts::Facts;

pub use document::{HealthyMatrix, SinceEntry, parse_api_servers};
pub use grid::Grid;
pub use observed::{ObservedGate, ObservedServers, ObservedState};
pub use published::{Published, VERSION};
pub use queries::QueryResults;
pub use since::{FindingTimes, fill_since_from_request};
pub use windows::{record_windows, windows_since};

/// Minimum interval, in seconds, between writes that only update the time of the last healthy matrix.
const MATRIX_REFRESH_SECONDS: i64 = 600;

/// A key whose value cannot be parsed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("ConfigMap {}: cannot read data.{key}: {problem}", names::STATE_CONFIG_MAP)]
pub struct UnreadableKey {
    /// The key.
    pub key: &'static str,
    /// What is wrong with it.
    pub problem: String,
    /// The raw value. It is logged so that it can be restored.
    pub text: String,
    /// Whether this decision replaces it.
    pub replaced: bool,
}

/// The update to apply to the ConfigMap.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Decision {
    /// The keys to write and their new values; empty if nothing changed.
    pub data: BTreeMap<&'static str, String>,
    /// The keys that cannot be parsed.
    pub unreadable: Vec<UnreadableKey>,
    /// Whether a leader with a higher term has written the ConfigMap, which ends the current term.
    pub superseded: bool,
}

/// Computes the update to `old`, which is empty if the ConfigMap does not exist yet.
pub fn decide(old: &BTreeMap<String, String>, observed: &ObservedState, term: i64, now: Timestamp) -> Decision {
    let mut change = Change { old, decision: Decision::default() };
    let written = change.read(names::STATE_TERM_KEY, parse_term);
    if matches!(written, Key::Known(known) if known > term) {
        return Decision { superseded: true, ..change.decision };
    }
    change.write(names::STATE_TERM_KEY, term.to_string());
    servers(&mut change, observed);
    matrix(&mut change, observed);
    findings(&mut change, observed, now);
    change.decision
}

/// Adds the leader's settings, query results and latest sweep to a decision. Results that were obtained under other settings are
/// dropped.
pub fn publish(
    decision: &mut Decision,
    old: &BTreeMap<String, String>,
    observed: &ObservedState,
    settings: &Settings,
    term: i64,
) {
    if decision.superseded {
        return;
    }
    let mut change = Change { old, decision: std::mem::take(decision) };
    let stored = published::Stored::new(settings, term);
    let before = old.get(names::STATE_SETTINGS_KEY).and_then(|text| published::Stored::parse(text).ok());
    let unchanged = before.is_some_and(|before| before.settings == stored.settings);
    let mut results = if unchanged { QueryResults::read(old) } else { QueryResults::default() };
    results.update(&observed.queries);
    change.write(names::STATE_SETTINGS_KEY, stored.to_json());
    if results != QueryResults::default() || old.contains_key(names::STATE_QUERIES_KEY) {
        change.write(names::STATE_QUERIES_KEY, document::to_json(&results));
    }
    if let Some(grid) = &observed.grid
        && (change.decision.data.contains_key(names::STATE_MATRIX_KEY) || !has_current_grid(old, grid))
    {
        change.write(names::STATE_GRID_KEY, document::to_json(grid));
    }
    *decision = change.decision;
}

/// Whether the stored grid has the verdicts of this one, and is not due for a refresh.
fn has_current_grid(data: &BTreeMap<String, String>, grid: &Grid) -> bool {
    let Some(old) = Grid::read(data) else { return false };
    old.has_same_verdicts(grid) && grid.at.duration_since(old.at).as_secs() < MATRIX_REFRESH_SECONDS
}

/// Returns the data of the ConfigMap `maint-state`, if it was read and exists.
pub fn data_of<'a>(facts: &'a Facts, settings: &Settings) -> Option<&'a BTreeMap<String, String>> {
    facts.config_map(settings, names::STATE_CONFIG_MAP).map(|map| &map.data)
}

/// Returns the term of the last writer. The next term must be higher, even if the Lease and all Maintenances were
/// deleted.
pub fn term_of(facts: &Facts, settings: &Settings) -> Option<i64> {
    parse_term(data_of(facts, settings)?.get(names::STATE_TERM_KEY)?).ok()
}

fn parse_term(text: &str) -> Result<i64, String> {
    match text.trim().parse::<i64>() {
        Ok(term) if term >= 0 => Ok(term),
        Ok(_) => Err("it is negative".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// The parsed value of a key.
enum Key<T> {
    Missing,
    Known(T),
    Unreadable,
}

struct Change<'a> {
    old: &'a BTreeMap<String, String>,
    decision: Decision,
}

impl Change<'_> {
    fn read<T>(&mut self, key: &'static str, parse: impl Fn(&str) -> Result<T, String>) -> Key<T> {
        let Some(text) = self.old.get(key) else { return Key::Missing };
        match parse(text) {
            Ok(value) => Key::Known(value),
            Err(problem) => {
                let unreadable = UnreadableKey { key, problem, text: text.clone(), replaced: false };
                self.decision.unreadable.push(unreadable);
                Key::Unreadable
            }
        }
    }

    fn write(&mut self, key: &'static str, text: String) {
        if self.old.get(key) == Some(&text) {
            return;
        }
        for unreadable in self.decision.unreadable.iter_mut().filter(|unreadable| unreadable.key == key) {
            unreadable.replaced = true;
        }
        self.decision.data.insert(key, text);
    }
}

fn servers(change: &mut Change<'_>, observed: &ObservedState) {
    let key = names::STATE_API_SERVERS_KEY;
    let known = change.read(key, parse_api_servers);
    let Some(seen) = &observed.servers else { return };
    let next = match known {
        Key::Unreadable => match &seen.complete {
            // The node labels and the EndpointSlice agree, which is enough to rebuild the list.
            Some(complete) => complete.clone(),
            None => return,
        },
        Key::Missing => seen.ready.clone(),
        Key::Known(mut known) => {
            let before = known.clone();
            known.extend(seen.ready.clone());
            known.retain(|name, address| seen.may_still_exist(name, address));
            // Never store an empty list. The last known good servers stay expected.
            if known.is_empty() { before } else { known }
        }
    };
    if !next.is_empty() || change.old.contains_key(key) {
        change.write(key, document::to_json(&next));
    }
}

fn matrix(change: &mut Change<'_>, observed: &ObservedState) {
    let known = change.read(names::STATE_MATRIX_KEY, HealthyMatrix::parse);
    let Some(healthy) = &observed.matrix else { return };
    let needs_write = match &known {
        Key::Known(old) => {
            !old.has_same_result(healthy) || healthy.at.duration_since(old.at).as_secs() >= MATRIX_REFRESH_SECONDS
        }
        Key::Missing | Key::Unreadable => true,
    };
    if needs_write {
        change.write(names::STATE_MATRIX_KEY, document::to_json(healthy));
    }
}

fn findings(change: &mut Change<'_>, observed: &ObservedState, now: Timestamp) {
    let known = change.read(names::STATE_SINCE_KEY, SinceEntry::parse_list);
    if observed.gates.is_empty() {
        return;
    }
    let missing = matches!(known, Key::Missing);
    let old = if let Key::Known(old) = known { old } else { Vec::new() };
    let next = since::next(old, observed, now);
    if !(missing && next.is_empty()) {
        change.write(names::STATE_SINCE_KEY, document::to_json(&next));
    }
}
