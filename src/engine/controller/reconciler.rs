//! The reconcile loop of one run.

use std::sync::Arc;
use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};
use jiff::SignedDuration;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceStatus};
use maint_core::api::{Phase, SourceId, names};
use maint_core::config::Settings;
use maint_core::drain::{Eviction, EvictionQueue};
use maint_core::facts::{Facts, Node};
use maint_core::monitor::can_forecast;
use maint_core::mutant;
use maint_core::run::{
    self, DowntimeTracker, Effect, LeaderPlacement, ReadPolicy, Rejection, RequiredFacts, Step, StepInput,
};
use tokio::sync::Notify;

use super::cached_facts::CachedFacts;
use super::dns::DnsWatch;
use super::drain::Drain;
use super::evictions::{MAX_GATE_AGE, SendContext};
use super::forecasts;
use super::heartbeat::version_for_retry;
use super::hook_calls::HookCalls;
use super::maintenances::MaintenanceStore;
use super::outbox::Outbox;
use super::recorder::Recorder;
use super::run_reads::RunReads;
use super::run_state::{Changes, SharedRunState};
use super::triggers::Refresh;
use super::waiting::{Check, Permit, Waiting};
use super::write_pace::WritePace;
use crate::execute::{Fenced, WriteError};
use crate::leader::LeaseGuard;
use crate::metrics::ReconcileResult;
use crate::ports::{Observe, Wanted};
use crate::runtime::Clock;

/// Minimum interval between refreshes triggered by budgets and pods, which change often during a rollout.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_millis(100);
/// The initial and maximum delay before reconciling again after a failure.
const RETRY: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(30));

/// The interfaces through which a reconciler accesses the cluster.
pub struct Ports {
    /// Reads facts.
    pub observe: Box<dyn Observe>,
    /// Performs fenced writes.
    pub fenced: Box<dyn Fenced>,
    /// Reads Maintenances.
    pub maintenances: Box<dyn MaintenanceStore>,
}

impl Ports {
    /// Combines the interfaces.
    pub fn new(
        observe: impl Observe + 'static,
        fenced: impl Fenced + 'static,
        maintenances: impl MaintenanceStore + 'static,
    ) -> Self {
        Self { observe: Box::new(observe), fenced: Box::new(fenced), maintenances: Box::new(maintenances) }
    }
}

/// Why a reconciler stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReconcilerEnd {
    /// The run finished and is cleaned up. Its notifications may still be pending.
    Done,
    /// The Maintenance was deleted.
    Gone,
    /// The run needs another leader, because this pod is on its node.
    HandOver,
    /// The Lease was lost.
    LeaseLost,
    /// A leader with a higher term wrote the Maintenance. This term is over, whatever the Lease says.
    Superseded,
}

/// Reconciles one Maintenance.
pub struct Reconciler {
    /// Name of the Maintenance.
    pub name: String,
    /// Access to the cluster.
    pub ports: Arc<Ports>,
    /// The Lease guard.
    pub guard: LeaseGuard,
    /// The clock.
    pub clock: Clock,
    /// The settings.
    pub settings: Arc<Settings>,
    /// Notified when the Maintenance, its node or an operator command changes.
    pub wake: Arc<Notify>,
    /// What the reconcilers share.
    pub(super) run_state: Arc<SharedRunState>,
    /// The changes of other runs that the last reconcile knew.
    pub(super) seen: Changes,
    /// Which shared reads the next step accepts.
    pub(super) reads: RunReads,
    /// Whether the run was pending when it was last read.
    pub(super) is_pending: bool,
    /// What the run waits for, while checks replace its steps.
    pub(super) waiting: Option<Waiting>,
    /// The permit for the next reconcile, such as the start lock between adding the finalizer and the start.
    pub(super) permit: Option<Permit>,
    /// The run's pending notifications.
    pub outbox: Outbox,
    /// Where this pod runs, if known.
    pub placement: Option<LeaderPlacement>,
    /// Records Events and observations.
    pub(super) recorder: Recorder,
    /// The evictions, and what the drain waits for.
    pub(super) drain: Drain,
    /// The watch on the DNS endpoints.
    pub(super) dns: DnsWatch,
    /// The time that the run's workloads have no Ready pod.
    pub(super) downtime: DowntimeTracker,
    /// The run's node as the last step saw it.
    pub(super) target: Option<Node>,
    /// The pod that the API server keeps rejecting.
    pub(super) rejection: Option<Rejection>,
    /// The HTTP calls of hooks.
    pub(super) hook_calls: HookCalls,
}

