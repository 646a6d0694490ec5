//! Warns about the node's pods that fit on no other node.

#[cfg(test)]
mod tests;

use super::impact::read_or_warn;
use crate::api::{Evidence, Reason, SourceId, Subject};
use crate::drain::{DrainView, FreeCapacity, memory_in_use};
use crate::facts::Pod;
use crate::gates::support::other_pods::needs_capacity;
use crate::gates::{Check, GateInput};

/// Returns `None` if capacity cannot be computed.
pub(super) fn check<'a>(
    check: &mut Check<'a>,
    input: &'a GateInput<'a>,
    view: &DrainView<'a>,
    mut moving: Vec<&Pod>,
) -> Option<()> {
    moving.retain(|pod| pod.would_move());
    if moving.iter().any(|pod| pod.requests.is_none()) {
        return None;
    }
    let mut free = if moving.iter().any(|pod| needs_capacity(pod)) {
        free_capacity(check, input)?
    } else {
        // Without requests, it is not worth a warning that the pods of the other nodes are unknown.
        let Some(free) = FreeCapacity::observed(view) else { return Some(()) };
        free
    };

    let to_place = moving.iter().copied().filter_map(|pod| free.demand(pod, input.facts)).collect();
    for (pod, requests) in free.place(to_place, input.facts) {
        let name = pod.metadata.full_name();
        let message = if free.has_resources_for(pod, requests, input.facts) {
            format!("pod {name} does not fit on any other node, because they reach their limit of pods")
        } else if free.admits(pod, input.facts) {
            format!("pod {name} ({requests}) does not fit on any other node")
        } else {
            format!("no other Ready, schedulable node has the labels and taints that pod {name} accepts")
        };
        let evidence = Evidence::new(Subject::new("Pod", &name), "other nodes with enough capacity", "0", ">= 1");
        check.warn(Reason::NoRoomElsewhere, message, evidence);
        moving.retain(|other| !std::ptr::eq(*other, pod));
    }

    check_memory(check, input, view, moving);
    Some(())
}

/// The scheduler counts only requests, so it also places a pod on a node that lacks the memory that the pod uses.
fn check_memory(check: &mut Check<'_>, input: &GateInput<'_>, view: &DrainView<'_>, mut moving: Vec<&Pod>) {
    let Some(mut free) = FreeCapacity::measured(view) else { return };
    moving.retain(|pod| free.admits(pod, input.facts));

    let is_average = input.facts.pod_metrics.valid().next().is_none();
    for (pod, used) in free.place(memory_in_use(view, &moving), input.facts) {
        let (name, mebibytes) = (pod.metadata.full_name(), used.bytes.div_ceil(1 << 20));
        let amount = if is_average {
            format!("{} uses {mebibytes}Mi per pod", input.target)
        } else {
            format!("it uses {mebibytes}Mi")
        };
        let message =
            format!("the other nodes may run out of memory with pod {name}: {amount}, more than any would have left");
        let evidence = Evidence::new(Subject::new("Pod", &name), "other nodes with enough free memory", "0", ">= 1");
        check.warn(Reason::NoRoomElsewhere, message, evidence);
    }
}

fn free_capacity<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Option<FreeCapacity<'a>> {
    if !crate::drain::checks_capacity(input.facts, input.settings) {
        return None;
    }
    let free =
        FreeCapacity::on_other_nodes(read_or_warn(check, input, SourceId::Nodes, &input.facts.nodes)?, input.target)?;
    free.without(read_or_warn(check, input, SourceId::OtherPods, &input.facts.other_pods)?)
}
