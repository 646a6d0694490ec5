//! Commits the run when kured's lock names the node, with or without a grant. Voids that commit if the lock is released
//! without a reboot.

use std::ops::ControlFlow::Continue;

use super::lock::{LOCK_HINT, LockNamesTarget};
use crate::api::{Author, Outcome, Phase, Time, after};
use crate::facts::Node;
use crate::run::state::Run;
use crate::run::transition::{Flow, Next, back_out, commit, enter};

/// Maximum number of grants that kured may use in one run.
const MAX_GRANTS: i64 = 2;
/// kured releases its lock about 0.2s before it uncordons after a failed drain. Status times are truncated to seconds,
/// so waiting 2s guarantees at least 1s.
const LOCK_GONE_SECONDS: i64 = 2;

/// Commits the run if kured's lock names the node.
pub fn commit_if_locked(run: &mut Run<'_>) -> Flow {
    let LockNamesTarget::Yes(created) = run.lock_names_target() else { return Continue(()) };
    let granted = run.uses_kured() && (run.status.intent.is_some() || run.closing().is_some());
    run.kured_mut().seen_lock = Some(created);
    if granted {
        return commit_grant(run, "kured took its lock");
    }
    run.warn(
        "kured took its lock for the node without a grant: either it does not query maint, or another client \
         wrote the lock",
    );
    // A reboot is now in progress, regardless of the scope.
    run.status.reboots = true;
    run.status.intent = None;
    commit("kured is acting without a grant")
}

/// Commits the run if the node rebooted while kured's grant was not closed, because kured may have used it unobserved.
pub fn commit_if_rebooted(run: &mut Run<'_>, node: &Node) -> Flow {
    let open =
        run.status.intent.is_some() || run.closing().is_some_and(|closing| closing.used || closing.taken_at.is_none());
    // If the node goes down after kured lost its lock, the lock was cleared and kured continued.
    let goes_down = run.closing().is_some_and(|closing| closing.used) && !node.is_ready();
    if run.uses_kured() && goes_down {
        return commit_grant(run, "the node went down although kured's lock is gone");
    }
    if !run.uses_kured() || !open || !run.has_new_boot(node) {
        return Continue(());
    }
    commit_grant(run, "the node rebooted while kured had the grant")
}

fn commit_grant(run: &mut Run<'_>, why: &str) -> Flow {
    if run.status.intent.is_some() {
        run.record_granted_processes();
    }
    let kured = run.kured_mut();
    kured.grants = kured.grants.saturating_add(1);
    kured.closing = None;
    kured.lock_gone_since = None;
    run.status.intent = None;
    // A later query shows that kured is not acting on its lock.
    run.raise_epoch();
    commit(why)
}

/// Returning: voids the commit if kured's lock is gone and the boot ID is unchanged.
pub fn void_if_lock_gone(run: &mut Run<'_>, node: &Node) -> Flow {
    let Some(kured) = run.status.kured.clone().filter(|kured| kured.seen_lock.is_some()) else { return Continue(()) };
    if run.has_new_boot(node) {
        return Continue(());
    }
    match run.lock_names_target() {
        LockNamesTarget::Yes(created) => {
            let kured = run.kured_mut();
            kured.lock_gone_since = None;
            if kured.seen_lock.as_ref() != Some(&created) {
                kured.seen_lock = Some(created);
                run.note("kured took its lock again");
            }
            return Continue(());
        }
        // The lock is unreadable or kured is not installed, so wait for the deadline.
        LockNamesTarget::Unknown(_) | LockNamesTarget::NoLock => return Continue(()),
        LockNamesTarget::No => {}
    }
    let Some(since) = kured.lock_gone_since.as_ref().and_then(Time::instant) else {
        run.kured_mut().lock_gone_since = Some(Time::from(run.input.now));
        run.requeue_in(1);
        return Continue(());
    };
    // A node that is not Ready may be rebooting after another client cleared the lock.
    if run.input.now < after(since, LOCK_GONE_SECONDS) || !node.is_ready() {
        run.requeue_in(1);
        return Continue(());
    }
    void_commit(run, node, kured.grants)
}

/// Voids the commit after kured released its lock without a reboot.
fn void_commit(run: &mut Run<'_>, node: &Node, grants: i64) -> Flow {
    run.status.committed_at = None;
    run.status.intent = None;
    let kured = run.kured_mut();
    kured.seen_lock = None;
    kured.lock_gone_since = None;
    if grants > 0 {
        run.start_closing(true);
    }
    let logs = "see kured's log on the node for the cause";
    if run.status.cordon_off_at.is_some() {
        let why = format!("kured released its lock without a reboot, and the node is no longer drained; {logs}");
        return back_out(Outcome::ActionFailed, Phase::Failed, why);
    }
    if !node.unschedulable {
        let why = format!("kured's drain failed: it released its lock and uncordoned the node; {logs}");
        return back_out(Outcome::KuredDrainFailed, Phase::Failed, why);
    }
    if grants == 0 || grants >= MAX_GRANTS {
        let times = if grants > 1 { " for the second time" } else { "" };
        let why = format!("kured released its lock{times} without a reboot; {logs}");
        // kured uncordons after a failed drain, so it either restarted or its reboot command failed.
        return back_out(Outcome::ActionFailed, Phase::Failed, why);
    }
    enter(
        Phase::Acting,
        "kured released its lock without a reboot and the node is still cordoned: kured restarted or its reboot \
         command failed; allowing one more grant",
    )
}

/// Held without a reboot: goes back to Returning, which voids the commit once kured has released its lock. kured waits
/// for the reboot forever, and releases the lock only when it starts again.
pub fn allow_another_grant(run: &mut Run<'_>, by: &Author) -> Next {
    let kured = run.kured_mut();
    kured.grants = kured.grants.min(MAX_GRANTS - 1);
    kured.seen_lock.get_or_insert_default();
    kured.lock_gone_since = None;
    run.raise_epoch();
    let next = if run.status.cordon_off_at.is_some() { "it ends" } else { "kured gets another grant" };
    let why = format!("{by} resumed the run: {next} once kured's pod has restarted and released the lock");
    enter(Phase::Returning, why)
}

/// Pending: why the run must wait if kured's lock already names the node.
pub fn existing_lock_reason(run: &Run<'_>) -> Option<String> {
    match run.lock_names_target() {
        LockNamesTarget::Yes(_) => Some(format!(
            "kured's lock already names the node: kured is rebooting it or left a stale lock ({LOCK_HINT})"
        )),
        // The gates report unreadable data.
        LockNamesTarget::No | LockNamesTarget::NoLock | LockNamesTarget::Unknown(_) => None,
    }
}
