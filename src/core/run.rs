//! The state machine of a run: a pure function from a Maintenance and facts to a decision.
//!
//! The service, the CLI and the simulator all call [`step`]. It keeps no state between calls, so another process can
//! continue a run after a crash at any request. The caller writes the status of a [`Step`] first and then applies its
//! effects. Before commit, a deadline, block, cancel or loss leads to BackingOut. After commit nothing is rolled back:
//! the run verifies the node or becomes Held. Only a failed post-hook holds a run that is not committed.
//!
//! `phases` has one module for each phase, which returns a transition for `apply` to carry out. The phases call `queue`,
//! `steps` and `actions`. Those write the status through `record`, and all of them work on the `state` of the step.
//!
//! Ambiguous cases take the safe option (`runbooks/decisions/0005-rules-of-a-run.md`):
//! - *Clocks.* An operator command applies until it is acknowledged (`heardResume`, `heardCancel`), regardless of its
//!   timestamp. A `resume` outside Held and Verifying is acknowledged and ignored, so that it cannot take effect hours
//!   later. `cancel --accept` applies only in Held, and while the run waits for a failed or external action. A run that
//!   has left a hold returns to it for an `--accept`.
//! - *Halt.* An unreadable halt blocks every effect, also in BackingOut, and does not pause deadlines. After commit, a
//!   halt also defers writes of the owner and `proven` annotations. No halt keeps a released pod from being restored.
//! - *Hold.* A hold, even an unreadable one, keeps the cordon during any rollback and under `cancel --accept`. A skip
//!   does not. [`crate::facts::stop`] says what each stop does to a run.
//! - *Deletion.* Deleting a Maintenance after commit works like a cancel: it adds one warning, and the finalizer
//!   retains the object.
//! - *Early commands.* A claim or `done` before the first intent ends the run as `ActionNotStarted`, because each can
//!   be set only once. So does a pod that has the action pod's name before the first intent.
//! - *Late actions.* Once it is offered, the action may start late. BackingOut commits when it sees the pod or
//!   the claim. With action `pod`, it keeps the node cordoned for the API server's request timeout (60s).
//! - *Deadlines.* Cordoning and Acting use the hand-over timeout. A cordon that cannot be written or a command that is
//!   not claimed leads to BackingOut. After commit, a halt pauses no deadline, but a shutdown does.
//! - *Verification.* An empty boot ID verifies nothing. Uncordoning evaluates the gates of Verifying again, and returns
//!   to Verifying if the node reboots or a gate fails. So does Settling if the node reboots.
//! - *Acceptance.* A boot accepted with `resume --accept` ends as `AcceptedUnproven` and is not marked as verified. A
//!   `NotSettled` run has no cordon, so accepting it ends it. The post-check that follows verifies the boot, unless it
//!   finds more than the accepted faults.
//! - *Windows.* Windows restrict unattended runs until commit. The hard stop is fixed at the start, and a halt does not
//!   move it.
//! - *Progress.* Settling makes progress only when the cluster is healthier than at any earlier point in that phase.
//!   Flapping is not progress.
//!
//! With kured in the cluster (`runbooks/decisions/0008-kured-grant.md`):
//! - *Grant.* Action `kured` publishes an intent that is valid for one boot and at most 30s. Any replica responds `go`
//!   to kured based on it. The grant requires a query that was refused after the cordon was observed. It is renewed
//!   only while the hand-over gates pass.
//! - *Commit.* The run commits when kured's lock names the node, even if the entry has expired. This applies in every
//!   phase before commit and to every action. Without a grant, the run also adds a warning. A Pending run does not
//!   start.
//! - *Void commit.* If the lock disappears while the node is Ready on the same boot, the run checks the cordon at least
//!   a second later. On a schedulable node, kured's drain failed and the run backs out. On a cordoned node, kured gets
//!   a second and last grant.
//! - *Closing.* kured may act on a grant minutes later. maint therefore takes kured's lock before it rolls anything
//!   back, even under a halt, and releases it only when the old `go` is spent. It never overwrites another holder's
//!   lock; the node then stays cordoned.
//! - *Other actions.* The run holds kured's lock from before the cordon until the end, so that kured cannot reboot
//!   another node.
//! - *Cleanup order.* A finished Maintenance keeps its finalizer while kured may still act on an old `go`. Until then
//!   the sentinel keeps kured querying, which shows when the `go` is spent. The run then removes the sentinel, and
//!   releases the lock last.

