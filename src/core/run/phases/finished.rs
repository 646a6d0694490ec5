//! Succeeded, Failed and Cancelled: the cleanup after a run.

use crate::kured::backoff::Backoff;
use crate::messages::run::SLOW_CLOSING;
use crate::mutant;
use crate::run::actions::kured::{closing, sentinel};
use crate::run::effect::{Effect, PodRole};
use crate::run::state::{FAST_POLL_SECONDS, OwnPod, Run, Target};
use crate::run::steps::{canary, failing, preflight, tolerations};
use crate::run::transition::{Next, stay};

/// Cleans up after a finished run (action pod, sentinel, kured's lock, canary, tolerations), then removes the finalizer.
pub fn step(run: &mut Run<'_>) -> Next {
    failing::after_run(run);
    if !run.has_finalizer() {
        // The finalizer is removed last, so the run either never started or is cleaned up.
        run.done = !run.status.has_failing_workloads();
        // A cancel also ends the user's earlier request.
        if run.status.node.is_none() && (run.input.maintenance.spec.cancel.is_some() || is_backing_off(run)) {
            keep(run);
        }
        return stay();
    }
    match run.action_pod() {
        // It is unknown whether a pod is left.
        OwnPod::Unreadable => return run.wait(FAST_POLL_SECONDS),
        OwnPod::Found(pod) => run.delete_pod(PodRole::Action, &pod.metadata),
        OwnPod::Missing => {}
    }
    let node = match run.target() {
        Target::Found(node) => Some(node),
        Target::Gone => None,
        Target::Unknown if run.status.kured.is_some() => return run.wait(FAST_POLL_SECONDS),
        Target::Unknown => None,
    };
    // The sentinel keeps kured querying, which shows when an old grant is spent. Remove the file only after that,
    // and release the lock last.
    if !closing::may_end(run, node) || !sentinel::ensure_removed(run, node) || !run.finish_lock_release() {
        return stay();
    }
    run.notify_end(run.messages().grant_closed(), SLOW_CLOSING);
    if !canary::is_gone(run) || !preflight::clean_up(run) {
        return run.wait(FAST_POLL_SECONDS);
    }
    if !tolerations::restore(run) {
        // The node may be down for long.
        return stay();
    }
    if run.is_deleted() && !run.status.unrecovered.is_empty() {
        // The workloads would be forgotten with the Maintenance.
        return stay();
    }
    keep(run);
    run.emit(Effect::RemoveFinalizer);
    run.wait(0)
}

/// Stores what the run means for later ones, so that deleting its Maintenance permits nothing. If that write fails,
/// the finalizer stays.
fn keep(run: &mut Run<'_>) {
    mutant!(ForgetsDeletedRuns => return);
    let changes = run.input.facts.changes_to_keep(run.input.maintenance, run.input.settings, run.input.now);
    if !changes.is_empty() {
        run.emit(Effect::KeepRun(changes));
    }
}

/// Whether this request, which never started, delays the next one of its node.
fn is_backing_off(run: &Run<'_>) -> bool {
    matches!(run.target(), Target::Found(node) if Backoff::for_node(node, [run.input.maintenance], run.input.now).is_some())
}
