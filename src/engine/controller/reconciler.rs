//! One driver: the loop of one run.

use std::sync::Arc;
use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};
use jiff::SignedDuration;
use maint_core::api::Phase;
use maint_core::api::record::{Maintenance, MaintenanceStatus};
use maint_core::config::Settings;
use maint_core::drain::{DrainTriggers, Eviction, EvictionQueue};
use maint_core::facts::Facts;
use maint_core::mutant;
use maint_core::plan::{self, Effect, LeaderPlacement, Rejection, Step, StepInput};
use tokio::sync::{Mutex, Notify};

use super::cached_facts::CachedFacts;
use super::dns::DnsWatch;
use super::evictions::{Evictions, MAX_GATE_AGE, SendContext};
use super::outbox::Outbox;
use super::pods::PodWatch;
use super::recorder::Recorder;
use super::records::Records;
use super::triggers::{Refresh, RequeueTriggers};
use crate::execute::{Fenced, WriteError};
use crate::leader::LeaseGuard;
use crate::ports::{Observe, Wanted};
use crate::runtime::{Clock, Instant};

/// Least time between two writes to a record.
const MIN_WRITE_INTERVAL: Duration = Duration::from_secs(1);
/// Least time between two looks for what budgets and pods tell: in a cluster that is rolled out they tell much.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_millis(100);
/// How soon the world is looked at again after a write that failed, and at most after many.
const RETRY: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(30));

/// What a driver needs of the world.
pub struct Ports<O, F, R> {
    /// Facts.
    pub observe: O,
    /// Fenced writes.
    pub fenced: F,
    /// Records.
    pub records: R,
}

/// How a driver ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReconcilerEnd {
    /// The run is over and told.
    Done,
    /// The record is gone.
    Gone,
    /// The run may start under another leader: our own pod is on its node.
    HandOver,
    /// The lease is lost: the process must end.
    LeaseLost,
    /// Another leader has written the record with a higher term: ours is over, whatever the lease says.
    Superseded,
}

/// The loop of one run.
pub struct Reconciler<O, F, R> {
    /// Name of the record.
    pub name: String,
    /// The world.
    pub ports: Arc<Ports<O, F, R>>,
    /// The lease.
    pub guard: LeaseGuard,
    /// Time.
    pub clock: Clock,
    /// The settings.
    pub settings: Arc<Settings>,
    /// Wakes the driver: the record, the node or a person's word changed.
    pub wake: Arc<Notify>,
    /// Held while a pending run asks its gates and starts, so that two never start on the same view.
    pub start_lock: Arc<Mutex<()>>,
    /// Told when the run is over, which may be long before its messages are delivered: others may wait for that.
    pub finished: Arc<Notify>,
    /// Messages on their way.
    pub outbox: Outbox,
    /// Where our own pod runs, where known.
    pub placement: Option<LeaderPlacement>,
    /// Tells and remembers beside the run.
    pub(super) recorder: Recorder,
    /// Evictions on their way.
    pub(super) evictions: Evictions,
    /// What a watch shows of the node's pods.
    pub(super) pods: PodWatch,
    /// What was seen of DNS.
    pub(super) dns: DnsWatch,
    /// What a drain waits for.
    pub(super) triggers: RequeueTriggers,
    /// The last whole look of a drain whose gates agreed.
    pub(super) cached: Option<CachedFacts>,
    /// What a drain waited for at the last step.
    pub(super) awaits: Option<DrainTriggers>,
    /// The pod that the API server keeps rejecting.
    pub(super) rejection: Option<Rejection>,
}

/// Waits between tries that failed, longer each time. Without jitter: one driver writes a record, so nobody else comes
/// at the same time, and a night of one seed stays one night.
fn retries() -> impl Iterator<Item = Duration> {
    ExponentialBuilder::default()
        .with_min_delay(RETRY.0)
        .with_max_delay(RETRY.1)
        .with_factor(2.0)
        .without_max_times()
        .build()
}

/// Whether a step changes nothing of a drain but its numbers, and acts by evictions alone. Those need not be written first:
/// nothing else is ever done before it is written why, and none before it is written how many pods there were, since
/// whoever takes over could not tell.
fn is_progress_only(record: &Maintenance, step: &Step) -> bool {
    let same = |old: &MaintenanceStatus| {
        (&old.phase, old.term) == (&step.status.phase, step.status.term)
            && old.phase == Phase::Draining
            && old.drain.is_some()
    };
    let evicts = step.effects.iter().all(|effect| matches!(effect, Effect::Evict(_)));
    step.awaits.is_some() && evicts && !step.hand_over && !step.done && record.status.as_ref().is_some_and(same)
}

