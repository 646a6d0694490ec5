//! The state machine of a run: a pure function from a Maintenance and facts to a decision.
//!
//! The service, the CLI and the simulator all call [`step`]. It keeps no state between calls, so another process can
//! continue a run after a crash at any request. The caller writes the status of a [`Step`] first and then applies its
//! effects. Before commit, a deadline, block, cancel or loss leads to BackingOut. After commit nothing is rolled back:
//! the run verifies the node or becomes Held. Only a failed post-hook holds a run that is not committed.
//!
//! Ambiguous cases take the safe option (`runbooks/decisions/0005-rules-of-a-run.md`):
//! - *Clocks.* An operator command applies until it is acknowledged (`heardResume`, `heardCancel`), regardless of its
//!   timestamp. A `resume` outside Held and Verifying is acknowledged and ignored, so that it cannot take effect hours
//!   later. `cancel --accept` applies only in Held, and while the run waits for a failed or external action.
//! - *Halt.* An unreadable halt blocks every effect, also in BackingOut, and does not pause deadlines. After commit, a
//!   halt also defers writes of the owner and `proven` annotations. No halt keeps a released pod from being restored.
//! - *Hold.* A hold, even an unreadable one, keeps the cordon during any rollback and under `cancel --accept`. A skip
//!   does not. [`crate::stop`] says what each stop does to a run.
//! - *Deletion.* Deleting a Maintenance after commit works like a cancel: it adds one warning, and the finalizer
//!   retains the object.
//! - *Early commands.* A claim or `done` before the first intent ends the run as `ActionNotStarted`, because each can
//!   be set only once. So does a pod that has the action pod's name before the first intent.
//! - *Late actions.* Once it is offered, the action may start late. BackingOut commits when it sees the pod or
//!   the claim. With action `pod`, it keeps the node cordoned for the API server's request timeout (60s).
//! - *Deadlines.* Cordoning and Acting use the hand-over timeout. A cordon that cannot be written or a command that is
//!   not claimed leads to BackingOut.
//! - *Verification.* An empty boot ID verifies nothing. Uncordoning evaluates the gates of Verifying again, and returns
//!   to Verifying if the node reboots or a gate fails. A reboot during Settling restarts the settle period.
//! - *Acceptance.* A boot accepted with `resume --accept` ends as `AcceptedUnproven` and is not marked as verified. A
//!   `NotSettled` run has no cordon, so accepting it ends it.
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

mod api_outage;
mod approval;
mod back_out;
mod before_commit;
mod canary;
mod closing;
mod commands;
mod conditions;
mod denial;
pub mod dns;
mod downtime;
mod drain;
mod effect;
mod failure;
mod grant;
mod heartbeat;
mod held;
mod hooks;
mod host;
mod image;
mod incidents;
mod kured_commit;
mod labels;
mod lock;
mod not_rebooted;
mod notify;
mod ownership;
mod pending;
mod persist;
mod placement;
mod preflight;
mod reads;
mod regressions;
pub(crate) mod repeat_grant;
mod required;
mod returning;
mod roll;
mod run;
mod sentinel;
mod settle;
mod stability;
mod storage;
mod surge;
mod transitions;
mod verify;
mod waited;
mod waits;
mod workloads;

use jiff::Timestamp;

use crate::api::v1alpha1::{DnsStatus, Maintenance, MaintenanceStatus};
use crate::api::{Finding, Moment, Outcome, Phase};
use crate::config::{Settings, Severity};
use crate::drain::{DrainTriggers, EvictionHistory};
use crate::election::Outage;
use crate::facts::Facts;

pub use api_outage::{OngoingOutage, OutageNotices, RunInFlight};
pub use approval::{ExpectedRun, Turn};
pub use canary::CANARY_REASONS;
pub use downtime::DowntimeTracker;
pub use effect::{Effect, LockChange, NodeCleanup, Preflight, SetLock};
pub use failure::{Rejection, can_abort, can_retry, hold_prevents_resume, is_retry_due, is_retry_requested};
pub(crate) use grant::silence_limit;
pub use heartbeat::version_after_heartbeat;
pub use hooks::{HookAttempt, HookResponse};
pub use image::PodImage;
pub(crate) use ownership::is_verified;
pub(crate) use persist::finding_of;
pub use persist::maintenance_of;
pub use placement::{LeaderPlacement, declines_lease};
pub use reads::{ACTION_SOURCES, ReadPolicy, commit_facts, is_ready_for_action};
pub use required::{RequiredFacts, required_drain_facts, required_facts};
pub use waits::{QueueWait, blocker_sources, is_still_blocked, overlap_sources, queue_sources, queue_wait};

