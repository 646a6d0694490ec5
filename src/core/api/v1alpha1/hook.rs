//! The stored progress of a run's hooks. It names them; only the service's configuration says what they do.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::{Lenient, Outcome, Phase, Time, names};

names! {
    /// One of the two steps of a hook.
    HookStage, "hook step", {
        /// Before the drain.
        Pre = "pre",
        /// After verification or a rollback.
        Post = "post",
    }
}

names! {
    /// The progress of one step of a hook.
    HookState, "hook state", {
        /// The next attempt has not started.
        Waiting = "Waiting",
        /// An attempt has started.
        Running = "Running",
        /// The attempt has failed, and its Job may still have a pod.
        Stopping = "Stopping",
        /// An attempt has succeeded.
        Passed = "Passed",
        /// No further attempt follows unless a user resumes the run.
        Failed = "Failed",
        /// A user accepted the failure.
        Accepted = "Accepted",
    }
}

/// A hook that applies to the run.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HookStatus {
    /// The name of the hook in the service's configuration.
    pub name: String,
    /// The run has reached this hook, so its post step must run.
    pub started: bool,
    /// The step before the drain, if the hook has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pre: Option<HookStepStatus>,
    /// The step after verification or a rollback, if the hook has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub post: Option<HookStepStatus>,
}

/// The progress of one step of a hook.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HookStepStatus {
    /// `Waiting`, `Running`, `Stopping`, `Passed`, `Failed` or `Accepted`.
    pub state: Lenient<HookState>,
    /// The number of the latest attempt, starting at 1. It is written before the attempt starts.
    pub attempt: i64,
    /// The failed attempts since the start or the last `resume`.
    pub failures: i64,
    /// The Job of the latest attempt, in namespace `maint-hooks`. Empty for an HTTP call.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub job: String,
    /// maint has observed that Job, and does not create it again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub job_seen: bool,
    /// When the attempt times out, or by when its Job must have stopped.
    #[serde(skip_serializing_if = "Time::is_empty")]
    pub deadline: Time,
    /// The earliest time of the next attempt, or at which a missing Job counts as stopped.
    #[serde(skip_serializing_if = "Time::is_empty")]
    pub not_before: Time,
    /// Why the latest attempt failed.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub message: String,
}

/// Where a run continues that is held because of a post-hook.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HeldFrom {
    /// The phase that ran the hook.
    pub phase: Lenient<Phase>,
    /// The outcome in that phase.
    pub outcome: Lenient<Outcome>,
}

impl HookStatus {
    /// One of the steps, if the hook has it.
    pub const fn step(&self, stage: HookStage) -> Option<&HookStepStatus> {
        match stage {
            HookStage::Pre => self.pre.as_ref(),
            HookStage::Post => self.post.as_ref(),
        }
    }

    /// The steps that the hook has.
    pub fn steps(&self) -> impl Iterator<Item = (HookStage, &HookStepStatus)> {
        HookStage::ALL.iter().filter_map(|stage| Some((*stage, self.step(*stage)?)))
    }
}

impl HookStepStatus {
    /// The state. One that this version does not know counts as failed.
    pub fn state(&self) -> HookState {
        self.state.get().unwrap_or(HookState::Failed)
    }

    /// Whether an attempt may be in progress.
    pub fn is_active(&self) -> bool {
        matches!(self.state(), HookState::Running | HookState::Stopping)
    }
}
