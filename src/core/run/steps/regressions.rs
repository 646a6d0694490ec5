//! Records what a run leaves worse than it found it. The outcome stays the same, but the result needs the user.
//!
//! A run compares its end with its start. Whatever a gate only warns about, but is new or worse, makes the result a
//! warning that names the problem and its remedy. For example, a detached Longhorn volume loses a replica if a job uses
//! it while the node is down. The outcome and the exit code stay the same; scripts can read `status.regressions`. A run
//! that rolls back or leaves its node cordoned does not wait for a recovery, so it reports only volumes that cannot
//! recover by themselves.

use super::addresses;
use super::drain::storage;
use crate::api::v1alpha1::{FindingStatus, Regression};
use crate::api::{Finding, Moment, SelfResolving};
use crate::code;
use crate::gates;
use crate::gates::other_pods::is_small_cluster;
use crate::run::state::Run;
use crate::text::count;

/// The most regressions in the status, and the most that get a warning of their own.
const MAX_STORED: usize = 20;
const MAX_WARNED: usize = 5;

/// Stores the regressions of a run that is ending, and warns about them. Returns the end of the run's message.
pub fn record(run: &mut Run<'_>) -> String {
    let mut found = find(run);
    // The monitor follows the accepted workloads of a small cluster.
    if is_small_cluster(run.input.facts, run.input.settings) && run.input.settings.monitor.is_enabled() {
        found.retain(|regression| !run.status.has_accepted(&regression.object));
    }

    found.splice(..0, addresses::lost(run));

    for regression in found.iter().take(MAX_WARNED) {
        run.warn(format!("new since the start of the run: {regression}"));
    }
    if found.len() > MAX_WARNED {
        run.warn(format!("{}: run {}", count(found.len() - MAX_WARNED, "more new problem"), code!("maint post-check")));
    }
    let suffix = match found.as_slice() {
        [] => String::new(),
        [only] => format!("; new problem: {}", only.message),
        [first, ..] => format!("; {} new problems, including: {}", found.len(), first.message),
    };
    found.truncate(MAX_STORED);
    run.status.regressions = found;
    suffix
}

fn find(run: &Run<'_>) -> Vec<Regression> {
    if let Some(findings) = run.evaluated_at(Moment::Settle) {
        return compare(run, findings, SelfResolving::Perhaps);
    }
    // A run that rolls back or leaves its node cordoned does not wait for the cluster to recover. Only the damage to
    // volumes that cannot end by itself is known by then.
    let has_disrupted = run.status.drain.is_some() || run.status.returned_at.is_some();
    let finding = match storage::gate(run.input.settings) {
        Some(gate) if has_disrupted => run.with_gate_input(Moment::Settle, |input| gate.evaluate(input)),
        _ => None,
    };
    compare(run, finding.as_slice(), SelfResolving::No)
}

/// The regressions whose outlook is `least` or worse.
fn compare(run: &Run<'_>, findings: &[Finding], least: SelfResolving) -> Vec<Regression> {
    let baseline: Vec<Finding> = run.status.baseline.iter().filter_map(FindingStatus::parse).collect();
    let found = gates::regressions(run.input.settings, &baseline, run.status.started_at(), findings).into_iter();
    found
        .filter(|(_, part)| part.outlook.heals >= least)
        .map(|(gate, part)| Regression {
            gate: gate.as_str().to_owned(),
            reason: part.reason.as_str().to_owned(),
            object: part.subject().map_or_default(|evidence| evidence.object.to_string()),
            message: part.message.clone(),
            needs: part.outlook.needs.clone(),
            ..Regression::default()
        })
        .collect()
}
