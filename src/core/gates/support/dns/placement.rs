//! Where the DNS pods can run while the target is down.

use super::Dns;
use crate::facts::{Item, Node, Pod, Taint};
use crate::gates::support::nodes;
use crate::gates::{Draft, GateInput};

/// The DNS pods that have not finished and are not terminating. Returns `None` if the list is incomplete.
pub(crate) fn live_pods<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>) -> Option<Vec<&'a Pod>> {
    let pods = super::pods(draft, input).filter(|pods| pods.complete)?;
    Some(pods.items.into_iter().filter(|pod| !pod.is_finished() && !pod.is_terminating()).collect())
}

/// The other uncordoned nodes that accept one of these pods. Without pods, every such node counts.
pub(crate) fn hosts<'a>(input: &GateInput<'_>, dns: &Dns<'a>, pods: &[&Pod]) -> Vec<&'a Node> {
    let mut others = nodes::others(input, &dns.nodes.items);
    others.retain(|node| !node.is_cordoned() && (pods.is_empty() || pods.iter().any(|pod| accepts(node, pod))));
    others
}

fn accepts(node: &Node, pod: &Pod) -> bool {
    let Some(demand) = &pod.demand else { return true };
    let is_tolerated = |taint: &Taint| {
        taint.effect == "PreferNoSchedule" || demand.tolerated.iter().any(|key| key.is_empty() || *key == taint.key)
    };
    let (pins, labels) = (&pod.placement.pinned_to, &node.metadata.labels);
    let is_named = |pin: &String| *pin == node.metadata.name || labels.get("kubernetes.io/hostname") == Some(pin);
    node.taints.iter().all(is_tolerated)
        && demand.node_selector.iter().all(|(key, value)| labels.get(key) == Some(value))
        && (pins.is_empty() || pins.iter().any(is_named))
}

/// Whether the target is the cluster's only node.
pub(crate) fn is_single_node(input: &GateInput<'_>) -> bool {
    let nodes = input.facts.nodes.known().map(Vec::as_slice);
    matches!(nodes, Some([Item::Good(only)]) if only.metadata.name == input.target)
}

/// Whether DNS may go down with the target: the user accepts DNS on one node, and no other node could use it.
pub(crate) fn is_outage_accepted(input: &GateInput<'_>) -> bool {
    input.settings.coredns.min_nodes <= 1 && is_single_node(input)
}
