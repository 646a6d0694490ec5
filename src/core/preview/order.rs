//! Lists the nodes with a reboot request, in the order in which their runs would start.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Serialize;

use super::{Input, maintenances};
use crate::api::names::ANNOTATION_KURED_IN_PROGRESS;
use crate::api::{Lenient, Phase, Trigger};
use crate::facts::{Item, Maintenance};
use crate::scheduling::queue::Request;
use crate::scheduling::requests::{HeldBack, held_back, triggers_of};

/// A node that would be maintained.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// The node.
    pub node: String,
    /// A description of the request, if there is one.
    pub request: Option<String>,
    /// The name of the Maintenance, if it exists.
    pub maintenance: Option<String>,
    /// When the request was created.
    pub since: Option<Timestamp>,
    /// A manual request, which is not queued.
    pub manual: bool,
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

/// The nodes in the order in which they would be maintained. `all` names every node.
pub fn candidates(input: &Input<'_>, all: &[String]) -> Candidates {
    let (waiting, in_flight, unknown) = match maintenances(&input.facts.maintenances, input.now) {
        Err(why) => (Vec::new(), Vec::new(), Some(why)),
        Ok(items) => {
            let valid = || {
                items
                    .iter()
                    .filter_map(|item| if let Item::Valid(maintenance) = item { Some(maintenance) } else { None })
            };
            let malformed = items
                .iter()
                .find_map(|item| if let Item::Malformed(malformed) = item { Some(malformed) } else { None });
            let waiting = valid().filter(|request| request.phase == Phase::Pending).collect();
            let in_flight = valid().filter(|request| request.in_flight()).map(InFlight::of).collect();
            (
                waiting,
                in_flight,
                malformed.map(|malformed| format!("{} is malformed and may be ahead in the queue", malformed.object)),
            )
        }
    };
    let mut nodes: Vec<Candidate> = waiting.into_iter().map(from_maintenance).collect();
    nodes.extend(from_annotations(input, &nodes, &in_flight));
    let requested = !nodes.is_empty();
    if !requested {
        let free = |name: &&String| !in_flight.iter().any(|run| run.node == **name);
        nodes = all.iter().filter(free).map(|name| without_request(name)).collect();
    }
    let nodes =
        input.queue().order(nodes.iter().map(|candidate| (request_of(candidate, input.now), candidate.clone())));
    Candidates { nodes, requested, unknown, in_flight }
}

fn from_maintenance(maintenance: &Maintenance) -> Candidate {
    let by = maintenance.request.description.as_ref().map(|by| format!(", by {by}")).unwrap_or_default();
    Candidate {
        node: maintenance.node_name.clone(),
        request: Some(format!("{}, {}{by}", maintenance.metadata.name, maintenance.trigger)),
        maintenance: Some(maintenance.metadata.name.clone()),
        since: maintenance.created,
        manual: maintenance.trigger == Trigger::Manual,
    }
}

/// Requests on nodes that have no Maintenance yet. It will be the newest.
fn from_annotations(input: &Input<'_>, known: &[Candidate], in_flight: &[InFlight]) -> Vec<Candidate> {
    let known: BTreeSet<&String> =
        known.iter().map(|entry| &entry.node).chain(in_flight.iter().map(|run| &run.node)).collect();
    let held = held_back(input.facts, input.settings, input.now);
    let request = |node: &crate::facts::Node| {
        let name = node.metadata.name.as_str();
        let by = if let Some(request) = held.get(name).and_then(HeldBack::request) {
            request
        } else if let Some(trigger) = triggers_of(node, input.settings, input.now).first() {
            format!("{}, no Maintenance yet", trigger.name)
        } else if node.metadata.annotations.contains_key(ANNOTATION_KURED_IN_PROGRESS) {
            "kured's annotation, no Maintenance yet".to_owned()
        } else {
            return None;
        };
        (!known.contains(&node.metadata.name)).then(|| Candidate { request: Some(by), ..without_request(name) })
    };
    input.facts.nodes.valid().filter_map(request).collect()
}

fn without_request(name: &str) -> Candidate {
    Candidate { node: name.to_owned(), request: None, maintenance: None, since: None, manual: false }
}

/// A request without a Maintenance counts as created now.
fn request_of(candidate: &Candidate, now: Timestamp) -> Request<'_> {
    let Candidate { node, maintenance, since, manual, .. } = candidate;
    let created = if maintenance.is_some() { *since } else { Some(now) };
    Request { node, name: maintenance.as_ref().unwrap_or(node), created, is_manual: *manual }
}
