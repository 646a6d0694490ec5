//! The Returning phase: waits for the node to go down and come back. Only a new boot ID confirms a reboot.

mod failed_action;
mod repeat_grant;

use crate::api::{Action, Lenient, Outcome, POWER_OFF_SCOPE, Phase, Time};
use crate::config::Severity;
use crate::facts::Node;
use crate::run::actions::external;
use crate::run::actions::kured::{commit, not_rebooted};
use crate::run::state::{FAST_POLL_SECONDS, Run};
use crate::run::steps::{cordon, early_uncordon, verification};
use crate::run::transition::{Next, enter, hold, stay};

/// How long a node may be switched off before its user is alerted.
const POWER_OFF_SECONDS: i64 = 86_400;

pub fn step(run: &mut Run<'_>) -> Next {
    // A grant ends with any step that does not renew it.
    let grant = if run.uses_kured() { run.status.intent.take() } else { None };
    let node = run.require_node()?;
    cordon::update_owner_term(run, node)?;
    commit::void_if_lock_gone(run, node)?;
    if verification::is_back(run, node) {
        verification::record_return(run, node);
        if run.status.reboots {
            return enter(Phase::Verifying, "the node has rebooted and is Ready");
        }
        return enter(Phase::Verifying, "the action finished and the node is Ready");
    }
    failed_action::hold_on_failure(run, node)?;
    external::abort(run)?;
    wait_longer_if_switched_off(run, node);
    if run.is_past_deadline() {
        let (outcome, why) = timeout_outcome(run, node);
        not_rebooted::announce(run, node);
        return hold(outcome, Severity::Critical, why);
    }
    repeat_grant::step(run, node, grant);
    note_missing_reboot(run, node);
    // Watches report the node, kured's lock and the Maintenance, but not the action pod.
    let awaits_pod = run.action() == Ok(Action::Pod) && node.is_ready();
    // The reboot of a server can also silence the watch that would report its return.
    if awaits_pod || (node.is_control_plane() && early_uncordon::may_be_awaited(&run.status)) {
        run.requeue_in(FAST_POLL_SECONDS);
    }
    stay()
}

/// The return timeout still applies to a node that its user has not switched off.
fn wait_longer_if_switched_off(run: &mut Run<'_>, node: &Node) {
    if run.input.maintenance.spec.scope != POWER_OFF_SCOPE || node.is_ready() {
        return;
    }
    let committed_at = run.status.committed_at.as_ref().and_then(Time::instant);
    if let Some(limits) = &mut run.status.limits
        && let Some(committed_at) = committed_at
        && limits.return_seconds < POWER_OFF_SECONDS
    {
        limits.return_seconds = POWER_OFF_SECONDS;
        run.extend_deadline(committed_at);
    }
}

/// While a node shows no sign of the reboot that a user has reported, the run still waits for that user.
fn note_missing_reboot(run: &mut Run<'_>, node: &Node) {
    let spec = &run.input.maintenance.spec;
    let done = spec.action_done.as_ref().filter(|done| !done.failed && !spec.command_waits && run.status.reboots);
    let Some(done) = done else { return };
    let (outcome, state) = if node.is_ready() {
        (Outcome::NodeDidNotReboot.into(), "but the node has not rebooted yet")
    } else {
        (Lenient::default(), "and the node is not back yet")
    };
    run.status.outcome = outcome;
    run.status.message = format!("{} reported the action as done, {state}", done.author());
}

fn timeout_outcome(run: &Run<'_>, node: &Node) -> (Outcome, String) {
    let limit = run.status.limits.as_ref().map_or(0, |limits| limits.return_seconds);
    let limit = crate::text::duration(limit);
    if !node.is_ready() {
        return (Outcome::NodeNotBack, format!("the node is not Ready {limit} after the action started"));
    }
    if let Some(failure) = &run.status.action_failure {
        return (Outcome::ActionFailed, format!("the action reported failure and the boot ID is unchanged: {failure}"));
    }
    if run.status.reboots {
        return (Outcome::NodeDidNotReboot, format!("the node is Ready, but its boot ID is unchanged after {limit}"));
    }
    (Outcome::ActionFailed, format!("the action did not finish within {limit}"))
}
