//! What a run has recorded about workloads, in the one form from which the list of failures is derived.

use jiff::Timestamp;

use super::Facts;
use crate::api::v1alpha1::{
    FindingStatus, Maintenance, MaintenanceStatus, OpenCalls, OperatorCommand, Regression, Software, WorkloadStatus,
};
use crate::api::{GateId, Outcome, Phase, Reason, Time, WorkloadName, after};

/// The longest watch after a run.
const MAX_WATCH_SECONDS: i64 = 7 * 86_400;

/// Where a run has recorded a workload. The first kind that applies describes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum HarmKind {
    /// `unrecovered`: it has started without its data.
    AwayFromData,
    /// `unrecovered`: a finished run waits for it.
    Unrecovered,
    /// `findings`: the run is held for it.
    Hold,
    /// `outages`: its replacement has a lasting error.
    Outage,
    /// `downtime`: it has no Ready pod, while the run is held or its node is down again.
    Downtime,
    /// `regressions`: it lacked pods at the end of the run.
    Regression,
    /// `otherWorkloads`: the run has not moved it, and it began to fail meanwhile.
    Bystander,
    /// `regressions`: it served at the address of the node, and has moved.
    LostAddress,
}

impl HarmKind {
    /// Whether the leader removes the record when the workload is back. The others stay as the run's end left them.
    pub(crate) const fn is_kept_current(self) -> bool {
        matches!(self, Self::AwayFromData | Self::Unrecovered | Self::Hold | Self::Outage | Self::Downtime)
    }
}

/// One recorded workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Harmed {
    pub kind: HarmKind,
    pub workload: WorkloadName,
    /// What the run has stored of it, if more than its name.
    pub entry: Option<Regression>,
    /// Since when the run has seen it failing.
    pub since: Option<Timestamp>,
}

/// What a run has done to its node, what it has stored about workloads, and what it has told the user.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct RunRecord {
    pub(crate) name: String,
    pub(crate) node: String,
    pub(crate) phase: Phase,
    pub(crate) started: Option<Timestamp>,
    pub(crate) ended: Option<Timestamp>,
    pub(crate) is_committed: bool,
    pub(crate) has_returned: bool,
    pub(crate) has_rebooted: bool,
    pub(crate) has_drained: bool,
    /// What its workloads worked on.
    pub(crate) software_before: Software,
    /// The workloads that are watched.
    pub(crate) workloads: Vec<WorkloadStatus>,
    pub(crate) harmed: Vec<Harmed>,
    /// The workloads that have left the address of the node, also if a user has accepted that.
    pub(crate) moved: Vec<WorkloadName>,
    /// `namespace/name` of the cluster's workloads that were failing at the cordon, if the run has looked at all of them.
    failing_before: Option<Vec<String>>,
    /// The user who has accepted what the finished run does not wait for.
    pub(crate) accepted_by: Option<String>,
    pub(crate) calls: OpenCalls,
}

impl RunRecord {
    /// The runs in the facts.
    pub(crate) fn all(facts: &Facts) -> Vec<&Self> {
        facts.maintenances.valid().map(|run| &*run.record).collect()
    }

    /// `resume` is that of the run's spec.
    pub(crate) fn from_status(
        name: &str,
        node: &str,
        status: &MaintenanceStatus,
        resume: Option<&OperatorCommand>,
    ) -> Self {
        let phase = status.phase.effective();
        let boots = status.node.as_ref().map(|node| (&node.boot_id_before, &node.boot_id_after));
        let ended = if phase.is_terminal() { status.step_started_at.as_ref().and_then(Time::instant) } else { None };

        let moves = status.regressions.iter().filter(|entry| entry.is_lost_address());

        Self {
            name: name.to_owned(),
            node: node.to_owned(),
            phase,
            started: status.started_at(),
            ended,
            is_committed: status.committed_at.is_some(),
            has_returned: status.returned_at.is_some(),
            has_rebooted: boots.is_some_and(|(before, after)| !after.is_empty() && after != before),
            has_drained: status.drain.is_some(),
            software_before: status.software_before(),
            workloads: status.watched().filter(|workload| !workload.images.is_empty()).cloned().collect(),
            harmed: harmed(status, node, resume),
            moved: moves.filter_map(|entry| WorkloadName::parse(&entry.object)).collect(),
            failing_before: failing_before(status),
            accepted_by: status.result_acceptor(resume),
            calls: if is_troubled(status) { OpenCalls::in_outbox(&status.outbox) } else { OpenCalls::default() },
        }
    }

    /// Whether the list of failures or a later run needs what it has recorded.
    pub(crate) const fn has_recorded_harm(&self) -> bool {
        !self.harmed.is_empty() || !self.moved.is_empty()
    }

    /// Whether it has ended within the longest watch, and has moved or restarted a workload that is watched.
    pub(crate) fn may_watch(&self, now: Timestamp) -> bool {
        self.ended.is_some_and(|ended| now < after(ended, MAX_WATCH_SECONDS))
            && (self.has_drained || self.has_rebooted)
            && self.workloads.iter().any(|workload| !workload.images.is_empty())
    }

