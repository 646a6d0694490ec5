//! Live upgrades of the instance managers of data engine v2 (Longhorn 1.13).

use super::{Fields, Malformed, MinimalMetadata, SharedString, Source, SourceSpec, spec};
use crate::api::SourceId;

/// The upgrade of one node's instance manager. Its engines move away, and its replicas are detached meanwhile.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstanceManagerUpgrade {
    /// Name.
    pub metadata: MinimalMetadata,
    /// `spec.nodeID`
    pub node: SharedString,
    /// `status.state`, or empty before the first reconciliation.
    pub state: SharedString,
    /// What the state and `status.startedAt` mean for the volumes.
    pub progress: UpgradeProgress,
}

/// How far an upgrade has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UpgradeProgress {
    /// It has changed nothing yet, and waits for its preconditions.
    Waiting,
    /// It is in progress, or in a state that maint does not know.
    Active,
    /// It has completed or failed. A retry is a new object.
    Ended,
}

impl Source for InstanceManagerUpgrade {
    const SPEC: SourceSpec = spec(SourceId::LonghornUpgrades, "InstanceManagerUpgrade", "instancemanagerupgrades");

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let status = root.object_or_empty("status")?;
        let (state, has_started) = (status.shared_str("state")?, !status.shared_str("startedAt")?.is_empty());
        let progress = match state.as_str() {
            "completed" | "failed" => UpgradeProgress::Ended,
            "pending" if !has_started => UpgradeProgress::Waiting,
            _ => UpgradeProgress::Active,
        };
        let node = root.object("spec")?.shared_str("nodeID")?;
        Ok(Self { metadata: MinimalMetadata::of(root)?, node, state, progress })
    }
}
