//! The Verifying phase: the checks that must pass before the node is uncordoned, unless it is the only one.

use super::before_commit::record_return;
use super::run::{FAST_POLL_SECONDS, POLL_SECONDS, Run};
use super::{Effect, canary, held, host, incidents, settle};
use crate::api::v1alpha1::MatrixStatus;
use crate::api::{Finding, GateId, Moment, Outcome, Owner, Phase, Reason, Strategy, Time, after};
use crate::config::Severity;
use crate::drain::is_only_node;
use crate::facts::longhorn::Robustness;
use crate::facts::{Item, Node, Observation};
use crate::matrix::Probe;
use crate::mutant;

pub(super) fn step(run: &mut Run<'_>) {
    let Some(node) = run.require_node() else { return };
    if restart_if_rebooted(run, node) || update_owner_term(run, node) || uncordon_only_node(run, node) {
        return;
    }
    let findings = run.findings(Moment::Verify);
    run.store_findings(&findings);
    // Findings are cleared on a phase change, so keep this one as a warning for the final report.
    if let Some(moved) = findings.iter().find(|finding| finding.reason == Reason::NodeAddressChanged) {
        run.warn(&moved.message);
    }
    note_matrix(run);
    settle::note_cordon(run, node);
    if let Some(command) = run.new_resume() {
        run.acknowledge_resume();
        canary::resume(run);
        if command.accept && run.hold_on(node).is_free() {
            return held::accept_unverified(run, &command.author());
        }
        if command.accept {
            let release = format!("run `maint release {}` first", run.node_name());
            run.warn(format!("{} accepted the node while it is on hold: {release}", command.author()));
        }
    }
    let passes = all_pass(&findings);
    mutant!(TimeOutPasses => let passes = passes || run.is_past_deadline());
    if !passes {
        run.status.healthy_sweeps = 0;
        run.status.last_sweep = None;
        if run.is_past_deadline() {
            hold_for_failed_gate(run, &findings);
        } else if findings.iter().any(|finding| finding.blocks() && finding.gate != GateId::Host) {
            // Gate `host` changes only with an examination, which schedules its own steps.
            run.requeue_in(FAST_POLL_SECONDS);
        }
        return;
    }
    count_passed_sweep(run, node);
}

/// Uncordons the only node before it is verified. Its cordon protects nothing, because pods have no other place, and it
/// keeps DNS and all other evicted pods Pending. Gates, the canary and notifications can depend on those.
fn uncordon_only_node(run: &mut Run<'_>, node: &Node) -> bool {
    let is_due = is_only_node(run.input.facts) && run.strategy() == Strategy::Drain && run.may_uncordon(node);
    if !is_due || run.is_past_deadline() || !run.halt().is_free() || !run.hold_on(node).is_free() {
        return false;
    }
    if !host::allows_pods(run) {
        return false;
    }
    if run.status.cordon_off_at.is_none() {
        run.status.cordon_off_at = Some(Time::from(run.input.now));
        run.note("uncordoning the only node first, so that its pods can start");
    }
    held::release_node(run, node, false)
}

/// Restarts verification if the node rebooted again. Returns whether it did.
pub(super) fn restart_if_rebooted(run: &mut Run<'_>, node: &Node) -> bool {
    if !run.has_another_boot(node) {
        return false;
    }
    run.warn("the node rebooted again during verification");
    record_return(run, node);
    // An acceptance applies only to the previous boot.
    run.status.accepted_by.clear();
    run.enter(Phase::Verifying, "rebooted again; restarting verification");
    true
}

/// Writes a new leader's term into the owner annotation before the run continues. Skips the write under a halt, and on
/// an uncordoned node, which the same write would cordon again.
pub(super) fn update_owner_term(run: &mut Run<'_>, node: &Node) -> bool {
    let owned = run.owns_node(node) && node.unschedulable && run.halt().is_free();
    if owned && node.owner().is_some_and(|owner| owner.term != run.input.term) {
        run.emit(Effect::Cordon {
            node: node.metadata.name.clone(),
            resource_version: node.metadata.resource_version.clone(),
            owner: Owner { maintenance: run.uid().to_owned(), term: run.input.term },
        });
        run.requeue_in(FAST_POLL_SECONDS);
        return true;
    }
    false
}