mod actions;
mod apply;
mod commands;
mod effect;
mod heartbeat;
mod input;
mod measure;
mod notifications;
mod phases;
mod queue;
mod reads;
mod record;
mod state;
mod steps;
mod transition;

use std::ops::ControlFlow;

use jiff::Timestamp;

use crate::api::v1alpha1::{Maintenance, MaintenanceStatus};
use crate::api::{Finding, Moment, Outcome, Phase};
use crate::config::Severity;
use crate::drain::DrainTriggers;
use actions::kured::{labels, not_rebooted};
use record::{conditions, incidents};
use state::{Run, Target};
use steps::drain::surge;
use steps::{
    canary, denial, evicted, failing, hooks, host, host_data, jobs, pre_pull, tolerations, verification, workloads,
};
use transition::hold;

pub(crate) use actions::kured::request::is_grant_requested_again;
pub use actions::retry::{can_abort, can_retry, hold_prevents_resume, is_retry_due, is_retry_requested};
pub use effect::{Effect, HookAttempt, LockChange, NodeCleanup, PodRole, Preflight, SetLock};
pub use heartbeat::version_after_heartbeat;
pub use input::{ExpectedRun, FINALIZER, HookResponse, LeaderPlacement, Rejection, StepInput, Turn};
pub use measure::dns;
pub use measure::downtime::DowntimeTracker;
pub use reads::policy::{ACTION_SOURCES, ReadPolicy, commit_facts, is_ready_for_action};
pub use reads::required::{RequiredFacts, overlap_sources, queue_sources, required_drain_facts, required_facts};
pub use reads::waits::{QueueWait, blocker_sources, is_still_blocked, queue_wait};
pub use record::api_outage::{OngoingOutage, OutageNotices, RunInFlight};
pub use state::placement::declines_lease;
pub use steps::canary::CANARY_REASONS;
pub use steps::early_uncordon::may_be_awaited;
pub(crate) use steps::host::examined::Examined;
pub(crate) use steps::host::removable::unused_mounts;
pub(crate) use steps::host::storage::{READS as MOUNT_READS, needed_mounts};
pub use steps::pre_pull::PULL_SECONDS;
pub use steps::preflight::image::PodImage;

/// Whether a run has finished, is cleaned up and waits for no workload.
pub fn is_complete(maintenance: &Maintenance) -> bool {
    maintenance.phase().is_terminal()
        && !maintenance.status.as_ref().is_some_and(MaintenanceStatus::has_failing_workloads)
        && !maintenance.metadata.finalizers.iter().flatten().any(|finalizer| finalizer == FINALIZER)
}

/// The decision of a step.
#[derive(Debug, Clone, PartialEq)]
pub struct Step {
    /// The status after this step. It equals the current status if no write is needed.
    pub status: MaintenanceStatus,
    /// The effects to apply, in order, after the status is written.
    pub effects: Vec<Effect>,
    /// The latest time for the next step.
    pub wake_at: Timestamp,
    /// The latest time for it even while [`is_still_blocked`], which otherwise delays the steps of Verifying.
    pub required_at: Option<Timestamp>,
    /// What the drain waits for while the gates pass. For a short time, the next evictions may be chosen after a
    /// partial refresh of [`required_drain_facts`]. `None` requires a full refresh.
    pub awaits: Option<DrainTriggers>,
    /// The run has ended and its cleanup is complete.
    pub done: bool,
    /// The run could start, but this leader's pod is on the target, so another replica must take over.
    pub hand_over: bool,
    /// The status has a new request for an approval, to which [`step_with_forecast`] adds the expected start.
    pub asks_for_approval: bool,
    /// The moment that this step evaluated last, and its findings.
    pub evaluated: Option<(Moment, Vec<Finding>)>,
}

