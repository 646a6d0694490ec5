//! Node helpers that several gates share.

use jiff::Timestamp;

use crate::api::Evidence;
use crate::facts::{Lease, Node};
use crate::gates::GateInput;

/// Returns the message, start time and evidence for a node that is not Ready, or `None` for a Ready node. A missing or
/// `Unknown` condition counts as not Ready.
pub(crate) fn not_ready(node: &Node) -> Option<(String, Option<Timestamp>, Evidence)> {
    let name = &node.metadata.name;
    let (value, since) = match node.condition("Ready") {
        _ if node.is_ready() => return None,
        Some(ready) => (format!("{} ({})", ready.status.as_str(), ready.reason), ready.last_transition),
        None => ("missing".to_owned(), None),
    };
    let evidence = Evidence::new(format!("Node {name}"), "status.conditions[Ready]", &value, "True");
    Some((format!("node {name} is not Ready: {value}"), since, evidence))
}

/// Whether the kubelet's Lease was renewed within the limit. A missing Lease counts as stale.
pub(crate) fn lease_is_fresh(input: &GateInput<'_>, leases: &[&Lease], node: &str) -> bool {
    lease_age_seconds(input, leases, node).is_some_and(|age| age <= input.settings.limits.node_lease_max_age_seconds)
}

/// Seconds since the kubelet's Lease was renewed.
pub(crate) fn lease_age_seconds(input: &GateInput<'_>, leases: &[&Lease], node: &str) -> Option<i64> {
    leases
        .iter()
        .find(|lease| lease.metadata.namespace == Lease::NODE_NAMESPACE && lease.metadata.name == node)
        .and_then(|lease| lease.renew_time)
        .map(|renewed| input.now.duration_since(renewed).as_secs())
}

/// Like [`others`], without the nodes that another run is maintaining in parallel.
pub(crate) fn idle_others<'a>(input: &GateInput<'_>, nodes: &[&'a Node]) -> Vec<&'a Node> {
    let busy = super::parallel::busy_nodes(input);
    others(input, nodes).into_iter().filter(|node| !busy.contains(node.metadata.name.as_str())).collect()
}

/// All nodes except the target and ignored nodes.
pub(crate) fn others<'a>(input: &GateInput<'_>, nodes: &[&'a Node]) -> Vec<&'a Node> {
    nodes
        .iter()
        .copied()
        .filter(|node| node.metadata.name != input.target && !node.is_ignored(input.settings))
        .collect()
}
