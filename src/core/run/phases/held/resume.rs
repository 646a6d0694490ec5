//! Handles `maint resume` on a Held run.

use std::ops::ControlFlow::Continue;

use crate::api::{Action, Author, Moment, Outcome, Phase, Time, after};
use crate::code;
use crate::facts::Node;
use crate::run::actions::kured::commit;
use crate::run::actions::{pod, retry};
use crate::run::state::Run;
use crate::run::steps::{canary, cordon, verification};
use crate::run::transition::{Flow, Next, end, enter, stay};
use crate::text::duration;
use crate::{gates, mutant};

/// Held: keeps the run Held while it may not overlap with an active run. It drops the resume after the time that
/// the phases of one run may take together.
fn wait_for_other_runs(run: &mut Run<'_>, by: &Author) -> Flow {
    mutant!(RetriesBesideOthers => return Continue(()));
    if !run.input.settings.is_parallel() {
        return Continue(());
    }
    let settings = run.settings();
    let timeouts = [
        settings.drain_timeout_seconds,
        settings.handover_timeout_seconds,
        settings.return_timeout_seconds,
        settings.verify_timeout_seconds,
        settings.settle_timeout_seconds,
    ];
    let limit = timeouts.into_iter().fold(0, i64::saturating_add);
    let since = run.status.blocked_since.as_ref().and_then(Time::instant);
    if since.is_some_and(|since| run.input.now >= after(since, limit)) {
        run.acknowledge_resume();
        return enter(
            Phase::Held,
            format!("{by} resumed the run, but the retry could not start within {}", duration(limit)),
        );
    }
    let members = run.status.node.as_ref().map_or_default(|node| node.members.clone());
    let Some(why) = run.with_gate_input(Moment::Start, |input| gates::retry_obstacle(input, &members)) else {
        return Continue(());
    };
    run.status.set_wait(&format!("the action cannot be retried yet: {why}"));
    if since.is_none() {
        run.status.blocked_since = Some(Time::from(run.input.now));
        run.note(format!("{by} resumed the run, but the retry must wait: {why}"));
    }
    stay()
}

/// Held: deletes the action pod and goes back to Acting, where all gates are evaluated again.
pub fn retry(run: &mut Run<'_>, by: &Author) -> Next {
    wait_for_other_runs(run, by)?;
    // An earlier resume may have recorded a return without a reboot.
    run.status.returned_at = None;
    run.status.node.iter_mut().for_each(|node| node.boot_id_after.clear());
    if run.uses_kured() {
        run.acknowledge_resume();
        return commit::allow_another_grant(run, by);
    }
    pod::void_commit(run)?;
    run.acknowledge_resume();
    enter(Phase::Acting, format!("{by} resumed the run: retrying the action"))
}

pub fn drop_if_prevented(run: &mut Run<'_>, node: &Node) {
    let Some(command) = run.new_resume() else { return };
    if retry::hold_prevents_resume(run.input.maintenance, node, command.accept, run.input.now) {
        run.acknowledge_resume();
        let (by, node) = (command.author(), run.node_name());
        run.warn(format!(
            "{by} resumed the run while the node is on hold: run {} first",
            code!("maint release {node}")
        ));
    }
}

/// Handles `maint resume`, which retries a reboot that did not happen, or verifies the node again.
/// With `--accept`, the run continues unverified and the status
/// records that permanently.
pub fn handle(run: &mut Run<'_>, node: &Node, by: &Author, accept: bool, unsettled: bool) -> Next {
    if !accept && retry::resume_retries(run.input.maintenance, node) {
        return retry(run, by);
    }
    if !accept && let Some(why) = nothing_to_verify(run, node) {
        // Verification would only time out and notify again, and meanwhile the run could not be cancelled.
        run.acknowledge_resume();
        return enter(Phase::Held, format!("{by} resumed the run, but {why}"));
    }
    if !accept {
        run.acknowledge_resume();
        canary::resume(run);
        if run.status.returned_at.is_none() {
            verification::record_return(run, node);
        }
        return enter(Phase::Verifying, format!("{by} resumed the run: verifying again"));
    }
    if unsettled {
        // The node is already uncordoned, so accepting ends the run.
        cordon::release_node(run, node, false)?;
        run.acknowledge_resume();
        run.warn(format!("{by} accepted the run before the cluster settled"));
        return end(
            Phase::Succeeded,
            Outcome::AcceptedUnproven,
            format!("{by} accepted the run before the cluster settled"),
        );
    }
    run.acknowledge_resume();
    verification::accept_unverified(run, by)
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