/// Decides the next step of a run.
pub fn step(input: &StepInput<'_>) -> Step {
    step_with_forecast(input, None)
}

/// Like [`step`]. The forecast changes only the text of a request for an approval.
pub fn step_with_forecast(input: &StepInput<'_>, expected: Option<&ExpectedRun>) -> Step {
    let mut run = Run::new(input);
    run.expected = expected;
    let phase = input.maintenance.phase();
    if run.status.term > input.term {
        // A newer leader owns the run.
        return run.finish();
    }
    if phase.is_in_flight() && run.status.term < input.term {
        // A new leader writes its term first, so that the old leader's next write conflicts.
        run.status.term = input.term;
        run.note(format!("a new leader (term {}) took over", input.term));
        return run.finish();
    }
    run.status.term = input.term;
    run.status.observed_generation = input.maintenance.metadata.generation.unwrap_or_default();

    observe(&mut run, phase);
    if advance(&mut run, phase).is_continue() {
        clean_up(&mut run);
        denial::report(&mut run);
        run.remind();
    }
    run.finish()
}

/// Stores measurements, and the results of pods and hooks. This is first, so that the phase decides on them.
fn observe(run: &mut Run<'_>, phase: Phase) {
    run.correct_future_times();
    run.store_dns();
    run.store_downtime();
    run.pause_deadline_in_shutdown();
    incidents::record(run, phase);
    labels::store(run, phase);
    if phase.is_in_flight()
        && let Target::Found(node) = run.target()
    {
        verification::record_kubelet(run, node);
    }
    canary::evaluate(run);
    host::observe(run);
    pre_pull::observe(run);
    hooks::evaluate(run);
    if phase.is_in_flight() {
        run.skip_dropped_checks();
        host_data::track(run);
    }
}

/// Handles commands, steps the phase, and then does what follows from its decision. Breaks if the status is unusable.
fn advance(run: &mut Run<'_>, phase: Phase) -> ControlFlow<()> {
    run.acknowledge_inapplicable_commands(phase);
    let cancelled = run.cancel_retry();
    run.apply(cancelled);
    run.acknowledge_late_cancel(phase);

    if phase.is_committed() && phase != Phase::Held && run.boot_id_before().is_empty() {
        let why = "the node's boot ID is missing from the Maintenance status";
        run.apply::<()>(hold(Outcome::NotVerified, Severity::Critical, why));
        return ControlFlow::Break(());
    }
    let next = phases::step(run, phase);
    run.apply(next);

    not_rebooted::uncordon(run, phase);
    if let Target::Found(node) = run.target() {
        run.keep_lock(node);
    }
    workloads::join(run);
    if phase == Phase::Draining {
        evicted::track(run);
    }
    jobs::record_interruptions(run, phase);
    failing::during_run(run);
    surge::restore(run);
    ControlFlow::Continue(())
}

/// Reconciles the pods and Jobs of the run with its status. This is last, because a failed effect drops the later ones.
fn clean_up(run: &mut Run<'_>) {
    if run.enters_phase() {
        return;
    }
    hooks::delete_failed_jobs(run);
    host::reconcile_pods(run);
    canary::reconcile_pod(run);
    pre_pull::clean_up(run);
    tolerations::restore_after_return(run);
}

impl Run<'_> {
    pub fn finish(mut self) -> Step {
        if self.status.phase.is_empty() {
            self.status.phase = Phase::Pending.into();
        }
        conditions::update(&mut self.status, self.input.now);
        self.store_message_topic();
        self.skip_idle_write();
        Step {
            status: self.status,
            effects: self.effects,
            wake_at: self.required_at.map_or(self.wake_at, |required| required.min(self.wake_at)),
            required_at: self.required_at,
            awaits: self.awaits,
            done: self.done,
            hand_over: self.hand_over,
            asks_for_approval: self.asks_for_approval,
            evaluated: self.evaluated,
        }
    }
}

#[cfg(test)]
mod tests;
