//! Whose cordon is it?

use crate::api::{Document, VerifiedBoot, names};
use crate::facts::Node;

/// The cordon is ours: the annotation names the record *and* our field manager owns `spec.unschedulable`. Somebody
/// who uncordons and cordons again takes the field over; the annotation alone would not show it.
pub(super) fn owns_cordon(node: &Node, maintenance_uid: &str) -> bool {
    node.unschedulable
        && node.owner().is_some_and(|owner| owner.maintenance == maintenance_uid)
        && node.unschedulable_manager.as_deref() == Some(names::FIELD_MANAGER)
}

/// The annotation names the record, whoever set the cordon.
pub(super) fn owns_node(node: &Node, maintenance_uid: &str) -> bool {
    node.owner().is_some_and(|owner| owner.maintenance == maintenance_uid)
}

/// The present boot was found good.
pub(crate) fn is_verified(node: &Node) -> bool {
    node.metadata
        .annotations
        .get(names::ANNOTATION_PROVEN)
        .and_then(|text| VerifiedBoot::parse(text).ok())
        .is_some_and(|proven| proven.boot_id == node.boot_id)
}
