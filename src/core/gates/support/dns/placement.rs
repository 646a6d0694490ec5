//! Where the DNS pods can run while the target is down.

use super::Dns;
use crate::api::Strategy;
use crate::facts::{Constraints, Item, Node, Pod, Taints};
use crate::gates::support::nodes;
use crate::gates::{Check, GateInput};

/// The DNS pods that have not finished and are not terminating. Returns `None` if the list is incomplete.
pub(crate) fn live_pods<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Option<Vec<&'a Pod>> {
    let pods = super::pods(check, input).filter(|pods| pods.complete)?;
    Some(pods.items.into_iter().filter(|pod| pod.is_live()).collect())
}

/// The other uncordoned nodes that accept one of these pods. Without pods, every such node counts.
pub(crate) fn hosts<'a>(input: &GateInput<'_>, dns: &Dns<'a>, pods: &[&Pod]) -> Vec<&'a Node> {
    let mut others = nodes::others(input, &dns.nodes.items);
    others.retain(|node| !node.is_cordoned() && (pods.is_empty() || accepts_any(input, node, pods)));
    others
}

fn accepts_any(input: &GateInput<'_>, node: &Node, pods: &[&Pod]) -> bool {
    pods.iter().any(|pod| Constraints::for_pod(pod, input.facts).allow(node, Taints::All))
}

/// Whether the target is the cluster's only node.
pub(crate) fn is_single_node(input: &GateInput<'_>) -> bool {
    let nodes = input.facts.nodes.known().map(Vec::as_slice);
    matches!(nodes, Some([Item::Valid(only)]) if only.metadata.name == input.target)
}

/// Whether DNS may go down with the target: the user accepts DNS on one node, and no other node could use it.
pub(crate) fn is_outage_accepted(input: &GateInput<'_>) -> bool {
    input.settings.coredns.min_nodes <= 1 && is_single_node(input)
}

/// Whether the target's DNS pod serves throughout the maintenance, and the user accepts DNS on one node. A restart of k3s
/// leaves the containers running.
pub(crate) fn keeps_serving(input: &GateInput<'_>) -> bool {
    input.settings.coredns.min_nodes <= 1 && !input.scope.reboots && input.strategy == Strategy::CordonOnly
}
