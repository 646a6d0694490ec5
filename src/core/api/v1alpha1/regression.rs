//! What a run left worse than it found it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{MaintenanceStatus, OperatorCommand, Software, WorkloadStatus};
use crate::api::Reason;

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
    /// Whether the object could not be read, so that it may have no problem.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unknown: bool,
    /// For a workload that is down, a digest of its counts and of what stops its pod. `message` is renewed with it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub state: String,
    /// For a workload that has failed after the run, the software of its node. Only the nodes that lack it wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub software: Option<Software>,
    /// The name of that node.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub node: String,
    /// The command that resolves it, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remedy: Option<Remedy>,
}

/// A command for the user.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Remedy {
    /// What it does, and when to run it.
    pub advice: String,
    /// A line for a shell.
    pub command: String,
}

impl MaintenanceStatus {
    /// The user who has accepted what the finished run does not wait for. `resume` is that of the run's spec. The leader has
    /// no reason to look at a finished run, so the command counts before it is answered.
    pub fn result_acceptor(&self, resume: Option<&OperatorCommand>) -> Option<String> {
        let command = resume.filter(|command| command.accept && !command.is_handled(self.heard_resume.as_ref()));
        match command {
            Some(command) if self.phase.effective().is_terminal() => Some(command.author().to_string()),
            _ => self.result_accepted_by.clone(),
        }
    }

    /// The regressions without the moves that a user has accepted. Nothing is left to repair after those.
    pub fn open_regressions(&self, resume: Option<&OperatorCommand>) -> impl Iterator<Item = &Regression> + use<'_> {
        let is_accepted = self.result_acceptor(resume).is_some();
        self.regressions.iter().filter(move |entry| !(is_accepted && entry.is_lost_address()))
    }

    /// The entries of `unrecovered` for the workloads that are away from their data.
    pub fn away_from_data(&self) -> impl Iterator<Item = &Regression> {
        self.unrecovered.iter().filter(|entry| entry.is_away_from_data())
    }

    /// The workloads whose failure the run reports.
    pub(crate) fn watched(&self) -> impl Iterator<Item = &WorkloadStatus> {
        self.workloads.iter().chain(&self.daemon_sets)
    }

    /// Whether a workload keeps other runs waiting, or has been seen failing and may soon do so.
    pub fn has_failing_workloads(&self) -> bool {
        !self.unrecovered.is_empty() || self.watched().any(|workload| workload.down_since.is_some())
    }

    /// The other entries of `unrecovered`.
    pub fn left_down(&self) -> Vec<Regression> {
        self.unrecovered.iter().filter(|entry| !entry.is_away_from_data()).cloned().collect()
    }
}

impl Regression {
    /// Whether the workload served at the address of the node, and has moved.
    pub fn is_lost_address(&self) -> bool {
        self.reason == Reason::PodAddressChanges.as_str()
    }

    /// Whether it is about a workload that is away from its data.
    pub fn is_away_from_data(&self) -> bool {
        self.reason == Reason::PodAwayFromData.as_str()
    }

    /// Whether none of these workloads was seen to be down.
    pub(crate) fn are_unread(workloads: &[Self]) -> bool {
        workloads.iter().all(|workload| workload.unknown)
    }
}

impl std::fmt::Display for Regression {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}; needs {}", self.message, self.needs)
    }
}
