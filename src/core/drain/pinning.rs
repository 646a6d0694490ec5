//! Determines whether the replacement of a pod can run on another node.

use crate::facts::{Constraints, Facts, Item, Pod, Taints};

/// Whether no other node admits the pod's replacement, so that it stays Pending until the node is uncordoned.
///
/// Only lasting constraints count: node selectors, node affinity, taints and volumes. Unreadable data pins nothing.
pub fn is_pinned(pod: &Pod, node: &str, facts: &Facts) -> bool {
    if uses_strict_local_volume(pod, facts) {
        return true;
    }
    let Some(nodes) = facts.nodes.known() else { return false };
    let constraints = Constraints::of(pod, facts);
    !nodes.iter().any(|item| match item {
        Item::Good(other) => other.metadata.name != node && constraints.allow(other, Taints::Lasting),
        Item::Malformed(_) => true,
    })
}

/// Whether the cluster is known to have exactly one node.
pub fn is_only_node(facts: &Facts) -> bool {
    facts.nodes.known().is_some_and(|nodes| nodes.len() == 1)
}

/// Whether a second replica of the pod could serve from another node. The pods of a ReplicaSet share their claims, so
/// each claim must be known to allow that.
pub(super) fn can_share_volumes(pod: &Pod, facts: &Facts) -> bool {
    !pod.is_controlled_by("ReplicaSet")
        || facts.volumes_of(pod).filter(|volume| !volume.exclusive).count() == pod.placement.claims.len()
}

/// Longhorn attaches such a volume only on the node of its replica, but gives its PersistentVolume no node affinity.
fn uses_strict_local_volume(pod: &Pod, facts: &Facts) -> bool {
    pod.placement.claims.iter().any(|claim| {
        let claim = Some(format!("{}/{claim}", pod.metadata.namespace));
        facts.longhorn_volumes.good().any(|volume| volume.is_strict_local() && volume.claim == claim)
    })
}
