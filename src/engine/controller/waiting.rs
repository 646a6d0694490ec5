//! Lets a run wait without full steps: a request for its turn, and a run for a gate (decision 0013).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use maint_core::api::v1alpha1::Maintenance;
use maint_core::api::{Phase, SourceId, Trigger};
use maint_core::mutant;
use maint_core::run::{self, QueueWait, ReadPolicy, Step};
use tokio::sync::OwnedMutexGuard;

use super::Reconciler;
use super::run_reads::START_AGE;
use super::run_state::{Changes, SNAPSHOT_AGE, Snapshot};
use super::triggers::Refresh;
use crate::observe::{Freshness, Sharing};
use crate::ports::Wanted;
use crate::runtime::{Clock, Instant};

/// The interval between checks of a blocking gate, and the time between the full steps of Verifying meanwhile.
const GATE_POLL: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(15));
/// The interval between checks of a request that the end of a run will wake.
const QUEUE_POLL: Duration = Duration::from_secs(60);
/// A step that polls at least this often expects a change that wakes no request.
const QUICK_POLL: Duration = Duration::from_secs(10);
/// How long the causes of a wait must have differed before the status is updated. One run often follows another.
const STATUS_DELAY: Duration = Duration::from_secs(3);
/// How much each other request adds to the time between the full steps of a waiting one, and the longest such time.
const STATUS_INTERVAL: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(600));

/// A run between full steps.
pub(super) struct Waiting {
    /// The Maintenance after its last full step.
    maintenance: Maintenance,
    evaluated_at: Instant,
    cause: Cause,
}

enum Cause {
    /// It is not the request's turn. `interval` is the poll interval that its last step asked for.
    Queue { wait: QueueWait, interval: Duration, outdated_since: Option<Instant> },
    /// Gates that read these sources block the run. `interval` is the time between full steps.
    Gate { sources: BTreeSet<SourceId>, interval: Duration },
}

/// The result of a check.
pub(super) enum Check {
    /// Check again after this time.
    Sleep(Duration),
    /// A full step is needed. The permit is set if it is the request's turn.
    Evaluate(Option<Permit>),
}

/// The permission to evaluate a pending request or a retry.
pub(super) struct Permit {
    _start: Option<OwnedMutexGuard<Option<Snapshot>>>,
    _background: Option<OwnedMutexGuard<()>>,
    /// Whether the permit holds the start lock.
    pub(super) may_start: bool,
    /// Whether the request's place in the order is settled, so that it keeps the lock while it adds its finalizer.
    /// Other requests that become unblocked together must first see each other's status.
    pub(super) is_next: bool,
    /// Whether the request waited for this permit, so that what it read before is outdated.
    pub(super) was_delayed: bool,
    wait: Option<QueueWait>,
}

impl Permit {
    fn to_start(guard: OwnedMutexGuard<Option<Snapshot>>, wait: Option<QueueWait>, is_next: bool) -> Self {
        let start = Some(guard);
        mutant!(StartsOnOneView => let start = None);
        Self { _start: start, _background: None, may_start: true, is_next, was_delayed: false, wait }
    }

    const fn to_update(guard: OwnedMutexGuard<()>, wait: Option<QueueWait>) -> Self {
        Self { _start: None, _background: Some(guard), may_start: false, is_next: false, was_delayed: false, wait }
    }
}

impl Waiting {
    /// What a run waits for after a step, if checks can replace or precede its next steps.
    pub(super) fn after(maintenance: Maintenance, step: &Step, permit: Option<Permit>, clock: &Clock) -> Option<Self> {
        let until = |at: jiff::Timestamp| Duration::try_from(at.duration_since(clock.now())).unwrap_or_default();
        let interval = until(step.wake_at);
        if interval.is_zero() {
            return None;
        }

        // Only a full step sees the result of an effect, so checks may precede that step but must not delay it.
        let may_delay_step = step.effects.is_empty();
        let delayed = step.required_at.map_or(GATE_POLL.1, |at| until(at).min(GATE_POLL.1));
        let cause = match maintenance.phase() {
            Phase::Pending if !may_delay_step => return None,
            Phase::Pending => Cause::Queue { wait: permit?.wait?, interval, outdated_since: None },
            phase => Cause::Gate {
                sources: run::blocker_sources(&maintenance, clock.now())?,
                interval: if phase == Phase::Verifying && may_delay_step { delayed } else { interval },
            },
        };
        Some(Self { maintenance, evaluated_at: clock.instant(), cause })
    }

    /// When a blocking gate is checked first.
    pub(super) fn first_check(&self, clock: &Clock) -> Option<jiff::Timestamp> {
        match self.cause {
            Cause::Gate { .. } => clock.now().checked_add(GATE_POLL.0).ok(),
            Cause::Queue { .. } => None,
        }
    }
}

impl Reconciler {
    /// Waits until another run or kured's lock changes in a way that concerns this run.
    pub(super) async fn others_changed(&self) -> Refresh {
        let seen = self.seen;
        if self.waiting.as_ref().is_some_and(|waiting| matches!(waiting.cause, Cause::Queue { .. })) {
            self.run_state.wait_for(move |now: &Changes| now.any != seen.any).await;
            return Refresh::Partial;
        }
        let is_pending = self.is_pending;
        self.run_state
            .wait_for(move |now: &Changes| now.locks != seen.locks || (is_pending && now.ended != seen.ended))
            .await;
        Refresh::Full
    }