/// Returns the exponential backoff delays. There is no jitter, because each Maintenance has one writer and simulations
/// must be reproducible.
fn retries() -> impl Iterator<Item = Duration> {
    ExponentialBuilder::default()
        .with_min_delay(RETRY.0)
        .with_max_delay(RETRY.1)
        .with_factor(2.0)
        .without_max_times()
        .build()
}

/// Whether a step only evicts pods and updates drain counters, so that it may run before the status is written. Every
/// other effect waits until its reason is persisted. Evictions also wait for the initial pod count, and for their
/// workloads and Jobs, which a new leader could not recover.
fn is_progress_only(maintenance: &Maintenance, step: &Step) -> bool {
    let evicts = step.effects.iter().all(|effect| matches!(effect, Effect::Evict(_)));
    step.awaits.is_some()
        && evicts
        && !step.hand_over
        && !step.done
        && maintenance.status.as_ref().is_some_and(|old| continues_drain(old, &step.status))
}

/// Whether both statuses are of a drain in the same term, with the same workloads and evicted Job pods.
fn continues_drain(old: &MaintenanceStatus, new: &MaintenanceStatus) -> bool {
    let (Some(old_drain), Some(new_drain)) = (&old.drain, &new.drain) else { return false };
    old.phase == Phase::Draining
        && old.phase == new.phase
        && old.term == new.term
        && old_drain.evicted_job_pods == new_drain.evicted_job_pods
        && old.workloads == new.workloads
}

/// Whether a step evicts a pod based on the status of its StatefulSet.
fn depends_on_stateful_set(step: &Step) -> bool {
    step.effects
        .iter()
        .any(|effect| matches!(effect, Effect::Evict(evictions) if evictions.iter().any(is_of_stateful_set)))
}

fn is_of_stateful_set(eviction: &Eviction) -> bool {
    matches!(eviction.queue, EvictionQueue::StatefulSet(_))
}

fn wanted(RequiredFacts { sources, node }: RequiredFacts) -> Wanted {
    Wanted { sources, target: Some(node), all_paths: false }
}

/// What the loop does after a reconcile.
enum Requeue {
    End(ReconcilerEnd),
    WaitUntil(jiff::Timestamp),
    Retry,
    /// Like `Retry`, after a request failed.
    Failed,
}

impl Requeue {
    const fn result(&self) -> ReconcileResult {
        match self {
            Self::End(_) | Self::WaitUntil(_) => ReconcileResult::Success,
            Self::Retry => ReconcileResult::Requeue,
            Self::Failed => ReconcileResult::Error,
        }
    }
}

impl Reconciler {
    /// Runs until the run finishes, the Maintenance is deleted or the Lease is lost. Evictions are sent concurrently
    /// and never outlive the loop.
    pub async fn run(mut self) -> ReconcilerEnd {
        let lost = self.guard.child_token();
        let (ports, guard, clock) = (Arc::clone(&self.ports), self.guard.clone(), self.clock.clone());
        let (evictions, pods, triggers) =
            (self.drain.evictions.clone(), self.drain.pods.clone(), self.drain.triggers.clone());
        let (dns, hook_calls) = (self.dns.clone(), self.hook_calls.clone());
        let max_parallel = self.settings.run.parallel_evictions;
        let context = SendContext {
            fenced: &*ports.fenced,
            guard: &guard,
            clock: &clock,
            pods: &pods,
            max_parallel,
            triggers: &triggers,
        };
        tokio::select! {
            biased;
            () = lost.cancelled() => ReconcilerEnd::LeaseLost,
            end = self.reconcile_loop() => end,
            never = evictions.send(&context) => match never {},
            never = pods.run(&clock, &triggers) => match never {},
            never = dns.run(&clock) => match never {},
            never = hook_calls.run(&guard, &clock) => match never {},
        }
    }

