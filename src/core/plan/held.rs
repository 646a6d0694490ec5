//! The Held phase. The run keeps its cordon and keeps observing the node until an operator acts or the node recovers.
//!
//! A `NotSettled` run has no cordon and only keeps its place in the queue. Its messages state that.

use super::before_commit::record_return;
use super::run::{FAST_POLL_SECONDS, POLL_SECONDS, Run};
use super::{Effect, NodeCleanup, canary, failure, hooks, host, labels, returning, settle, verify};
use crate::api::{Action, Author, Moment, Outcome, Phase};
use crate::config::{Severity, WhenHealed};
use crate::facts::Node;
use crate::mutant;

pub(super) fn step(run: &mut Run<'_>) {
    if let Some(from) = run.status.held_from.clone() {
        return hooks::step_while_held(run, from);
    }
    let Some(node) = run.require_node() else { return };
    if verify::update_owner_term(run, node) {
        return;
    }
    mutant!(RebootsAgain => {
        let name = format!("{}-again", run.action_pod_name());
        run.emit(Effect::CreateActionPod { name, node: node.metadata.name.clone(), boot_id: node.boot_id.clone() });
    });
    let unsettled = run.status.outcome == Outcome::NotSettled.as_str();
    let findings = run.findings(if unsettled { Moment::Settle } else { Moment::Verify });
    run.store_findings(&findings);
    verify::note_matrix(run);
    // No halt delays these two, because they only keep the action from starting later.
    drop_prevented_resume(run, node);
    if failure::delete_unfinished_pod(run, node) {
        return;
    }
    if run.waits_for_unhalt("held") {
        return run.requeue_in(POLL_SECONDS);
    }
    if run.status.message.starts_with("held; ")
        && let Some(cause) = run.status.held_because().map(str::to_owned)
    {
        // The halt has ended.
        run.status.message = cause;
    }
    let on_hold = !run.hold_on(node).is_free();
    if let Some(command) = run.new_cancel().filter(|command| command.accept) {
        return accept_cancel(run, node, &command.author());
    }
    if let Some(command) = run.new_resume() {
        return resume(run, node, &command.author(), command.accept, unsettled);
    }
    // Without a new resume, no retry waits.
    run.status.blocked_since = None;
    if on_hold {
        return run.requeue_in(POLL_SECONDS);
    }
    if run.status.outcome == Outcome::NodeOnHold.as_str() {
        return run.enter(Phase::Verifying, "the hold was released: verifying again");
    }
    if run.settings().when_healed == WhenHealed::Finish {
        let was_back = run.status.returned_at.is_some();
        if !was_back && returning::is_back(run, node) {
            record_return(run, node);
            return run.enter(Phase::Verifying, "the node is back");
        }
        if was_back && verify::all_pass(&findings) && !canary::is_holding_run(run, node) {
            return run.enter(Phase::Verifying, "the failed gates now pass: verifying again");
        }
        // Verification holds the run again for what is left, with its own advice. It also uncordons the only node, whose
        // other gates can pass only after that.
        if was_back && host::has_another_cause(run, &findings) {
            return run.enter(Phase::Verifying, "the first cause has ended: verifying again");
        }
    }
    run.requeue_in(POLL_SECONDS);
}

fn drop_prevented_resume(run: &mut Run<'_>, node: &Node) {
    let Some(command) = run.new_resume() else { return };
    if failure::hold_prevents_resume(run.input.maintenance, node, command.accept, run.input.now) {
        run.acknowledge_resume();
        let (by, node) = (command.author(), run.node_name());
        run.warn(format!("{by} resumed the run while the node is on hold: run `maint release {node}` first"));
    }
}

