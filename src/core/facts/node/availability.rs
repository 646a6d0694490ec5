//! Whether a node counts as unavailable.

use super::Node;
use crate::api::names::{FIELD_MANAGER, KURED_FIELD_MANAGER};

/// Taints of a node that is off or about to go down, even if it still appears Ready.
const SHUTDOWN_TAINTS: [&str; 4] = [
    "node.kubernetes.io/out-of-service",
    "node.cloudprovider.kubernetes.io/shutdown",
    "cloud.google.com/impending-node-termination",
    "karpenter.sh/rebooting",
];

impl Node {
    /// Whether the node counts against `max_unavailable`, unless it is ignored.
    pub fn is_unavailable(&self) -> bool {
        !self.is_ready() || self.is_cordoned() || self.departure().is_some()
    }

    /// Whether the label that excludes the node from load balancers has maint's value. Another value is another client's.
    pub fn has_own_exclusion_label(&self) -> bool {
        let (key, value) = crate::api::names::LABEL_EXCLUDED;
        self.metadata.labels.get(key).is_some_and(|found| found == value)
    }

    /// Whether maint's field manager owns `spec.unschedulable`. A client that uncordons and cordons again takes it over.
    pub fn is_cordoned_by_maint(&self) -> bool {
        self.unschedulable && self.unschedulable_manager.as_deref() == Some(FIELD_MANAGER)
    }

    /// Whether it has maint's cordon, but no run will remove that. A rollback leaves it so during a hold.
    pub fn has_kept_cordon(&self) -> bool {
        self.is_cordoned_by_maint() && self.owner().is_none()
    }

    /// Whether kured's field manager owns `spec.unschedulable`.
    pub fn is_cordoned_by_kured(&self) -> bool {
        self.unschedulable && self.unschedulable_manager.as_deref() == Some(KURED_FIELD_MANAGER)
    }

    /// The key of a taint by which a cluster autoscaler or an operator marks the node for deletion.
    pub fn deletion_taint(&self) -> Option<&str> {
        self.taints.iter().map(|taint| taint.key.as_str()).find(|key| marks_deletion(key))
    }

    /// How something else is taking the node away, with the field and value that show it.
    ///
    /// Cluster API cordons a node before it drains it. Its `outdated-revision` taint and the cluster autoscaler's
    /// `DeletionCandidate` taint only mark candidates and can stay indefinitely, so they do not count.
    pub fn departure(&self) -> Option<(&'static str, &'static str, String)> {
        if let Some(taint) = self.deletion_taint() {
            return Some(("about to be deleted", "spec.taints", taint.to_owned()));
        }
        if let Some(at) = self.metadata.deletion_timestamp {
            return Some(("being deleted", "metadata.deletionTimestamp", at.to_string()));
        }
        let taint = self.taints.iter().find(|taint| SHUTDOWN_TAINTS.contains(&taint.key.as_str()))?;
        Some(("shutting down", "spec.taints", taint.key.clone()))
    }
}

fn marks_deletion(taint_key: &str) -> bool {
    // Karpenter never cordons. Before 1.0, its taint was `karpenter.sh/disruption`.
    taint_key.starts_with("ToBeDeleted") || matches!(taint_key, "karpenter.sh/disrupted" | "karpenter.sh/disruption")
}
