//! The custom resources `Maintenance` and `MaintenanceReport` (`maint.dev/v1alpha1`).
//!
//! The types are flat structs with string fields, because internally tagged enums break schema generation. Strings that
//! represent an `api` enum are parsed where they are used, and an unknown value is never treated as a known one.

mod accepted;
mod action;
mod approval;
mod canary;
mod cause;
mod check;
mod command;
mod course;
mod dns;
mod downtime;
mod drain;
mod explanation;
mod hook;
mod host;
mod incident;
mod kured;
mod message;
mod other_workloads;
mod outbox;
mod pre_pull;
mod regression;
mod report;
mod roll;
mod short_form;
mod skipped_check;
mod software;
mod workload;

use std::collections::BTreeMap;

use crate::api::{Action, Lenient, Outcome, Phase, Strategy, Time, Trigger};
use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use accepted::{AcceptedFault, AcceptedFaults};
pub use action::ActionFailure;
pub use approval::ApprovalStatus;
pub use canary::{CanaryResult, CanaryStatus, QueryCounts};
pub use cause::RequestCause;
pub(crate) use cause::{describe_request, describe_requester};
pub use check::{Acceptance, CheckStatus, ReportKind};
pub use command::{OperatorCommand, Override};
pub use dns::{DnsEvent, DnsStatus};
pub use downtime::{DowntimeStatus, WorkloadDowntime};
pub use drain::{
    DrainStatus, ErasedVolumes, EvictedJobPod, KernelWait, PinnedWait, PodWait, RaisedTolerations, RemainingPod,
    SurgeStatus, TolerationSeconds,
};
pub use explanation::Explanation;
pub use hook::{HeldFrom, HookStage, HookState, HookStatus, HookStepStatus};
pub use host::{HostDirectory, HostFile, HostReport, HostStatus, MissedMount};
pub use incident::{Incident, IncidentKind};
pub use kured::{KuredStatus, Sentinel, WithdrawnGrant};
pub use message::MessageTopic;
pub use other_workloads::OtherWorkloads;
pub use outbox::{Attention, Content, OutboxEntry, PendingDelivery, Severity, is_resolved};
pub(crate) use outbox::{OpenCalls, open_entries};
pub use pre_pull::{PrePullStatus, PullState, PullStatus};
pub use regression::{Regression, Remedy};
pub use report::{
    MaintenanceReport, MaintenanceReportSpec, MaintenanceReportStatus, ReportedRun, SkippedNode, WaitStatus, WindowSpan,
};
pub use roll::Roll;
pub use short_form::ShortForm;
pub use skipped_check::SkippedCheck;
pub(crate) use software::Difference;
pub use software::{Software, SuspectedKernel};
pub use workload::WorkloadStatus;

/// Seconds from the first attempt until a notification is abandoned. Also the maximum age for a first attempt.
pub const GIVE_UP_SECONDS: i64 = 24 * 3_600;

impl Maintenance {
    /// The name, which every stored object has.
    pub fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    /// The value of an annotation.
    pub fn annotation(&self, key: &str) -> Option<&str> {
        self.metadata.annotations.as_ref()?.get(key).map(String::as_str)
    }

    /// When the Maintenance was created.
    pub fn created(&self) -> Option<jiff::Timestamp> {
        self.metadata.creation_timestamp.as_ref().map(|time| time.0)
    }

    /// The workloads that the finished run has left down, and that are neither back nor accepted.
    pub fn unrecovered(&self) -> &[Regression] {
        self.status.as_ref().map_or(&[], |status| &status.unrecovered)
    }

    /// The phase. Without a status it is Pending. A phase that this version does not know counts as Held.
    pub fn phase(&self) -> Phase {
        self.status.as_ref().map_or(Phase::Pending, |status| status.phase.effective())
    }
}

