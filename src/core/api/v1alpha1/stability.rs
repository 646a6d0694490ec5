//! The wait of a request after Longhorn has blocked it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::Time;

/// A block by Longhorn, after which its gates must keep passing for a time before the run starts.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct StorageWait {
    /// A time at which Longhorn blocked the request. A run that settles later ends the wait.
    pub blocked_at: Time,
    /// Since when Longhorn's gates have passed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clear_since: Option<Time>,
}