use run::{Run, Target};

/// Finalizer of a Maintenance in flight. Deletion leads to BackingOut before commit and is handled like a cancel after
/// commit.
pub const FINALIZER: &str = "maint.dev/in-flight";

/// Whether a run has finished, is cleaned up and waits for no workload.
pub fn is_complete(maintenance: &Maintenance) -> bool {
    maintenance.phase().is_terminal()
        && maintenance.unrecovered().is_empty()
        && !maintenance.metadata.finalizers.iter().flatten().any(|finalizer| finalizer == FINALIZER)
}

/// The input of a step.
#[derive(Debug, Clone, Copy)]
pub struct StepInput<'a> {
    /// The current Maintenance.
    pub maintenance: &'a Maintenance,
    /// Fresh facts that cover at least [`required_facts`].
    pub facts: &'a Facts,
    /// The settings.
    pub settings: &'a Settings,
    /// The leader's term.
    pub term: i64,
    /// The API responses to this run's evictions, and the evictions that are still pending.
    pub responses: &'a EvictionHistory,
    /// Where the leader's pod runs, if known.
    pub placement: Option<&'a LeaderPlacement>,
    /// A watch reports when the node's pods are gone, so they need not be polled every two seconds.
    pub watched: bool,
    /// DNS statistics of the run so far, from [`crate::plan::dns::DnsTracker`]. `None` leaves those in the status unchanged.
    pub dns: Option<&'a DnsStatus>,
    /// What this leader has observed of the run's workloads. `None` leaves the figures in the status unchanged.
    pub downtime: Option<&'a DowntimeTracker>,
    /// The latest outage that this replica has observed.
    pub outage: Option<Outage>,
    /// The pod that the API server keeps rejecting, or by [`Effect::as_str`] another write that a policy keeps denying.
    pub rejection: Option<&'a Rejection>,
    /// The result of this leader's latest HTTP call for a hook of the run.
    pub hook_response: Option<&'a HookResponse>,
    /// The current time.
    pub now: Timestamp,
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
    run.store_dns();
    run.store_downtime();
    incidents::record(&mut run, phase);
    labels::store(&mut run, phase);
    canary::evaluate(&mut run);
    host::observe(&mut run);
    hooks::evaluate(&mut run);
    run.acknowledge_inapplicable_commands(phase);
    if phase.is_committed() && phase != Phase::Held && run.boot_id_before().is_empty() {
        run.hold(
            Outcome::NotVerified.as_str(),
            Severity::Critical,
            "the node's boot ID is missing from the Maintenance status",
        );
        return run.finish();
    }
    match phase {
        Phase::Pending => pending::step(&mut run),
        Phase::Cordoning => before_commit::cordoning(&mut run),
        Phase::Draining => before_commit::draining(&mut run),
        Phase::Acting => before_commit::acting(&mut run),
        Phase::Returning => returning::step(&mut run),
        Phase::Verifying => verify::step(&mut run),
        Phase::Uncordoning => settle::uncordoning(&mut run),
        Phase::Settling => settle::settling(&mut run),
        Phase::Held => held::step(&mut run),
        Phase::BackingOut => back_out::step(&mut run),
        Phase::Succeeded | Phase::Failed | Phase::Cancelled => run.finalize(),
    }
    not_rebooted::uncordon(&mut run, phase);
    if let Target::Found(node) = run.target() {
        run.keep_lock(node);
    }
    workloads::join(&mut run);
    canary::clean_up(&mut run);
    surge::restore(&mut run);
    hooks::delete_failed_jobs(&mut run);
    host::reconcile_pods(&mut run);
    denial::report(&mut run);
    run.remind();
    run.finish()
}

#[cfg(test)]
mod tests;
