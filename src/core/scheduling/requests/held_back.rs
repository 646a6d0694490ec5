//! The nodes that get no unattended request for now, because their last run did not reboot them.

use std::collections::BTreeMap;
use std::fmt;

use jiff::Timestamp;
use serde::Serialize;

use super::{Need, due};
use crate::api::{Phase, after};
use crate::config::Settings;
use crate::facts::{Facts, MaintenanceSummary};
use crate::kured::backoff::Backoff;
use crate::kured::request::REQUESTED_BY;
use crate::kured::{LockLocations, find_locks};

/// kured's own window repeats every week.
const WEEK_SECONDS: i64 = 7 * 86_400;

/// The backoff of a node, and the request that it holds back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HeldBack {
    /// When the node can get a request again.
    pub until: Timestamp,
    /// That time for a message, in the zone of the times beside it.
    #[serde(skip)]
    local_until: String,
    /// The run that did not reboot the node.
    pub last_run: String,
    /// What requests a reboot; `None` if no request is known.
    pub requested_by: Option<String>,
}

impl fmt::Display for HeldBack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "held back until {}, because run {} did not reboot the node", self.local_until, self.last_run)
    }
}

impl HeldBack {
    /// Describes the request, if one is known.
    pub fn request(&self) -> Option<String> {
        self.requested_by.as_ref().map(|by| format!("by {by}, {self}"))
    }
}

/// The nodes without an active Maintenance that are in a backoff, by name.
pub fn held_back(facts: &Facts, settings: &Settings, now: Timestamp) -> BTreeMap<String, HeldBack> {
    let mut by_node: BTreeMap<&str, Vec<&MaintenanceSummary>> = BTreeMap::new();
    for run in facts.runs_with_deleted(settings) {
        by_node.entry(&run.node_name).or_default().push(run);
    }
    by_node.retain(|_, runs| !runs.iter().any(|run| run.in_flight() || run.phase == Phase::Pending));
    let mut found = BTreeMap::new();
    for (name, runs) in by_node {
        let Some(node) = facts.nodes.named(name) else { continue };
        let Some(backoff) = Backoff::for_node(node, runs, now) else { continue };
        let requested_by = is_kured_still_asking(&backoff, facts, now).then(|| REQUESTED_BY.to_owned());
        let (until, last_run) = (backoff.until, backoff.last.name.to_owned());
        found.insert(
            name.to_owned(),
            HeldBack { until, local_until: settings.local_time(until), last_run, requested_by },
        );
    }
    if found.is_empty() {
        return found;
    }
    for request in due(facts, settings, now) {
        if let Some(held) = found.get_mut(&request.node.metadata.name) {
            held.requested_by.get_or_insert(match request.need {
                Need::Trigger(trigger) => trigger.name,
                Need::Unserved(_) => "a user".to_owned(),
            });
        }
    }
    found
}

/// Whether kured has requested a reboot since the last attempt, and has not fallen silent.
fn is_kured_still_asking(backoff: &Backoff<'_>, facts: &Facts, now: Timestamp) -> bool {
    let Some(at) = backoff.requested_at() else { return false };
    kured_silence(facts).is_none_or(|silence| now < after(at, silence))
}

/// The seconds within which kured queries maint while it wants a reboot. `None` if no kured is known.
pub(crate) fn kured_silence(facts: &Facts) -> Option<i64> {
    let LockLocations::Found(locations) = find_locks(facts) else { return None };
    locations.iter().map(|location| if location.always_open { location.silence_limit() } else { WEEK_SECONDS }).max()
}
