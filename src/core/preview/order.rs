//! Lists the nodes that need a reboot, in the order of the queue.

use jiff::Timestamp;
use serde::Serialize;

use super::need::{Need, needs};
use super::{Input, maintenances};
use crate::api::{Lenient, Phase};
use crate::facts::{Item, Maintenance};
use crate::scheduling::queue::Request;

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
    pub(super) fn of(maintenance: &Maintenance) -> Self {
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
        input.facts.maintenances.valid().filter(|run| run.in_flight()).map(InFlight::of).collect();
    let mut nodes: Vec<Candidate> =
        needs(input).into_iter().map(|(node, need)| Candidate { node: node.to_owned(), need: Some(need) }).collect();
    let requested = !nodes.is_empty();
    if !requested {
        let free = |name: &&String| !in_flight.iter().any(|run| run.node == **name);
        nodes = all.iter().filter(free).map(|name| Candidate { node: name.clone(), need: None }).collect();
    }
    let nodes =
        input.queue().order(nodes.iter().map(|candidate| (request_of(candidate, input.now), candidate.clone())));
    Candidates { nodes, requested, unknown, in_flight }
}

/// A request without a Maintenance counts as created now, or once its backoff has ended and its trigger applies.
fn request_of(Candidate { node, need }: &Candidate, now: Timestamp) -> Request<'_> {
    let is_manual = need.as_ref().is_some_and(Need::is_manual);
    match need {
        Some(Need { maintenance: Some(name), created, .. }) => Request { node, name, created: *created, is_manual },
        _ => {
            let created = need.as_ref().and_then(|need| need.backoff_ends.max(need.applies_at)).unwrap_or(now);
            Request { node, name: node, created: Some(created), is_manual }
        }
    }
}