    async fn reconcile_loop(&mut self) -> ReconcilerEnd {
        let mut pace = WritePace::default();
        let mut retry = retries();
        let mut refresh = Refresh::Full;
        loop {
            let started = self.clock.instant();
            let requeue = Box::pin(self.reconcile(refresh, &mut pace)).await;
            self.recorder.record_reconcile(requeue.result(), self.clock.instant().duration_since(started));
            let wait = match requeue {
                Requeue::End(end) => return end,
                Requeue::WaitUntil(at) => {
                    retry = retries();
                    let wait = at.duration_since(self.clock.now());
                    Duration::try_from(wait).unwrap_or(Duration::ZERO)
                }
                Requeue::Retry | Requeue::Failed => {
                    self.drain.cached = None;
                    self.reads.forget();
                    retry.next().unwrap_or(RETRY.1)
                }
            };
            let refreshed_at = self.clock.instant();
            let triggered = async {
                self.clock.sleep_until(refreshed_at + MIN_REFRESH_INTERVAL).await;
                self.drain.triggers.triggered().await
            };
            refresh = tokio::select! {
                biased;
                () = self.wake.notified() => Refresh::Full,
                refresh = self.others_changed() => refresh,
                refresh = triggered => refresh,
                () = self.clock.sleep(wait) => Refresh::Partial,
            };
        }
    }

