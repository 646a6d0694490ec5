//! Collects the workloads that runs, post-checks and acceptances have recorded as failing.

use jiff::Timestamp;

use super::Input;
use crate::api::v1alpha1::{FindingStatus, MaintenanceReport, Regression};
use crate::api::{CheckStatus, ReportKind, Verdict, WorkloadName};
use crate::facts::accepted::Accepted;
use crate::facts::{HarmKind, RunRecord};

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
    pub run: Option<&'a RunRecord>,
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

    let accepted = Accepted::from_facts(input.facts, input.settings, input.now);
    let accepted = accepted.workloads().filter_map(|(one, fault)| {
        Some(Suspect::new(WorkloadName::parse(&fault.object)?, Record::Acceptance, one.at.instant()))
    });

    current.into_iter().chain(input.reports.iter().flat_map(of_post_check)).chain(accepted).chain(earlier).collect()
}

fn of_runs<'a>(input: &Input<'a>) -> Vec<Suspect<'a>> {
    let mut found = Vec::new();
    for &run in input.runs {
        for harmed in &run.harmed {
            let is_superseded = matches!(harmed.kind, HarmKind::Regression | HarmKind::Bystander)
                && input.runs.iter().any(|later| later.has_seen_working(&harmed.workload, run));
            if is_superseded {
                continue;
            }

            let record = Record::Run { name: run.name.clone(), kind: harmed.kind };
            let suspect = Suspect::new(harmed.workload.clone(), record, harmed.since.or(run.started).or(run.ended));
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
        "" => check.notified.iter().any(|notified| notified == CheckStatus::NOTIFIED_BROKEN),
        verdict => verdict != Verdict::Clear.as_str(),
    };
    if report.spec.kind != ReportKind::PostCheck.as_str() || !has_called || report.acceptance().is_some() {
        return Vec::new();
    }

    let since = report.metadata.creation_timestamp.as_ref().map(|created| created.0);
    let objects = check.findings.iter().flat_map(FindingStatus::failing_workloads).filter_map(WorkloadName::parse);
    objects.map(|workload| Suspect { check: Some(check), ..Suspect::new(workload, Record::PostCheck, since) }).collect()
}
