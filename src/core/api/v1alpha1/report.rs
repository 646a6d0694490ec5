//! The `MaintenanceReport` resource.

use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Acceptance, CheckStatus, DnsStatus, DowntimeStatus, OutboxEntry};
use crate::api::{Lenient, Phase, Time};

/// The subject of a report.
#[derive(CustomResource, Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "maint.dev",
    version = "v1alpha1",
    kind = "MaintenanceReport",
    plural = "maintenancereports",
    status = "MaintenanceReportStatus",
    printcolumn = r#"{"name":"Kind","type":"string","jsonPath":".spec.kind"}"#,
    printcolumn = r#"{"name":"Verdict","type":"string","jsonPath":".status.verdict"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#,
    derive = "PartialEq",
    derive = "Default",
    crates(
        kube_core = "::kube_core",
        k8s_openapi = "::k8s_openapi",
        schemars = "::schemars",
        serde = "::serde",
        serde_json = "::serde_json"
    )
)]
#[serde(rename_all = "camelCase")]
pub struct MaintenanceReportSpec {
    /// `window`, `post-check`, `sweep`, `halt`, `dns`, `breaker`, `forecast`, `shutdown` or `overdue`.
    pub kind: String,
    /// The window occurrence that the report covers. Set for kind `window`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<WindowSpan>,
    /// Set by a user to allow runs although this post-check is not clear.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted: Option<Acceptance>,
}

/// One occurrence of a window.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WindowSpan {
    /// ID of the window occurrence: the window's name and the day it opened, such as `nightly-2026-11-30`.
    #[serde(rename = "opening")]
    pub occurrence: String,
    /// When the window opened, RFC 3339 UTC.
    pub starts_at: Time,
    /// When the window closed.
    pub ends_at: Time,
}

/// The content of a report. Only the leader writes it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(remote = "Self", rename_all = "camelCase", default)]
#[schemars(!remote)]
pub struct MaintenanceReportStatus {
    /// For kind `window`, the result of the window. For other kinds, `blocked` or `unknown` until it becomes `clear`.
    /// Empty while the report is being created.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub verdict: String,
    /// A one-line summary of the verdict.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// Term of the leader that wrote this status.
    pub term: i64,
    /// When the report was created, RFC 3339 UTC.
    #[serde(skip_serializing_if = "Time::is_empty")]
    pub made_at: Time,
    /// The mode in effect when the report was created.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub mode: String,
    /// The runs in the window, in start order. The list can be truncated.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub runs: Vec<ReportedRun>,
    /// How long workloads had no Ready pod, summed over the runs. Absent if no run measured it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub downtime: Option<DowntimeStatus>,
    /// What is less redundant after the runs, with the remedy: databases with several instances on one node.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// Nodes whose requested maintenance did not start, longest waiting first. The list can be truncated.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skipped: Vec<SkippedNode>,
    /// The number of nodes still waiting, including those omitted from `skipped`.
    pub backlog: i64,
    /// When the next window opens, RFC 3339 UTC.
    #[serde(skip_serializing_if = "Time::is_empty")]
    pub next_window_at: Time,
    /// The state of a post-check or sweep.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<CheckStatus>,
    /// Queued notifications.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub outbox: Vec<OutboxEntry>,
}

/// A run in a window.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportedRun {
    /// Name of the Maintenance.
    #[serde(rename = "record")]
    pub maintenance: String,
    /// Name of the node.
    pub node: String,
    /// Who or what requested the reboot and why. Not set for kured's requests and manual runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// The phase of the run when the report was created.
    pub phase: Lenient<Phase>,
    /// Why the run ended or is waiting.
    pub outcome: String,
    /// A human-readable summary.
    pub message: String,
    /// Seconds from the cordon to the end of the run, or to the time of the report.
    pub seconds: i64,
    /// The run was held earlier and has continued since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_held: bool,
    /// DNS availability during the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dns: Option<DnsStatus>,
}

/// A node whose requested maintenance did not start.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SkippedNode {
    /// Name of the Maintenance.
    #[serde(rename = "record")]
    pub maintenance: String,
    /// Name of the node.
    pub node: String,
    /// Who or what requested the reboot and why. Not set for kured's requests and manual runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// When the maintenance was requested, RFC 3339 UTC.
    #[serde(rename = "askedAt")]
    pub requested_at: Time,
    /// Gate of the finding that kept the run from starting. Empty if the node was not evaluated or waited for its turn.
    pub gate: String,
    /// Reason of that finding.
    pub reason: String,
    /// Message of that finding, or what the node was waiting for.
    pub message: String,
    /// When gates started blocking the node. Empty if none does.
    #[serde(default, skip_serializing_if = "Time::is_empty")]
    pub blocked_since: Time,
    /// The run would have started if the mode had not been `observe`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub would_have_started: bool,
    /// The cause does not resolve by itself, or the node is overdue.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_action: bool,
}

/// What kept an unattended request from starting in a window.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct WaitStatus {
    /// ID of the window occurrence.
    #[serde(rename = "opening")]
    pub occurrence: String,
    /// When the window closes, RFC 3339 UTC.
    pub ends_at: Time,
    /// Gate of the main blocking finding. Empty if no gate blocked.
    pub gate: String,
    /// Reason of that finding.
    pub reason: String,
    /// The object of its first evidence.
    pub object: String,
    /// Its message, or what else the request waited for.
    pub message: String,
    /// The cause does not resolve by itself.
    pub needs_action: bool,
}
