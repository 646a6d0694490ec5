//! The Settling phase. A run ends only after the cluster has recovered and stayed healthy.

use crate::api::{Finding, GateId, Moment, Outcome, Time, after};
use crate::config::Severity;
use crate::run::actions::kured::request;
use crate::run::state::{POLL_SECONDS, Run};
use crate::run::steps::{hooks, soak, success, verification};
use crate::run::transition::{Next, hold, stay};

pub fn step(run: &mut Run<'_>) -> Next {
    let node = run.require_node()?;
    run.return_to_hold_if_accepted()?;
    // Only Verifying checks the node's DaemonSets, its canary and its host, and its results are valid for one boot.
    verification::restart_if_rebooted(run, node)?;
    // The gates of this phase may wait for what only a post-hook undoes.
    if hooks::must_revert(run, Some(node)) {
        soak::note_health(run, false);
        return if run.waits_for_unhalt("uncordoned") { stay() } else { hooks::revert(run, Some(node)) };
    }
    let findings = run.findings(Moment::Settle);
    let progressed = note_progress(run, &findings);
    run.store_findings(&findings);
    verification::note_matrix(run);
    let unhealthy = findings.iter().find(|finding| soak::is_unhealthy(finding));
    soak::note_health(run, unhealthy.is_none());
    if let Some(worst) = unhealthy.or_else(|| verification::failed(&findings).next()) {
        if progressed {
            let limit = run.status.limits.as_ref().map_or(0, |limits| limits.settle_seconds);
            run.status.deadline = Some(Time::from(after(run.input.now, limit)));
        }
        if verification::is_hold_due(run, &findings) {
            let why = format!("{} ({}): {}", worst.gate, worst.reason, worst.cause());
            run.blocker = Some(worst.into());
            return hold(Outcome::NotSettled, Severity::Critical, why);
        }
        return run.wait(POLL_SECONDS);
    }
    if soak::due(&run.status, run.settings()).is_none_or(|due| run.input.now < due) {
        run.requeue_in_soak();
        return stay();
    }
    if run.waits_for_unhalt("settled") {
        return run.wait(POLL_SECONDS);
    }
    success::mark_verified(run, node)?;
    if let Some(warning) = request::leftover_warning(node)
        && run.uses_kured()
    {
        run.warn(warning);
    }
    success::succeed(run)
}

/// Whether the cluster is healthier than at any earlier point in this phase: fewer gates block, or Longhorn has rebuilt
/// more. Other changes and flapping do not count, or the deadline would never be reached.
fn note_progress(run: &mut Run<'_>, findings: &[Finding]) -> bool {
    let (storage, others): (Vec<_>, Vec<_>) =
        verification::failed(findings).partition(|finding| finding.gate == GateId::LonghornVolumes);
    let broken: usize = storage.iter().map(|finding| finding.evidence.len() + finding.evidence_left_out).sum();
    let engines = run.input.facts.longhorn_engines.valid();
    let rebuilt: i64 = engines
        .flat_map(|engine| &engine.rebuilds)
        .filter(|progress| progress.is_rebuilding)
        .filter_map(|progress| progress.progress)
        .sum();
    // In hundredths of a broken item.
    let broken = i64::try_from(broken).unwrap_or(i64::MAX).saturating_mul(100).saturating_sub(rebuilt).max(0);
    let gates = i64::try_from(others.len()).unwrap_or(i64::MAX);
    let best = run
        .status
        .progress_mark
        .split_once(' ')
        .and_then(|(gates, broken)| Some((gates.parse::<i64>().ok()?, broken.parse::<i64>().ok()?)));
    let Some((least_gates, least_broken)) = best else {
        run.status.progress_mark = format!("{gates} {broken}");
        return false;
    };
    run.status.progress_mark = format!("{} {}", least_gates.min(gates), least_broken.min(broken));
    gates < least_gates || broken < least_broken
}
