//! The stored state of the images that a request pulls before its cordon.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::Time;

/// The pulls of a request.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PrePullStatus {
    /// The number of attempts so far.
    pub attempts: i64,
    /// When the first of the pulls that follow each other started. They have one time limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// The pulls that are in progress or have ended recently.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pulls: Vec<PullStatus>,
}

/// The pull of one image onto one node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PullStatus {
    /// The image.
    pub image: String,
    /// The node.
    pub node: String,
    /// Whether the pull policy is `Always`.
    pub always: bool,
    /// The attempt in progress, which names its pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempt: Option<i64>,
    /// When the last attempt ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Time>,
    /// Why it failed.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub error: String,
    /// Whether it pulled nothing, because its pod was refused. Without a `refusal`, the node had no room for a pod.
    #[serde(rename = "nodeWasFull", skip_serializing_if = "std::ops::Not::not")]
    pub was_refused: bool,
    /// Why the API server or the kubelet refused the pod.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub refusal: String,
    /// The number of failures in a row.
    #[schemars(extend("format" = "int64"))]
    pub failures: u32,
    /// The earliest time for the next attempt after a failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_at: Option<Time>,
}

/// How far a pull has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PullState {
    /// No attempt has started.
    Waiting,
    /// An attempt is in progress, and none has failed before it.
    Pulling,
    /// The node has the image.
    Pulled,
    /// Nothing was pulled, because the pod was refused.
    Refused,
    /// The last attempt has failed.
    Failed,
    /// An attempt is in progress after a failure, which counts until it has a result.
    Retrying,
}

impl PrePullStatus {
    /// The images whose pull has started and has no result.
    pub fn unfinished(&self) -> BTreeSet<&str> {
        self.pulls.iter().filter(|pull| pull.is_in_progress()).map(|pull| pull.image.as_str()).collect()
    }
}

impl PullStatus {
    /// What identifies the pull: the image, the node and the policy.
    pub fn key(&self) -> (&str, &str, bool) {
        (&self.image, &self.node, self.always)
    }

    /// What the stored fields mean together.
    pub const fn state(&self) -> PullState {
        match (self.attempt, self.error.is_empty()) {
            (Some(_), true) => PullState::Pulling,
            (Some(_), false) => PullState::Retrying,
            (None, false) => PullState::Failed,
            (None, true) if self.ended_at.is_none() => PullState::Waiting,
            (None, true) if self.was_refused => PullState::Refused,
            (None, true) => PullState::Pulled,
        }
    }

    /// Whether an attempt has started and has no result.
    pub const fn is_in_progress(&self) -> bool {
        matches!(self.state(), PullState::Pulling | PullState::Retrying)
    }

    /// Whether the last attempt that ended has failed.
    pub const fn has_failed(&self) -> bool {
        matches!(self.state(), PullState::Failed | PullState::Retrying)
    }
}