/// A request for one maintenance of one node.
#[derive(CustomResource, Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "maint.dev",
    version = "v1alpha1",
    kind = "Maintenance",
    plural = "maintenances",
    shortname = "mnt",
    status = "MaintenanceStatus",
    selectable = ".spec.nodeName",
    selectable = ".status.phase",
    printcolumn = r#"{"name":"Node","type":"string","jsonPath":".spec.nodeName"}"#,
    printcolumn = r#"{"name":"Scope","type":"string","jsonPath":".spec.scope"}"#,
    printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#,
    printcolumn = r#"{"name":"Outcome","type":"string","jsonPath":".status.outcome"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#,
    printcolumn = r#"{"name":"Message","type":"string","jsonPath":".status.message","priority":1}"#,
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
#[serde(remote = "Self", rename_all = "camelCase", default)]
#[schemars(!remote, !default)]
pub struct MaintenanceSpec {
    /// Name of the node.
    pub node_name: String,
    /// The kind of maintenance: a built-in or configured scope, such as `reboot`.
    pub scope: String,
    /// What performs the reboot: `kured`, `pod` or `external`.
    pub action: Lenient<Action>,
    /// How the maintenance was requested: `manual` or `unattended`.
    pub trigger: Lenient<Trigger>,
    /// Who requested the maintenance, if known. It is free text.
    #[serde(default)]
    pub requested_by: String,
    /// The API server's name for the user who created the Maintenance, if the client recorded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requested_by_username: Option<String>,
    /// The reason given by the requester.
    #[serde(default)]
    pub reason: String,
    /// What made an unattended request: `user`, `annotation`, `condition`, `label` or `uptime`. Not set for kured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Lenient<RequestCause>>,
    /// The boot ID that the reboot request applies to. The request ends when the node's boot ID changes.
    #[serde(rename = "bootID", default, skip_serializing_if = "Option::is_none")]
    pub boot_id: Option<String>,
    /// Replaces the scope's strategy with a stronger one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strategy: Option<Lenient<Strategy>>,
    /// With action `external`: true if a client is waiting to claim and run the command. Otherwise a user performs the
    /// action and runs `maint done`.
    #[serde(default)]
    pub command_waits: bool,
    /// Seconds within which the run must start. After that, a manual Maintenance ends as Cancelled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_timeout_seconds: Option<i64>,
    /// Makes a manual request part of a rolling reboot. It starts after the earlier ones, and its start timeout counts
    /// from then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub roll: Option<Roll>,
    /// Gates that a user has overridden.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overrides: Vec<Override>,
    /// In mode `approve`: allows an unattended request to start on this boot, in the open window or else the next one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approved: Option<OperatorCommand>,
    /// Verifies the node again and continues if it passes. With `accept`, continues without verification.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resume: Option<OperatorCommand>,
    /// Cancels the maintenance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cancel: Option<OperatorCommand>,
    /// Set by the client that runs the command, so that the command runs at most once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claimed: Option<OperatorCommand>,
    /// Set when the external action has finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub action_done: Option<OperatorCommand>,
    /// Name of a newer Maintenance for the same node that replaces this one. A pending Maintenance then ends as
    /// Cancelled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub superseded_by: Option<String>,
}

