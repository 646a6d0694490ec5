//! The fields of Maintenances and MaintenanceReports that gates read.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::source::{Namespaces, Source, SourceSpec};
use super::{Condition, Fields, Malformed, Metadata, Reboot, Request, RunRecord, TriState};
use crate::api::v1alpha1::{
    AcceptedFaults, CheckStatus, MaintenanceStatus, PullStatus, Software, SuspectedKernel, WorkloadStatus,
};
use crate::api::{
    Action, Author, Lenient, Outcome, Phase, Reason, ReportKind, SourceId, Status, Strategy, Trigger, Verdict,
    Verified, migration, names,
};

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
    /// What the list of failures needs. No lasting block depends on it, so an invalid status does not make the run unreadable.
    pub record: Option<Box<RunRecord>>,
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

/// Reads the name and the count of a workload that had several Ready pods.
fn replicated(workload: &Fields<'_>) -> Option<WorkloadStatus> {
    let text = |key| workload.str(key).ok().map(str::to_owned);
    let ready = workload.i64("ready").ok().filter(|ready| *ready > 1)?;
    let (kind, namespace, name) = (text("kind")?, text("namespace")?, text("name")?);
    Some(WorkloadStatus { kind, namespace, name, ready, ..WorkloadStatus::default() })
}

/// Reads the key and start time of a stored finding. An invalid one is skipped, because it only supplies a date.
fn finding_start(finding: &Fields<'_>) -> Option<((String, String, String), Timestamp)> {
    let object = finding.objects("evidence").ok()?.first()?.str("object").ok()?;
    let key = (finding.str("gate").ok()?.to_owned(), finding.str("reason").ok()?.to_owned(), object.to_owned());
    Some((key, finding.optional_time("since").ok()??))
}

/// Reads the reason of a stored finding that blocks.
fn blocker(finding: &Fields<'_>) -> Option<String> {
    let blocks = matches!(finding.str("status").ok()?.parse(), Ok(Status::Block | Status::Unknown));
    blocks.then_some(finding.str("reason").ok()?.to_owned())
}

/// Reads `waited` of a status. An invalid one is skipped, because no gate depends on it.
fn last_wait(status: &Fields<'_>) -> Option<LastWait> {
    let waited = status.object("waited").ok()?;
    Some(LastWait {
        window_ends: waited.optional_time("endsAt").ok()??,
        reason: waited.str("reason").ok()?.parse().ok()?,
        object: waited.optional_str("object").ok()?.unwrap_or_default().to_owned(),
    })
}

/// Reads a stored pull, if it has failed.
fn failed_pull(pull: &Fields<'_>) -> Option<PullStatus> {
    let text = |key| pull.str(key).ok().map(str::to_owned);
    let (image, node, error) = (text("image")?, text("node")?, text("error")?);
    let always = pull.optional_bool("always").ok()? == Some(true);
    Some(PullStatus { image, node, always, error, ..PullStatus::default() }).filter(PullStatus::has_failed)
}

/// Reads `node.members` of a status.
fn members(status: &Fields<'_>) -> Result<BTreeMap<String, i64>, Malformed> {
    status.object_or_empty("node")?.integer_map("members")
}

/// Reads `unrecovered` of a status.
fn unrecovered(status: &Fields<'_>, workloads: &[Fields<'_>]) -> Result<Vec<Unrecovered>, Malformed> {
    let name_of = |one: &Fields<'_>| {
        Some(format!("{} {}/{}", one.str("kind").ok()?, one.str("namespace").ok()?, one.str("name").ok()?))
    };
    let read = |entry: &Fields<'_>| {
        let object = entry.str("object")?;
        let workload = workloads.iter().find(|workload| name_of(workload).as_deref() == Some(object));
        Ok(Unrecovered {
            object: object.to_owned(),
            message: migration::without_logs(entry.str("message")?),
            needs: entry.optional_str("needs")?.unwrap_or_default().to_owned(),
            is_away_from_data: entry.optional_str("reason")? == Some(Reason::PodAwayFromData.as_str()),
            software: entry.optional_object("software")?.and_then(|software| software.deserialize().ok()),
            pod_nodes: workload.map(|workload| workload.string_map("podNodes")).transpose()?.unwrap_or_default(),
        })
    };
    status.objects("unrecovered")?.iter().map(read).collect()
}

/// Reads what needs the whole status: the record, and the suspected kernel.
fn record(
    root: &Fields<'_>,
    spec: &Fields<'_>,
    status: &Fields<'_>,
) -> Option<(Box<RunRecord>, Option<SuspectedKernel>)> {
    let (metadata, node) = (root.object("metadata").ok()?, spec.str("nodeName").ok()?);
    let resume = spec.optional_object("resume").ok().flatten().and_then(|resume| resume.deserialize().ok());
    let status: MaintenanceStatus = status.deserialize().ok()?;

    let record = RunRecord::from_status(metadata.str("name").ok()?, node, &status, resume.as_ref());
    let kernel = status.suspected_kernel(node, spec.str("scope").unwrap_or_default());
    let kernel = kernel.filter(|_| record.phase.is_terminal() && record.accepted_by.is_none());
    Some((Box::new(record), kernel))
}

