//! The faults that maint no longer waits for.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{FindingStatus, MaintenanceStatus};
use crate::api::{GateId, Lenient, Reason, Time};
use crate::text::list;

/// The most objects that a message names.
const SHOWN: usize = 10;

/// What was failing when a run or a post-check was accepted.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AcceptedFaults {
    /// The name of the run, or the name and the round of the post-check.
    pub source: String,
    /// The user. Empty if maint has found that no reboot caused the faults.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub by: String,
    /// When the leader recorded this, RFC 3339 UTC.
    pub at: Time,
    /// The boot IDs that were accepted without verification, by node.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub boots: BTreeMap<String, String>,
    /// The faults. The list can be truncated.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<AcceptedFault>,
}

/// One failing object.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AcceptedFault {
    /// The PascalCase reason.
    pub reason: Lenient<Reason>,
    /// The object, as `Kind namespace/name` or `Kind name`.
    pub object: String,
    /// The Ready pods that a workload still has. Losing one is a new fault, except for the DaemonSet of an application.
    #[serde(skip_serializing_if = "super::is_zero")]
    pub ready: i64,
    /// The node of a mount or a systemd unit.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub node: String,
}

impl MaintenanceStatus {
    /// Tells the user which workloads an acceptance of the run would name now, if any.
    pub fn extent_of_acceptance(&self) -> Option<String> {
        let is_lasting = |finding: &&FindingStatus| {
            let reasons = [Reason::WorkloadNotRecovered, Reason::DaemonSetPodNotReady];
            finding.gate == GateId::Workloads.as_str() && reasons.iter().any(|reason| finding.reason == *reason)
        };
        let finding = self.findings.iter().filter(is_lasting).find(|finding| finding.blocks())?;

        let objects = list(finding.evidence.iter().map(|evidence| &evidence.object), SHOWN);
        let mut extent = format!("no longer waits for {objects}");
        if finding.reason == Reason::DaemonSetPodNotReady {
            extent.push_str(", also after the reboots of other nodes unless the cluster needs it");
        }
        Some(extent)
    }
}
