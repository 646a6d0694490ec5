//! The Uncordoning phase: removes the cordon of a verified node.

use crate::api::{Moment, Phase, Time};
use crate::run::state::{POLL_SECONDS, Run};
use crate::run::steps::{cordon, soak, success, verification};
use crate::run::transition::{Next, enter, stay};

pub fn step(run: &mut Run<'_>) -> Next {
    let node = run.require_node()?;
    // This comes first, so that no later phase takes maint's own uncordon for that of another client.
    if !run.was_unschedulable() && !run.owns_node(node) {
        run.status.cordon_off_at.get_or_insert_with(|| Time::from(run.input.now));
    }
    verification::restart_if_rebooted(run, node)?;
    cordon::update_owner_term(run, node)?;
    if run.was_unschedulable() {
        cordon::hold_if_node_on_hold(run, node, "verified")?;
        return if run.waits_for_unhalt("verified") { stay() } else { success::finish_with_existing_cordon(run, node) };
    }
    if !run.owns_node(node) {
        // Settling starts in the next step, which reads the facts that it needs.
        if node.unschedulable {
            run.warn("the node stays cordoned because another client cordoned it");
        }
        return enter(Phase::Settling, "maint's cordon was removed");
    }
    cordon::hold_if_node_on_hold(run, node, "verified")?;
    if run.waits_for_unhalt("verified") {
        // No gate is evaluated meanwhile.
        soak::note_health(run, false);
        return run.wait(POLL_SECONDS);
    }
    // The verification may be stale after a leader change or an API outage.
    if run.status.accepted_by.is_empty() && !verification::all_pass(&run.findings(Moment::Verify)) {
        return enter(Phase::Verifying, "the gates no longer pass: verifying again");
    }
    if run.owns_cordon(node) {
        // An early uncordon may have failed.
        run.status.cordon_off_at = None;
    }
    cordon::release_node(run, node, false)?;
    stay()
}
