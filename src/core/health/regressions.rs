//! Problems that a finished run left behind, for as long as they last. Its workloads are in the list of failures.
//!
//! The gate that found a problem is evaluated again. If that is not possible, because it needs a probe, the run itself
//! or a permission that the user lacks, the problem counts for a day.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::{DAY, HealthEntry, HealthInput, Level, ProblemKind};
use crate::api::v1alpha1::{FindingStatus, Maintenance, Regression};
use crate::api::{Finding, GateId, Moment, Reason, SourceId, Status};
use crate::gates::{self, COMMON_REASONS, GateSpec, NO_NODE};
use crate::post_check::{PostCheckInput, evaluate_at_settle};

/// A regression that no later run has shown to be over.
struct Open<'a> {
    regression: &'a Regression,
    maintenance: &'a Maintenance,
    ended: Option<Timestamp>,
}

/// The latest regression of each object.
fn open(maintenances: &[Maintenance]) -> Vec<Open<'_>> {
    let statuses = || maintenances.iter().filter_map(|maintenance| Some((maintenance, maintenance.status.as_ref()?)));
    let mut all = Vec::new();
    for (maintenance, status) in statuses() {
        let ended = status.step_started_at.as_ref().and_then(crate::api::Time::instant);
        all.extend(status.regressions.iter().filter(|one| !is_about_workload(one)).map(|regression| Open {
            regression,
            maintenance,
            ended,
        }));
    }
    all.sort_by_key(|entry| std::cmp::Reverse(entry.ended));
    let mut seen = BTreeSet::new();
    all.retain(|&Open { regression, ended, .. }| {
        // A later run cannot tell that the data is on another node than the pod.
        if regression.reason == Reason::HostPathDataLeftBehind.as_str() {
            return true;
        }

        seen.insert((&regression.gate, &regression.object))
            && statuses().all(|(_, later)| {
                later.started_at() <= ended || later.baseline.iter().any(|finding| may_name(finding, regression))
            })
    });
    all
}

/// Whether the finding is of the regression's gate, and names its object or has left out evidence.
fn may_name(finding: &FindingStatus, regression: &Regression) -> bool {
    let names_it = finding.evidence.iter().any(|evidence| evidence.object == regression.object);
    finding.gate == regression.gate && (names_it || finding.evidence_left_out.is_some())
}

/// The gate of a regression, if lists of objects are enough to evaluate it.
fn gate_of(regression: &Regression) -> Option<&'static GateSpec> {
    let gate = gates::spec_of(regression.gate.parse().ok()?)?;
    let needs_probe =
        gate.reads_at(Moment::Settle).any(|source| matches!(source, SourceId::Matrix | SourceId::ApiServers));
    (gate.id != GateId::Workloads && !needs_probe).then_some(gate)
}

/// The further sources that show whether the problems that runs left behind still exist. Usually there are none.
pub(super) fn sources(maintenances: &[Maintenance]) -> BTreeSet<SourceId> {
    let gates = open(maintenances).into_iter().filter_map(|entry| gate_of(entry.regression));
    gates.flat_map(|gate| gate.reads_at(Moment::Settle)).collect()
}

fn is_about_workload(regression: &Regression) -> bool {
    matches!(regression.reason.parse(), Ok(Reason::WorkloadNotRecovered | Reason::PodAddressChanges))
}

/// One problem for each run that has a lasting regression.
pub(super) fn problems(input: &HealthInput<'_>) -> Vec<HealthEntry> {
    let HealthInput { facts, settings, now, .. } = *input;
    let request = PostCheckInput { facts, settings, nodes: &[], is_dump: false, now };
    let mut findings = BTreeMap::new();
    let mut by_run: BTreeMap<&str, HealthEntry> = BTreeMap::new();
    for entry in open(input.maintenances) {
        let finding = gate_of(entry.regression).and_then(|gate| {
            findings.entry(gate.id).or_insert_with(|| evaluate_at_settle(&request, gate.id, NO_NODE)).as_ref()
        });
        let Some(current) = current(input, &entry, finding) else { continue };
        let problem = by_run.entry(entry.maintenance.name()).or_insert_with(|| {
            let summary = format!("DEGRADED since the run of {}", entry.maintenance.spec.node_name);
            HealthEntry::new(ProblemKind::RunLeftProblem, Level::Warning, summary, current.next_step())
                .since(entry.ended)
        });
        problem.details.push(current.to_string());
    }
    by_run.into_values().collect()
}

/// The regression as it is now, or `None` if it no longer counts.
fn current(input: &HealthInput<'_>, open: &Open<'_>, finding: Option<&Finding>) -> Option<Regression> {
    let stored = open.regression.clone();
    let parts = || finding.iter().flat_map(|finding| &finding.problems);
    if let Some(part) = parts().find(|part| part.subject().is_some_and(|evidence| evidence.object == stored.object)) {
        let (reason, message, needs) = (part.reason.to_string(), part.message.clone(), part.outlook.needs.clone());
        return Some(Regression { reason, message, needs, ..stored });
    }

    let is_checked = finding.is_some_and(|finding| finding.status != Status::NotApplicable)
        && parts().all(|part| !COMMON_REASONS.contains(&part.reason));
    let message = format!("{} (not checked again)", stored.message);
    (!is_checked && !input.is_older(open.ended, DAY)).then_some(Regression { message, ..stored })
}