/// Whether a step evicts a pod on what its StatefulSet's status says.
fn depends_on_stateful_set(step: &Step) -> bool {
    let of_set = |eviction: &Eviction| matches!(eviction.queue, EvictionQueue::StatefulSet(_));
    step.effects.iter().any(|effect| matches!(effect, Effect::Evict(evictions) if evictions.iter().any(of_set)))
}

/// What the next turn of the loop does.
enum Requeue {
    End(ReconcilerEnd),
    WaitUntil(jiff::Timestamp),
    Retry,
}

impl<O: Observe, F: Fenced, R: Records> Reconciler<O, F, R> {
    /// Runs until the run is over, the record is gone, or the lease is. Evictions are on their way beside the loop; none
    /// of them outlives it.
    pub async fn run(mut self) -> ReconcilerEnd {
        let lost = self.guard.child_token();
        let (ports, guard, clock) = (Arc::clone(&self.ports), self.guard.clone(), self.clock.clone());
        let (evictions, pods, triggers) = (self.evictions.clone(), self.pods.clone(), self.triggers.clone());
        let dns = self.dns.clone();
        let max_parallel = self.settings.run.parallel_evictions;
        let context = SendContext {
            fenced: &ports.fenced,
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
        }
    }

    async fn reconcile_loop(&mut self) -> ReconcilerEnd {
        let mut last_write: Option<Instant> = None;
        let mut retry = retries();
        let mut refresh = Refresh::Full;
        loop {
            let wait = match self.reconcile(refresh, &mut last_write).await {
                Requeue::End(end) => return end,
                Requeue::WaitUntil(at) => {
                    retry = retries();
                    let wait = at.duration_since(self.clock.now());
                    Duration::try_from(wait).unwrap_or(Duration::ZERO)
                }
                Requeue::Retry => {
                    self.cached = None;
                    retry.next().unwrap_or(RETRY.1)
                }
            };
            let refreshed_at = self.clock.instant();
            let triggered = async {
                self.clock.sleep_until(refreshed_at + MIN_REFRESH_INTERVAL).await;
                self.triggers.triggered().await
            };
            refresh = tokio::select! {
                biased;
                () = self.wake.notified() => Refresh::Full,
                refresh = triggered => refresh,
                () = self.clock.sleep(wait) => Refresh::Partial,
            };
        }
    }

    async fn reconcile(&mut self, refresh: Refresh, last_write: &mut Option<Instant>) -> Requeue {
        self.triggers.start_reconcile();
        self.evictions.start_refresh();
        let record = match self.ports.records.get(&self.name).await {
            Ok(Some(record)) => record,
            Ok(None) => {
                self.outbox.track(None);
                return Requeue::End(ReconcilerEnd::Gone);
            }
            Err(error) => {
                tracing::warn!(record = self.name, %error, "could not read the record");
                return Requeue::Retry;
            }
        };
        let term = self.guard.term().0;
        if record.status.as_ref().is_some_and(|status| status.term > term) {
            return Requeue::End(ReconcilerEnd::Superseded);
        }
        let pending = record.phase() == Phase::Pending;
        let start = Arc::clone(&self.start_lock);
        let exclusive = pending;
        mutant!(StartsOnOneView => let exclusive = false);
        let _starting = if exclusive { Some(start.lock().await) } else { None };
        if !self.cached.as_ref().is_some_and(|cached| cached.matches_generation(&record)) {
            // Somebody said something since the gates were asked, or they did not agree: what was asked for is not sent.
            self.evictions.submit(&[], self.clock.instant(), &self.clock);
        }
        let step = self.decide(refresh, &record, term).await;
        if step.awaits.is_none() {
            // The record is written first, and that takes its time.
            self.evictions.submit(&[], self.clock.instant(), &self.clock);
        }
        let progress_only = is_progress_only(&record, &step);
        if progress_only {
            self.apply_effects(&record, &step).await;
            if let Some(at) = self.deferred_write_time(&record, &step, *last_write) {
                return Requeue::WaitUntil(at.min(step.wake_at));
            }
        }
        let old = record.status.clone();
        let record = match self.write(record, step.status.clone(), last_write).await {
            Ok(record) => record,
            Err(requeue) => return requeue,
        };
        self.recorder.record_status(old.as_ref(), &record, self.clock.now());
        if step.hand_over {
            return Requeue::End(ReconcilerEnd::HandOver);
        }
        if !progress_only && let Some(requeue) = self.apply_effects(&record, &step).await {
            return requeue;
        }
        if step.done && self.outbox.is_settled(record.status.as_ref(), self.clock.now()) {
            return Requeue::End(ReconcilerEnd::Done);
        }
        mutant!(WritesAllTheTime => return Requeue::WaitUntil(self.clock.now() + SignedDuration::from_millis(100)));
        Requeue::WaitUntil(step.wake_at)
    }

