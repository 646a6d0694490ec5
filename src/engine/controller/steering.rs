//! Adds and removes the taint of the nodes that wait for their reboot. [`maint_core::scheduling::steering`] decides.
//!
//! The writer sends no request until a drain begins, or another task has read a node with the taint. It then polls
//! until no node has it. Its failures only delay a drain.

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use maint_core::config::Settings;
use maint_core::facts::{Facts, Taint};
use maint_core::scheduling::steering::{self, TaintChange};
use tokio::sync::Notify;

use super::Ports;
use crate::execute::WriteError;
use crate::leader::LeaseGuard;
use crate::ports::Wanted;
use crate::runtime::{Clock, Instant};

/// The longest time that one step of a drain waits for the taints.
const DRAIN_WAIT: Duration = Duration::from_secs(10);
/// The least interval between polls, and how much each node contributes to a longer one.
const POLL: (Duration, Duration) = (Duration::from_secs(10), Duration::from_millis(100));
/// The initial and maximum pause after a write has failed.
const PAUSE: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(600));
/// How often one poll reads the nodes, if they change before they are written. The last read only removes taints.
const MAX_READS: usize = 4;

/// Wakes the [`TaintWriter`].
#[derive(Debug, Default)]
pub struct Steering {
    wake: Notify,
    /// Whether the writer polls.
    is_polling: AtomicBool,
    /// The number of drains that have asked for a poll.
    requested: AtomicU64,
    /// That number at the start of the last poll that has ended.
    served: AtomicU64,
    polled: Notify,
}

impl Steering {
    /// Reports the nodes that another task has read. This finds the taints of an earlier leader or configuration.
    pub(super) fn on_nodes(&self, facts: &Facts) {
        if !self.is_polling.load(Ordering::SeqCst) && facts.nodes.valid().any(steering::has_taint) {
            self.wake.notify_one();
        }
    }

    /// Reports a new request. kured's can arrive during a drain.
    pub(super) fn on_request(&self) {
        if self.is_polling.load(Ordering::SeqCst) {
            self.wake.notify_one();
        }
    }

    /// Waits for a poll that starts after the first call with this `ticket`. False if that takes longer than
    /// [`DRAIN_WAIT`]: only some taints may be written then, so no pod may move yet.
    pub(super) async fn before_drain(&self, clock: &Clock, ticket: &mut Option<u64>) -> bool {
        let request = *ticket.get_or_insert_with(|| {
            let request = self.requested.fetch_add(1, Ordering::SeqCst) + 1;
            self.wake.notify_one();
            request
        });
        let served = async {
            loop {
                // Created before the check, so that no poll is missed.
                let polled = self.polled.notified();
                if self.served.load(Ordering::SeqCst) >= request {
                    return;
                }
                polled.await;
            }
        };
        clock.timeout(DRAIN_WAIT, served).await.is_ok()
    }
}

/// The failures of one kind of write since its last success.
#[derive(Default)]
struct Failures {
    /// The last pause, and when it ends.
    pause: Option<(Duration, Instant)>,
}

impl Failures {
    fn pause_left(&self, now: Instant) -> Duration {
        self.pause.map_or(Duration::ZERO, |(_, end)| end.duration_since(now))
    }

    /// Starts a pause that is twice as long as the last.
    fn record(&mut self, now: Instant) {
        let pause = self.pause.map_or(PAUSE.0, |(last, _)| PAUSE.1.min(2 * last));
        self.pause = Some((pause, now + pause));
    }
}

/// Keeps the taints as the rule wants them while this replica is the leader.
pub struct TaintWriter {
    /// Access to the cluster.
    pub ports: Arc<Ports>,
    /// The clock.
    pub clock: Clock,
    /// The Lease guard.
    pub guard: LeaseGuard,
    /// The settings.
    pub settings: Arc<Settings>,
    /// What wakes it.
    pub steering: Arc<Steering>,
}