    async fn reconcile(&mut self, refresh: Refresh, pace: &mut WritePace) -> Requeue {
        self.drain.triggers.start_reconcile();
        self.seen = self.run_state.changes();
        let mut permit = self.permit.take();
        if let Some(waiting) = self.waiting.take()
            && refresh == Refresh::Partial
        {
            match Box::pin(self.check(waiting)).await {
                Check::Sleep(time) => {
                    return Requeue::WaitUntil(self.clock.now().saturating_add(time).unwrap_or(jiff::Timestamp::MAX));
                }
                Check::Evaluate(granted) => permit = granted,
            }
        }
        self.drain.evictions.start_refresh();
        let maintenance = match self.ports.maintenances.get(&self.name).await {
            Ok(Some(maintenance)) => maintenance,
            Ok(None) => {
                self.recorder.record_read(&self.name, None);
                self.outbox.track(None, self.clock.now());
                return Requeue::End(ReconcilerEnd::Gone);
            }
            Err(error) => {
                tracing::warn!(%error, "failed to read the Maintenance");
                return Requeue::Failed;
            }
        };
        self.recorder.record_read(&self.name, Some(&maintenance));
        let term = self.guard.term().0;
        if maintenance.status.as_ref().is_some_and(|status| status.term > term) {
            return Requeue::End(ReconcilerEnd::Superseded);
        }
        self.is_pending = maintenance.phase() == Phase::Pending;
        if self.is_pending && permit.is_none() {
            let granted = Box::pin(self.admit(&maintenance)).await;
            if granted.was_delayed {
                // Start again, so that one step also covers the changes during the wait.
                self.permit = Some(granted);
                return Requeue::WaitUntil(self.clock.now());
            }
            permit = Some(granted);
        }
        if permit.is_none() && run::is_retry_due(&maintenance, &self.settings) {
            permit = Some(self.admit_retry().await);
        }
        let may_start = permit.as_ref().is_some_and(|permit| permit.may_start);
        if !self.drain.cached.as_ref().is_some_and(|cached| cached.matches_generation(&maintenance)) {
            // The Maintenance changed since the gates were evaluated, or they did not pass. Cancel the unsent
            // evictions.
            self.drain.cancel_unsent(&self.clock);
        }
        let step = Box::pin(self.decide(refresh, &maintenance)).await;
        if self.reads.is_outdated(self.clock.now()) {
            return Requeue::WaitUntil(self.clock.now());
        }
        if self.is_pending && !may_start && step.status.phase.get().is_ok_and(Phase::is_in_flight) {
            // Two runs must never start from the same facts.
            return Requeue::Retry;
        }
        if step.awaits.is_none() {
            // Cancel them now, because the status write comes first and takes time.
            self.drain.cancel_unsent(&self.clock);
        }
        if step.status.phase.get().is_ok_and(Phase::is_committed) {
            // The node can reboot during the drain. No eviction may take effect after the status says so.
            self.drain.evictions.wait_until_idle().await;
        }
        let steers =
            self.settings.drain.steer && step.status.phase == Phase::Draining && step.status.halted_since.is_none();
        let awaits_taints = self.drain.awaits_taints(steers);
        let progress_only = !awaits_taints && is_progress_only(&maintenance, &step);
        if progress_only {
            self.apply_effects(&maintenance, &step).await;
            if let Some(at) = self.deferred_write_time(&maintenance, &step, pace) {
                return Requeue::WaitUntil(at.min(step.wake_at));
            }
        }
        let old = maintenance.status.clone();
        let maintenance = match Box::pin(self.write(maintenance, step.status.clone(), may_start, pace)).await {
            Ok(maintenance) => maintenance,
            Err(requeue) => return requeue,
        };
        self.recorder.record_status(old.as_ref(), &maintenance, self.clock.now());
        if step.hand_over {
            return Requeue::End(ReconcilerEnd::HandOver);
        }
        if awaits_taints {
            // The taints follow the stored phase.
            self.drain.wait_for_taints(&self.clock).await;
            return Requeue::WaitUntil(self.clock.now());
        }
        if !progress_only && let Some(requeue) = self.apply_effects(&maintenance, &step).await {
            return requeue;
        }
        if step.done {
            return Requeue::End(ReconcilerEnd::Done);
        }
        mutant!(WritesAllTheTime => return Requeue::WaitUntil(self.clock.now() + SignedDuration::from_millis(100)));
        if step.effects == [Effect::AddFinalizer] {
            self.permit = permit.filter(|permit| permit.is_next);
        } else {
            self.waiting = Waiting::after(maintenance, &step, permit, &self.clock);
        }
        let check = self.waiting.as_ref().and_then(|waiting| waiting.first_check(&self.clock));
        Requeue::WaitUntil(check.map_or(step.wake_at, |at| at.min(step.wake_at)))
    }

    /// Reads the Maintenance, the Node and the halt again. The final gate check can be slow, and no 409 reveals an
    /// uncordon, a reboot, or a stop that was not written to the run.
    async fn may_act(&self, maintenance: &Maintenance, node: &str, boot_id: &str) -> bool {
        let target = wanted(RequiredFacts { sources: run::ACTION_SOURCES.into(), node: node.to_owned() });
        let (read, facts) =
            tokio::join!(self.ports.maintenances.get(&self.name), self.ports.observe.observe_around(&target));
        matches!(read, Ok(Some(now)) if now.metadata.resource_version == maintenance.metadata.resource_version)
            && run::is_ready_for_action(&facts, &self.settings, node, boot_id, self.clock.now())
    }

    /// Whether a deleted Maintenance has undelivered notifications, which removing the finalizer would lose.
    fn would_lose_notifications(&self, maintenance: &Maintenance) -> bool {
        maintenance.metadata.deletion_timestamp.is_some() && !self.outbox.is_settled(maintenance)
    }

