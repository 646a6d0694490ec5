//! Failures in the rest of the cluster during a run.

use crate::api::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

crate::api::names! {
    /// What failed.
    IncidentKind, "incident kind", {
        /// No API server responded to maint.
        ApiOutage = "APIOutage",
        /// No replica renewed the Lease: the API or maint itself was down.
        NoLeader = "NoLeader",
        /// Another node stopped being Ready, or the run's own did after its return.
        NodeNotReady = "NodeNotReady",
        /// Another API server was down or not ready when the target was verified.
        ApiServerNotReady = "APIServerNotReady",
    }
}

/// A failure during a run.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Incident {
    /// APIOutage, NoLeader, NodeNotReady or APIServerNotReady.
    pub kind: String,
    /// The node or API server that failed.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub node: String,
    /// When maint first observed it, RFC 3339 UTC.
    pub started_at: Time,
    /// When maint observed its end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Time>,
    /// The outage is not explained by the reboot of the run's node.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unexpected: bool,
}
