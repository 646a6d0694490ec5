//! Dates the last boot of a node, and tells the pods whose status is from an earlier one.
//!
//! The API has no boot time. A node becomes Ready again only if the node controller saw it go down, and nobody does when
//! all nodes go off together. The containers that a boot has ended date it then.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::facts::{Exit, Facts, Node, Pod};
use crate::working::readiness_changed;

/// The exit of a container that was running when the pod's node went down.
pub(super) fn exit_by_node(pod: &Pod) -> Option<&Exit> {
    pod.diagnosis.as_ref()?.exit.as_ref().filter(|exit| exit.is_by_node())
}

/// When each Ready node booted, if that is known.
pub(super) struct BootTimes<'a>(BTreeMap<&'a str, Timestamp>);

impl<'a> BootTimes<'a> {
    pub(super) fn of(facts: &'a Facts) -> Self {
        let mut ended: BTreeMap<&str, Option<Timestamp>> = BTreeMap::new();
        for pod in facts.workload_pods.valid().chain(facts.daemon_pods.valid()) {
            if let Some((node, exit)) = pod.node_name.as_deref().zip(exit_by_node(pod)) {
                let latest = ended.entry(node).or_default();
                *latest = (*latest).max(exit.at);
            }
        }

        let booted = |node: &'a Node| {
            let name = node.metadata.name.as_str();
            let became_ready = node.condition("Ready").and_then(|ready| ready.last_transition);
            let at = became_ready.max(ended.get(name).copied().flatten())?;
            earlier_boot_seen(node).is_none_or(|seen| at > seen).then_some((name, at))
        };
        Self(facts.nodes.valid().filter(|node| node.is_ready()).filter_map(booted).collect())
    }

    pub(super) fn get(&self, node: &Node) -> Option<Timestamp> {
        self.0.get(node.metadata.name.as_str()).copied()
    }
}

/// A time at which the node still had another boot ID.
fn earlier_boot_seen(node: &Node) -> Option<Timestamp> {
    node.verified_boot().filter(|verified| verified.boot_id != node.boot_id).map(|verified| verified.at)
}

/// Whether the pod's status describes containers of an earlier boot. The kubelet updates it some time after it reports
/// the new boot ID.
pub(super) fn is_outdated(pod: &Pod, facts: &Facts) -> bool {
    let seen = pod.node_name.as_deref().and_then(|name| earlier_boot_seen(facts.nodes.named(name)?));
    seen.zip(pod.running_since)
        .is_some_and(|(seen, started)| started < seen && readiness_changed(pod).is_none_or(|changed| changed < seen))
}

/// Whether the pod is Ready in the current boot of its node.
pub(crate) fn is_ready_in_this_boot(pod: &Pod, facts: &Facts) -> bool {
    pod.is_ready() && !is_outdated(pod, facts)
}