    /// Returns when to write changed drain counters if the last write was less than a second ago.
    fn deferred_write_time(&self, maintenance: &Maintenance, step: &Step, pace: &WritePace) -> Option<jiff::Timestamp> {
        let left = pace.progress_delay(self.clock.instant());
        if left.is_zero() || maintenance.status.as_ref() == Some(&step.status) {
            return None;
        }
        let left = SignedDuration::try_from(left).ok()?;
        Some(self.clock.now().saturating_add(left).unwrap_or(jiff::Timestamp::MAX))
    }

    /// Applies the effects of a step. Evictions are only submitted. Every other effect waits until no eviction is in
    /// flight.
    async fn apply_effects(&mut self, maintenance: &Maintenance, step: &Step) -> Option<Requeue> {
        let drains = matches!(maintenance.phase(), Phase::Cordoning | Phase::Draining | Phase::Acting);
        let is_awaited = maintenance.phase() == Phase::Verifying && run::may_be_awaited(&step.status);
        self.drain.pods.set_enabled(drains || is_awaited);
        self.dns.set_enabled(maintenance.phase().is_in_flight());
        if !drains {
            self.drain.evictions.forget();
        }
        let evictions = step.effects.iter().find_map(|effect| match effect {
            Effect::Evict(evictions) => Some(evictions.as_slice()),
            _ => None,
        });
        let until = match &self.drain.cached {
            Some(cached) => cached.at + MAX_GATE_AGE,
            None => self.clock.instant(),
        };
        self.drain.evictions.submit(evictions.unwrap_or_default(), until, &self.clock);
        self.drain.triggers.wait_for(step.awaits.as_ref());
        let mut has_failed = false;
        for effect in &step.effects {
            if *effect == Effect::RemoveFinalizer && self.would_lose_notifications(maintenance) {
                // A completed delivery wakes the reconciler earlier.
                return Some(Requeue::Retry);
            }
            if matches!(effect, Effect::Evict(_)) {
                continue;
            }
            self.drain.evictions.wait_until_idle().await;
            if let Effect::CallHook(attempt) = effect {
                self.hook_calls.submit(&self.settings, maintenance, attempt);
                continue;
            }
            if let Effect::CreateActionPod { node, boot_id, .. } = effect
                && !self.may_act(maintenance, node, boot_id).await
            {
                return Some(Requeue::Retry);
            }
            match effect {
                Effect::CreatePreflightPod { name, of, .. } => {
                    self.drain.triggers.wait_for_pod(of.namespace(&self.settings), name);
                }
                Effect::CreateCanaryPod { name, .. } => self.drain.triggers.wait_for_pod(names::CANARY, name),
                _ => {}
            }
            let result = self.perform(maintenance, effect).await;
            self.reads.on_effect(effect, &self.run_state);
            match (effect.created_pod(), &result) {
                (Some(pod), _) => self.count_rejection(pod, result.as_ref().err()),
                // One step counts as one attempt.
                (None, _) if has_failed => {}
                // The run counts these attempts itself, and can do without the change.
                (None, _) if matches!(effect, Effect::SetTolerations { .. }) => {}
                (None, Err(error)) if error.is_policy_denial() => self.count_rejection(effect.as_str(), Some(error)),
                (None, Err(error @ (WriteError::Forbidden(_) | WriteError::Refused(_) | WriteError::Invalid(_))))
                    if matches!(effect, Effect::MoveLabel(_)) =>
                {
                    self.count_rejection(effect.as_str(), Some(error));
                }
                (None, Ok(())) => drop(self.rejection.take_if(|known| known.pod == effect.as_str())),
                (None, Err(_)) => {}
            }
            if let Err(error) = result {
                tracing::info!(effect = effect.as_str(), category = error.category(), %error, "failed to apply effect");
                if matches!(effect, Effect::SetTolerations { .. }) {
                    continue;
                }
                has_failed = true;
                // The pods do not depend on each other.
                if matches!(effect, Effect::MoveLabel(_)) {
                    continue;
                }
                break;
            }
            tracing::info!(effect = effect.as_str(), "wrote to the cluster");
        }
        has_failed.then_some(Requeue::Failed)
    }