    /// Whether nobody has said a word in the record since it was read. The last look before the reboot may take long and
    /// change no status, so that no conflict would tell of a cancel.
    async fn is_unchanged(&self, record: &Maintenance) -> bool {
        let read = self.ports.records.get(&self.name).await;
        matches!(read, Ok(Some(now)) if now.metadata.resource_version == record.metadata.resource_version)
    }

    /// Whether a deleted record still has something to tell: its outbox would go with its finalizer.
    fn would_lose_notifications(&self, record: &Maintenance) -> bool {
        record.metadata.deletion_timestamp.is_some()
            && !self.outbox.is_settled(record.status.as_ref(), self.clock.now())
    }

    /// When the numbers of a drain are to be written that do not have to be written yet: a second after the last write.
    fn deferred_write_time(
        &self,
        record: &Maintenance,
        step: &Step,
        last_write: Option<Instant>,
    ) -> Option<jiff::Timestamp> {
        let ago = self.clock.instant().duration_since(last_write?);
        let left = MIN_WRITE_INTERVAL.checked_sub(ago).filter(|left| !left.is_zero())?;
        let left = SignedDuration::try_from(left).ok()?;
        let other = record.status.as_ref() != Some(&step.status);
        other.then(|| self.clock.now().saturating_add(left).unwrap_or(jiff::Timestamp::MAX))
    }

    /// Does what a step asks for. Evictions are only handed over; every other act waits until none is on its way.
    async fn apply_effects(&mut self, record: &Maintenance, step: &Step) -> Option<Requeue> {
        let drains = matches!(record.phase(), Phase::Cordoning | Phase::Draining | Phase::Acting);
        self.pods.set_enabled(drains);
        self.dns.set_enabled(record.phase().is_in_flight());
        if !drains {
            self.evictions.forget();
        }
        let evictions = step.effects.iter().find_map(|effect| match effect {
            Effect::Evict(evictions) => Some(evictions.as_slice()),
            _ => None,
        });
        let until = self.cached.as_ref().map_or_else(|| self.clock.instant(), |cached| cached.at + MAX_GATE_AGE);
        self.evictions.submit(evictions.unwrap_or_default(), until, &self.clock);
        self.triggers.wait_for(step.awaits.as_ref());
        for effect in &step.effects {
            if *effect == Effect::RemoveFinalizer && self.would_lose_notifications(record) {
                // A delivery wakes it sooner.
                return Some(Requeue::Retry);
            }
            tracing::info!(record = self.name, node = record.spec.node_name, act = effect.as_str(), "Acting");
            if matches!(effect, Effect::Evict(_)) {
                continue;
            }
            self.evictions.wait_until_idle().await;
            if matches!(effect, Effect::CreateActionPod { .. }) && !self.is_unchanged(record).await {
                return Some(Requeue::Retry);
            }
            let result = self.ports.fenced.perform(&self.guard, record, effect).await;
            if let Some(pod) = effect.created_pod() {
                self.count_rejection(pod, result.as_ref().err());
            }
            if let Err(error) = result {
                tracing::info!(record = self.name, act = effect.as_str(), category = error.category(), %error, "did not act");
                return Some(Requeue::Retry);
            }
        }
        None
    }

    fn count_rejection(&mut self, pod: &str, error: Option<&WriteError>) {
        let before = self.rejection.take().filter(|known| known.pod == pod).map_or(0, |known| known.count);
        self.rejection = error.and_then(WriteError::rejection).map(|message| Rejection {
            pod: pod.to_owned(),
            message: message.to_owned(),
            count: before.saturating_add(1),
        });
    }