/// The observed state of a run. Only the leader writes it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(remote = "Self", rename_all = "camelCase", default)]
#[schemars(!remote)]
pub struct MaintenanceStatus {
    /// The phase of the run. Empty means Pending.
    pub phase: Lenient<Phase>,
    /// The generation of the spec that this status reflects.
    pub observed_generation: i64,
    /// Term of the leader that wrote this status.
    pub term: i64,
    /// Why the run ended or is waiting: an outcome or a gate's reason.
    #[serde(skip_serializing_if = "Lenient::is_empty")]
    pub outcome: Lenient<Outcome>,
    /// A human-readable summary.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// `host` or `halt`, if `message` describes the wait for that.
    #[serde(skip_serializing_if = "Lenient::is_empty")]
    pub message_topic: Lenient<MessageTopic>,
    /// Why the run is held, has failed or could not start, in separate parts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explanation: Option<Explanation>,
    /// Hash of the configuration in effect when the run started.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub config_hash: String,
    /// `cordon-only` or `drain`. Fixed when the run starts.
    #[serde(skip_serializing_if = "Lenient::is_empty")]
    pub strategy: Lenient<Strategy>,
    /// Whether the boot ID must change. Fixed when the run starts.
    pub reboots: bool,
    /// The timeouts. Fixed when the run starts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limits: Option<Limits>,
    /// The node's pool, if it has one. Fixed when the run starts.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub pool: String,
    /// For a manual request without `spec.bootID`: the boot in which the leader first saw it. It ends with that boot.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub first_seen_boot_id: String,
    /// The window in which an unattended run started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window: Option<WindowStatus>,
    /// What kept a pending unattended request from starting in the latest window.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waited: Option<WaitStatus>,
    /// Set while a pending request waits for Longhorn to become healthy and stay so.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage_wait: Option<StorageWait>,
    /// With `[drain] steer`: how many pods of a request's node cannot move without an outage. The fewest go first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pods_with_outage: Option<i64>,
    /// How many databases with a standby have their primary on an unattended request's node. Such nodes go last.
    #[serde(skip_serializing_if = "is_zero")]
    pub primaries: i64,
    /// In mode `approve`: whether the request is approved, and for what.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approval: Option<ApprovalStatus>,
    /// When the current phase started, RFC 3339 UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step_started_at: Option<Time>,
    /// When the run last entered Held. It stays set after the run resumes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held_at: Option<Time>,
    /// When a pod was last found to have left its data on the node. It stays set after the pod's return.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_left_at: Option<Time>,
    /// The deadline of the current phase. In Settling, progress extends it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline: Option<Time>,
    /// Whether a rollback has extended its deadline to read the workloads. It does so once.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub deadline_extended: bool,
    /// When gates started blocking the run before the commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blocked_since: Option<Time>,
    /// When a halt paused the run before the commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub halted_since: Option<Time>,
    /// What was unhealthy at the last check in Settling. A change counts as progress.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub progress_mark: String,
    /// Since when all gates have passed. It continues from Verifying to Settling.
    #[serde(rename = "greenSince", skip_serializing_if = "Option::is_none")]
    pub healthy_since: Option<Time>,
    /// The number of consecutive sweeps that passed.
    #[serde(rename = "greenSweeps")]
    pub healthy_sweeps: i64,
    /// Time of the last sweep that was counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_sweep: Option<Time>,
    /// The state of the node before and after the action.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeStatus>,
    /// The intent to perform the irreversible action. It is written before the action.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub intent: Option<Intent>,
    /// The state of the hand-over to kured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kured: Option<KuredStatus>,
    /// When the action was first offered. From then on the action can still happen late, even after a cancellation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offered_at: Option<Time>,
    /// When the run was committed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub committed_at: Option<Time>,
    /// When maint observed that the node had returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub returned_at: Option<Time>,
    /// When maint removed its cordon early, or observed after the commit or a hold that it was removed or had never been set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cordon_off_at: Option<Time>,
    /// The user who accepted the current boot without verification (`resume --accept`), if any.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub accepted_by: String,
    /// The faults that the run has stopped waiting for. Later runs and post-checks do the same until each recovers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepted_faults: Option<Box<AcceptedFaults>>,
    /// The last `resume` that was handled. Each command is handled once, regardless of clock skew.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heard_resume: Option<OperatorCommand>,
    /// The last `cancel` that was handled after the commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heard_cancel: Option<OperatorCommand>,
    /// The phase that follows BackingOut: `Failed` or `Cancelled`.
    #[serde(skip_serializing_if = "Lenient::is_empty")]
    pub ends_as: Lenient<Phase>,
    /// Why the run is backing out. Meanwhile, `message` can describe what it is waiting for.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub ends_because: String,
    /// The entry of `findings` that holds the run, or that has ended it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stopped_by: Option<StoppedBy>,
    /// Problems that existed when the run started. Later findings are compared against them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub baseline: Vec<FindingStatus>,
    /// The latest findings that did not pass, worst first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<FindingStatus>,
    /// The images that were pulled before the cordon, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pre_pull: Option<Box<PrePullStatus>>,
    /// Progress of the drain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drain: Option<DrainStatus>,
    /// The pods that the drain releases from their ReplicaSets, until each is evicted or restored.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub surges: Vec<SurgeStatus>,
    /// The pods whose tolerations the run raises, until they are restored.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tolerations: Vec<RaisedTolerations>,
    /// The workloads that had a pod on the node when it was cordoned or drained. Each must recover.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub workloads: Vec<WorkloadStatus>,
    /// The DaemonSets that had a working pod on the node. They are only watched after the run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub daemon_sets: Vec<WorkloadStatus>,
    /// The workloads that are down with a lasting error, as `Kind namespace/name`. Each has been notified.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub outages: Vec<String>,
    /// The workloads that a finished run has left down or that have failed on newer software since, and in any phase those
    /// that are away from their data. Other runs wait until each is back, or `resume` accepts them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unrecovered: Vec<Regression>,
    /// Whether the run was ever held as `NodeNotBack`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub was_not_back: bool,
    /// The kernel on which a watched workload had failed until it recovered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_on: Option<SuspectedKernel>,
    /// The user who has accepted the workloads that the finished run has left failing or moved, and does not wait for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result_accepted_by: Option<String>,
    /// The other workloads that are failing. Absent if the run does not compare them, as in a large cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub other_workloads: Option<Box<OtherWorkloads>>,
    /// Details of a failed action or preflight check.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub action_failure: Option<ActionFailure>,
    /// API outages and failures of other nodes during the run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub incidents: Vec<Incident>,
    /// API server to kubelet reachability before and after the action.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub matrix: Option<MatrixStatus>,
    /// DNS availability during the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dns: Option<DnsStatus>,
    /// How long the node's workloads had no Ready pod. Absent if the run did not measure it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub downtime: Option<DowntimeStatus>,
    /// The latest canary attempt, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub canary: Option<CanaryStatus>,
    /// What the run has read from the node's operating system. Absent if an earlier release started the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<Box<HostStatus>>,
    /// When maint observed that it had excluded the node from external load balancers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub excluded_at: Option<Time>,
    /// The hooks that apply to the run, in the order of their pre steps.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hooks: Vec<HookStatus>,
    /// While the run is held because of a post-hook: where it continues.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held_from: Option<HeldFrom>,
    /// The kstatus conditions and maint's own conditions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<ConditionStatus>,
    /// The events of the run, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub timeline: Vec<TimelineEntry>,
    /// Problems that did not block the run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The warnings about what may happen. The end of the run keeps only what has happened.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub predictions: Vec<Prediction>,
    /// The enabled checks that the run went without. `warnings` has their messages too.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skipped_checks: Vec<SkippedCheck>,
    /// Problems at the end of the run that are new or worse since its start. The list can be truncated.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub regressions: Vec<Regression>,
    /// Notifications, queued in the same write as the change that they report.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub outbox: Vec<OutboxEntry>,
}

