//! Estimates whether the node's pods fit on the other nodes, by their requests and scheduling constraints.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::impact::read_or_warn;
use crate::api::{Evidence, Reason, SourceId};
use crate::facts::{Constraints, Node, Pod, Resources, Taints};
use crate::gates::support::other_pods::{is_small_cluster, needs_capacity};
use crate::gates::{Draft, GateInput};

/// Places the pods by best fit, largest first, and warns about those that do not fit. Returns `None` if capacity cannot
/// be computed.
pub(super) fn check<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>, moving: Vec<&Pod>) -> Option<()> {
    let to_place = moving.into_iter().filter(|pod| needs_capacity(pod));
    let mut to_place: Vec<(&Pod, Resources)> = to_place.map(|pod| Some((pod, pod.requests?))).collect::<Option<_>>()?;
    if to_place.is_empty() {
        return Some(());
    }
    let mut free = free_capacity(draft, input)?;
    to_place.sort_by_key(|(_, requests)| Reverse((requests.bytes, requests.millicores)));
    for (pod, requests) in to_place {
        let constraints = Constraints::of(pod, input.facts);
        let fitting =
            free.values_mut().filter(|(node, left)| constraints.allow(node, Taints::All) && left.can_fit(requests));
        if let Some((_, left)) = fitting.min_by_key(|(_, left)| left.bytes) {
            *left = left.combine(requests, u64::saturating_sub);
            continue;
        }
        let name = pod.metadata.full_name();
        let message = if free.values().any(|(node, _)| constraints.allow(node, Taints::All)) {
            format!("pod {name} ({requests}) does not fit on any other node")
        } else {
            format!("no other Ready, schedulable node has the labels and taints that pod {name} accepts")
        };
        let evidence = Evidence::new(format!("Pod {name}"), "other nodes with enough capacity", "0", ">= 1");
        draft.warn(Reason::NoRoomElsewhere, message, evidence);
    }
    Some(())
}

/// The other Ready, schedulable nodes with their unrequested resources.
fn free_capacity<'a>(
    draft: &mut Draft<'a>,
    input: &'a GateInput<'a>,
) -> Option<BTreeMap<&'a str, (&'a Node, Resources)>> {
    if !is_small_cluster(input.facts, input.settings) {
        return None;
    }
    let mut free = BTreeMap::new();
    for node in read_or_warn(draft, input, SourceId::Nodes, &input.facts.nodes)? {
        if node.metadata.name != input.target && !node.is_cordoned() && node.is_ready() {
            free.insert(node.metadata.name.as_str(), (node, node.allocatable?));
        }
    }
    for pod in read_or_warn(draft, input, SourceId::OtherPods, &input.facts.other_pods)? {
        let node = pod.node_name.as_deref().filter(|_| !pod.is_finished());
        if let Some((_, left)) = node.and_then(|node| free.get_mut(node)) {
            *left = left.combine(pod.requests?, u64::saturating_sub);
        }
    }
    Some(free)
}
