//! Action `kured`: handles kured's query, the grant, and withdrawn reboot requests.
//!
//! The grant is `status.intent`. In Acting, a replica responds `go` only while the intent is valid for the current
//! boot, no grant is being closed and the lock does not name the node. The grant requires a query that was
//! refused after the cordon was observed: kured reads the node before it queries, so it then knows about the cordon.
//! The grant is renewed only while the gates pass. See the Returning phase for the grant in Returning.

use super::{closing, sentinel};
use crate::api::v1alpha1::Intent;
use crate::api::{Time, after};
use crate::facts::Node;
use crate::kured::LockLocation;
use crate::mutant;
use crate::run::state::{FAST_POLL_SECONDS, POLL_SECONDS, Run};
use crate::run::transition::{Next, stay};

/// Maximum lifetime of a grant in seconds, unless it is renewed. A `go` outlives its leader by at most this long.
const GRANT_SECONDS: i64 = 30;

/// Acting with all gates passing: creates the sentinel, waits for kured's query, then gives and renews the grant.
pub fn hand_over(run: &mut Run<'_>, node: &Node) -> Next {
    let Some(location) = run.kured_location() else {
        // The gates have just checked this. Without a kured installation, no grant is possible.
        run.status.set_wait("cannot determine where kured runs");
        run.withdraw();
        return run.wait(FAST_POLL_SECONDS);
    };
    run.kured_mut().period_seconds = location.period_seconds;
    if !closing::can_grant_again(run, node) {
        return stay();
    }
    let epoch = run.status.kured.as_ref().map_or(0, |kured| kured.query_epoch);
    let queried = run.last_query().is_some_and(|query| query.epoch >= epoch);
    // Epoch 0 was never raised, so no query can be known to have followed the cordon.
    let awaits_query = epoch == 0 || (!queried && run.status.intent.is_none());
    mutant!(GrantsUnasked => let awaits_query = false);
    if awaits_query {
        if epoch == 0 {
            run.raise_epoch();
        }
        sentinel::ensure_created(run, node)?;
        run.status.message = format!(
            "waiting for kured's query; kured queries every {} while its node needs a reboot",
            crate::text::duration(location.period_seconds)
        );
        return run.wait(POLL_SECONDS);
    }
    if closing::ensure_lock_released(run) {
        grant(run, node, &location);
    }
    stay()
}

pub fn grant(run: &mut Run<'_>, node: &Node, location: &LockLocation) {
    let now = run.input.now;
    let seconds = run.settings().go_seconds.clamp(1, GRANT_SECONDS);
    let before = run.status.intent.take().filter(|intent| intent.boot_id == node.boot_id);
    run.record_granted_processes();
    if before.is_none() {
        run.note("granted: kured may reboot the node");
    }
    run.status.offered_at.get_or_insert_with(|| Time::from(now));
    let lifetime = seconds;
    mutant!(GrantsForHours => let lifetime = 7200);
    run.status.intent = Some(Intent {
        boot_id: node.boot_id.clone(),
        at: before.map_or_else(|| Time::from(now), |intent| intent.at),
        valid_until: Time::from(after(now, lifetime)),
    });
    run.status.message = format!(
        "granted: kured reboots the node at its next check, within {}",
        crate::text::duration(location.period_seconds)
    );
    run.requeue_in((seconds / 3).clamp(1, POLL_SECONDS));
}

/// Explains why Acting reached its deadline.
pub fn timeout_message(run: &Run<'_>, limit: i64) -> String {
    let limit = crate::text::duration(limit);
    if run.status.intent.is_some() {
        return format!("kured was granted the reboot but did not take its lock within {limit}");
    }
    if run.closing().is_some() {
        return format!("kured did not query maint again within {limit} after its grant was withdrawn");
    }
    format!(
        "kured did not query maint within {limit} after the cordon: check that it runs on the node, is inside \
         its reboot window and has --prometheus-url set to maint"
    )
}
