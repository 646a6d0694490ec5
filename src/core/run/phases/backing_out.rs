//! The BackingOut phase, which rolls back the changes of the run.
//!
//! A halt pauses the rollback unless the operator cancelled the run or skipped the node. Any other hold, even an
//! unreadable one, keeps the cordon if it still applies.
//!
//! An API server can take up to 60s to process a request to create the action pod, so the node stays cordoned that long
//! in case the pod still appears.

use std::ops::ControlFlow::Continue;

use crate::api::stored_text::{STAYS_CORDONED, is_about_remaining_cordon};
use crate::api::{Action, MessageKind, Outcome, Phase, Time, after};
use crate::config::Severity;
use crate::facts::Node;
use crate::facts::stop::{self, LATE_CREATE_SECONDS};
use crate::run::actions::kured::{closing, commit};
use crate::run::effect::PodRole;
use crate::run::state::stops::Restriction;
use crate::run::state::{FAST_POLL_SECONDS, OwnPod, POLL_SECONDS, Run, Target};
use crate::run::steps::{cordon, hooks, workloads};
use crate::run::transition::{Flow, Next, commit, end, stay};
use crate::{command, const_code};

/// Prefix of the status message while a halt pauses the rollback.
const HALTED: &str = "waiting for unhalt or cancel: ";

pub fn step(run: &mut Run<'_>) -> Next {
    let node = match run.target() {
        Target::Found(node) => Some(node),
        Target::Gone => None,
        Target::Unknown => return run.wait(FAST_POLL_SECONDS),
    };
    if run.status.outcome == Outcome::AcceptedUnproven {
        // `cancel --accept` has released the node after the action, and only hooks and workloads are left.
        if run.status.returned_at.is_none() && node.is_some_and(|node| run.has_new_boot(node)) {
            run.warn(concat!("the node has rebooted and is not verified: run ", const_code!("maint post-check")));
        }
        return finish(run, node);
    }
    if let Some(node) = node {
        commit::commit_if_locked(run)?;
        commit::commit_if_rebooted(run, node)?;
        commit_if_action_started(run)?;
    }
    // Close the grant before the rollback. This also runs under a halt, because it does not change the node.
    if !closing::is_closed(run, node) {
        let what = run.status.message.clone();
        run.notify_if_closing_is_slow(MessageKind::Held, Severity::Critical, &what);
        return stay();
    }
    if !run.status.surges.is_empty() {
        // The released pods are restored first, at the end of this step.
        return run.wait(FAST_POLL_SECONDS);
    }
    if is_paused_by_halt(run) {
        return run.wait(POLL_SECONDS);
    }
    match node {
        Some(node) => {
            if action_pod_may_appear(run) {
                return run.wait(FAST_POLL_SECONDS);
            }
            roll_back(run, node)?;
        }
        // If the node is gone, only the action pod needs cleanup.
        None => match run.action_pod() {
            OwnPod::Unreadable => return run.wait(FAST_POLL_SECONDS),
            OwnPod::Found(pod) => {
                run.delete_pod(PodRole::Action, &pod.metadata);
                return run.wait(FAST_POLL_SECONDS);
            }
            OwnPod::Missing => {}
        },
    }
    finish(run, node)
}

/// Runs the post-hooks, then ends the run.
fn finish(run: &mut Run<'_>, node: Option<&Node>) -> Next {
    if hooks::must_revert(run, node) {
        return hooks::revert(run, node);
    }
    if workloads::waits(run) {
        return stay();
    }
    // A rollback never ends as Succeeded, whatever the status contains.
    let ends_as = if run.status.ends_as == Phase::Cancelled { Phase::Cancelled } else { Phase::Failed };
    let (outcome, why) = (run.status.outcome.clone(), rollback_cause(run));
    if run.closing().is_some_and(|closing| closing.taken_at.is_some() && !run.is_spent(closing, node)) {
        let until = run.until_spent();
        run.warn(format!("maint holds kured's lock {until}"));
    }
    if node.is_some_and(|node| !node.unschedulable) {
        // A user may have uncordoned it while the rollback waited for the workloads.
        run.status.warnings.retain(|warning| !is_about_remaining_cordon(warning));
        if outcome == Outcome::NodeOnHold {
            run.status.cordon_off_at = Some(Time::from(run.input.now));
        }
    }
    end(ends_as, outcome, why)
}

/// The cause of the rollback. The status message may describe a wait instead.
fn rollback_cause(run: &Run<'_>) -> String {
    let status = &run.status;
    if status.ends_because.is_empty() { status.message.clone() } else { status.ends_because.clone() }
}

/// Whether a halt pauses the rollback. Updates the status message.
fn is_paused_by_halt(run: &mut Run<'_>) -> bool {
    let why = rollback_cause(run);
    let is_requested = stop::ending(run.input.maintenance, None).is_some_and(|(stop, _)| stop.rolls_back());
    let paused = !run.halt().is_free() && !is_requested;
    run.status.message = if paused { format!("{HALTED}{why}") } else { why };
    paused
}

fn roll_back(run: &mut Run<'_>, node: &Node) -> Flow {
    if node.boot_id != run.boot_id_before() && !node.boot_id.is_empty() {
        run.warn(concat!("the node rebooted during the rollback: run ", const_code!("maint post-check")));
    }
    let on_hold = run.hold_on(node);
    if let Restriction::Unreadable(why) = &on_hold {
        run.warn(format!("{STAYS_CORDONED}: {why}"));
    }
    let keep = !on_hold.is_free();
    cordon::release_node(run, node, keep)?;
    if node.unschedulable && !run.was_unschedulable() {
        // The hold may have ended since an earlier step left the cordon.
        if keep || node.has_kept_cordon() {
            let name = run.node_name();
            run.warn(format!(
                "{STAYS_CORDONED} because of a hold; after its release, run: {}",
                command!("kubectl uncordon {name}")
            ));
        } else {
            run.warn(format!("{STAYS_CORDONED}: maint does not own the cordon"));
        }
    }
    Continue(())
}

/// Commits the run if the action started before the intent was withdrawn.
fn commit_if_action_started(run: &mut Run<'_>) -> Flow {
    if run.status.offered_at.is_none() {
        return Continue(());
    }
    match (run.action(), run.action_pod()) {
        (Ok(Action::Pod), OwnPod::Unreadable) => run.wait(FAST_POLL_SECONDS),
        (Ok(Action::Pod), OwnPod::Found(_)) => commit("the action pod was created before the rollback took effect"),
        (Ok(Action::External), _) if run.was_claimed() => {
            commit("the command was claimed before the rollback took effect")
        }
        _ => Continue(()),
    }
}

fn action_pod_may_appear(run: &Run<'_>) -> bool {
    let offered = run.status.offered_at.is_some() && matches!(run.action(), Ok(Action::Pod));
    let since = run.status.step_started_at.as_ref().and_then(Time::instant);
    offered && since.is_some_and(|since| run.input.now < after(since, LATE_CREATE_SECONDS))
}