    /// Decides the next step, on as much of the world as is needed.
    async fn decide(&mut self, refresh: Refresh, record: &Maintenance, term: i64) -> Step {
        if refresh == Refresh::Partial
            && let Some(step) = self.decide_from_cache(record, term).await
        {
            return step;
        }
        let wanted = plan::required_facts(record, &self.settings, self.awaits.as_ref());
        let wanted = Wanted { sources: wanted.sources, target: Some(wanted.node), all_paths: false };
        let facts = self.ports.observe.observe(&wanted).await;
        self.dns.tally().on_refresh(record, term, &facts, &self.settings, self.clock.now());
        let step = self.step(record, &facts, term);
        self.recorder.record_observation(&facts, &step, &self.settings, self.clock.now());
        self.cached = CachedFacts::of(facts, record, &step, &self.clock);
        step
    }

    /// Chooses anew who goes next, shortly after a whole look whose gates agreed. Whatever else would follow is decided on
    /// a whole look; until then nothing more is sent.
    async fn decide_from_cache(&mut self, record: &Maintenance, term: i64) -> Option<Step> {
        let mut cached = self.cached.take().filter(|cached| cached.is_usable(record, self.clock.instant()))?;
        let wanted = plan::required_drain_facts(record, &cached.awaits);
        let wanted = Wanted { sources: wanted.sources, target: Some(wanted.node), all_paths: false };
        cached.facts.overlay(self.ports.observe.observe_around(&wanted).await, &record.spec.node_name);
        let mut step = self.step(record, &cached.facts, term);
        match &step.awaits {
            Some(awaits)
                if is_progress_only(record, &step)
                    && (cached.awaits.stateful_sets || !depends_on_stateful_set(&step)) =>
            {
                step.wake_at = step.wake_at.min(cached.refresh_at);
                cached.awaits = awaits.clone();
                self.cached = Some(cached);
                Some(step)
            }
            _ => {
                self.evictions.submit(&[], self.clock.instant(), &self.clock);
                None
            }
        }
    }

    fn step(&mut self, record: &Maintenance, facts: &Facts, term: i64) -> Step {
        let answers = self.evictions.answers();
        let dns = self.dns.tally().record();
        let mut step = plan::step(&StepInput {
            record,
            facts,
            settings: &self.settings,
            term,
            answers: &answers,
            placement: self.placement.as_ref(),
            watched: self.pods.is_watching(),
            dns: dns.as_ref(),
            outage: self.guard.availability().outage,
            rejection: self.rejection.as_ref(),
            now: self.clock.now(),
        });
        self.outbox.mark(&mut step.status.outbox);
        self.awaits.clone_from(&step.awaits);
        step
    }

    fn offer(&self, record: &Maintenance) {
        self.outbox.track(Some(record));
        if let Some(status) = &record.status {
            self.outbox.offer(&record.spec.node_name, &status.outbox);
        }
    }

    /// Writes the status where it changed, at most once a second, and hands new messages to delivery.
    async fn write(
        &mut self,
        record: Maintenance,
        status: MaintenanceStatus,
        last_write: &mut Option<Instant>,
    ) -> Result<Maintenance, Requeue> {
        let unchanged = record.status.as_ref() == Some(&status);
        mutant!(WritesAllTheTime => let unchanged = false);
        if unchanged {
            self.offer(&record);
            return Ok(record);
        }
        mutant!(WritesAllTheTime => *last_write = None);
        if let Some(last) = *last_write {
            self.clock.sleep_until(last + MIN_WRITE_INTERVAL).await;
        }
        let before = record.phase();
        match self.ports.fenced.write_status(&self.guard, &record, &status).await {
            Ok(written) => {
                *last_write = Some(self.clock.instant());
                let after = written.phase();
                if before != after {
                    tracing::info!(record = self.name, node = record.spec.node_name, %before, %after, why = status.message, "Entering");
                    if after.is_terminal() {
                        self.finished.notify_one();
                    }
                }
                self.outbox.written();
                self.offer(&written);
                Ok(written)
            }
            // Somebody wrote first: read again and decide anew, never write blindly.
            Err(error) => {
                tracing::info!(record = self.name, category = error.category(), %error, "did not write the record");
                Err(Requeue::Retry)
            }
        }
    }
}