/// The timeouts of a run, in seconds.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Limits {
    /// Time allowed from the first eviction attempt until the last pod is gone.
    pub drain_seconds: i64,
    /// How long gates can block the run after the cordon.
    pub handover_seconds: i64,
    /// Time allowed from the commit until the node is Ready.
    pub return_seconds: i64,
    /// Time allowed from the node's return until all gates pass.
    pub verify_seconds: i64,
    /// Time allowed without progress after the uncordon.
    pub settle_seconds: i64,
}

/// The window in which an unattended run started.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct WindowStatus {
    /// ID of the window occurrence: the window's name and the day it opened, such as `nightly-2026-11-30`.
    #[serde(rename = "opening")]
    pub occurrence: String,
    /// When the window closes, RFC 3339 UTC. A run that is not committed by then is rolled back.
    pub ends_at: Time,
}

/// The state of the node before and after the action.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeStatus {
    /// UID of the Node.
    pub uid: String,
    /// Boot ID at the start.
    pub boot_id_before: String,
    /// Boot ID after the node returned.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub boot_id_after: String,
    /// How often the node has rebooted again since it returned, or since the run was held for such reboots.
    #[serde(skip_serializing_if = "is_zero")]
    pub later_boots: i64,
    /// Kernel version at the start.
    pub kernel_before: String,
    /// Kernel version after the node returned.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub kernel_after: String,
    /// Kubelet version at the start.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub kubelet_before: String,
    /// Kubelet version after the node returned.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub kubelet_after: String,
    /// Container runtime and its version at the start.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub runtime_before: String,
    /// The label `kubernetes.io/arch`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub architecture: String,
    /// Internal and external IP addresses at the start.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub addresses_before: Vec<String>,
    /// The addresses that another node also had at the start, as behind NAT.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub shared_addresses: Vec<String>,
    /// The allocatable amount of each extended resource and size of huge pages at the start.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub devices_before: BTreeMap<String, i64>,
    /// The node was already cordoned when a manual run started. maint leaves that cordon in place.
    pub was_unschedulable: bool,
    /// `namespace/name` of the first 100 DaemonSets that had a Ready pod on the node at the start.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub daemon_sets: Vec<String>,
    /// `namespace/name` of the static pods that were Ready at the start.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub static_pods: Vec<String>,
    /// Whether the pods that depend on a node stay for the reboot, by `namespace/name` of the pod or its ReplicaSet.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub stays: BTreeMap<String, bool>,
    /// How each single replica served at the node's address at the start, by its workload.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub served_at: BTreeMap<String, String>,
    /// The number of the node's pods in each workload, budget and database at the start. Set only if runs may overlap.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub members: BTreeMap<String, i64>,
}

