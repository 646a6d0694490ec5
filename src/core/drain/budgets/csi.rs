//! The budgets of Longhorn's CSI sidecars. Longhorn deletes them once all its volumes are detached
//! (`kubernetes_pdb_controller.go` in longhorn-manager).

use crate::drain::view::DrainView;
use crate::facts::longhorn::AttachState;
use crate::facts::{Item, PodDisruptionBudget};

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
                    && (volume.current_node == view.node || volume.state == AttachState::Detached)
            }
            Item::Malformed(_) => false,
        })
}
