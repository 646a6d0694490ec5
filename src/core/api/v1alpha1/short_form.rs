//! What a chat shows of a notification that needs the user.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Remedy;

/// An alert that fits a phone. Its wording can change between releases.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ShortForm {
    /// The failing object and its state, such as `worker2 is down`.
    pub subject: String,
    /// Clauses that continue the subject. The first line has as many as fit.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub clauses: Vec<String>,
    /// The cause, and what else is wrong.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<String>,
    /// The commands to paste.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<Remedy>,
    /// Keys of the failing nodes, volumes and workloads that it reports. One that no open alert has is news.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<String>,
}
