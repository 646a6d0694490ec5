//! A check that a run had to go without.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A check that is enabled, but could not be made. The run continued without it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SkippedCheck {
    /// The ID of the gate, or another check such as `canary` or `pre-pull`.
    pub check: String,
    /// What was not checked, and why.
    pub message: String,
}

impl SkippedCheck {
    /// The names of these checks, each once.
    pub fn names(checks: &[Self]) -> String {
        let names: std::collections::BTreeSet<&str> = checks.iter().map(|skipped| skipped.check.as_str()).collect();
        Vec::from_iter(names).join(", ")
    }
}
