//! What a run left worse than it found it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A problem at the end of a run that did not exist at its start, or has become worse.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Regression {
    /// ID of the gate that found it.
    pub gate: String,
    /// The PascalCase reason.
    pub reason: String,
    /// The object, as `Kind namespace/name`.
    pub object: String,
    /// A human-readable description.
    pub message: String,
    /// What is needed to resolve it.
    pub needs: String,
}

impl Regression {
    /// The end of the stored message about a workload whose state is unknown.
    pub(crate) const UNREAD: &str = "may not have recovered: its pods or controllers cannot be read";

    /// Whether none of these workloads was seen to be down.
    pub(crate) fn are_unread(workloads: &[Self]) -> bool {
        workloads.iter().all(|workload| workload.message.ends_with(Self::UNREAD))
    }
}

impl std::fmt::Display for Regression {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}; needs {}", self.message, self.needs)
    }
}
