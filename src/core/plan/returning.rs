//! Returning: the node goes down and comes back. Only a new boot ID proves a reboot.

use super::before_commit::record_return;
use super::run::{ActionPod, FAST_POLL_SECONDS, Run, Target};
use super::{failure, held, kured_commit};
use crate::api::{Action, Outcome, Phase};
use crate::facts::Node;
use crate::mutant;

pub(super) fn step(run: &mut Run<'_>) {
    let node = match run.target() {
        Target::Found(node) => node,
        Target::Gone => return held::back_out_for_missing_node(run),
        Target::Unknown => return run.requeue_in(FAST_POLL_SECONDS),
    };
    if super::verify::update_owner_term(run, node) {
        return;
    }
    if kured_commit::void_if_lock_gone(run, node) {
        return;
    }
    if is_back(run, node) {
        record_return(run, node);
        if run.status.reboots {
            let why = format!("back with boot {} (was {})", node.boot_id, run.boot_id_before());
            return run.enter(Phase::Verifying, why);
        }
        return run.enter(Phase::Verifying, "the action is over and the node is Ready");
    }
    if failure::hold_on_failure(run, node) {
        return;
    }
    if run.is_past_deadline() {
        let (outcome, why) = timeout_outcome(run, node);
        return run.hold(outcome.as_str(), "critical", why);
    }
    run.requeue_in(FAST_POLL_SECONDS);
}

/// Whether the node did what the scope asks and is Ready.
pub(super) fn is_back(run: &Run<'_>, node: &Node) -> bool {
    let acted = if run.status.reboots { run.has_new_boot(node) } else { has_succeeded(run) };
    mutant!(TakesOldBoot => let acted = true);
    acted && Run::is_ready(node)
}

fn timeout_outcome(run: &Run<'_>, node: &Node) -> (Outcome, String) {
    let limit = run.status.limits.as_ref().map_or(0, |limits| limits.return_seconds);
    if !Run::is_ready(node) {
        return (Outcome::NodeNotBack, format!("not Ready {limit} s after the act"));
    }
    if let Some(failure) = &run.status.action_failure {
        return (Outcome::ActionFailed, format!("the action reported failure and the boot ID is the same: {failure}"));
    }
    if run.status.reboots {
        return (Outcome::NodeDidNotReboot, format!("Ready after {limit} s with the boot ID it had"));
    }
    (Outcome::ActionFailed, format!("the action did not end within {limit} s"))
}

fn has_succeeded(run: &Run<'_>) -> bool {
    match run.action() {
        Ok(Action::External) => run.input.record.spec.action_done.as_ref().is_some_and(|done| !done.failed),
        Ok(Action::Pod) => matches!(run.action_pod(), ActionPod::Found(pod) if pod.phase == "Succeeded"),
        Ok(Action::Kured) | Err(_) => false,
    }
}
