//! Dates the last boot of a node.
//!
//! The API has no boot time. A node becomes Ready again only if the node controller saw it go down, and nobody does when
//! all nodes go off together. The containers that a boot has ended date it then.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::facts::{Exit, Facts, Node, Pod};

/// The exit of a container that was running when the pod's node went down.
pub(super) fn exit_by_node(pod: &Pod) -> Option<&Exit> {
    pod.diagnosis.as_ref()?.exit.as_ref().filter(|exit| exit.is_by_node())
}

/// When each Ready node booted by its own clock, if that is known.
pub(super) struct BootTimes<'a>(BTreeMap<&'a str, Timestamp>);

impl<'a> BootTimes<'a> {
    pub(super) fn from_facts(facts: &'a Facts) -> Self {
        let mut ended: BTreeMap<&str, Option<Timestamp>> = BTreeMap::new();
        for pod in facts.workload_pods.valid().chain(facts.daemon_pods.valid()) {
            if let Some(node) = pod.node_name.as_deref()
                && let Some(exit) = exit_by_node(pod)
            {
                let latest = ended.entry(node).or_default();
                *latest = (*latest).max(exit.at);
            }
        }

        let mut times = BTreeMap::new();
        for node in facts.nodes.valid().filter(|node| node.is_ready()) {
            let name = node.metadata.name.as_str();
            let became_ready = node.condition("Ready").and_then(|ready| ready.last_transition);
            if let Some(booted) = became_ready.max(ended.get(name).copied().flatten()) {
                times.insert(name, booted);
            }
        }
        Self(times)
    }

    /// `None` also if the time is that of an earlier boot, or of a clock that was behind.
    pub(super) fn get(&self, node: &Node) -> Option<Timestamp> {
        self.reported(node).filter(|at| earlier_boot_seen(node).is_none_or(|seen| *at > seen))
    }

    /// The latest time of a boot that the node has reported.
    pub(super) fn reported(&self, node: &Node) -> Option<Timestamp> {
        self.0.get(node.metadata.name.as_str()).copied()
    }
}

/// A time at which the node still had another boot ID.
pub(super) fn earlier_boot_seen(node: &Node) -> Option<Timestamp> {
    node.verified_boot().filter(|verified| verified.boot_id != node.boot_id).map(|verified| verified.at)
}