    /// Performs a write. A Node patch is repeated once if only a heartbeat came first.
    async fn perform(&self, maintenance: &Maintenance, effect: &Effect) -> Result<(), WriteError> {
        let result = self.ports.fenced.perform(&self.guard, maintenance, effect).await;
        let mut again = effect.clone();
        if let Some(node) = &self.target
            && let Some(precondition) = again.precondition_on(node)
            && let Some(version) = version_for_retry(&*self.ports.observe, &self.clock, node, &result).await
        {
            *precondition = version;
            return self.ports.fenced.perform(&self.guard, maintenance, &again).await;
        }
        result
    }

    fn count_rejection(&mut self, pod: &str, error: Option<&WriteError>) {
        let before = self.rejection.take().filter(|known| known.pod == pod).map_or(0, |known| known.count);
        self.rejection = error.and_then(WriteError::rejection).map(|message| Rejection {
            pod: pod.to_owned(),
            message: message.to_owned(),
            count: before.saturating_add(1),
        });
    }

    /// Decides the next step, using a partial refresh where possible.
    async fn decide(&mut self, refresh: Refresh, maintenance: &Maintenance) -> Step {
        if refresh == Refresh::Partial
            && let Some(step) = self.decide_from_cache(maintenance).await
        {
            return step;
        }
        let (run_state, clock, term) = (Arc::clone(&self.run_state), self.clock.clone(), self.guard.term().0);
        // This is first, so that a slow response does not make the other facts stale.
        let missing_fields =
            run_state.crds.missing_fields(maintenance.phase(), &*self.ports.maintenances, &clock).await;
        let policy = ReadPolicy::for_run(maintenance, &self.settings, clock.now());
        let sharing = self.reads.start(&run_state, &clock, maintenance, policy, &self.settings.run).await;
        if let Some(required) = run::commit_facts(maintenance, &self.settings) {
            // After kured has taken its lock, the gates decide nothing and their probes can hang.
            let facts = self.ports.observe.observe_shared(&wanted(required), &sharing).await;
            let step = self.step(maintenance, &facts);
            if step.status.phase == Phase::Returning {
                return step;
            }
        }
        let mut required = run::required_facts(maintenance, &self.settings, self.drain.awaits.as_ref());
        required.sources.extend(self.downtime.sources(maintenance));
        if self.placement.as_ref().is_none_or(|placement| placement.node != required.node) {
            // Only a leader on the target looks for another replica.
            required.sources.remove(&SourceId::OwnPods);
        }
        let mut facts = self.ports.observe.observe_shared(&wanted(required), &sharing).await;
        facts.missing_fields = missing_fields;
        self.reads.on_facts(&facts, &self.name);
        self.dns.tally().on_refresh(maintenance, term, &facts, &self.settings, clock.now());
        let now = clock.now();
        let mut step = self.step(maintenance, &facts);
        if step.asks_for_approval && can_forecast(&facts) {
            step = Box::pin(self.ask_with_forecast(maintenance, &facts, now)).await;
        }
        self.recorder.record_observation(&facts, &step, &self.settings, clock.now());
        self.drain.cached = CachedFacts::after_step(facts, sharing.oldest_read(), maintenance, &step, &clock);
        step
    }

    /// Repeats a step that asked for an approval at `now`, with the forecast for its node.
    async fn ask_with_forecast(&self, maintenance: &Maintenance, facts: &Facts, now: jiff::Timestamp) -> Step {
        let read = forecasts::read(&*self.ports.observe, &self.settings, self.placement.as_ref(), &self.clock);
        let request = (maintenance.spec.node_name.as_str(), self.name.as_str());
        let expected = self.run_state.forecast.expected_run(request, &self.clock, read).await;
        let mut step = self.with_input(maintenance, facts, |input| {
            run::step_with_forecast(&StepInput { now, ..*input }, expected.as_ref())
        });
        self.outbox.mark(&mut step.status.outbox);
        step
    }

