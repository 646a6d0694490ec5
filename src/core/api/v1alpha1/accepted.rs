//! The faults that maint no longer waits for.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::{Lenient, Reason, Time};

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
