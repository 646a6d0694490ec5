//! Decides whether a replacement may be bound to its predecessor's node. A Binding skips the scheduler's filters, and the
//! kubelet fails a pod that it cannot admit.

use super::is_expected;
use crate::api::{StoppedPod, StoppedPods};
use crate::drain::FreeCapacity;
use crate::facts::{Constraints, Facts, Node, Pod, TaintEffect, Taints};

/// When a pod can return to its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Placement {
    Now,
    /// The pod, the node or one of its devices is not there yet.
    Later,
    /// It is left to the scheduler, or there is no replacement.
    Never,
}

/// The nodes, without the cordons and the taints despite which the pods ran there.
pub(super) struct Nodes(Vec<Node>);

/// What is left on the nodes. It is `None` if that is unknown; the pods did fit before.
pub(super) type Room<'a> = Option<FreeCapacity<'a>>;

impl Nodes {
    pub(super) fn of(record: &StoppedPods, facts: &Facts) -> Self {
        let as_seen_by_pods = |node: &Node| {
            let mut node = node.clone();
            if let Some(known) = record.taints.get(&node.metadata.name) {
                node.taints.retain(|taint| taint.effect != TaintEffect::NoSchedule || !known.contains(&taint.key));
                node.unschedulable &= !known.contains(Node::UNSCHEDULABLE_TAINT);
            }
            node
        };
        Self(facts.nodes.valid().map(as_seen_by_pods).collect())
    }

    pub(super) fn room(&self, facts: &Facts) -> Room<'_> {
        FreeCapacity::of(&self.0, "")?.without(facts.target_pods.valid())
    }

    /// `pod` is the pending replacement, if there is one. It takes its room if it can be bound now.
    pub(super) fn placement(
        &self,
        stopped: &StoppedPod,
        pod: Option<&Pod>,
        room: &mut Room<'_>,
        facts: &Facts,
    ) -> Placement {
        let Some(node) = self.0.iter().find(|node| node.metadata.name == stopped.node) else { return Placement::Never };
        if node.is_cordoned() || (!node.is_ready() && !stopped.needs_node) {
            return Placement::Never;
        }
        let Some(pod) = pod else {
            return if is_expected(stopped, facts) { Placement::Later } else { Placement::Never };
        };

        let constraints = Constraints::of(pod, facts);
        let has_volumes = facts.volumes_of(pod).count() == pod.placement.lasting_claims().count();
        // A pod that depends on its node would not work on any other, whatever its template.
        let is_unchanged = stopped.needs_node || pod.template_digest() == stopped.template;
        if needs_scheduler(pod).is_some() || !has_volumes || !is_unchanged || !constraints.select(node) {
            return Placement::Never;
        }

        // A node has taints for a while after its boot, and its device plugins register one by one.
        let is_there = |other: &&Pod| other.node_name.as_ref() == Some(&stopped.node) && !other.is_finished();
        let neighbors = || facts.target_pods.valid().filter(is_there);
        let is_prepared = node.is_ready()
            && constraints.allow(node, Taints::All)
            && pod.devices.iter().all(|device| node.devices.allocatable(device) > 0)
            && !neighbors().any(|other| other.is_terminating() && stopped.is_succeeded_by(other));
        if !is_prepared {
            return Placement::Later;
        }

        let mut take_room = || match room.as_mut().zip(pod.requests) {
            Some((room, requests)) => {
                room.place_if(vec![(pod, requests)], facts, |_, other| other.metadata.name == stopped.node).is_empty()
            }
            None => true,
        };
        if !neighbors().any(|other| conflict(pod, other)) && take_room() { Placement::Now } else { Placement::Never }
    }
}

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

/// Whether two pods must not share a node, because of an anti-affinity. A pod that was scheduled during the shutdown can be
/// new there.
fn conflict(first: &Pod, second: &Pod) -> bool {
    first.metadata.namespace == second.metadata.namespace
        && (first.placement.avoids(&second.metadata.labels) || second.placement.avoids(&first.metadata.labels))
}
