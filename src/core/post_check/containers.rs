//! Tells the pods whose status is from an earlier boot. The kubelet updates it some time after it reports the new boot ID.
//!
//! The service and `maint shutdown` record which containers ran in which boot, so no clock is needed. A node's clock can be
//! wrong at its boot.

use std::collections::BTreeMap;

use super::boot::earlier_boot_seen;
use crate::api::Containers;
use crate::config::Settings;
use crate::facts::working::readiness_changed;
use crate::facts::{Facts, Node, Pod};

/// The containers that run now, for a record. `None` if the pods were not read, as in a large cluster.
pub(crate) fn running(facts: &Facts) -> Option<Containers> {
    facts.workload_pods.known()?;
    let mut pods: Vec<&Pod> =
        facts.workload_pods.valid().filter(|pod| !pod.is_finished() && !pod.is_controlled_by("Job")).collect();

    // A full record has the services of the nodes.
    pods.sort_by_key(|pod| !pod.is_controlled_by("DaemonSet") && !pod.is_controlled_by("InstanceManager"));
    Some(Containers::new(pods.into_iter().filter_map(identity)))
}

/// It changes with each start of a container. The time is only compared for equality; it helps where a node has lost its
/// restart counts.
fn identity(pod: &Pod) -> Option<String> {
    Some(format!("{} {} {}", pod.metadata.uid, pod.restarts, pod.running_since?))
}

/// Judges the statuses of pods.
pub(crate) struct PodStatuses<'a> {
    facts: &'a Facts,
    /// Each record has the boot IDs of the nodes, and the containers that ran then.
    records: Vec<(BTreeMap<String, String>, Containers)>,
}

impl<'a> PodStatuses<'a> {
    pub(crate) fn from_facts(facts: &'a Facts, settings: &Settings) -> Self {
        let of_service = facts.working_record(settings).and_then(|one| Some((one.boots, one.containers?)));
        let of_shutdown = facts.unverified_shutdown(settings).and_then(|one| Some((one.boots, one.containers?)));
        Self { facts, records: of_service.into_iter().chain(of_shutdown).collect() }
    }

    /// Whether the pod's status describes containers of an earlier boot.
    pub(super) fn is_outdated(&self, pod: &Pod) -> bool {
        let Some(node) = pod.node_name.as_deref().and_then(|name| self.facts.nodes.named(name)) else { return false };
        if !self.knows(node) {
            return seems_outdated(pod, node);
        }

        let mut earlier = self.records.iter().filter(|(boots, _)| has_earlier_boot(boots, node));
        earlier.any(|(_, containers)| identity(pod).is_some_and(|identity| containers.contains(&identity)))
    }

    fn knows(&self, node: &Node) -> bool {
        self.records.iter().any(|(boots, _)| boots.contains_key(&node.metadata.name))
    }

    /// Whether the pod is Ready in the current boot of its node.
    pub(crate) fn is_ready(&self, pod: &Pod) -> bool {
        pod.is_ready() && !self.is_outdated(pod)
    }

    /// Why a Ready pod does not count, if it does not.
    pub(super) fn doubt_about(&self, pod: &Pod) -> Option<String> {
        let node = pod.node_name.as_deref().and_then(|name| self.facts.nodes.named(name))?;
        let clock = if self.knows(node) { "" } else { ", or the clock of its node was behind when it started" };
        if !pod.is_ready() || !self.is_outdated(pod) {
            return None;
        }
        Some(format!("pod {}: its status is from an earlier boot{clock}", pod.metadata.name))
    }
}

/// Whether the boot IDs of a record have another boot of the node than its current one.
fn has_earlier_boot(boots: &BTreeMap<String, String>, node: &Node) -> bool {
    boots.get(&node.metadata.name).is_some_and(|boot| *boot != node.boot_id && !node.boot_id.is_empty())
}

/// The estimate without a record, which compares the node's clock with that of the last verification.
fn seems_outdated(pod: &Pod, node: &Node) -> bool {
    let (Some(seen), Some(started)) = (earlier_boot_seen(node), pod.running_since) else { return false };
    started < seen && readiness_changed(pod).is_none_or(|changed| changed < seen)
}
