//! What the gates and the queue need of a Maintenance. The resource is read by serde, and only this summary is kept, because a
//! cluster can have thousands of them. A field that is added here must also be listed in `dump/snapshot/records.rs`.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::source::{Namespaces, Source, SourceSpec};
use super::{Facts, Fields, Malformed, Metadata, Reboot, Request, RunRecord, TriState};
use crate::api::v1alpha1::{
    AcceptedFaults, FindingStatus, MaintenanceSpec, MaintenanceStatus, PullStatus, Software, SuspectedKernel,
    WorkloadStatus,
};
use crate::api::{Action, Lenient, Outcome, Phase, Reason, SourceId, Strategy, Time, Trigger, names};

/// The fields of a Maintenance that the gates and the queue read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MaintenanceSummary {
    /// Name and uid.
    pub metadata: Metadata,
    /// `spec.nodeName`
    pub node_name: String,
    /// `status.phase`. A missing status means Pending, because the API drops the status on creation.
    pub phase: Lenient<Phase>,
    /// `status.window.opening`: the window occurrence in which an unattended run started.
    pub occurrence: Option<String>,
    /// `metadata.creationTimestamp`: when the run was requested. `None` if a dump lacks it.
    pub created: Option<Timestamp>,
    /// `spec.trigger`: `manual` or `unattended`.
    pub trigger: Lenient<Trigger>,
    /// What was requested.
    pub request: Request,
    /// The boots before and after the run.
    pub reboot: Reboot,
    /// `spec.scope`
    pub scope: String,
    /// `spec.action`: what performs the reboot.
    pub action: Lenient<Action>,
    /// `spec.strategy`: a user's choice of a stronger strategy than the scope's.
    pub strategy: Option<Lenient<Strategy>>,
    /// Whether `status.blockedSince` is set: gates block the run, or it has a long wait in the queue.
    pub blocked: bool,
    /// For a pending run, the reasons of the findings that block it.
    pub blockers: Vec<String>,
    /// `status.waited` of a pending run.
    pub last_wait: Option<Box<LastWait>>,
    /// For a pending run, the pulls that have failed.
    pub failed_pulls: Vec<PullStatus>,
    /// `status.podsWithOutage` of a pending run.
    pub pods_with_outage: Option<i64>,
    /// `status.primaries` of a pending run.
    pub primaries: i64,
    /// `status.node.members` of a run in flight: the number of its node's pods in each group.
    pub members: BTreeMap<String, i64>,
    /// `status.outcome`: why the run ended or is waiting. Empty if unset.
    pub outcome: Lenient<Outcome>,
    /// `status.stepStartedAt`: when the current phase started.
    pub step_started: Option<Timestamp>,
    /// `status.heldAt`: when it was last held.
    pub held_at: Option<Timestamp>,
    /// `status.haltedSince`: since when a halt has paused it. After the commit, a reboot continues during a halt.
    pub halted_since: Option<Timestamp>,
    /// Whether the run has started (`status.node` is set).
    pub started: bool,
    /// When the run started, if its timeline still shows that.
    pub started_at: Option<Timestamp>,
    /// `status.approval.valid`
    pub approved: bool,
    /// The condition `Drained`. It is unknown for a run that does not drain.
    pub drained: TriState,
    /// For a pending run, the start time of each finding, keyed by gate, reason and first object.
    pub waits_since: Vec<((String, String, String), Timestamp)>,
    /// While the run drains: the entries of `status.workloads` with several Ready pods.
    pub replicated: Vec<WorkloadStatus>,
    /// The namespaces of `status.workloads`.
    pub workload_namespaces: BTreeSet<String>,
    /// `status.unrecovered`
    pub unrecovered: Vec<Unrecovered>,
    /// The kernel that a finished run gives cause to suspect, unless a user has accepted it.
    pub suspected_kernel: Option<Box<SuspectedKernel>>,
    /// What the list of failures needs.
    pub record: Box<RunRecord>,
    /// `status.acceptedFaults`
    pub accepted_faults: Option<Box<AcceptedFaults>>,
    /// `status.dataLeftAt`: when a pod last left its data on the node.
    pub data_left_at: Option<Timestamp>,
    /// The number of pods in `status.surges`.
    pub surges: usize,
    /// The pods, as `namespace/name`, whose surge the drain waited for when it failed.
    pub failed_surges: Vec<String>,
}

/// The finding that has kept a request from starting in its latest window.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastWait {
    /// When that window closes.
    pub window_ends: Timestamp,
    /// The reason.
    pub reason: Reason,
    /// The object of its first evidence.
    pub object: String,
}

