//! Held: our cordon stays on purpose; the run goes on observing and waits for a person, or for the node to heal.
//!
//! A run that is `NotSettled` holds no cordon: it only keeps its place in the queue, and every text says so.

use super::Effect;
use super::before_commit::record_return;
use super::run::{FAST_POLL_SECONDS, POLL_SECONDS, Run, Target};
use super::{canary, failure, returning, settle, verify};
use crate::api::{Moment, Outcome, Phase};
use crate::config::WhenHealed;
use crate::facts::Node;
use crate::mutant;

pub(super) fn step(run: &mut Run<'_>) {
    let node = match run.target() {
        Target::Found(node) => node,
        Target::Gone => return back_out_for_missing_node(run),
        Target::Unknown => return run.requeue_in(FAST_POLL_SECONDS),
    };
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
    if run.waits_for_unhalt("held") {
        return run.requeue_in(POLL_SECONDS);
    }
    if failure::delete_pending_pod(run) {
        return;
    }
    let on_hold = !run.hold_on(node).is_free();
    if let Some(command) = run.new_cancel().filter(|command| command.accept) {
        return accept_cancel(run, node, &command.by);
    }
    if let Some(command) = run.new_resume() {
        if !on_hold {
            return resume(run, node, &command.by, command.accept, unsettled);
        }
        run.acknowledge_resume();
        let node = run.node_name();
        run.warn(format!("{} resumed it while the node is on hold: `maint release {node}` comes first", command.by));
    }
    if on_hold {
        return run.requeue_in(POLL_SECONDS);
    }
    if run.status.outcome == Outcome::NodeOnHold.as_str() {
        return run.enter(Phase::Verifying, "the hold was released: proven anew");
    }
    if run.settings().when_healed == WhenHealed::Finish {
        let was_back = run.status.returned_at.is_some();
        if !was_back && returning::is_back(run, node) {
            record_return(run, node);
            return run.enter(Phase::Verifying, "the node is back after all");
        }
        if was_back && verify::all_pass(&findings) && !canary::is_holding_run(run, node) {
            return run.enter(Phase::Verifying, "what was broken is whole: proven anew");
        }
    }
    run.requeue_in(POLL_SECONDS);
}

/// `maint resume`: proven anew; with `--accept` it goes on as if it were green, and the record says so for ever.
fn resume(run: &mut Run<'_>, node: &Node, by: &str, accept: bool, unsettled: bool) {
    if !accept && failure::can_retry(run.input.record) && Run::is_ready(node) && !run.has_new_boot(node) {
        return failure::retry(run, by);
    }
    if !accept {
        run.acknowledge_resume();
        canary::resume(run);
        if run.status.returned_at.is_none() {
            record_return(run, node);
        }
        return run.enter(Phase::Verifying, format!("{by} resumed it: proven anew"));
    }
    if unsettled {
        // The cordon is off already: nothing is left to do but to believe it.
        if release_node(run, node, false) {
            return;
        }
        run.acknowledge_resume();
        run.warn(format!("{by} accepted it unsettled"));
        return run.end(Phase::Succeeded, Outcome::AcceptedUnproven.as_str(), format!("{by} accepted it unsettled"));
    }
    run.acknowledge_resume();
    accept_unverified(run, by);
}

/// Goes on as if it were green.
pub(super) fn accept_unverified(run: &mut Run<'_>, by: &str) {
    run.warn(format!("{by} accepted it unproven"));
    by.clone_into(&mut run.status.accepted_by);
    run.enter(Phase::Uncordoning, format!("{by} accepted it unproven"));
}

fn accept_cancel(run: &mut Run<'_>, node: &Node, by: &str) {
    // A hold beats everything: then the cordon stays, as it does before commit.
    let keep = !run.hold_on(node).is_free();
    if release_node(run, node, keep) {
        return;
    }
    run.acknowledge_cancel();
    // The taint follows the field later, by a controller.
    let cordon = if node.unschedulable { "; the node stays cordoned" } else { "" };
    let why = format!("{by} cancelled it and accepted the node unproven{cordon}");
    run.end(Phase::Cancelled, Outcome::AcceptedUnproven.as_str(), why);
}

/// Takes our cordon and our mark off the node; true while there is something to take.
pub(super) fn release_node(run: &mut Run<'_>, node: &Node, keep_cordon: bool) -> bool {
    if !run.owns_node(node) {
        return false;
    }
    let (node_name, resource_version) = (node.metadata.name.clone(), node.metadata.resource_version.clone());
    mutant!(LeavesTheCordon => let keep_cordon = true);
    run.emit(if run.may_uncordon(node) && !keep_cordon {
        Effect::Uncordon { node: node_name, resource_version }
    } else {
        // The annotation is ours and the cordon is not, or it is to stay.
        Effect::DropOwner { node: node_name, resource_version }
    });
    run.requeue_in(FAST_POLL_SECONDS);
    true
}

/// After commit the node is gone or another one: there is nothing left to prove.
pub(super) fn back_out_for_missing_node(run: &mut Run<'_>) {
    run.back_out(Outcome::NodeReplaced, Phase::Failed, "the Node object is gone or another one");
}

/// The node is on hold although it is proven.
pub(super) fn hold_if_node_on_hold(run: &mut Run<'_>, node: &Node, what: &str) -> bool {
    let why = match run.hold_on(node) {
        super::commands::Restriction::Free => return false,
        super::commands::Restriction::SetBy(by) => {
            format!("{what}, and {by} holds the node until `maint release {}`", run.node_name())
        }
        super::commands::Restriction::Unreadable(why) => {
            format!("{what}, and nobody can tell whether it is held: {why}")
        }
    };
    settle::note_cordon(run, node);
    run.hold(Outcome::NodeOnHold.as_str(), "warning", why);
    true
}
