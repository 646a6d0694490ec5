//! Collects the workloads that runs, post-checks and acceptances have recorded as failing.

use std::borrow::Cow;

use jiff::Timestamp;

use super::Input;
use crate::api::v1alpha1::{FindingStatus, Maintenance, MaintenanceReport, MaintenanceStatus, Regression};
use crate::api::{CheckStatus, Phase, ReportKind, Time, Verdict, WorkloadName};
use crate::facts::accepted::Accepted;
use crate::facts::{Facts, Harm, HarmKind, MaintenanceSummary};
use crate::notification::started_at;

/// What the list needs of a run.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct RunRecord<'a> {
    pub name: &'a str,
    pub node: &'a str,
    pub phase: Phase,
    pub started: Option<Timestamp>,
    pub ended: Option<Timestamp>,
    pub is_committed: bool,
    pub has_returned: bool,
    pub has_rebooted: bool,
    /// Whether it has recorded which workloads of the cluster were failing at its cordon.
    pub has_compared_workloads: bool,
    pub harm: Option<Cow<'a, Harm>>,
}

impl<'a> RunRecord<'a> {
    /// The runs in the facts.
    pub(crate) fn all(facts: &'a Facts) -> Vec<Self> {
        facts.maintenances.valid().map(Self::of_summary).collect()
    }

    fn of_summary(run: &'a MaintenanceSummary) -> Self {
        let reboot = &run.reboot;
        Self {
            name: &run.metadata.name,
            node: &run.node_name,
            phase: run.phase.effective(),
            started: run.started_at,
            ended: run.ended(),
            is_committed: reboot.is_committed,
            has_returned: reboot.returned_at.is_some(),
            has_rebooted: is_new_boot(&reboot.boot_id_before, &reboot.boot_id_after),
            has_compared_workloads: run.has_compared_workloads,
            harm: run.harm.as_deref().map(Cow::Borrowed),
        }
    }

    /// A run with this status, which can be newer than the stored one.
    pub(crate) fn of(run: &'a Maintenance, status: &MaintenanceStatus) -> Self {
        let phase = status.phase.effective();
        Self {
            name: run.name(),
            node: &run.spec.node_name,
            phase,
            started: started_at(status),
            ended: status.step_started_at.as_ref().and_then(Time::instant).filter(|_| phase.is_terminal()),
            is_committed: status.committed_at.is_some(),
            has_returned: status.returned_at.is_some(),
            has_rebooted: status
                .node
                .as_ref()
                .is_some_and(|node| is_new_boot(&node.boot_id_before, &node.boot_id_after)),
            has_compared_workloads: status.other_workloads.is_some(),
            harm: Some(Cow::Owned(Harm::of(status, run.spec.resume.as_ref()))),
        }
    }

    /// Whether it has seen the workload work after the end of an earlier run, which then explains no later failure.
    fn has_seen_working(&self, workload: &WorkloadName, earlier: &Self) -> bool {
        let was_failing = self.harm.as_ref().is_some_and(|harm| harm.failing_before.contains(&workload.full_name()));
        self.started > earlier.ended && self.has_compared_workloads && !was_failing
    }
}

fn is_new_boot(before: &str, after: &str) -> bool {
    !after.is_empty() && after != before
}

/// What has recorded a workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Record {
    Run {
        name: String,
        kind: HarmKind,
    },
    /// A post-check that has failed, or has found a lasting error.
    PostCheck,
    /// It worked before a shutdown whose start has not ended, so no post-check runs yet.
    Shutdown,
    Acceptance,
}

/// A workload that may still be failing.
#[derive(Debug, Clone)]
pub(super) struct Suspect<'a> {
    pub workload: WorkloadName,
    pub record: Record,
    pub since: Option<Timestamp>,
    pub run: Option<&'a RunRecord<'a>>,
    pub entry: Option<&'a Regression>,
    /// For a post-check.
    pub check: Option<&'a CheckStatus>,
}

impl Suspect<'_> {
    pub(super) const fn new(workload: WorkloadName, record: Record, since: Option<Timestamp>) -> Self {
        Self { workload, record, since, run: None, entry: None, check: None }
    }
}

/// All recorded workloads. Of several records of one workload, the most significant is first.
pub(super) fn find<'a>(input: &Input<'a>) -> Vec<Suspect<'a>> {
    let (current, earlier): (Vec<_>, Vec<_>) = of_runs(input)
        .into_iter()
        .partition(|suspect| matches!(suspect.record, Record::Run { kind, .. } if kind.is_kept_current()));

    let accepted = Accepted::of(input.facts, input.settings, input.now);
    let accepted = accepted.workloads().filter_map(|(one, fault)| {
        Some(Suspect::new(WorkloadName::parse(&fault.object)?, Record::Acceptance, one.at.instant()))
    });

    current.into_iter().chain(input.reports.iter().flat_map(of_post_check)).chain(accepted).chain(earlier).collect()
}

fn of_runs<'a>(input: &Input<'a>) -> Vec<Suspect<'a>> {
    let mut found = Vec::new();
    for run in input.runs {
        for harmed in run.harm.iter().flat_map(|harm| &harm.workloads) {
            let is_superseded = matches!(harmed.kind, HarmKind::Regression | HarmKind::Bystander)
                && input.runs.iter().any(|later| later.has_seen_working(&harmed.workload, run));
            if is_superseded {
                continue;
            }

            let record = Record::Run { name: run.name.to_owned(), kind: harmed.kind };
            let suspect = Suspect::new(harmed.workload.clone(), record, run.started.or(run.ended));
            found.push((harmed.kind, Suspect { run: Some(run), entry: harmed.entry.as_ref(), ..suspect }));
        }
    }

    found.sort_by_key(|(kind, suspect)| (*kind, std::cmp::Reverse(suspect.since)));
    found.into_iter().map(|(_, suspect)| suspect).collect()
}

fn of_post_check(report: &MaintenanceReport) -> Vec<Suspect<'_>> {
    let Some((status, check)) = report.status.as_ref().and_then(|status| Some((status, status.check.as_ref()?))) else {
        return Vec::new();
    };
    let has_called = match status.verdict.as_str() {
        "" => check.told.iter().any(|told| told == CheckStatus::TOLD_BROKEN),
        verdict => verdict != Verdict::Clear.as_str(),
    };
    if report.spec.kind != ReportKind::PostCheck.as_str() || !has_called || report.acceptance().is_some() {
        return Vec::new();
    }

    let since = report.metadata.creation_timestamp.as_ref().map(|created| created.0);
    let objects = check.findings.iter().flat_map(FindingStatus::failing_workloads).filter_map(WorkloadName::parse);
    objects.map(|workload| Suspect { check: Some(check), ..Suspect::new(workload, Record::PostCheck, since) }).collect()
}
