//! Evaluates the time-dependent gates at another time. The cluster facts stay the current ones.

use jiff::{SignedDuration, Timestamp};

use crate::api::{Finding, GateId, Reason};
use crate::facts::{Facts, Item, Lease, Listed, Observation};
use crate::gates::BatchEvaluation;

/// The gates that can be evaluated at another time: windows, the halt and holds. All others depend on cluster state,
/// which cannot be predicted.
pub const TIME_DEPENDENT_GATES: &[GateId] = &[GateId::Control, GateId::Window];

/// Evaluates these gates at time `at`. Returns the findings of each gate, in the order of the targets.
pub(super) fn findings_at(
    batch: &BatchEvaluation<'_>,
    facts: &Facts,
    targets: &[String],
    at: Timestamp,
) -> Vec<Vec<Finding>> {
    let by = at.duration_since(batch.now);
    let (facts, then) = (shift_facts(facts, by), BatchEvaluation { now: at, ..*batch });
    let mut all: Vec<_> = TIME_DEPENDENT_GATES.iter().map(|gate| then.findings_of(*gate, &facts, targets)).collect();
    for finding in all.iter_mut().flatten() {
        // The finding is still based on current observations.
        finding.observed_at = finding.observed_at.and_then(|observed| observed.checked_sub(by).ok());
        if matches!(finding.reason, Reason::PostCheckRunning | Reason::PostCheckRed) {
            finding.since = finding.since.and_then(|since| since.checked_sub(by).ok());
        }
    }
    all
}

/// Replaces a target's findings with those of [`findings_at`].
pub(super) fn replace(findings: &mut [Finding], later: &[Vec<Finding>], target: usize) {
    for finding in later.iter().filter_map(|of_gate| of_gate.get(target)) {
        if let Some(old) = findings.iter_mut().find(|old| old.gate == finding.gate) {
            *old = finding.clone();
        }
    }
}

/// The facts that these gates read, with observation times and Lease renewals shifted by `by`, so that they do not
/// appear stale. A post-check keeps its age too, because one that has lasted for a day needs the user.
fn shift_facts(facts: &Facts, by: SignedDuration) -> Facts {
    let mut leases = shift_observation(&facts.leases, by);
    if let Observation::Known { value, .. } = &mut leases {
        for item in value {
            if let Item::Valid(Lease { renew_time: Some(renewed), .. }) = item {
                *renewed = renewed.saturating_add(by).unwrap_or(*renewed);
            }
        }
    }

    let mut maintenance_reports = shift_observation(&facts.maintenance_reports, by);
    if let Observation::Known { value, .. } = &mut maintenance_reports {
        for item in value {
            if let Item::Valid(report) = item {
                report.created = report.created.saturating_add(by).unwrap_or(report.created);
            }
        }
    }

    Facts {
        leases,
        nodes: shift_observation(&facts.nodes, by),
        config_maps: shift_observation(&facts.config_maps, by),
        maintenances: shift_observation(&facts.maintenances, by),
        maintenance_reports,
        ..Facts::default()
    }
}

fn shift_observation<T: Clone>(listed: &Listed<T>, by: SignedDuration) -> Listed<T> {
    let mut listed = listed.clone();
    match &mut listed {
        Observation::NotQueried => {}
        Observation::Known { at, .. } | Observation::Absent { at } | Observation::Failed { at, .. } => {
            *at = at.saturating_add(by).unwrap_or(*at);
        }
    }
    listed
}