/// A workload that keeps other runs from starting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unrecovered {
    /// `Kind namespace/name`
    pub object: String,
    /// What is wrong with it.
    pub message: String,
    /// What resolves that.
    pub needs: String,
    /// Whether it is away from its data, as opposed to down.
    pub is_away_from_data: bool,
    /// The software on which it fails, if only the nodes without that wait.
    pub software: Option<Software>,
    /// `podNodes` of its entry in `status.workloads`.
    pub pod_nodes: BTreeMap<String, String>,
}

impl Unrecovered {
    /// Whether it keeps this node from rebooting. A reboot cannot spread software to a node that has it already.
    pub(crate) fn stops(&self, node: &super::Node) -> bool {
        self.software.as_ref().is_none_or(|software| software.is_newer_than(&node.software()))
    }
}

impl MaintenanceSummary {
    /// Whether the run makes its node count as unavailable. Every phase except Pending and the terminal ones does,
    /// including phases unknown to this version.
    pub fn in_flight(&self) -> bool {
        self.phase.get().ok().is_none_or(Phase::is_in_flight)
    }

    /// Whether the run is past its commit, and so waits for broken paths and keeps other runs from starting.
    pub fn is_past_commit(&self) -> bool {
        self.phase.get().is_ok_and(Phase::is_committed)
    }

    /// Whether this is an unattended request that has started.
    pub fn is_unattended_run(&self) -> bool {
        self.started && self.trigger != Trigger::Manual
    }

    /// Whether its duration suits an estimate: it succeeded without being Held, which includes the wait for an operator.
    pub fn is_typical(&self) -> bool {
        self.phase == Phase::Succeeded && self.held_at.is_none() && self.started_at.is_some()
    }

    /// When it was last held or a pod last left its data. Either stops the window, even if the run succeeds.
    pub fn troubled_at(&self) -> Option<Timestamp> {
        crate::mutant!(ForgetsLeftData => return self.held_at);
        self.held_at.max(self.data_left_at)
    }

    /// Whether it is in a terminal phase.
    pub fn is_finished(&self) -> bool {
        self.phase.get().is_ok_and(Phase::is_terminal)
    }

    /// When it entered a terminal phase, if it has.
    pub fn ended(&self) -> Option<Timestamp> {
        if self.is_finished() { self.step_started } else { None }
    }
}

impl Source for MaintenanceSummary {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::Maintenances,
        group: names::GROUP,
        version: "v1alpha1",
        kind: "Maintenance",
        resource: "maintenances",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: false,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let metadata = Metadata::decode(root)?;
        let spec: MaintenanceSpec = root.member("spec")?;
        let status: MaintenanceStatus = root.member("status")?;
        if spec.node_name.is_empty() {
            return Err(root.malformed("spec.nodeName", "is missing"));
        }

        let phase = if status.phase.is_empty() { Phase::Pending.into() } else { status.phase.clone() };
        let is_finished = phase.get().is_ok_and(Phase::is_terminal);
        // A status keeps the fields of its earlier phases, but they no longer apply.
        let none = MaintenanceStatus::default();
        let pending = if phase == Phase::Pending { &status } else { &none };
        let unfinished = if is_finished { &none } else { &status };

        let record = RunRecord::from_status(&metadata.name, &spec.node_name, &status, spec.resume.as_ref());
        let mut suspected_kernel = None;
        if is_finished && record.accepted_by.is_none() {
            suspected_kernel = status.suspected_kernel(&spec.node_name, &spec.scope).map(Box::new);
        }

        Ok(Self {
            created: root.object("metadata")?.optional_time("creationTimestamp")?,
            request: Request::new(&spec, &status),
            reboot: Reboot::new(&status),
            occurrence: occurrence(&status),
            blocked: root.checked_time("status.blockedSince", status.blocked_since.as_ref())?.is_some(),
            blockers: blockers(pending),
            last_wait: last_wait(pending).map(Box::new),
            failed_pulls: failed_pulls(pending),
            pods_with_outage: pending.pods_with_outage,
            primaries: pending.primaries,
            waits_since: pending.findings.iter().filter_map(finding_start).collect(),
            members: unfinished.node.as_ref().map_or_default(|node| node.members.clone()),
            surges: unfinished.surges.len(),
            outcome: status.outcome.clone(),
            step_started: root.checked_time("status.stepStartedAt", status.step_started_at.as_ref())?,
            held_at: root.checked_time("status.heldAt", status.held_at.as_ref())?,
            halted_since: root.checked_time("status.haltedSince", status.halted_since.as_ref())?,
            data_left_at: root.checked_time("status.dataLeftAt", status.data_left_at.as_ref())?,
            started: status.node.is_some(),
            started_at: record.started,
            approved: status.approval.as_ref().is_some_and(|approval| approval.valid),
            drained: drained(&status),
            replicated: replicated(&status),
            workload_namespaces: status.workloads.iter().map(|workload| workload.namespace.clone()).collect(),
            unrecovered: unrecovered(&status),
            failed_surges: failed_surges(&status),
            accepted_faults: status.accepted_faults,
            suspected_kernel,
            record: Box::new(record),
            metadata,
            phase,
            node_name: spec.node_name,
            trigger: spec.trigger,
            scope: spec.scope,
            action: spec.action,
            strategy: spec.strategy,
        })
    }
}