/// Reads `acceptedFaults` of a status. An invalid one excuses nothing, so it does not make the run unreadable.
fn accepted_faults(status: &Fields<'_>) -> Option<Box<AcceptedFaults>> {
    status.optional_object("acceptedFaults").ok()??.deserialize().ok()
}

/// Reads the pods that a failed drain left in their surge. Invalid entries are skipped, because they only cause a warning.
fn failed_surges(status: &Fields<'_>) -> Option<Vec<String>> {
    if !matches!(status.str("outcome").ok()?.parse(), Ok(Outcome::DrainDeadline | Outcome::EvictionsRefused)) {
        return None;
    }
    let pods = status.object("drain").ok()?.objects("pods").ok()?;
    let surges = |pod: &&Fields<'_>| pod.bool("surges") == Ok(true) || pod.str("cause").is_ok_and(migration::is_surge);
    Some(pods.iter().filter(surges).filter_map(|pod| pod.str("name").ok().map(str::to_owned)).collect())
}

/// Reads the start of a run from its timeline. An invalid one is skipped, because it only supplies an estimate.
fn start_time(status: &Fields<'_>) -> Option<Timestamp> {
    let timeline = status.objects("timeline").ok()?;
    let first = timeline.iter().find(|entry| entry.str("phase") == Ok(Phase::Cordoning.as_str()))?;
    first.optional_time("at").ok()?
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
        self.step_started.filter(|_| self.is_finished())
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
        let status = root.object_or_empty("status")?;
        let phase = status.optional_str("phase")?;
        let occurrence = status.object_or_empty("window")?.optional_str("opening")?;
        let spec = root.object("spec")?;
        let waiting = (phase == Some("Pending")).then_some(&status);
        let unfinished = (!matches!(phase, Some("Succeeded" | "Failed" | "Cancelled"))).then_some(&status);
        let findings = waiting.and_then(|status| status.objects("findings").ok()).unwrap_or_default();
        let pulls = waiting.and_then(|status| status.object("prePull").ok()?.objects("pulls").ok()).unwrap_or_default();
        let workloads = status.objects("workloads")?;
        // No gate reads the conditions, so invalid ones do not make the run unreadable.
        let conditions = Condition::list(&status).unwrap_or_default();
        let drained = conditions.iter().find(|condition| condition.kind == "Drained");
        let (record, suspected_kernel) = record(root, &spec, &status).unzip();
        Ok(Self {
            metadata: Metadata::decode(root)?,
            node_name: spec.str("nodeName")?.to_owned(),
            created: root.object("metadata")?.optional_time("creationTimestamp")?,
            trigger: spec.optional_str("trigger")?.unwrap_or_default().into(),
            request: Request::decode(&spec, &status)?,
            reboot: Reboot::decode(&status)?,
            scope: spec.optional_str("scope")?.unwrap_or_default().to_owned(),
            action: spec.optional_str("action")?.unwrap_or_default().into(),
            strategy: spec.optional_str("strategy")?.map(Lenient::from),
            blocked: status.optional_time("blockedSince")?.is_some(),
            blockers: findings.iter().filter_map(blocker).collect(),
            last_wait: waiting.and_then(last_wait).map(Box::new),
            failed_pulls: pulls.iter().filter_map(failed_pull).collect(),
            // These only affect the order, so an invalid one does not make the run unreadable.
            pods_with_outage: waiting.and_then(|status| status.optional_i64("podsWithOutage").ok()?),
            primaries: waiting.and_then(|status| status.optional_i64("primaries").ok()?).unwrap_or(0),
            members: unfinished.map_or(Ok(BTreeMap::new()), members)?,
            outcome: status.optional_str("outcome")?.unwrap_or_default().into(),
            step_started: status.optional_time("stepStartedAt")?,
            held_at: status.optional_time("heldAt")?,
            halted_since: status.optional_time("haltedSince")?,
            started: status.optional_object("node")?.is_some(),
            started_at: start_time(&status),
            approved: status.object_or_empty("approval")?.optional_bool("valid")? == Some(true),
            drained: drained.map_or(TriState::Unknown, |condition| condition.status),
            waits_since: findings.iter().filter_map(finding_start).collect(),
            replicated: workloads.iter().filter(|_| phase == Some("Draining")).filter_map(replicated).collect(),
            workload_namespaces: workloads
                .iter()
                .map(|workload| workload.str("namespace").map(str::to_owned))
                .collect::<Result<_, _>>()?,
            unrecovered: unrecovered(&status, &workloads)?,
            suspected_kernel: suspected_kernel.flatten().map(Box::new),
            record,
            accepted_faults: accepted_faults(&status),
            data_left_at: status.optional_time("dataLeftAt")?,
            surges: unfinished.and_then(|status| status.objects("surges").ok()).map_or(0, |pods| pods.len()),
            failed_surges: failed_surges(&status).unwrap_or_default(),
            phase: phase.unwrap_or("Pending").into(),
            occurrence: occurrence.map(str::to_owned),
        })
    }
}