/// Handles `maint resume`, which retries a reboot that did not happen, or verifies the node again.
/// With `--accept`, the run continues unverified and the status
/// records that permanently.
fn resume(run: &mut Run<'_>, node: &Node, by: &Author, accept: bool, unsettled: bool) {
    if !accept && failure::resume_retries(run.input.maintenance, node) {
        return failure::retry(run, by);
    }
    if !accept && let Some(why) = nothing_to_verify(run, node) {
        // Verification would only time out and notify again, and meanwhile the run could not be cancelled.
        run.acknowledge_resume();
        return run.enter(Phase::Held, format!("{by} resumed the run, but {why}"));
    }
    if !accept {
        run.acknowledge_resume();
        canary::resume(run);
        if run.status.returned_at.is_none() {
            record_return(run, node);
        }
        return run.enter(Phase::Verifying, format!("{by} resumed the run: verifying again"));
    }
    if unsettled {
        // The node is already uncordoned, so accepting ends the run.
        if release_node(run, node, false) {
            return;
        }
        run.acknowledge_resume();
        run.warn(format!("{by} accepted the run before the cluster settled"));
        return run.end(
            Phase::Succeeded,
            Outcome::AcceptedUnproven.as_str(),
            format!("{by} accepted the run before the cluster settled"),
        );
    }
    run.acknowledge_resume();
    accept_unverified(run, by);
}

/// Why a node that has not returned cannot be verified yet.
fn nothing_to_verify(run: &Run<'_>, node: &Node) -> Option<&'static str> {
    let needs_manual_reboot = run.status.reboots && !run.has_new_boot(node) && run.action() == Ok(Action::External);
    match (run.status.returned_at.is_some(), node.is_ready()) {
        (false, false) => Some("the node is not Ready"),
        (false, true) if needs_manual_reboot => Some("the node has not rebooted"),
        _ => None,
    }
}

/// Continues as if verification had passed.
pub(super) fn accept_unverified(run: &mut Run<'_>, by: &Author) {
    run.warn(format!("{by} accepted the node without verification"));
    by.by.clone_into(&mut run.status.accepted_by);
    run.enter(Phase::Uncordoning, format!("{by} accepted the node without verification"));
}

pub(super) fn accept_cancel(run: &mut Run<'_>, node: &Node, by: &Author) {
    // A hold takes precedence and keeps the cordon, as it does before commit.
    let keep = !run.hold_on(node).is_free();
    if release_node(run, node, keep) {
        return;
    }
    run.acknowledge_cancel();
    // Check the field only. A controller updates the taint later.
    let cordon = if node.unschedulable { "; the node stays cordoned" } else { "" };
    let why = format!("{by} cancelled the run and accepted the node without verification{cordon}");
    if hooks::must_revert(run, Some(node)) || !super::workloads::awaited(run).is_empty() {
        return run.back_out(Outcome::AcceptedUnproven, Phase::Cancelled, why);
    }
    run.end(Phase::Cancelled, Outcome::AcceptedUnproven.as_str(), why);
}

/// Removes this run's cordon and owner annotation. Returns true while something is left to remove.
pub(super) fn release_node(run: &mut Run<'_>, node: &Node, keep_cordon: bool) -> bool {
    if !run.owns_node(node) {
        return false;
    }
    let (node_name, resource_version) = (node.metadata.name.clone(), node.metadata.resource_version.clone());
    mutant!(LeavesTheCordon => let keep_cordon = true);
    let uncordons = run.may_uncordon(node) && !keep_cordon;
    // Without a reboot, only an operator who accepts the node ends its request.
    let is_accepted = run.status.reboots && run.status.phase != Phase::BackingOut;
    let clears_request = run.has_new_boot(node) || is_accepted;
    let cleanup = NodeCleanup { labels: labels::to_set(run, node, node.unschedulable && !uncordons), clears_request };
    run.emit(if uncordons {
        Effect::Uncordon { node: node_name, resource_version, cleanup }
    } else {
        // The run owns the annotation, but the cordon is foreign or must stay.
        Effect::DropOwner { node: node_name, resource_version, cleanup }
    });
    run.requeue_in(FAST_POLL_SECONDS);
    true
}

/// Enters Held if the verified node is on hold, or may be. Returns whether it did.
pub(super) fn hold_if_node_on_hold(run: &mut Run<'_>, node: &Node, what: &str) -> bool {
    let why = match run.hold_on(node) {
        super::commands::Restriction::Free => return false,
        super::commands::Restriction::SetBy(by) => {
            format!("{what}, but {by} put the node on hold until `maint release {}`", run.node_name())
        }
        super::commands::Restriction::Unreadable(why) => {
            format!("{what}, but cannot determine whether the node is on hold: {why}")
        }
    };
    settle::note_cordon(run, node);
    run.hold(Outcome::NodeOnHold.as_str(), Severity::Warning, why);
    true
}
