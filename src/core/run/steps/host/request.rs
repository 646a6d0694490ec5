//! Examines the host of a request whose turn has come. While the host is busy or cannot be examined, the request waits
//! in the queue like any blocked one, so that the other nodes go first.

use std::ops::ControlFlow::Continue;

use super::{
    EXAMINING, MAX_PAUSE_SECONDS, RENEW_SECONDS, TIMEOUT_SECONDS, active, blocker, examine, forget_result, initialize,
    is_in_progress, is_newer_than, pause_after, removable, skip, storage, warn_of_skip,
};
use crate::api::{Finding, Moment, Time};
use crate::facts::Node;
use crate::run::state::{FAST_POLL_SECONDS, Run};
use crate::run::transition::Flow;

/// What keeps the request waiting according to the latest examination, which is repeated after a pause. The other gates
/// must pass, so that no pod runs while the request could not start anyway.
pub fn known_blocker(run: &mut Run<'_>, node: &Node) -> Option<Finding> {
    if !is_newer_than(run, MAX_PAUSE_SECONDS + 2 * TIMEOUT_SECONDS) {
        return None;
    }
    blocker(run, Moment::Cordoned)?;

    let since = run.status.blocked_since.as_ref().and_then(Time::instant).unwrap_or(run.input.now);
    if !is_newer_than(run, pause_after(run.input.now.duration_since(since))) {
        examine(run, node);
    }
    blocker(run, Moment::Cordoned)
}

/// Waits for a current result. Continues with the finding of gate `host` if that blocks.
pub fn require_report(run: &mut Run<'_>, node: &Node) -> Flow<Option<Finding>> {
    // The cause of a skip can end while the request waits.
    if active(&run.status).is_none() {
        initialize(run, node);
    }
    if active(&run.status).is_some() && !is_newer_than(run, RENEW_SECONDS) {
        if !is_in_progress(&run.status) {
            forget_result(&mut run.status);
        }
        examine(run, node);
    }
    if active(&run.status).is_some() && !is_newer_than(run, RENEW_SECONDS) {
        run.status.set_wait(EXAMINING);
        return run.wait(FAST_POLL_SECONDS);
    }
    Continue(blocker(run, Moment::Cordoned))
}

/// Runs when the request starts.
pub fn start(run: &mut Run<'_>, node: &Node) {
    // An override or policy `warn` has let the run start without a report, so there is nothing to compare later.
    if let Some(host) = active(&run.status)
        && !host.error.is_empty()
    {
        skip(run, host.error.clone());
    }
    warn_of_skip(run);
    storage::note_needed_mounts(run, node);
    storage::note_directories(run, node);
    removable::note_use(run, node);
}
