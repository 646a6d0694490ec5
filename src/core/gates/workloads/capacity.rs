//! Warns about the node's pods that fit on no other node.

use super::impact::read_or_warn;
use crate::api::{Evidence, Reason, SourceId};
use crate::drain::{DrainView, FreeCapacity};
use crate::facts::Pod;
use crate::gates::support::other_pods::{is_small_cluster, needs_capacity};
use crate::gates::{Draft, GateInput};

/// Returns `None` if capacity cannot be computed.
pub(super) fn check<'a>(
    draft: &mut Draft<'a>,
    input: &'a GateInput<'a>,
    view: &DrainView<'a>,
    mut moving: Vec<&Pod>,
) -> Option<()> {
    moving.retain(|pod| pod.would_move());
    if moving.iter().any(|pod| pod.requests.is_none()) {
        return None;
    }
    let mut free = if moving.iter().any(|pod| needs_capacity(pod)) {
        free_capacity(draft, input)?
    } else {
        // The pods of the other nodes are not listed only to count them.
        let Some(free) = FreeCapacity::observed(view) else { return Some(()) };
        free
    };

    let to_place = moving.into_iter().filter_map(|pod| free.demand(pod, input.facts)).collect();
    for (pod, requests) in free.place(to_place, input.facts) {
        let name = pod.metadata.full_name();
        let message = if free.has_resources_for(pod, requests, input.facts) {
            format!("pod {name} does not fit on any other node, because they reach their limit of pods")
        } else if free.admits(pod, input.facts) {
            format!("pod {name} ({requests}) does not fit on any other node")
        } else {
            format!("no other Ready, schedulable node has the labels and taints that pod {name} accepts")
        };
        let evidence = Evidence::new(format!("Pod {name}"), "other nodes with enough capacity", "0", ">= 1");
        draft.warn(Reason::NoRoomElsewhere, message, evidence);
    }
    Some(())
}

fn free_capacity<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>) -> Option<FreeCapacity<'a>> {
    if !is_small_cluster(input.facts, input.settings) {
        return None;
    }
    let free = FreeCapacity::of(read_or_warn(draft, input, SourceId::Nodes, &input.facts.nodes)?, input.target)?;
    free.without(read_or_warn(draft, input, SourceId::OtherPods, &input.facts.other_pods)?)
}
