//! The stored state of the workloads that a run does not move.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{DowntimeStatus, MaintenanceStatus};

/// The failing workloads that had no pod on the node, as `namespace/name`. They hold no run.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct OtherWorkloads {
    /// Those that lacked working pods at the cordon.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failing_before: Vec<String>,
    /// Those that worked at the cordon, and not at the end of the run. The list can be truncated.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub newly_failing: Vec<String>,
}

impl MaintenanceStatus {
    /// See [`OtherWorkloads::newly_failing`].
    pub fn newly_failing(&self) -> &[String] {
        self.other_workloads.as_ref().map_or(&[], |others| &others.newly_failing)
    }

    /// The downtime for a message. It covers only the node's workloads, so it must not say that none was down while
    /// another one is failing.
    pub fn reported_downtime(&self) -> Option<&DowntimeStatus> {
        self.downtime
            .as_ref()
            .filter(|downtime| self.newly_failing().is_empty() || downtime.affected().next().is_some())
    }
}
