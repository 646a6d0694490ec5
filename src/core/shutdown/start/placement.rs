//! Decides whether a node would admit a pod. A Binding skips the scheduler's filters, and the kubelet fails a pod
//! that it cannot admit.

use std::collections::BTreeMap;

use crate::api::{StoppedPod, StoppedPods};
use crate::facts::{Facts, Node, Pod, Room, Taint, TaintEffect, Taints};
use crate::shutdown::waiting::WaitCause;

/// What only the scheduler can arrange for the pod, if anything.
pub(in crate::shutdown) fn needs_scheduler(pod: &Pod) -> Option<&'static str> {
    if pod.placement.ephemeral_volumes().next().is_some() {
        Some("an ephemeral volume")
    } else if pod.node_content.has_resource_claims {
        Some("a resource claim")
    } else {
        pod.placement.has_own_scheduling.then_some("its own scheduler or a scheduling gate")
    }
}

/// What keeps the replacement from a node that runs, apart from that node's [`Occupants`].
pub(super) fn obstacle(
    stopped: &StoppedPod,
    pod: &Pod,
    node: &Node,
    record: &StoppedPods,
    facts: &Facts,
) -> Option<WaitCause> {
    if let Some(what) = needs_scheduler(pod) {
        return Some(WaitCause::NeedsScheduler(what));
    }
    if facts.volumes_of(pod).count() != pod.placement.lasting_claims().count() {
        return Some(WaitCause::NeedsScheduler("an unbound claim"));
    }

    let mut taints = node.taints.iter().filter(|taint| Taints::All.includes(taint));
    if let Some(taint) = taints.find(|taint| !is_ignored(taint, stopped, record) && !pod.placement.tolerates(taint)) {
        return Some(WaitCause::Taint(taint.key.clone()));
    }
    if let Some(device) = pod.devices.iter().find(|device| node.devices.allocatable(device) <= 0) {
        return Some(WaitCause::Device(device.clone()));
    }

    let mut terminating = facts.target_pods.valid().filter(|other| other.is_terminating() && !other.is_finished());
    terminating.any(|other| stopped.is_occupied_by(other)).then_some(WaitCause::PredecessorTerminating)
}

/// A plain power cycle leaves a pod on its node despite a cordon, and despite the taints with which it ran.
fn is_ignored(taint: &Taint, stopped: &StoppedPod, record: &StoppedPods) -> bool {
    let is_known = record.taints.get(&stopped.node).is_some_and(|keys| keys.contains(&taint.key));
    taint.effect == TaintEffect::NoSchedule && (is_known || taint.key == Node::UNSCHEDULABLE_TAINT)
}

/// By node, the pods that are there or have a place there.
#[derive(Clone)]
pub(super) struct Occupants<'a>(BTreeMap<&'a str, Vec<&'a Pod>>);

impl<'a> Occupants<'a> {
    pub(super) fn from_facts(facts: &'a Facts) -> Self {
        let mut occupants = Self(BTreeMap::new());
        for pod in facts.target_pods.valid().filter(|pod| !pod.is_finished()) {
            if let Some(node) = &pod.node_name {
                occupants.take(pod, node);
            }
        }
        occupants
    }

    pub(super) fn take(&mut self, pod: &'a Pod, node: &'a str) {
        self.0.entry(node).or_default().push(pod);
    }

    /// Why the pod does not fit beside the others. If a quantity is unknown, it fits, as it did before.
    pub(super) fn obstacle(&self, pod: &Pod, node: &Node) -> Option<WaitCause> {
        let others = self.0.get(node.metadata.name.as_str()).map_or(&[][..], Vec::as_slice);
        if let Some(other) = others.iter().find(|other| conflict(pod, other)) {
            return Some(WaitCause::Conflict(other.metadata.full_name()));
        }

        let mut room = Room::on_node(node)?;
        for other in others {
            room.take(other.requests?);
        }
        (!room.can_fit(pod.requests.unwrap_or_default())).then_some(WaitCause::NoRoom)
    }
}

/// Whether two pods must not share a node. A pod that was scheduled during the shutdown can be new there.
fn conflict(first: &Pod, second: &Pod) -> bool {
    let are_kept_apart = first.metadata.namespace == second.metadata.namespace
        && (first.placement.avoids(&second.metadata.labels) || second.placement.avoids(&first.metadata.labels));
    are_kept_apart || first.node_content.ports.overlap(&second.node_content.ports)
}
