//! What the start of a run has warned of.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A warning about what the run may cause.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Prediction {
    /// Its entry in `warnings`.
    pub message: String,
    /// The eviction itself makes it true. Otherwise the run checks for the harm, and reports what it finds.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub follows_from_eviction: bool,
}
