//! Grants the reboot again to a kured that has its lock but does not know it.
//!
//! If the response to its lock write is lost, kured ends its check and keeps the lock. At its next check it queries
//! before it reads the lock, so a refusal would block it and all other nodes indefinitely. The run stays committed.

use crate::api::v1alpha1::Intent;
use crate::api::{Moment, Phase, Time, after};
use crate::facts::Node;
use crate::run::actions::kured::lock::LockNamesTarget;
use crate::run::actions::kured::{grant, request};
use crate::run::state::Run;
use crate::run::steps::preconditions;

/// Returning: gives the grant, or renews the `previous` one, under the conditions of the hand-over.
pub fn step(run: &mut Run<'_>, node: &Node, previous: Option<Intent>) {
    if !request::is_grant_requested_again(run.input.maintenance) {
        return;
    }
    "waiting for the node to return with a new boot ID".clone_into(&mut run.status.message);
    if !node.is_ready() || !is_in_first_timeout(run) {
        // This ends the reads for the gates.
        run.raise_epoch();
        run.status.findings.clear();
        return;
    }
    let (LockNamesTarget::Yes(_), Some(location)) = (run.lock_names_target(), run.kured_location()) else { return };
    let findings = run.findings(Moment::Handover);
    run.store_findings(&findings);
    run.store_overridden();
    if let Some(why) = preconditions::hand_over_blocker(run.input) {
        run.status.message = format!("kured holds its lock and may be rebooting the node; it gets no new grant: {why}");
        return;
    }
    run.status.intent = previous;
    grant::grant(run, node, &location);
    // The reboot gets its whole timeout, whenever kured uses the grant.
    run.extend_deadline(run.input.now);
}

/// Limits how long grants can extend the phase.
fn is_in_first_timeout(run: &Run<'_>) -> bool {
    let started = run.status.step_started_at.as_ref().and_then(Time::instant);
    let (Some(started), Some(limit)) = (started, run.timeout_of(Phase::Returning)) else { return false };
    run.input.now < after(started, limit)
}