    /// Selects the next pods from a partial refresh, shortly after a full refresh whose gates passed. If the step would
    /// do more than that, it cancels the unsent evictions and returns `None` to request a full refresh.
    async fn decide_from_cache(&mut self, maintenance: &Maintenance) -> Option<Step> {
        let mut cached =
            self.drain.cached.take().filter(|cached| cached.is_usable(maintenance, self.clock.instant()))?;
        let wanted = wanted(run::required_drain_facts(maintenance, &self.settings, &cached.awaits));
        cached.facts.overlay(self.ports.observe.observe_around(&wanted).await, &maintenance.spec.node_name);
        let mut step = self.step(maintenance, &cached.facts);
        match &step.awaits {
            Some(awaits)
                if is_progress_only(maintenance, &step)
                    && (cached.awaits.stateful_sets || !depends_on_stateful_set(&step)) =>
            {
                step.wake_at = step.wake_at.min(cached.refresh_at);
                cached.awaits = awaits.clone();
                self.drain.cached = Some(cached);
                Some(step)
            }
            _ => {
                self.drain.cancel_unsent(&self.clock);
                None
            }
        }
    }

    fn step(&mut self, maintenance: &Maintenance, facts: &Facts) -> Step {
        let (term, now) = (self.guard.term().0, self.clock.now());
        self.downtime.note_outage(self.guard.availability().outage);
        self.downtime.observe((maintenance, term), facts, &self.settings, &self.drain.evictions.responses(), now);
        let mut step = self.with_input(maintenance, facts, run::step);
        self.outbox.mark(&mut step.status.outbox);
        self.drain.awaits.clone_from(&step.awaits);
        self.target = facts.nodes.named(&maintenance.spec.node_name).cloned();
        step
    }

    /// Calls a function of the state machine with this run's input.
    pub(super) fn with_input<T>(
        &self,
        maintenance: &Maintenance,
        facts: &Facts,
        call: impl FnOnce(&StepInput<'_>) -> T,
    ) -> T {
        let responses = self.drain.evictions.responses();
        let dns = self.dns.tally().record();
        call(&StepInput {
            maintenance,
            facts,
            settings: &self.settings,
            term: self.guard.term().0,
            responses: &responses,
            placement: self.placement.as_ref(),
            watched: self.drain.pods.is_watching(),
            dns: dns.as_ref(),
            downtime: Some(&self.downtime),
            outage: self.guard.availability().outage,
            rejection: self.rejection.as_ref(),
            hook_response: self.hook_calls.response().as_ref(),
            now: self.clock.now(),
        })
    }

    /// Writes the status if it changed, at a limited rate, and submits new notifications.
    async fn write(
        &mut self,
        maintenance: Maintenance,
        status: MaintenanceStatus,
        may_start: bool,
        pace: &mut WritePace,
    ) -> Result<Maintenance, Requeue> {
        let unchanged = maintenance.status.as_ref() == Some(&status);
        mutant!(WritesAllTheTime => let unchanged = false);
        if unchanged {
            self.outbox.track(Some(&maintenance), self.clock.now());
            return Ok(maintenance);
        }
        mutant!(WritesAllTheTime => *pace = WritePace::default());
        let delay = pace.delay(self.clock.instant());
        if !delay.is_zero() {
            self.clock.sleep(delay).await;
        }
        let result = self.ports.fenced.write_status(&self.guard, &maintenance, &status).await;
        self.run_state.on_write(&maintenance, &status, may_start);
        match result {
            Ok(written) => {
                pace.record(self.clock.instant());
                if maintenance.phase().is_terminal() {
                    // Of a long history, only the tracked runs are read again.
                    self.ports.observe.track_run(&self.name);
                }
                self.outbox.track(Some(&written), self.clock.now());
                Ok(written)
            }
            // Another client may have written first. Read again and decide again instead of overwriting.
            Err(error) => {
                tracing::info!(category = error.category(), %error, "failed to write the Maintenance status");
                Err(Requeue::Failed)
            }
        }
    }
}
