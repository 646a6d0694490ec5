//! Determines where the replacement of an evicted pod can run.

use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::pod::pinning::ReturnCause;
use crate::drain::pod::workload::workload_of;
use crate::facts::{Constraints, Facts, Node, Pod, Taint, TaintEffect, Taints};
use crate::text::list;

/// Where the replacement of an evicted pod can run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Destination {
    /// Another node admits it.
    OtherNode,
    /// Only the drained node admits it.
    SameNode,
    /// No node admits it, as after the removal of a label that it selects, or a new taint.
    NoNode,
}

impl<'a> DrainView<'a> {
    /// The pods on the node that this one requires beside it, and that could leave.
    pub(in crate::drain) fn followed_by<'v>(&'v self, pod: &'v Pod) -> impl Iterator<Item = &'v PodEntry<'a>> {
        pod.placement.companions.iter().flat_map(move |selector| {
            self.entries.iter().filter(move |other| {
                other.pod.metadata.namespace == pod.metadata.namespace
                    && other.pod.would_move()
                    && selector.matches(&other.pod.metadata.labels)
            })
        })
    }

    /// Where the pod's replacement can run. Unlike [`crate::drain::is_pinned`], this also counts the devices that the pod requests.
    pub fn destination(&self, entry: &PodEntry<'_>) -> Destination {
        let (pod, nodes) = (entry.pod, &self.facts.nodes);
        if entry.is_kept() {
            return Destination::SameNode;
        }
        if excluding_taint(self, entry).is_some() {
            return Destination::NoNode;
        }
        if self.followed_by(pod).any(PodEntry::is_kept) {
            return Destination::SameNode;
        }
        if pod.placement.names_only(self.node) || entry.returns == Some(ReturnCause::NodeName) {
            return Destination::SameNode;
        }
        if !entry.pinned && pod.devices.is_empty() {
            return Destination::OtherNode;
        }
        let constraints = Constraints::for_pod(pod, self.facts);
        let admits = |node: &Node| constraints.allow(node, Taints::Lasting) && has_devices_for(node, pod);
        let mut others = nodes.valid().filter(|node| node.metadata.name != self.node);
        if !entry.pinned && (nodes.known().is_none() || others.any(admits)) {
            Destination::OtherNode
        } else if nodes.named(self.node).is_none_or(admits) {
            Destination::SameNode
        } else {
            Destination::NoNode
        }
    }
}

/// Whether the node offers each device that the pod requests.
pub(super) fn has_devices_for(node: &Node, pod: &Pod) -> bool {
    pod.devices.iter().all(|name| node.devices.allocatable(name) > 0)
}

/// What every node lacks for a Ready pod to start again, as after the removal of a label or the renaming of a device. The
/// kubelet checks selectors and devices at its start, so staying does not help. It does not check taints.
pub fn missing_for_start(view: &DrainView<'_>, entry: &PodEntry<'_>) -> Option<String> {
    let (pod, facts) = (entry.pod, view.facts);
    let is_application = pod.is_ready() && pod.is_recreated() && workload_of(pod).is_some();
    if !is_application || !facts.nodes.is_complete() || facts.nodes.named(view.node).is_none() {
        return None;
    }

    let constraints = Constraints::for_pod(pod, facts);
    let mut candidates = facts.nodes.valid().filter(|node| may_start_on(view, pod, &constraints, node)).peekable();

    if candidates.peek().is_none() {
        Some(unmet_selector(pod, facts))
    } else if candidates.any(|node| has_devices_for(node, pod)) {
        None
    } else {
        Some(format!("{} for it", list(pod.devices.iter(), usize::MAX)))
    }
}

/// Whether the pod may restart on its own node, or its replacement may start on another. Devices do not count.
fn may_start_on(view: &DrainView<'_>, pod: &Pod, constraints: &Constraints<'_>, node: &Node) -> bool {
    if node.metadata.name == view.node {
        constraints.select(node)
    } else {
        pod.would_move() && constraints.allow(node, Taints::Lasting)
    }
}

fn unmet_selector(pod: &Pod, facts: &Facts) -> String {
    for (key, value) in pod.placement.node_selector.entries() {
        if !facts.nodes.valid().any(|node| node.metadata.labels.get(key) == Some(value)) {
            return format!("the label {key}={value}");
        }
    }
    "the labels that its selectors and volumes require, without a taint that excludes it".to_owned()
}

/// The taint that keeps the replacement off this node, if no other node admits it. The kubelet does not check a `NoSchedule`
/// taint, so the pod itself restarts there.
pub(in crate::drain) fn excluding_taint<'a>(view: &DrainView<'a>, entry: &PodEntry<'_>) -> Option<&'a Taint> {
    if !entry.pinned || entry.returns == Some(ReturnCause::NodeName) {
        return None;
    }
    let node = view.facts.nodes.named(view.node)?;
    let taint = node.taints.iter().find(|taint| excludes_replacement(taint, entry.pod))?;
    Constraints::for_pod(entry.pod, view.facts).select(node).then_some(taint)
}

fn excludes_replacement(taint: &Taint, pod: &Pod) -> bool {
    taint.effect == TaintEffect::NoSchedule && Taints::Lasting.includes(taint) && !pod.placement.tolerates(taint)
}

/// Those of `nodes`, other than its own, on which the scheduler may place the pod's replacement now.
pub(in crate::drain) fn destinations<'a>(
    view: &DrainView<'a>,
    entry: &PodEntry<'a>,
    nodes: impl Iterator<Item = &'a Node>,
) -> impl Iterator<Item = &'a Node> {
    let (own, is_bound) = (view.node, entry.returns == Some(ReturnCause::NodeName));
    let constraints = Constraints::for_pod(entry.pod, view.facts);
    nodes.filter(move |node| {
        !is_bound
            && node.metadata.name != own
            && !node.is_cordoned()
            && !node.is_down()
            && constraints.allow(node, Taints::All)
    })
}
