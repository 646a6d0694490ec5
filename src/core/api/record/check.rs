//! What a `MaintenanceReport` holds where it is about the cluster and not about a window.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{FindingRecord, MaintenanceReport};
use crate::api::{Time, names};

names! {
    /// `spec.kind` of a report.
    ReportKind, "kind of report", {
        /// One opening of a window.
        Window = "window",
        /// Whether the cluster is whole after something came back that no run of ours took down.
        PostCheck = "post-check",
        /// Pairs of the matrix that broke outside any run, until they are healed.
        Sweep = "sweep",
    }
}

/// A post-check, or what sweeps found.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CheckRecord {
    /// Why a post-check began, or began anew.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub cause: String,
    /// How often a post-check began: once more for whatever comes back before it is clear.
    pub round: i64,
    /// When a running post-check turns red, RFC 3339 UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline: Option<Time>,
    /// Every node is judged, and not only the control plane and the nodes of `boots`.
    pub all_nodes: bool,
    /// Workers joined and no more: it stops no run, and nobody is told if that went well.
    pub routine: bool,
    /// The boots that it proves once it is clear, as digests of node and boot ID: thousands have to fit.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub boots: Vec<String>,
    /// What the last look that changed anything found, worst first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<FindingRecord>,
    /// The faults that people have been told of: reasons, and pairs as `server -> node`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub told: Vec<String>,
}

/// A person's word that runs may start although a post-check is not clear.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Acceptance {
    /// Who.
    pub by: String,
    /// When, RFC 3339 UTC.
    pub at: Time,
    /// Why.
    pub reason: String,
    /// `status.check.round` as the person saw it. The word does not hold for a later one.
    pub round: i64,
}

impl MaintenanceReport {
    /// `status.check.round`; 0 before the first.
    #[must_use]
    pub fn round(&self) -> i64 {
        self.status.as_ref().and_then(|status| status.check.as_ref()).map_or(0, |check| check.round)
    }
}
