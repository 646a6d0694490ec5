//! Whether the node's pods fit on the others: an estimate by requests, node selectors and taints.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::super::support::follow_up::{is_small, needs_room};
use super::super::support::nodes;
use super::super::{Draft, GateInput};
use super::meanwhile::glance;
use crate::api::{Evidence, Reason, SourceId};
use crate::facts::{Demand, Node, Pod, Resources, Taint};

/// Places the pods, the largest first and each where it leaves least, and tells those that are left over. None where it
/// cannot be counted.
pub(super) fn count<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>, moving: Vec<&Pod>) -> Option<()> {
    let asking = moving.into_iter().filter(|pod| needs_room(pod));
    let mut asking: Vec<(&Pod, &Demand)> =
        asking.map(|pod| Some((pod, pod.demand.as_ref()?))).collect::<Option<_>>()?;
    if asking.is_empty() {
        return Some(());
    }
    let mut free = free(draft, input)?;
    asking.sort_by_key(|(_, demand)| Reverse((demand.requests.bytes, demand.requests.millicores)));
    for (pod, demand) in asking {
        let fitting = free.values_mut().filter(|(node, left)| admits(node, demand) && left.holds(demand.requests));
        if let Some((_, left)) = fitting.min_by_key(|(_, left)| left.bytes) {
            *left = left.with(demand.requests, u64::saturating_sub);
            continue;
        }
        let name = pod.metadata.full_name();
        let message = format!("pod {name} ({}) has room on no other node", demand.requests);
        let evidence = Evidence::new(format!("Pod {name}"), "other nodes with room for it", "0", ">= 1");
        draft.warn(Reason::NoRoomElsewhere, message, evidence);
    }
    Some(())
}

/// The other nodes that take pods, with what nobody has requested of them.
fn free<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>) -> Option<BTreeMap<&'a str, (&'a Node, Resources)>> {
    if !is_small(input.facts, input.settings) {
        return None;
    }
    let mut free = BTreeMap::new();
    for node in glance(draft, input, SourceId::Nodes, &input.facts.nodes)? {
        if node.metadata.name != input.target && !node.is_cordoned() && nodes::not_ready(node).is_none() {
            free.insert(node.metadata.name.as_str(), (node, node.allocatable?));
        }
    }
    for pod in glance(draft, input, SourceId::OtherPods, &input.facts.other_pods)? {
        let node = pod.node_name.as_deref().filter(|_| !pod.is_finished());
        if let Some((_, left)) = node.and_then(|node| free.get_mut(node)) {
            *left = left.with(pod.demand.as_ref()?.requests, u64::saturating_sub);
        }
    }
    Some(free)
}

fn admits(node: &Node, demand: &Demand) -> bool {
    let borne = |taint: &Taint| {
        taint.effect == "PreferNoSchedule" || demand.tolerated.iter().any(|key| key.is_empty() || *key == taint.key)
    };
    node.taints.iter().all(borne)
        && demand.node_selector.iter().all(|(key, value)| node.metadata.labels.get(key) == Some(value))
}
