//! Determines whether the replacement of a pod can run on another node, or returns to the cordoned one.

use jiff::Timestamp;

use crate::facts::{Constraints, Facts, Item, Pod, Taints};

/// Whether no other node admits the pod's replacement, so that it stays Pending until the node is uncordoned.
///
/// Only lasting constraints count: node selectors, node affinity, taints and volumes. Unreadable data pins nothing.
pub fn is_pinned(pod: &Pod, node: &str, facts: &Facts) -> bool {
    uses_strict_local_volume(pod, facts) || has_no_other_node(pod, node, facts)
}

/// The same by the scheduler's own constraints, which do not include the location of a `strict-local` volume.
pub fn has_no_other_node(pod: &Pod, node: &str, facts: &Facts) -> bool {
    let Some(nodes) = facts.nodes.known() else { return false };
    let constraints = Constraints::for_pod(pod, facts);
    !nodes.iter().any(|item| match item {
        Item::Valid(other) => other.metadata.name != node && constraints.allow(other, Taints::Lasting),
        Item::Malformed(_) => true,
    })
}

/// Whether the pod may use a device or files of its node, which a second replica would not have.
pub(in crate::drain) fn may_use_host(pod: &Pod) -> bool {
    !pod.devices.is_empty()
        || pod.node_content.has_resource_claims
        || pod.violations.has_any_at_baseline(&["hostPath", "privileged"])
}

/// Whether the cluster is known to have exactly one node.
pub fn is_only_node(facts: &Facts) -> bool {
    facts.nodes.known().is_some_and(|nodes| nodes.len() == 1)
}

/// Longhorn attaches such a volume only on the node of its replica, but gives its PersistentVolume no node affinity.
fn uses_strict_local_volume(pod: &Pod, facts: &Facts) -> bool {
    pod.placement.claims.iter().any(|claim| {
        let claim = Some(format!("{}/{claim}", pod.metadata.namespace));
        facts.longhorn_volumes.valid().any(|volume| volume.is_strict_local() && volume.claim == claim)
    })
}

/// Why the replacement of a pod can start on the cordoned node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReturnCause {
    /// Its template sets `nodeName`, which bypasses the scheduler.
    NodeName,
    /// It tolerates the cordon, and no other node admits it.
    PinnedToleration,
    /// It tolerates the cordon, and the scheduler may prefer the emptied node.
    Toleration,
}

impl ReturnCause {
    pub(in crate::drain) fn for_pod(pod: &Pod, is_bound: bool, is_pinned: bool) -> Option<Self> {
        // Longhorn creates no instance manager on a cordoned node.
        let is_recreated = pod.controller.is_some() && !pod.is_controlled_by("InstanceManager");
        if is_bound {
            Some(Self::NodeName)
        } else if !is_recreated || !pod.placement.tolerates_cordon() {
            None
        } else if is_pinned {
            Some(Self::PinnedToleration)
        } else {
            Some(Self::Toleration)
        }
    }

    /// How to keep the replacement off the cordoned node.
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::NodeName => "replace nodeName in its template with a nodeSelector for kubernetes.io/hostname",
            Self::PinnedToleration | Self::Toleration => {
                "change its tolerations so that none matches node.kubernetes.io/unschedulable"
            }
        }
    }
}

impl std::fmt::Display for ReturnCause {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::NodeName => "returns to this node after its eviction, because its template sets nodeName",
            Self::PinnedToleration => "returns to this node after its eviction, because it tolerates the cordon",
            Self::Toleration => "tolerates the cordon and can be scheduled on this node again",
        })
    }
}

/// Whether the pod arrived on the node after the cutoff. A pod without a controller would be lost, so it never counts.
pub(in crate::drain) fn has_returned(pod: &Pod, cutoff: Option<Timestamp>) -> bool {
    let (Some(arrived), Some(cutoff)) = (pod.arrived(), cutoff) else { return false };
    pod.controller.is_some() && arrived > cutoff
}
