//! The approval of a request in mode `approve`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Maintenance, OperatorCommand, WindowSpan};
use crate::api::Phase;

/// Whether a request is approved, and for what.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ApprovalStatus {
    /// Whether `spec.approved` is valid for `window` and the node's current boot.
    pub valid: bool,
    /// The window in which the request can start next. Unset if none is scheduled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window: Option<WindowSpan>,
    /// The last `spec.approved` that was handled. Each is valid at most once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub handled: Option<OperatorCommand>,
    /// The ID of the window occurrence that this approval is for. Empty if it is for none.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub approved_for: String,
    /// The boot ID that this approval is for.
    #[serde(rename = "bootID", skip_serializing_if = "String::is_empty")]
    pub boot_id: String,
    /// The ID of the last window occurrence for which maint notified that it needs an approval.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub notified_for: String,
}

impl Maintenance {
    /// What the leader has recorded about the approval. `None` unless the request needs one.
    pub fn approval(&self) -> Option<&ApprovalStatus> {
        self.status.as_ref()?.approval.as_ref()
    }

    /// Whether the leader has found that this request does not start without a new approval.
    pub fn awaits_approval(&self) -> bool {
        self.phase() == Phase::Pending && self.approval().is_some_and(|approval| !approval.valid)
    }
}
