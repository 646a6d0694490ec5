//! Determines whether the replacement of a pod can run on another node.

use crate::facts::{Facts, Item, Node, PersistentVolume, Pod, Taint};

/// Whether no other node admits the pod's replacement, so that it stays Pending until the node is uncordoned.
///
/// Only lasting constraints count: node selectors, node affinity, taints and volumes. Unreadable data pins nothing.
pub fn is_pinned(pod: &Pod, node: &str, facts: &Facts) -> bool {
    if uses_strict_local_volume(pod, facts) {
        return true;
    }
    let Some(nodes) = facts.nodes.known() else { return false };
    let volumes: Vec<&PersistentVolume> = volumes_of(pod, facts).collect();
    !nodes.iter().any(|item| match item {
        Item::Good(other) => other.metadata.name != node && admits(other, pod, &volumes),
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
        || volumes_of(pod, facts).filter(|volume| !volume.exclusive).count() == pod.placement.claims.len()
}

/// Longhorn attaches such a volume only on the node of its replica, but gives its PersistentVolume no node affinity.
fn uses_strict_local_volume(pod: &Pod, facts: &Facts) -> bool {
    pod.placement.claims.iter().any(|claim| {
        let claim = Some(format!("{}/{claim}", pod.metadata.namespace));
        facts.longhorn_volumes.good().any(|volume| volume.is_strict_local() && volume.claim == claim)
    })
}

/// The volumes that are bound to the pod's claims.
pub(super) fn volumes_of<'a>(pod: &'a Pod, facts: &'a Facts) -> impl Iterator<Item = &'a PersistentVolume> {
    pod.placement.claims.iter().filter_map(|claim| {
        let is_claim = |(namespace, name): &(String, String)| *namespace == pod.metadata.namespace && name == claim;
        facts.persistent_volumes.good().find(|volume| volume.claim.as_ref().is_some_and(is_claim))
    })
}

fn admits(node: &Node, pod: &Pod, volumes: &[&PersistentVolume]) -> bool {
    let labels = &node.metadata.labels;
    let mut affinities = volumes.iter().map(|volume| &volume.nodes).chain([&pod.placement.node_terms]);
    let names = &pod.placement.pinned_to;
    let is_named = |name: &String| *name == node.metadata.name || labels.get("kubernetes.io/hostname") == Some(name);
    let is_selected = pod.demand.as_ref().is_none_or(|demand| {
        let is_tolerated = |taint: &Taint| demand.tolerated.iter().any(|key| key.is_empty() || *key == taint.key);
        demand.node_selector.iter().all(|(key, value)| labels.get(key) == Some(value))
            && node.taints.iter().filter(|taint| is_lasting(taint)).all(is_tolerated)
    });
    is_selected
        && (names.is_empty() || names.iter().any(is_named))
        && affinities.all(|terms| terms.is_empty() || terms.iter().any(|term| term.matches(labels)))
}

/// Taints under `node.kubernetes.io/` follow a cordon or a node condition, which other gates report.
fn is_lasting(taint: &Taint) -> bool {
    taint.effect != "PreferNoSchedule" && !taint.key.starts_with("node.kubernetes.io/")
}
