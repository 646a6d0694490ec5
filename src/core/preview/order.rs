//! Lists the nodes that need a reboot, in the order of the queue.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::Serialize;

use super::need::{Need, needs};
use super::{Input, maintenances};
use crate::api::{Lenient, Phase};
use crate::drain::{pods_with_outage, primaries};
use crate::facts::{Item, MaintenanceSummary};
use crate::scheduling::queue::Request;

/// The most nodes whose pods are counted for the order. Each count reads the pods of all nodes.
const MAX_COUNTED_NODES: usize = 100;

/// A node that would be maintained.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// The node.
    pub node: String,
    /// Its need, if it has one.
    pub need: Option<Need>,
}

/// A run in flight.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct InFlight {
    /// The node.
    pub node: String,
    /// The name of the Maintenance.
    #[serde(rename = "record")]
    pub maintenance: String,
    /// Its phase.
    pub phase: Lenient<Phase>,
}

impl InFlight {
    pub(super) fn from_run(maintenance: &MaintenanceSummary) -> Self {
        Self {
            node: maintenance.node_name.clone(),
            maintenance: maintenance.metadata.name.clone(),
            phase: maintenance.phase.clone(),
        }
    }
}

/// The nodes that are next for maintenance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidates {
    /// The nodes with a request, in order. All nodes if there are no known requests.
    pub nodes: Vec<Candidate>,
    /// Whether these nodes have requests.
    pub requested: bool,
    /// Why the requests are unknown, if so.
    pub unknown: Option<String>,
    /// The runs in flight.
    pub in_flight: Vec<InFlight>,
    /// Whether a node goes last because it has the primary of a database.
    pub has_primaries: bool,
}

/// The nodes in the order in which they would be maintained. The nodes in `all` are listed if none needs a reboot.
pub fn candidates(input: &Input<'_>, all: &[String]) -> Candidates {
    let unknown = match maintenances(&input.facts.maintenances, input.now) {
        Err(why) => Some(why),
        Ok(items) => items.iter().find_map(|item| match item {
            Item::Malformed(malformed) => {
                Some(format!("{} is malformed and may be ahead in the queue", malformed.object))
            }
            Item::Valid(_) => None,
        }),
    };
    let in_flight: Vec<InFlight> =
        input.facts.maintenances.valid().filter(|run| run.in_flight()).map(InFlight::from_run).collect();
    let mut nodes: Vec<Candidate> =
        needs(input).into_iter().map(|(node, need)| Candidate { node: node.to_owned(), need: Some(need) }).collect();
    let requested = !nodes.is_empty();
    if !requested {
        let free = all.iter().filter(|name| !in_flight.iter().any(|run| run.node == **name));
        nodes = free.map(|name| Candidate { node: name.clone(), need: None }).collect();
    }
    let mut requests: Vec<Request<'_>> = nodes.iter().map(|candidate| request_of(candidate, input.now)).collect();
    add_primaries(input, &mut requests);
    if input.settings.drain.steer {
        add_counts(input, &mut requests);
    }
    let has_primaries = requests.iter().any(|request| request.has_primary);
    let nodes = input.queue().order(requests.into_iter().zip(nodes.iter().cloned()));
    Candidates { nodes, requested, unknown, in_flight, has_primaries }
}

/// Marks the nodes with primaries, as the leader will at its next evaluation. A dump may have only the stored numbers.
fn add_primaries(input: &Input<'_>, requests: &mut [Request<'_>]) {
    let runs = input.facts.maintenances.valid().filter(|run| run.primaries > 0);
    let stored: BTreeSet<&str> = runs.map(|run| run.metadata.name.as_str()).collect();
    let counts = primaries(input.facts);
    for request in requests.iter_mut().filter(|request| !request.is_manual) {
        request.has_primary = match &counts {
            Some(counts) => counts.contains_key(request.node),
            None => stored.contains(request.name),
        };
    }
}

/// Adds the number of pods with an outage: the one that the leader has stored, or else the one that it will find.
fn add_counts(input: &Input<'_>, requests: &mut [Request<'_>]) {
    let Input { facts, settings, now, .. } = *input;
    let stored: BTreeMap<&str, i64> = facts
        .maintenances
        .valid()
        .filter_map(|run| Some((run.metadata.name.as_str(), run.pods_with_outage?)))
        .collect();
    for request in &mut *requests {
        request.pods_with_outage = stored.get(request.name).copied();
    }
    let uncounted = requests.iter_mut().filter(|request| !request.is_manual && request.pods_with_outage.is_none());
    for request in uncounted.take(MAX_COUNTED_NODES) {
        request.pods_with_outage = pods_with_outage(facts, settings, request.node, now);
    }
}

/// A request without a Maintenance counts as created now, or once its backoff has ended and its trigger applies.
fn request_of(Candidate { node, need }: &Candidate, now: Timestamp) -> Request<'_> {
    let is_manual = need.as_ref().is_some_and(Need::is_manual);
    let (name, created) = match need {
        Some(Need { maintenance: Some(name), created, .. }) => (name, *created),
        _ => (node, Some(need.as_ref().and_then(|need| need.backoff_ends.max(need.applies_at)).unwrap_or(now))),
    };
    Request { node, name, created, is_manual, pods_with_outage: None, has_primary: false }
}