/// The intent to perform the irreversible action.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Intent {
    /// The boot ID that the action applies to. The intent is void for any other boot.
    pub boot_id: String,
    /// When the intent was written.
    pub at: Time,
    /// Until when a client can claim the action. It is extended only while the gates pass.
    pub valid_until: Time,
}

/// The stored result of a gate.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct FindingStatus {
    /// ID of the gate.
    pub gate: String,
    /// `not-applicable`, `pass`, `warn`, `unknown` or `block`.
    pub status: Lenient<super::Status>,
    /// The PascalCase reason.
    pub reason: Lenient<super::Reason>,
    /// A human-readable description.
    pub message: String,
    /// When the condition started, if known. RFC 3339 UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// Supporting evidence, used for comparison with the baseline. The list can be truncated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub evidence: Vec<EvidenceStatus>,
    /// The number of evidence entries omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence_left_out: Option<i64>,
    /// If the finding blocks, the objects in its evidence that only cause a warning.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warned: Vec<String>,
    /// How to resolve the problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outlook: Option<RemediationStatus>,
    /// The problem in separate parts, if the gate has more to say than the message and the reason do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explanation: Option<Explanation>,
}

/// How a finding can be resolved.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RemediationStatus {
    /// What is needed to resolve the problem.
    pub needs: String,
    /// Whether the problem resolves without user action: `yes`, `perhaps` or `no`.
    pub heals: String,
    /// When the relevant wait ends, RFC 3339 UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait_ends: Option<Time>,
}

/// A field of an object that supports a finding.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct EvidenceStatus {
    /// The object, as `Kind namespace/name`.
    pub object: String,
    /// Path of the field.
    pub field: String,
    /// The observed value.
    pub value: String,
    /// The expected value.
    pub wanted: String,
}

/// A summary of API server to kubelet reachability.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MatrixStatus {
    /// Reachable and total paths before the node was changed, such as `9/9`.
    pub before: String,
    /// Reachable and total paths after the node returned.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub after: String,
    /// Paths that did not pass, as `server -> node: detail`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub broken: Vec<String>,
}

/// A condition.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct ConditionStatus {
    /// Ready, Reconciling, Stalled, GatesPassed, Drained, Rebooted, KubeletReachable, Settled.
    #[serde(rename = "type")]
    pub kind: String,
    /// True, False, Unknown.
    pub status: String,
    /// The PascalCase reason for the status.
    pub reason: String,
    /// A human-readable description.
    pub message: String,
    /// When the status last changed.
    pub last_transition_time: Time,
    /// The generation of the spec that this condition reflects.
    pub observed_generation: i64,
}

/// An event in a run.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct TimelineEntry {
    /// When the event happened.
    pub at: Time,
    /// The phase that the run entered.
    pub phase: Lenient<Phase>,
    /// A description of the event.
    pub message: String,
}

/// Identifies a finding.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct StoppedBy {
    /// The ID of the gate.
    pub gate: String,
    /// The reason.
    pub reason: String,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(number: &i64) -> bool {
    *number == 0
}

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
