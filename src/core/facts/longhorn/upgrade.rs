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
}

impl InstanceManagerUpgrade {
    /// Whether Longhorn has begun it.
    pub fn has_started(&self) -> bool {
        !matches!(self.state.as_str(), "" | "pending")
    }

    /// Whether it has completed or failed. A pending one may start at any time, and a retry is a new object.
    pub fn has_ended(&self) -> bool {
        matches!(self.state.as_str(), "completed" | "failed")
    }
}

impl Source for InstanceManagerUpgrade {
    const SPEC: SourceSpec = spec(SourceId::LonghornUpgrades, "InstanceManagerUpgrade", "instancemanagerupgrades");

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let state = root.object_or_empty("status")?.shared_str("state")?;
        let node = root.object("spec")?.shared_str("nodeID")?;
        Ok(Self { metadata: MinimalMetadata::decode(root)?, node, state })
    }
}
