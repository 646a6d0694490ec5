//! The faults that maint no longer waits for.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{EvidenceStatus, FindingStatus, MaintenanceStatus, WorkloadStatus};
use crate::api::{GateId, Lenient, NamedObject, Phase, Reason, Time};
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
    /// The Ready pods that a workload still has. Losing one is a new fault, but for the DaemonSet of an application
    /// only losing the last.
    #[serde(skip_serializing_if = "super::is_zero")]
    pub ready: i64,
    /// The node of a mount or a systemd unit.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub node: String,
}

impl FindingStatus {
    /// The workloads and DaemonSets for whose pods it blocks.
    pub(crate) fn failing_workloads(&self) -> impl Iterator<Item = &str> {
        let is_about_pods =
            matches!(self.reason.get(), Ok(Reason::WorkloadNotRecovered | Reason::DaemonSetPodNotReady));
        let evidence: &[EvidenceStatus] = if is_about_pods && self.blocks() { &self.evidence } else { &[] };
        let objects = evidence.iter().map(|evidence| &evidence.object).filter(|object| has_namespace(object));
        objects.filter(|object| !self.warned.contains(object)).map(String::as_str)
    }
}

fn has_namespace(object: &str) -> bool {
    NamedObject::parse(object).and_then(NamedObject::namespace).is_some()
}

impl MaintenanceStatus {
    /// The DaemonSets whose last working pod keeps a request from starting, now or in its latest window.
    pub fn last_daemon_pods(&self) -> BTreeSet<&str> {
        const REASON: Reason = Reason::DaemonSetLastPodOnTarget;
        let evidence =
            self.findings.iter().filter(|finding| finding.reason == REASON).flat_map(|finding| &finding.evidence);
        let waited = self.waited.iter().filter(|waited| waited.reason == REASON.as_str()).map(|waited| &waited.object);

        let objects = evidence.map(|evidence| &evidence.object).chain(waited).map(String::as_str);
        objects
            .filter(|object| self.phase == Phase::Pending && NamedObject::name_if("DaemonSet", object).is_some())
            .collect()
    }

    /// Tells the user which workloads an acceptance of the run would name now, if any.
    pub fn extent_of_acceptance(&self) -> Option<String> {
        let mut of_gate = self.findings.iter().filter(|finding| finding.gate == GateId::Workloads.as_str());
        let finding = of_gate.find(|finding| finding.failing_workloads().next().is_some())?;

        let objects = list(finding.evidence.iter().map(|evidence| &evidence.object), SHOWN);
        let mut extent = format!("no longer waits for {objects}");
        if finding.reason == Reason::DaemonSetPodNotReady {
            extent.push_str(
                ", also after the reboots of other nodes unless the cluster needs it or it would lose its last pod",
            );
        }
        Some(extent)
    }
}

impl MaintenanceStatus {
    /// Whether a user has accepted the failure of this workload.
    pub(crate) fn has_accepted(&self, workload: &str) -> bool {
        self.accepted_faults.iter().flat_map(|all| all.workloads()).any(|fault| fault.object == workload)
    }

    /// The workloads of the node that had no working pod before the run.
    pub(crate) fn broken_before(&self) -> impl Iterator<Item = &WorkloadStatus> {
        self.workloads.iter().filter(|workload| workload.ready == 0 && !self.has_accepted(&workload.to_string()))
    }
}
