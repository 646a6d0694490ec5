//! Determines who owns a node's cordon.

use crate::facts::Node;

/// Whether the run owns the cordon: the annotation names the Maintenance *and* maint's field manager owns
/// `spec.unschedulable`. A client that uncordons and cordons again takes over the field, which the annotation alone
/// does not show.
pub fn owns_cordon(node: &Node, maintenance_uid: &str) -> bool {
    node.is_cordoned_by_maint() && owns_node(node, maintenance_uid)
}

/// Whether the owner annotation names the Maintenance, regardless of who set the cordon.
pub fn owns_node(node: &Node, maintenance_uid: &str) -> bool {
    node.owner().is_some_and(|owner| owner.maintenance == maintenance_uid)
}