pub(super) fn note_matrix(run: &mut Run<'_>) {
    if let Some((after, broken)) = run.matrix_line() {
        let before = run.status.matrix.as_ref().map(|matrix| matrix.before.clone()).unwrap_or_default();
        run.status.matrix = Some(MatrixStatus { before, after, broken });
    }
}

/// Whether verification passes. A hold or halt does not fail it, and only keeps the cordon.
pub(super) fn all_pass(findings: &[Finding]) -> bool {
    let blocking = || findings.iter().filter(|finding| finding.blocks() && finding.gate != GateId::Control);
    mutant!(RedTunnelPasses => return blocking().all(|finding| finding.gate == GateId::KubeletReachability));
    blocking().next().is_none()
}

fn hold_for_failed_gate(run: &mut Run<'_>, findings: &[Finding]) {
    let worst = findings.iter().filter(|finding| finding.blocks() && finding.gate != GateId::Control);
    // Take the first of the worst findings, in gate table order.
    match worst.rev().max_by_key(|finding| finding.status) {
        Some(finding) => run.hold(finding.reason.as_str(), Severity::Critical, finding.cause()),
        None => run.hold(Outcome::NotVerified.as_str(), Severity::Critical, "verification timed out"),
    }
}

/// Describes the volumes that wait for the uncordon. Longhorn does not rebuild on a cordoned node.
pub(super) fn blocked_rebuilds(run: &Run<'_>) -> Option<String> {
    match &run.input.facts.longhorn_volumes {
        Observation::Absent { .. } | Observation::NotQueried => None,
        Observation::Failed { .. } => Some("It is unknown how many volumes cannot rebuild meanwhile".to_owned()),
        Observation::Known { value, .. } => {
            let waits = value.iter().filter(|item| match item {
                Item::Valid(volume) => {
                    matches!(volume.robustness.known(), Some(Robustness::Degraded | Robustness::Faulted))
                }
                Item::Malformed(_) => true,
            });
            let waits = waits.count();
            (waits > 0).then(|| format!("{} cannot rebuild meanwhile", crate::text::count(waits, "volume")))
        }
    }
}

/// Counts a passed sweep. Continues after enough consecutive ones that are far enough apart.
fn count_passed_sweep(run: &mut Run<'_>, node: &Node) {
    let needed = run.settings().sweeps;
    if run.status.healthy_sweeps < needed {
        let matrix = run.input.facts.matrix.known();
        let swept = matrix.map_or(run.input.now, |matrix| matrix.swept_at);
        let last = run.status.last_sweep.as_ref().and_then(Time::instant);
        // A sweep from before the node returned does not count.
        let since = run.status.returned_at.as_ref().and_then(Time::instant).is_none_or(|returned| swept >= returned);
        let counts = last.is_none_or(|last| swept >= after(last, run.settings().sweep_interval_seconds));
        if since && counts {
            run.status.healthy_sweeps += 1;
            // Probe `pod-log` repeats results at a different interval for each path, so no result known now may count
            // again. Round up, because status times are truncated to seconds.
            let repeats = matrix.is_some_and(|matrix| matrix.probe == Probe::PodLog);
            run.status.last_sweep = Some(Time::from(if repeats { after(run.input.now, 1) } else { swept }));
        }
    }
    if run.status.healthy_sweeps < needed {
        return run.requeue_in_soak();
    }
    incidents::record_servers(run);
    if held::hold_if_node_on_hold(run, node, "verified") {
        return;
    }
    if run.waits_for_unhalt("verified") {
        return run.requeue_in(POLL_SECONDS);
    }
    if !host::has_result(run) || !canary::has_passed(run, node) {
        return;
    }
    if run.was_unschedulable() {
        let waiting =
            run.status.findings.iter().find(|finding| finding.reason == Reason::WorkloadNotRecovered.as_str());
        if let Some(message) = waiting.map(|finding| finding.message.clone()) {
            run.warn(message);
        }
        return settle::finish_with_existing_cordon(run, node);
    }
    let matrix = run.status.matrix.as_ref().map(|matrix| matrix.after.clone()).unwrap_or_default();
    let has_excused = run.status.matrix.as_ref().is_some_and(|matrix| !matrix.broken.is_empty());
    let excused = if has_excused { "; the other paths do not count against this node" } else { "" };
    run.enter(Phase::Uncordoning, format!("verified: matrix {matrix}{excused}"));
}
