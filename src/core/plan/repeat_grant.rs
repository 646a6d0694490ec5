//! Grants the reboot again to a kured that has its lock but does not know it.
//!
//! If the response to its lock write is lost, kured ends its check and keeps the lock. At its next check it queries
//! before it reads the lock, so a refusal would block it and all other nodes indefinitely. The run stays committed.

use super::before_commit::hand_over_blocker;
use super::grant;
use super::lock::LockNamesTarget;
use super::run::Run;
use crate::api::v1alpha1::{Intent, Maintenance};
use crate::api::{Action, LastQuery, Moment, Phase, Time, after};
use crate::facts::Node;

/// Whether kured has queried since it used its grant. A kured that drains or reboots its node sends no query.
pub(crate) fn is_requested(maintenance: &Maintenance) -> bool {
    let Some(status) = &maintenance.status else { return false };
    let Some(kured) = status.kured.as_ref().filter(|kured| kured.grants > 0) else { return false };
    // The epoch does not suffice for a run that an earlier release committed.
    let committed = status.committed_at.as_ref().and_then(Time::instant);
    let follows_commit =
        |query: &LastQuery| query.epoch == kured.query_epoch && committed.is_some_and(|at| query.at >= at);
    maintenance.phase() == Phase::Returning
        && maintenance.spec.action == Action::Kured
        && maintenance.last_query().is_some_and(|query| query.is_confirmed() && follows_commit(&query))
}

/// Returning: gives the grant, or renews the `previous` one, under the conditions of the hand-over.
pub(super) fn step(run: &mut Run<'_>, node: &Node, previous: Option<Intent>) {
    if !is_requested(run.input.maintenance) {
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
    if let Some(why) = hand_over_blocker(run.input) {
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
    started.zip(run.timeout_of(Phase::Returning)).is_some_and(|(started, limit)| run.input.now < after(started, limit))
}