fn occurrence(status: &MaintenanceStatus) -> Option<String> {
    let window = status.window.as_ref().filter(|window| !window.occurrence.is_empty())?;
    Some(window.occurrence.clone())
}

fn blockers(status: &MaintenanceStatus) -> Vec<String> {
    status.findings.iter().filter(|finding| finding.blocks()).map(|finding| finding.reason.to_string()).collect()
}

/// The key and the start time of a stored finding.
fn finding_start(finding: &FindingStatus) -> Option<((String, String, String), Timestamp)> {
    let key = (finding.gate.clone(), finding.reason.to_string(), finding.evidence.first()?.object.clone());
    Some((key, finding.since.as_ref().and_then(Time::instant)?))
}

fn last_wait(status: &MaintenanceStatus) -> Option<LastWait> {
    let waited = status.waited.as_ref()?;
    Some(LastWait {
        window_ends: waited.ends_at.instant()?,
        reason: waited.reason.parse().ok()?,
        object: waited.object.clone(),
    })
}

/// Only what identifies each pull, and its error.
fn failed_pulls(status: &MaintenanceStatus) -> Vec<PullStatus> {
    let mut failed = Vec::new();
    for PullStatus { image, node, always, error, .. } in status.pre_pull.iter().flat_map(|all| all.pulls.clone()) {
        let pull = PullStatus { image, node, always, error, ..PullStatus::default() };
        if pull.has_failed() {
            failed.push(pull);
        }
    }
    failed
}

fn drained(status: &MaintenanceStatus) -> TriState {
    let condition = status.conditions.iter().find(|condition| condition.kind == "Drained");
    match condition.map(|condition| condition.status.as_str()) {
        Some("True") => TriState::True,
        Some("False") => TriState::False,
        _ => TriState::Unknown,
    }
}

/// The name and the count of each workload of a drain that had several Ready pods.
fn replicated(status: &MaintenanceStatus) -> Vec<WorkloadStatus> {
    if status.phase != Phase::Draining {
        return Vec::new();
    }
    let mut all = Vec::new();
    for workload in status.workloads.iter().filter(|workload| workload.ready > 1) {
        let WorkloadStatus { kind, namespace, name, ready, .. } = workload.clone();
        all.push(WorkloadStatus { kind, namespace, name, ready, ..WorkloadStatus::default() });
    }
    all
}

fn unrecovered(status: &MaintenanceStatus) -> Vec<Unrecovered> {
    let mut all = Vec::new();
    for entry in &status.unrecovered {
        let workload = status.workloads.iter().find(|workload| workload.to_string() == entry.object);
        all.push(Unrecovered {
            object: entry.object.clone(),
            message: entry.message.clone(),
            needs: entry.needs.clone(),
            is_away_from_data: entry.is_away_from_data(),
            software: entry.software.clone(),
            pod_nodes: workload.map_or_default(|workload| workload.pod_nodes.clone()),
        });
    }
    all
}

/// The pods that a failed drain left in their surge.
fn failed_surges(status: &MaintenanceStatus) -> Vec<String> {
    if !matches!(status.outcome.known(), Some(Outcome::DrainDeadline | Outcome::EvictionsRefused)) {
        return Vec::new();
    }
    let pods = status.drain.iter().flat_map(|drain| &drain.pods);
    pods.filter(|pod| pod.surges).map(|pod| pod.name.clone()).collect()
}

impl Facts {
    /// The nodes that a run has taken down, and still waits for.
    pub fn awaited_nodes(&self) -> BTreeSet<&str> {
        let returning = self.maintenances.valid().filter(|run| run.phase == Phase::Returning);
        returning.map(|run| run.node_name.as_str()).collect()
    }
}
