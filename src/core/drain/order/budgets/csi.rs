//! The budgets of Longhorn's CSI sidecars. Longhorn deletes them once all its volumes are detached
//! (`kubernetes_pdb_controller.go` in longhorn-manager).

use std::collections::{BTreeMap, BTreeSet};

use crate::api::Fix;
use crate::command;
use crate::drain::model::view::{DrainView, PodEntry};
use crate::facts::longhorn::{AttachState, Volume};
use crate::facts::{Facts, Item, PodDisruptionBudget};

/// The remedy for a sidecar with one replica, where Longhorn is defined.
pub(super) const TWO_REPLICAS: &str =
    "set csi.attacherReplicaCount and csi.provisionerReplicaCount to at least 2 in Longhorn's chart";

/// Whether the budget looks like one of these. They have neither an owner nor labels.
pub(in crate::drain) fn is_of_sidecar(budget: &PodDisruptionBudget) -> bool {
    ["csi-attacher", "csi-provisioner"].contains(&budget.metadata.name.as_str())
}

/// Whether the drain detaches the last volumes. Gate `longhorn-system` finds those that stay attached to the target.
pub(super) fn ends_with_drain(view: &DrainView<'_>, budget: &PodDisruptionBudget) -> bool {
    let Some(volumes) = view.facts.longhorn_volumes.known().filter(|all| !all.is_empty()) else { return false };
    is_of_sidecar(budget)
        && volumes.iter().all(|item| match item {
            Item::Valid(volume) => {
                volume.metadata.namespace == budget.metadata.namespace
                    && used_on(volume).is_none_or(|node| node == view.node)
            }
            Item::Malformed(_) => false,
        })
}

/// The node of a volume that is not detached.
fn used_on(volume: &Volume) -> Option<&str> {
    (volume.state != AttachState::Detached).then_some(volume.current_node.as_str())
}

/// A few volumes, as `namespace/name`, that show for any node whether its drain detaches the last volumes.
pub(crate) fn volumes_that_decide_sidecar_budgets(facts: &Facts) -> BTreeSet<String> {
    // One of them may be "detached", and one the drained node. The third is then another node.
    const LOCATIONS: usize = 3;

    let mut by_namespace: BTreeMap<&str, BTreeSet<Option<&str>>> = BTreeMap::new();
    let mut found = BTreeSet::new();
    for volume in facts.longhorn_volumes.valid() {
        let locations = by_namespace.entry(volume.metadata.namespace.as_str()).or_default();
        if locations.len() < LOCATIONS && locations.insert(used_on(volume)) {
            found.insert(volume.metadata.full_name());
        }
    }
    found
}

/// The fix for a sidecar whose only pod could run on another node. A change of the budget would not last, because
/// Longhorn creates it again after all volumes were detached.
pub(super) fn second_replica(
    view: &DrainView<'_>,
    budget: &PodDisruptionBudget,
    entries: &[&PodEntry<'_>],
) -> Option<Fix> {
    let is_longhorn = is_of_sidecar(budget) && budget.metadata.namespace == view.settings.longhorn.namespace;
    let needs_one_pod = budget.min_available.as_deref() == Some("1");
    if !is_longhorn || !needs_one_pod || entries.iter().any(|entry| entry.pinned) {
        return None;
    }

    // Longhorn names the budget after the Deployment.
    let (namespace, name) = (crate::text::quoted(&budget.metadata.namespace), &budget.metadata.name);
    Some(Fix {
        purpose: "to add a second replica, so that Longhorn's budget allows an eviction",
        command: command!("kubectl -n {namespace} scale deployment/{name} --replicas=2"),
        at_source: Some(format!("longhorn-driver-deployer can undo that when it restarts, so also {TWO_REPLICAS}")),
    })
}