impl TaintWriter {
    /// Runs until it is dropped.
    pub async fn run(self) {
        let Steering { wake, is_polling, requested, served, polled } = &*self.steering;
        // A policy that denies new taints must not delay a removal.
        let (mut removing, mut adding) = (Failures::default(), Failures::default());
        let (mut next, mut with_pods) = (None, false);
        loop {
            is_polling.store(next.is_some(), Ordering::SeqCst);
            match next {
                Some(delay) => _ = self.clock.timeout(delay, wake.notified()).await,
                None => wake.notified().await,
            }
            is_polling.store(true, Ordering::SeqCst);
            let request = requested.load(Ordering::SeqCst);
            next = Box::pin(self.poll(&mut removing, &mut adding, &mut with_pods)).await;
            served.store(request, Ordering::SeqCst);
            polled.notify_waiters();
        }
    }

    /// Returns the delay until the next poll, or `None` if nothing is left to do.
    async fn poll(&self, removing: &mut Failures, adding: &mut Failures, with_pods: &mut bool) -> Option<Duration> {
        let mut interval = POLL.0;
        for read in 1..=MAX_READS {
            let facts = self.read(with_pods).await;
            let nodes = u32::try_from(facts.nodes.valid().count()).unwrap_or(u32::MAX);
            interval = POLL.0.max(POLL.1.saturating_mul(nodes));
            let can_add = read < MAX_READS && adding.pause_left(self.clock.instant()).is_zero();
            let decide = if can_add { steering::plan } else { steering::plan_removals };
            let Some(plan) = decide(&facts, &self.settings, self.clock.now()) else { break };
            drop(facts);
            let is_outdated = self.write(&plan.remove, "remove", removing).await;
            let is_outdated = self.write(&plan.add, "add", adding).await || is_outdated;
            let is_partial = !plan.add.is_empty() && adding.pause.is_some();
            if is_outdated || is_partial {
                continue;
            }
            if plan.is_active {
                break;
            }
            if plan.remove.is_empty() || removing.pause.is_none() {
                return None;
            }
            return Some(removing.pause_left(self.clock.instant()).max(PAUSE.0));
        }
        Some(interval)
    }

    /// Reads what the plan needs. `with_pods` is whether the last plan needed the pods.
    async fn read(&self, with_pods: &mut bool) -> Facts {
        let wanted = |with_pods| Wanted { sources: steering::sources(with_pods), target: None, all_paths: false };
        let facts = self.ports.observe.observe(&wanted(*with_pods)).await;
        let has_pods = std::mem::replace(with_pods, steering::needs_pods(&facts, &self.settings));
        if has_pods || !*with_pods {
            return facts;
        }
        drop(facts);
        self.ports.observe.observe(&wanted(true)).await
    }

    /// Sends the writes unless they are paused. Returns whether a node has changed since it was read.
    async fn write(&self, changes: &[TaintChange], verb: &str, failures: &mut Failures) -> bool {
        if changes.is_empty() || !failures.pause_left(self.clock.instant()).is_zero() {
            return false;
        }
        let (mut is_outdated, mut failure) = (false, None);
        for change in changes {
            match self.ports.fenced.set_taints(&self.guard, change).await {
                Ok(()) => tracing::info!(node = change.node, change = verb, "wrote the taint for a pending reboot"),
                Err(WriteError::Conflict(_)) => is_outdated = true,
                Err(WriteError::NotFound(_)) => {}
                Err(error) => {
                    // A node whose write is rejected must not keep the taint on the others.
                    let continues = error.rejection().is_some() && !change.taints.iter().any(Taint::is_reboot_pending);
                    failure = Some(error);
                    if !continues {
                        break;
                    }
                }
            }
        }
        match failure {
            Some(error) => {
                if failures.pause.is_none() {
                    tracing::warn!(category = error.category(), %error, "failed to {verb} the taint for a pending reboot");
                }
                failures.record(self.clock.instant());
            }
            None => failures.pause = None,
        }
        is_outdated
    }
}