    /// Waits for the permission to evaluate a pending request. Only one with a finalizer can start.
    pub(super) async fn admit(&mut self, maintenance: &Maintenance) -> Permit {
        let has_finalizer =
            maintenance.metadata.finalizers.iter().flatten().any(|finalizer| finalizer == run::FINALIZER);
        let mut was_delayed = false;
        loop {
            let (start, wait) = self.check_queue(maintenance, START_AGE).await;
            if wait.is_none() || has_finalizer {
                // A request that had to wait for its turn has seen the others.
                let is_next = was_delayed || maintenance.spec.trigger == Trigger::Manual;
                return Permit { was_delayed, ..Permit::to_start(start, wait, is_next) };
            }
            drop(start);
            if let Ok(guard) = Arc::clone(&self.run_state.background).try_lock_owned() {
                return Permit { was_delayed, ..Permit::to_update(guard, wait) };
            }
            was_delayed = true;
            let seen = self.seen.any;
            tokio::select! {
                biased;
                guard = Arc::clone(&self.run_state.background).lock_owned() => {
                    return Permit { was_delayed, ..Permit::to_update(guard, wait) };
                }
                () = self.run_state.wait_for(move |now: &Changes| now.any != seen) => {}
            }
        }
    }

    /// Takes the start lock for a Held run that may retry its action. Its step uses no earlier read.
    pub(super) async fn admit_retry(&mut self) -> Permit {
        let start = Arc::clone(&self.run_state.start).lock_owned().await;
        self.reads.forget();
        Permit::to_start(start, None, false)
    }

    /// Checks whether the run must keep waiting.
    pub(super) async fn check(&mut self, mut waiting: Waiting) -> Check {
        let Waiting { maintenance, evaluated_at, cause } = &mut waiting;
        let sleep = match cause {
            Cause::Gate { sources, interval } => {
                let due = *evaluated_at + *interval;
                if self.clock.instant() >= due || !self.is_still_blocked(maintenance, sources.clone()).await {
                    return Check::Evaluate(None);
                }
                GATE_POLL.0.min(due.duration_since(self.clock.instant()))
            }
            Cause::Queue { wait: before, interval, outdated_since } => {
                let (start, wait) = self.check_queue(maintenance, SNAPSHOT_AGE).await;
                let Some(wait) = wait else { return Check::Evaluate(Some(Permit::to_start(start, None, true))) };
                let now = self.clock.instant();
                if wait.has_causes_of(before) {
                    *outdated_since = None;
                } else if outdated_since.is_none() {
                    *outdated_since = Some(now);
                }
                let left = status_due(&wait, *evaluated_at, *interval, *outdated_since).duration_since(now);
                if left.is_zero() || wait.timed_out {
                    return Check::Evaluate(None);
                }
                let ends_in = wait.ends_at.map(|at| at.duration_since(self.clock.now()).unsigned_abs());
                left.min(queue_poll(&wait, *interval)).min(ends_in.unwrap_or(Duration::MAX))
            }
        };
        self.waiting = Some(waiting);
        Check::Sleep(sleep)
    }

    async fn is_still_blocked(&mut self, maintenance: &Maintenance, sources: BTreeSet<SourceId>) -> bool {
        let policy = ReadPolicy::for_run(maintenance, &self.settings, self.clock.now());
        let sharing = self.reads.start(&self.run_state, &self.clock, maintenance, policy, &self.settings.run).await;
        let wanted = Wanted { sources, target: Some(maintenance.spec.node_name.clone()), all_paths: false };
        let facts = Box::pin(self.ports.observe.observe_shared(&wanted, &sharing)).await;
        self.with_input(maintenance, &facts, run::is_still_blocked)
    }

    /// Takes the start lock and checks whether it is the request's turn, on facts that all requests share.
    async fn check_queue(
        &mut self,
        maintenance: &Maintenance,
        max_age: Duration,
    ) -> (OwnedMutexGuard<Option<Snapshot>>, Option<QueueWait>) {
        let mut start = Arc::clone(&self.run_state.start).lock_owned().await;
        self.seen = self.run_state.changes();
        let (version, at) = (self.seen.any, self.clock.instant());
        let known = start.take().filter(|known| known.version == version && at.duration_since(known.at) <= max_age);
        let snapshot = if let Some(known) = known {
            known
        } else {
            let freshness = Freshness { since: self.seen.ended, max_age, ..Freshness::default() };
            let sharing = Sharing::new(&self.run_state.reads, &self.clock, freshness);
            let wanted = Wanted { sources: run::queue_sources(), target: None, all_paths: false };
            Snapshot { version, at, facts: Box::pin(self.ports.observe.observe_shared(&wanted, &sharing)).await }
        };
        let wait = self.with_input(maintenance, &snapshot.facts, run::queue_wait);
        *start = Some(snapshot);
        (start, wait)
    }
}

/// When a waiting request needs a full step to update its status. All requests together need about one in 10 seconds.
fn status_due(wait: &QueueWait, evaluated_at: Instant, interval: Duration, outdated_since: Option<Instant>) -> Instant {
    // A long interval ends when the next window opens.
    let latest = evaluated_at + if interval > QUEUE_POLL { interval } else { STATUS_INTERVAL.1 };
    let others = if wait.blocks_queue { 0 } else { wait.requests.saturating_sub(1) };
    let earliest = evaluated_at + STATUS_INTERVAL.0.saturating_mul(others);
    outdated_since.map_or(latest, |since| (since + STATUS_DELAY).max(earliest).min(latest))
}

/// The time until the next check if nothing wakes the request. Many requests share their reads, and check more often.
fn queue_poll(wait: &QueueWait, interval: Duration) -> Duration {
    if interval > QUEUE_POLL {
        return interval;
    }
    let own = if wait.is_behind_run() && interval > QUICK_POLL { QUEUE_POLL } else { interval };
    own.min(2 * QUEUE_POLL / wait.requests.max(1)).max(SNAPSHOT_AGE)
}
