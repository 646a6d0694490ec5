//! The stored details of a failed action.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::text::excerpt;

/// Details of a failed action, saved before its pod is deleted.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ActionFailure {
    /// `namespace/name` of the pod; empty for an external command.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub pod: String,
    /// The exit code; absent if the command never started or none was reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i64>,
    /// The kubelet's reason, such as Error or ImagePullBackOff; Rejected if the API server did not create the pod.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// The end of the pod's output, or the message of the kubelet or the API server.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub output: String,
}

impl fmt::Display for ActionFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.exit_code, self.reason.as_str()) {
            (None, "") => f.write_str("no exit code")?,
            (None, reason) => f.write_str(reason)?,
            (Some(code), "" | "Error") => write!(f, "exit code {code}")?,
            (Some(code), reason) => write!(f, "{reason}, exit code {code}")?,
        }
        match excerpt(&self.output).as_str() {
            "" => Ok(()),
            output => write!(f, " ({output})"),
        }
    }
}
