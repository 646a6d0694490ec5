//! The observations since the last write that are worth persisting.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::{Grid, HealthyMatrix, QueryResults};
use crate::api::{Extent, Finding, GateId, Moment, Reason, Status};
use crate::config::Settings;
use crate::facts::{Facts, Item, Node, Observation};
use crate::matrix::{Matrix, PathVerdict, Readiness};

/// The observations to persist.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObservedState {
    /// The API servers; `None` if the nodes were not read.
    pub servers: Option<ObservedServers>,
    /// The last sweep, if it was complete and healthy.
    pub matrix: Option<HealthyMatrix>,
    /// The latest sweep, whatever its result.
    pub grid: Option<Grid>,
    /// The findings of each gate.
    pub gates: BTreeMap<GateId, ObservedGate>,
    /// The results of queries outside the Kubernetes API.
    pub queries: QueryResults,
}

/// The observed API servers and their nodes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObservedServers {
    /// The ready servers that run on a known node, as a map from node name to `host:port`.
    pub ready: BTreeMap<String, String>,
    /// Names and addresses of all nodes; `None` if some could not be read.
    pub nodes: Option<BTreeSet<String>>,
    /// All API servers, if the node labels agree with the EndpointSlice `kubernetes`, which the API servers maintain
    /// themselves.
    pub complete: Option<BTreeMap<String, String>>,
}

/// The findings of one gate.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObservedGate {
    /// Reason and object of each finding that does not pass, and when it was first observed since the last write.
    pub open: BTreeMap<(Reason, String), Timestamp>,
    /// Whether the gate reached a result. If so, findings that are missing from `open` are resolved.
    pub evaluated: bool,
}

impl ObservedState {
    /// Collects observations from facts and findings. Findings count only at `start` and `settle`, the moments at which
    /// a gate runs all its checks.
    pub fn from_facts(
        facts: &Facts,
        evaluation: Option<(Moment, &[Finding])>,
        settings: &Settings,
        now: Timestamp,
    ) -> Self {
        let gates = match evaluation {
            Some((Moment::Start | Moment::Settle, findings)) => {
                let now = Timestamp::from_second(now.as_second()).unwrap_or(now);
                findings
                    .iter()
                    .filter(|finding| !is_per_node(finding.gate, settings))
                    .map(|finding| (finding.gate, ObservedGate::from_finding(finding, now)))
                    .collect()
            }
            _ => BTreeMap::new(),
        };
        Self {
            servers: ObservedServers::from_facts(facts, settings),
            matrix: facts.matrix.known().and_then(healthy_matrix),
            grid: facts.matrix.known().and_then(Grid::from_matrix),
            gates,
            queries: QueryResults::from_facts(facts, settings),
        }
    }

    /// Whether there is nothing to write.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Merges in later observations.
    pub fn merge(&mut self, later: Self) {
        self.servers = later.servers.or(self.servers.take());
        self.matrix = later.matrix.or(self.matrix.take());
        self.grid = later.grid.or(self.grid.take());
        self.queries.merge(later.queries);
        for (gate, mut seen) in later.gates {
            if let Some(earlier) = self.gates.remove(&gate) {
                for (key, first) in earlier.open {
                    match seen.open.get_mut(&key) {
                        Some(at) => *at = first.min(*at),
                        None if !seen.evaluated => drop(seen.open.insert(key, first)),
                        None => {}
                    }
                }
                seen.evaluated |= earlier.evaluated;
            }
            self.gates.insert(gate, seen);
        }
    }
}

/// A custom gate that refers to the node has a different result for each node.
fn is_per_node(gate: GateId, settings: &Settings) -> bool {
    settings.custom.iter().any(|custom| custom.gate() == gate && custom.is_per_node())
}

impl ObservedGate {
    fn from_finding(finding: &Finding, now: Timestamp) -> Self {
        // A finding whose source reports its own start time does not need to be persisted.
        let open = matches!(finding.status, Status::Warn | Status::Unknown | Status::Block)
            && finding.since.is_none()
            && is_cluster_wide(finding);
        let objects = if open { objects(finding) } else { BTreeSet::new() };
        Self {
            open: objects.into_iter().map(|object| ((finding.reason, object), now)).collect(),
            evaluated: finding.status != Status::Unknown && finding.reason != Reason::NotAsked,
        }
    }
}

