//! The Verifying phase: the checks of the node after its return. maint keeps its cordon meanwhile, except as described in
//! [`early_uncordon`]. A run that comes back from a later phase does not cordon the node again.

use crate::api::{Finding, GateId, Moment, Outcome, Phase, Reason, Time, after};
use crate::code;
use crate::config::Severity;
use crate::facts::Node;
use crate::matrix::WORKING_PATHS;
use crate::mutant;
use crate::run::DowntimeTracker;
use crate::run::record::incidents;
use crate::run::state::{FAST_POLL_SECONDS, POLL_SECONDS, Run};
use crate::run::steps::{acceptance, canary, cordon, early_uncordon, host, soak, success, verification};
use crate::run::transition::{Next, enter, hold, stay};

/// How long a container that has started without its disk may take to restart by itself.
const RESTART_SECONDS: i64 = 60;
/// For how long after the node's return its pods are watched closely.
const WATCH_SECONDS: i64 = 60;
/// The seconds between the steps meanwhile.
const WATCH_POLL_SECONDS: i64 = 4;

pub fn step(run: &mut Run<'_>) -> Next {
    let node = run.require_node()?;
    verification::restart_if_rebooted(run, node)?;
    run.return_to_hold_if_accepted()?;
    cordon::update_owner_term(run, node)?;
    early_uncordon::of_only_node(run, node)?;
    let findings = run.findings(Moment::Verify);
    run.store_findings(&findings);
    // Findings are cleared on a phase change, so keep this one as a warning for the final report.
    if let Some(moved) = findings.iter().find(|finding| finding.reason == Reason::NodeAddressChanged) {
        run.warn(&moved.message);
    }
    verification::note_matrix(run);
    cordon::note_loss(run, node);
    let passes = verification::all_pass(&findings);
    mutant!(TimeOutPasses => let passes = passes || run.is_past_deadline());
    soak::count_sweep(run, &findings, passes);
    soak::look_ahead(run, &findings);
    if let Some(command) = run.new_resume() {
        run.acknowledge_resume();
        canary::resume(run);
        if command.accept && run.hold_on(node).is_free() {
            acceptance::of_node(run, node, &command.author(), &findings);
            return verification::accept_unverified(run, &command.author());
        }
        if command.accept {
            let release = format!("run {} first", code!("maint release {}", run.node_name()));
            run.warn(format!("{} accepted the node while it is on hold: {release}", command.author()));
        }
    }
    early_uncordon::hurry(run, node, &findings);
    watch_returning_pods(run);
    if !passes {
        if verification::is_hold_due(run, &findings) || only_the_user_can_help(run, node, &findings) {
            return hold_for_failed_gate(run, &findings);
        }
        if findings.iter().any(|finding| finding.blocks() && finding.gate != GateId::Host) {
            // Gate `host` changes only with an examination, which schedules its own steps.
            run.requeue_in(FAST_POLL_SECONDS);
        }
        early_uncordon::for_waiting_workloads(run, node, &findings)?;
        return stay();
    }
    finish(run, node, &findings)
}

/// Asks for frequent steps while pods return with the node. Downtime between two rare ones would count as unknown.
fn watch_returning_pods(run: &mut Run<'_>) {
    let returned = run.status.returned_at.as_ref().and_then(Time::instant);
    let is_early = returned.is_some_and(|returned| run.input.now < after(returned, WATCH_SECONDS));
    if is_early && run.input.downtime.is_some_and(DowntimeTracker::awaits_pod) {
        run.require_step_in(WATCH_POLL_SECONDS);
    }
}

/// Whether nothing blocks but pods without their data, and the uncordon that other applications wait for has happened.
fn only_the_user_can_help(run: &Run<'_>, node: &Node, findings: &[Finding]) -> bool {
    let stored = run.status.findings.iter().find(|stored| stored.gate == GateId::Host.as_str() && stored.blocks());
    let since = stored.and_then(|stored| stored.since.as_ref()?.instant());

    findings.iter().filter(|finding| finding.blocks()).all(is_away_from_data)
        && since.is_some_and(|since| run.input.now >= after(since, RESTART_SECONDS))
        && !early_uncordon::is_awaited(run, node)
}

fn is_away_from_data(finding: &Finding) -> bool {
    finding.gate == GateId::Host && finding.reason == Reason::PodAwayFromData
}

fn hold_for_failed_gate(run: &mut Run<'_>, findings: &[Finding]) -> Next {
    // Take the first of the worst findings, in gate table order.
    let worst = verification::failed(findings).rev().max_by_key(|finding| finding.status);
    run.blocker = worst.map(Into::into);
    match worst {
        Some(finding) => hold(finding.reason, Severity::Critical, finding.cause()),
        None => hold(Outcome::NotVerified, Severity::Critical, "verification timed out"),
    }
}

/// All gates pass. Continues after the last sweep and the canary.
fn finish(run: &mut Run<'_>, node: &Node, findings: &[Finding]) -> Next {
    if run.status.healthy_sweeps < run.settings().sweeps {
        early_uncordon::for_waiting_workloads(run, node, findings)?;
        run.requeue_in_soak();
        return stay();
    }
    incidents::record_servers(run)?;
    cordon::hold_if_node_on_hold(run, node, "verified")?;
    if run.waits_for_unhalt("verified") {
        return run.wait(POLL_SECONDS);
    }
    host::require_result(run)?;
    canary::require_pass(run, node)?;
    acceptance::warn_of_daemon_sets(run);
    if run.was_unschedulable() {
        let waiting = run.status.findings.iter().find(|finding| finding.reason == Reason::WorkloadNotRecovered);
        if let Some(message) = waiting.map(|finding| finding.cause().to_owned()) {
            run.warn(message);
        }
        return success::finish_with_existing_cordon(run, node);
    }
    let matrix = run.status.matrix.as_ref().map_or_default(|matrix| matrix.after.clone());
    let has_excused = run.status.matrix.as_ref().is_some_and(|matrix| !matrix.broken.is_empty());
    let excused = if has_excused { "; the other paths do not count against this node" } else { "" };
    let paths = if matrix.is_empty() { String::new() } else { format!("; {WORKING_PATHS}: {matrix}{excused}") };
    enter(Phase::Uncordoning, format!("verified{paths}"))
}
