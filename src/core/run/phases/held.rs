//! The Held phase. The run keeps its cordon and keeps observing the node until an operator acts or the node recovers.
//!
//! A run that is `NotSettled`, or has uncordoned its node, only keeps its place in the queue. Its messages state that.

mod cancel;
mod post_hook;
mod resume;

use crate::api::{Finding, GateId, Moment, Outcome, Phase, Reason, SelfResolving, Status, Time, after};
use crate::config::WhenHealed;
use crate::mutant;
use crate::run::actions::pod;
use crate::run::effect::Effect;
use crate::run::state::{POLL_SECONDS, Run};
use crate::run::steps::failing::unrelated;
use crate::run::steps::{acceptance, canary, cordon, early_uncordon, verification, workloads};
use crate::run::transition::{Next, enter};

pub fn step(run: &mut Run<'_>) -> Next {
    if let Some(from) = run.status.held_from.clone() {
        return post_hook::step(run, from);
    }
    let node = run.require_node()?;
    cordon::update_owner_term(run, node)?;
    mutant!(RebootsAgain => {
        let name = format!("{}-again", run.action_pod_name());
        run.emit(Effect::CreateActionPod { name, node: node.metadata.name.clone(), boot_id: node.boot_id.clone() });
    });
    let unsettled = run.status.outcome == Outcome::NotSettled;
    let findings = run.findings(if unsettled { Moment::Settle } else { Moment::Verify });
    run.store_findings(&findings);
    verification::note_matrix(run);
    let has_soaked = soak(run, &findings);
    // No halt delays these two, because they only keep the action from starting later.
    resume::drop_if_prevented(run, node);
    pod::delete_unfinished(run, node)?;
    if run.held_run_waits_for_unhalt() {
        return run.wait(POLL_SECONDS);
    }
    let on_hold = !run.hold_on(node).is_free();
    if let Some(command) = run.new_cancel().filter(|command| command.accept) {
        acceptance::of_node(run, node, &command.author(), &findings);
        return cancel::accept(run, node, &command.author());
    }
    if let Some(command) = run.new_resume() {
        if command.accept {
            acceptance::of_node(run, node, &command.author(), &findings);
        }
        return resume::handle(run, node, &command.author(), command.accept, unsettled);
    }
    // Without a new resume, no retry waits.
    run.status.blocked_since = None;
    if on_hold {
        return run.wait(POLL_SECONDS);
    }
    if run.status.outcome == Outcome::NodeOnHold {
        return enter(Phase::Verifying, "the hold was released: verifying again");
    }
    if run.settings().when_healed == WhenHealed::Finish {
        if unsettled && let Some(why) = release_workloads(run, &findings) {
            run.warn(&why);
            return enter(Phase::Verifying, why);
        }

        let was_back = run.status.returned_at.is_some();
        if !was_back && verification::is_back(run, node) {
            verification::record_return(run, node);
            return enter(Phase::Verifying, "the node is back");
        }
        if was_back && has_soaked && !canary::is_holding_run(run, node) {
            return enter(Phase::Verifying, "the failed gates now pass: verifying again");
        }
        // Verification holds the run again for what is left, with its own advice. It also uncordons the only node, whose
        // other gates can pass only after that.
        if was_back && has_another_cause(run, &findings) && !canary::is_holding_run(run, node) {
            return enter(Phase::Verifying, "the first cause has ended: verifying again");
        }
        if was_back && !unsettled && early_uncordon::has_become_due(run, node, &findings) {
            return enter(
                Phase::Verifying,
                "a workload waits for the node, whose other gates now pass: verifying again",
            );
        }
    }
    run.wait(POLL_SECONDS)
}

/// Stops waiting for the applications that no reboot has broken, if nothing else holds the run.
fn release_workloads(run: &mut Run<'_>, findings: &[Finding]) -> Option<String> {
    if findings.iter().any(|finding| finding.blocks() && finding.reason != Reason::WorkloadNotRecovered) {
        return None;
    }
    let (missing, since) = (workloads::required(run), unrelated::held_since(run));
    unrelated::release(run, &missing, since)
}

/// Notes since when the gates have passed, and returns whether that is long enough. One good sample of a gate that flaps
/// must not end the hold.
fn soak(run: &mut Run<'_>, findings: &[Finding]) -> bool {
    let now = run.input.now;
    let since = run.status.healthy_since.as_ref().and_then(Time::instant).unwrap_or(now);
    let passes = run.status.returned_at.is_some() && verification::all_pass(findings);
    run.status.healthy_since = passes.then(|| Time::from(since));
    passes && now >= after(since, run.settings().settle_for_seconds)
}

/// Whether the finding that holds the run has ended, and another one blocks. `findings` are the current ones.
fn has_another_cause(run: &Run<'_>, findings: &[Finding]) -> bool {
    let cause = run.status.stopped_by.as_ref().map_or(run.status.outcome.reason(), |by| by.reason.parse().ok());
    let mut of_hold = verification::failed(findings).filter(|finding| is_about_hold(run, finding));
    of_hold.all(|finding| has_replaced(finding, cause))
        && verification::failed(findings).any(|finding| finding.status == Status::Block || cause.is_some())
}

/// Whether the finding is about what has caused the hold.
fn is_about_hold(run: &Run<'_>, finding: &Finding) -> bool {
    if let Some(by) = &run.status.stopped_by {
        return finding.gate.as_str() == by.gate;
    }
    // No finding has caused the hold, but the outcome can be a reason.
    match run.status.outcome.reason() {
        Some(reason) => finding.reason == reason,
        None => finding.gate != GateId::Host,
    }
}

/// Whether the finding shows another fault in place of the hold's cause.
fn has_replaced(finding: &Finding, cause: Option<Reason>) -> bool {
    // An unknown does not show that the fault has ended. Nor does its repair in progress, such as a rebuild.
    let heals = finding.standing().heals == SelfResolving::Yes;
    finding.status == Status::Block && cause.is_some_and(|cause| cause != finding.reason) && !heals
}