impl ObservedServers {
    fn from_facts(facts: &Facts, settings: &Settings) -> Option<Self> {
        let Observation::Known { value, .. } = &facts.nodes else { return None };
        let mut nodes: Vec<&Node> = Vec::new();
        for item in value {
            match item {
                Item::Valid(node) => nodes.push(node),
                // The malformed node exists, but its addresses are unknown.
                Item::Malformed(_) => return Some(Self { ready: ready_servers(facts), ..Self::default() }),
            }
        }
        let mut known = BTreeSet::new();
        for node in &nodes {
            known.insert(node.metadata.name.clone());
            known.extend(node.addresses());
        }
        Some(Self {
            ready: ready_servers(facts),
            nodes: Some(known),
            complete: complete_servers(&nodes, facts, settings),
        })
    }

    /// Whether a server's Node may still exist, matched by name or address.
    pub(super) fn may_still_exist(&self, name: &str, address: &str) -> bool {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        self.nodes.as_ref().is_none_or(|nodes| nodes.contains(name) || nodes.contains(host))
    }
}

/// Returns the ready servers by node. A server without a node is either listed in the settings or runs at an unknown
/// location.
fn ready_servers(facts: &Facts) -> BTreeMap<String, String> {
    let ready = facts.api_servers.known().into_iter().flatten().filter(|server| server.readiness == Readiness::Ready);
    ready.filter_map(|server| Some((server.node.clone()?, server.address.clone()))).collect()
}

fn complete_servers(nodes: &[&Node], facts: &Facts, settings: &Settings) -> Option<BTreeMap<String, String>> {
    facts.endpoint_slices.known()?;
    let listed: BTreeSet<&str> = facts
        .endpoint_slices
        .valid()
        .filter(|slice| slice.lists_api_servers())
        .flat_map(|slice| &slice.endpoints)
        .filter(|endpoint| endpoint.ready && !endpoint.terminating)
        .flat_map(|endpoint| endpoint.addresses.iter().map(String::as_str))
        .collect();
    let servers: Vec<&&Node> = nodes.iter().filter(|node| node.is_control_plane()).collect();
    if servers.is_empty() {
        return None;
    }
    let are_all_listed = servers.iter().all(|node| node.addresses().iter().any(|ip| listed.contains(ip.as_str())));
    let server_ips: BTreeSet<String> = servers.iter().flat_map(|node| node.addresses()).collect();
    if !are_all_listed || !listed.iter().all(|ip| server_ips.contains(*ip)) {
        return None;
    }

    let port = settings.control_plane.api_server_port;
    servers.iter().map(|node| Some((node.metadata.name.clone(), server_address(node, port)?))).collect()
}

fn server_address(node: &Node, port: u16) -> Option<String> {
    let ip = node.internal_ips.first()?;
    Some(if ip.contains(':') { format!("[{ip}]:{port}") } else { format!("{ip}:{port}") })
}

/// Returns the summary of a sweep that covered every path and found all reachable.
fn healthy_matrix(matrix: &Matrix) -> Option<HealthyMatrix> {
    let pairs = matrix.servers.len() * matrix.nodes.len();
    let complete = pairs > 0 && matrix.paths.len() == pairs;
    let all = matrix.paths.iter().all(|path| path.verdict == PathVerdict::Reachable);
    let at = Timestamp::from_second(matrix.swept_at.as_second()).unwrap_or(matrix.swept_at);
    let (servers, nodes) = (matrix.servers.len(), matrix.nodes.len());
    (complete && all).then(|| HealthyMatrix { at, servers, nodes, line: matrix.summary() })
}

/// Whether a finding is the same for every target node.
pub(super) fn is_cluster_wide(finding: &Finding) -> bool {
    finding.gate != GateId::Target && finding.reason.extent() == Extent::Cluster
}

/// Returns the distinct evidence objects of a finding.
fn objects(finding: &Finding) -> BTreeSet<String> {
    finding.evidence.iter().map(|evidence| evidence.object.to_string()).collect()
}
