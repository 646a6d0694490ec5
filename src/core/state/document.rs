//! The JSON documents stored under the keys of `maint-state`.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Parses the last known good API servers, a JSON object that maps names to `host:port`.
/// Fails if the text is not such an object.
pub fn parse_api_servers(text: &str) -> Result<BTreeMap<String, String>, String> {
    serde_json::from_str(text).map_err(|error| error.to_string())
}

/// A full sweep of the matrix in which every path was reachable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HealthyMatrix {
    /// The time of the sweep.
    pub at: Timestamp,
    /// Number of API servers.
    pub servers: usize,
    /// Number of nodes.
    pub nodes: usize,
    /// The summary, such as `9/9`.
    pub line: String,
}

impl HealthyMatrix {
    /// Parses the stored JSON.
    /// Fails if the text is not a valid document.
    pub fn parse(text: &str) -> Result<Self, String> {
        serde_json::from_str(text).map_err(|error| error.to_string())
    }

    /// Whether the two are equal apart from the time.
    pub(super) fn has_same_result(&self, other: &Self) -> bool {
        (self.servers, self.nodes, &self.line) == (other.servers, other.nodes, &other.line)
    }
}

/// When a cluster-wide finding first appeared. Gate and reason are strings because another version may have written
/// them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SinceEntry {
    /// Gate id.
    pub gate: String,
    /// Reason.
    pub reason: String,
    /// `Kind namespace/name` of the evidence.
    pub object: String,
    /// When the finding was first observed.
    pub since: Timestamp,
}

impl SinceEntry {
    /// Parses the stored JSON list.
    /// Fails if the text is not a valid list of entries.
    pub fn parse_list(text: &str) -> Result<Vec<Self>, String> {
        serde_json::from_str(text).map_err(|error| error.to_string())
    }
}

/// Serializes a document. This cannot fail for the string maps and flat structs that are stored here.
pub(super) fn to_json(document: &impl Serialize) -> String {
    serde_json::to_string(document).unwrap_or_default()
}