    /// Whether it has seen the workload work after the end of an earlier run, which then explains no later failure.
    pub(crate) fn has_seen_working(&self, workload: &WorkloadName, earlier: &Self) -> bool {
        let (Some(start), Some(earlier_end)) = (self.started, earlier.ended) else { return false };
        start > earlier_end
            && self.failing_before.as_ref().is_some_and(|failing| !failing.contains(&workload.full_name()))
    }
}

/// A run without trouble can have an open call too, which is its instruction to act.
fn is_troubled(status: &MaintenanceStatus) -> bool {
    let has_failure = !status.outages.is_empty() || !status.unrecovered.is_empty() || !status.incidents.is_empty();
    has_failure || status.phase == Phase::Held || status.held_at.is_some()
}

fn failing_before(status: &MaintenanceStatus) -> Option<Vec<String>> {
    let mut names = status.other_workloads.as_ref()?.failing_before.clone();
    for workload in status.workloads.iter().filter(|workload| workload.ready == 0 || !workload.unready.is_empty()) {
        names.push(format!("{}/{}", workload.namespace, workload.name));
    }
    Some(names)
}

fn harmed(status: &MaintenanceStatus, node: &str, resume: Option<&OperatorCommand>) -> Vec<Harmed> {
    let phase = status.phase.effective();
    let mut all: Vec<(HarmKind, &str, Option<&Regression>)> = Vec::new();

    for entry in &status.unrecovered {
        let kind = if entry.is_away_from_data() { HarmKind::AwayFromData } else { HarmKind::Unrecovered };
        all.push((kind, &entry.object, Some(entry)));
    }
    if phase == Phase::Held {
        let of_gate = status.findings.iter().filter(|finding| finding.gate == GateId::Workloads.as_str());
        all.extend(of_gate.flat_map(FindingStatus::failing_workloads).map(|object| (HarmKind::Hold, object, None)));
    }
    if phase.is_in_flight() {
        all.extend(status.outages.iter().map(|object| (HarmKind::Outage, object.as_str(), None)));
    }
    let down = down_in_stalled_run(status, node);
    all.extend(down.iter().map(|object| (HarmKind::Downtime, object.as_str(), None)));
    for entry in status.open_regressions(resume) {
        match entry.reason.parse() {
            Ok(Reason::WorkloadNotRecovered) => all.push((HarmKind::Regression, &entry.object, Some(entry))),
            Ok(Reason::PodAddressChanges) => all.push((HarmKind::LostAddress, &entry.object, Some(entry))),
            _ => {}
        }
    }
    all.extend(status.newly_failing().iter().map(|name| (HarmKind::Bystander, name.as_str(), None)));

    all.into_iter().filter_map(|(kind, object, entry)| Harmed::parse(kind, object, entry, status)).collect()
}

impl Harmed {
    fn parse(kind: HarmKind, object: &str, entry: Option<&Regression>, status: &MaintenanceStatus) -> Option<Self> {
        let workload = match WorkloadName::parse(object) {
            Some(workload) => workload,
            // An entry that keeps nodes waiting must show, even if its object cannot be parsed.
            None if matches!(kind, HarmKind::AwayFromData | HarmKind::Unrecovered) => {
                WorkloadName { namespace: String::new(), kind: String::new(), name: "a workload".to_owned() }
            }
            None => return None,
        };
        let recorded = status.watched().find(|recorded| recorded.to_string() == object);
        let since = recorded.and_then(|recorded| recorded.down_since.as_ref()?.instant());
        Some(Self { kind, workload, entry: entry.cloned(), since })
    }
}

/// The workloads that worked at the cordon and have no Ready pod, once the run is no ordinary reboot any longer. A run that
/// has not settled has findings for those that count.
fn down_in_stalled_run(status: &MaintenanceStatus, node: &str) -> Vec<String> {
    let phase = status.phase.effective();
    let is_held = phase == Phase::Held && status.outcome != Outcome::NotSettled;
    let is_down_again = status.incidents.iter().any(|incident| incident.node == node && incident.ended_at.is_none());
    let is_stalled = is_held || (is_down_again && phase.is_in_flight());
    if !is_stalled {
        return Vec::new();
    }

    let down = status.workloads.iter().filter(|workload| workload.ready > 0 && is_still_down(workload, status));
    down.map(ToString::to_string).collect()
}

fn is_still_down(workload: &WorkloadStatus, status: &MaintenanceStatus) -> bool {
    let Some(downtime) = &status.downtime else { return false };
    downtime.workloads.iter().any(|one| one.still_down && (&*one.namespace, &*one.kind, &*one.name) == workload.key())
}

impl Maintenance {
    /// Whether the run gives cause to suspect a kernel, and no user has accepted that.
    pub fn has_unaccepted_kernel(&self) -> bool {
        let Some(status) = &self.status else { return false };
        status.result_acceptor(self.spec.resume.as_ref()).is_none()
            && status.suspected_kernel(&self.spec.node_name, &self.spec.scope).is_some()
    }

    /// Whether the run has recorded a workload that a user can accept.
    pub fn has_harmed_workloads(&self) -> bool {
        self.status.as_ref().is_some_and(|status| !harmed(status, &self.spec.node_name, None).is_empty())
    }
}
