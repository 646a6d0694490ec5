//! Evaluates the time-dependent gates at another time. The cluster facts stay the current ones.

use jiff::{SignedDuration, Timestamp};

use crate::api::{Finding, GateId};
use crate::facts::{Facts, Item, Lease, Listed, Observation};
use crate::gates::{GateInput, spec_of};

/// The gates that can be evaluated at another time: windows, the halt and holds. All others depend on cluster state,
/// which cannot be predicted.
pub const TIME_DEPENDENT_GATES: &[GateId] = &[GateId::Control, GateId::Window];

/// Evaluates these gates at time `at` and replaces their findings.
pub(super) fn reevaluate_at(findings: &mut [Finding], input: &GateInput<'_>, at: Timestamp) {
    let by = at.duration_since(input.now);
    let facts = shift_facts(input.facts, by);
    let then = GateInput { facts: &facts, now: at, ..*input };
    for mut finding in TIME_DEPENDENT_GATES.iter().filter_map(|gate| spec_of(*gate)?.evaluate(&then)) {
        // The finding is still based on current observations.
        finding.observed_at = finding.observed_at.and_then(|observed| observed.checked_sub(by).ok());
        if let Some(old) = findings.iter_mut().find(|old| old.gate == finding.gate) {
            *old = finding;
        }
    }
}

/// The facts that these gates read, with observation times and Lease renewals shifted by `by`, so that they do not
/// appear stale.
fn shift_facts(facts: &Facts, by: SignedDuration) -> Facts {
    let mut leases = shift_observation(&facts.leases, by);
    if let Observation::Known { value, .. } = &mut leases {
        for item in value {
            if let Item::Good(Lease { renew_time: Some(renewed), .. }) = item {
                *renewed = renewed.saturating_add(by).unwrap_or(*renewed);
            }
        }
    }
    Facts {
        leases,
        nodes: shift_observation(&facts.nodes, by),
        config_maps: shift_observation(&facts.config_maps, by),
        maintenances: shift_observation(&facts.maintenances, by),
        maintenance_reports: shift_observation(&facts.maintenance_reports, by),
        ..Facts::default()
    }
}

fn shift_observation<T: Clone>(listed: &Listed<T>, by: SignedDuration) -> Listed<T> {
    let mut listed = listed.clone();
    match &mut listed {
        Observation::NotAsked => {}
        Observation::Known { at, .. } | Observation::Absent { at } | Observation::Failed { at, .. } => {
            *at = at.saturating_add(by).unwrap_or(*at);
        }
    }
    listed
}