/// A report of a window or a post-check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MaintenanceReport {
    /// Name.
    pub metadata: Metadata,
    /// `metadata.creationTimestamp`, which every stored object has.
    pub created: Timestamp,
    /// `spec.kind`: see [`crate::api::ReportKind`].
    pub kind: String,
    /// `status.verdict`; none while it is being written.
    pub verdict: Option<String>,
    /// `status.message`: the verdict line; empty while there is none.
    pub message: String,
    /// The author of `spec.accepted`, if the acceptance is for the current round.
    pub accepted_by: Option<Author>,
    /// `status.check.routine`: workers joined or maint was installed, and nothing has restarted.
    pub routine: bool,
    /// The message of its finding that a workload has not recovered.
    pub unrecovered: Option<String>,
    /// The message of its finding that a pod is away from its data.
    pub away_from_data: Option<String>,
    /// Whether the user was told that a workload is down with an error that will not pass.
    pub has_broken_workload: bool,
    /// The message of its finding that a disk is missing or read-only.
    pub lost_disk: Option<String>,
    /// The message of its finding that the pod network loses traffic.
    pub lossy_network: Option<String>,
    /// Whether the user was told of one of these two, because repeated tests have confirmed it.
    pub has_confirmed_fault: bool,
}

impl MaintenanceReport {
    /// Whether this is a post-check, sweep or DNS check that is not clear.
    pub fn is_open(&self) -> bool {
        matches!(self.kind.parse(), Ok(ReportKind::PostCheck | ReportKind::Sweep | ReportKind::Dns))
            && self.verdict.as_deref() != Some(Verdict::Clear.as_str())
    }
}

fn accepted_by(spec: &Fields<'_>, check: Option<&Fields<'_>>) -> Result<Option<Author>, Malformed> {
    let Some(acceptance) = spec.optional_object("accepted")? else { return Ok(None) };
    let round = check.map_or(Ok(Some(0)), |check| check.optional_i64("round"))?;
    let is_current = round.is_some() && acceptance.optional_i64("round")? == round;
    let verified = match acceptance.optional_object("verified")? {
        Some(fields) => Some(Verified { username: fields.str("username")?.to_owned(), at: fields.str("at")?.into() }),
        None => None,
    };
    let at = acceptance.optional_str("at")?.unwrap_or_default().into();
    Ok(is_current.then_some(Author::of_command(acceptance.str("by")?, &at, verified.as_ref())))
}

impl Source for MaintenanceReport {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::MaintenanceReports,
        group: names::GROUP,
        version: "v1alpha1",
        kind: "MaintenanceReport",
        resource: "maintenancereports",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 60,
        built_in: false,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let status = root.object_or_empty("status")?;
        let spec = root.object("spec")?;
        let check = status.optional_object("check")?;
        let metadata = root.object("metadata")?;
        let created = metadata.optional_time("creationTimestamp")?;

        // No gate reads these, so invalid ones do not make the report unreadable.
        let findings = check.as_ref().and_then(|check| check.objects("findings").ok()).unwrap_or_default();
        let told = check.as_ref().and_then(|check| check.strings("told").ok()).unwrap_or_default();
        let message_of = |reason: Reason| {
            let finding = findings.iter().find(|finding| blocker(finding).as_deref() == Some(reason.as_str()))?;
            Some(finding.str("message").ok()?.to_owned())
        };
        Ok(Self {
            metadata: Metadata::decode(root)?,
            created: created.ok_or_else(|| metadata.malformed("creationTimestamp", "is missing"))?,
            kind: spec.str("kind")?.to_owned(),
            verdict: status.optional_str("verdict")?.map(str::to_owned),
            message: status.optional_str("message")?.unwrap_or_default().to_owned(),
            unrecovered: message_of(Reason::WorkloadNotRecovered),
            away_from_data: message_of(Reason::PodAwayFromData),
            has_broken_workload: told.iter().any(|entry| entry == CheckStatus::TOLD_BROKEN),
            lost_disk: message_of(Reason::HostMountMissing).or_else(|| message_of(Reason::HostMountReadOnly)),
            lossy_network: message_of(Reason::CanaryFailed),
            has_confirmed_fault: told.iter().any(|entry| entry.starts_with(CheckStatus::TOLD_CONFIRMED)),
            accepted_by: accepted_by(&spec, check.as_ref())?,
            routine: check.as_ref().map_or(Ok(None), |check| check.optional_bool("routine"))? == Some(true),
        })
    }
}
