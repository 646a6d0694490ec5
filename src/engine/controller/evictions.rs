//! Sends the evictions that a step requests and reports each response immediately.
//!
//! At most [`SendContext::max_parallel`] evictions are in flight, and at most one per queue. None is sent later than
//! [`MAX_GATE_AGE`] after the gates were evaluated. Each step replaces the unsent evictions and receives the responses
//! so far.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::Duration;

use maint_core::drain::{Eviction, EvictionHistory, EvictionQueue, EvictionResponse, EvictionResult};
use tokio::sync::Notify;

use super::pods::{PodWatch, WatchedPodState};
use super::triggers::RequeueTriggers;
use crate::execute::{Fenced, PodPresence};
use crate::leader::LeaseGuard;
use crate::runtime::{Clock, Instant};

/// How long a gate evaluation authorizes evictions. An eviction that is not sent by then is dropped.
pub(super) const MAX_GATE_AGE: Duration = Duration::from_secs(10);
/// Minimum delay before retrying a failed eviction, whatever a step requests. It equals the shortest delay that steps
/// use.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(200);
/// How long to wait for a response after the watch has shown the result.
const RESPONSE_GRACE: Duration = Duration::from_secs(2);
/// The default and maximum pause after the API server throttles an eviction.
const THROTTLE_PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30));

/// A handle to the evictions of one run.
#[derive(Clone, Default)]
pub(super) struct Evictions(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    /// Notified when evictions are submitted.
    submitted: Notify,
    /// Notified when an eviction completes.
    completed: Notify,
}

#[derive(Default)]
struct State {
    /// Submitted but not sent yet.
    queue: VecDeque<Eviction>,
    /// The deadline for sending them.
    until: Option<Instant>,
    /// The end of the pause after the API server throttled a request.
    not_before: Option<Instant>,
    /// Whether the cordon was removed since the current refresh started.
    withdrawn: bool,
    /// The evictions in flight, by pod UID.
    in_flight: BTreeMap<String, EvictionQueue>,
    /// The time of the last failed eviction, by pod UID.
    refused: BTreeMap<String, Instant>,
    /// The responses so far, and the requests that are still open.
    responses: EvictionHistory,
}

impl State {
    /// Whether the pod has neither an eviction in flight nor a recent refusal.
    fn may_queue(&self, eviction: &Eviction) -> bool {
        !self.in_flight.contains_key(&eviction.uid) && !self.refused.contains_key(&eviction.uid)
    }

    /// Whether no eviction of the same pod or from the same queue is in flight.
    fn may_send(&self, eviction: &Eviction) -> bool {
        !self.in_flight.contains_key(&eviction.uid) && !self.in_flight.values().any(|queue| *queue == eviction.queue)
    }
}

/// The dependencies for sending evictions.
pub(super) struct SendContext<'a> {
    pub(super) fenced: &'a dyn Fenced,
    pub(super) guard: &'a LeaseGuard,
    pub(super) clock: &'a Clock,
    pub(super) pods: &'a PodWatch,
    /// Maximum number of evictions in flight (`[run] parallel_evictions`).
    pub(super) max_parallel: usize,
    /// Informed of each response.
    pub(super) triggers: &'a RequeueTriggers,
}

impl Evictions {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the unsent evictions with these, which may be sent until `until`.
    pub(super) fn submit(&self, evictions: &[Eviction], until: Instant, clock: &Clock) {
        let now = clock.instant();
        let mut state = self.lock();
        state.refused.retain(|_, at| now.duration_since(*at) < MIN_RETRY_DELAY);
        let paused = state.withdrawn || state.not_before.is_some_and(|until| now < until);
        state.queue = if paused {
            VecDeque::new()
        } else {
            evictions.iter().filter(|eviction| state.may_queue(eviction)).cloned().collect()
        };
        state.until = Some(until);
        drop(state);
        self.0.submitted.notify_one();
    }

    /// Handles the removal of the cordon. No eviction based on an earlier refresh is sent, even if that refresh or its
    /// status write is still in progress.
    pub(super) fn withdraw(&self) {
        let mut state = self.lock();
        state.withdrawn = true;
        state.queue.clear();
    }

    /// Marks the start of a refresh, which observes the cordon itself and so clears the withdrawal.
    pub(super) fn start_refresh(&self) {
        self.lock().withdrawn = false;
    }

    /// Returns the responses so far, and the requests that are still open.
    pub(super) fn responses(&self) -> EvictionHistory {
        self.lock().responses.clone()
    }

    /// Clears the responses, which do not apply to the pods of another phase.
    pub(super) fn forget(&self) {
        let mut state = self.lock();
        if state.in_flight.is_empty() {
            state.responses = EvictionHistory::default();
        }
    }

    /// Waits until no eviction is in flight, so that other changes to the node come after them.
    pub(super) async fn wait_until_idle(&self) {
        loop {
            let completed = self.0.completed.notified();
            if self.lock().in_flight.is_empty() {
                return;
            }
            completed.await;
        }
    }

    /// Sends submitted evictions forever.
    pub(super) async fn send(&self, context: &SendContext<'_>) -> ! {
        let mut in_flight = Vec::new();
        loop {
            while let Some(eviction) = self.next(context.clock.instant(), context.max_parallel) {
                in_flight.push(Box::pin(self.process(context, eviction)));
            }
            tokio::select! {
                biased;
                () = wait_for_any(&mut in_flight) => {}
                () = self.0.submitted.notified() => {}
            }
        }
    }

    /// Takes the next eviction that may be sent and marks it as in flight.
    fn next(&self, now: Instant, max_parallel: usize) -> Option<Eviction> {
        let mut state = self.lock();
        if state.until.is_none_or(|until| until <= now) {
            state.queue.clear();
        }
        if state.in_flight.len() >= max_parallel {
            return None;
        }
        let position = state.queue.iter().position(|eviction| state.may_send(eviction))?;
        let eviction = state.queue.remove(position)?;
        state.in_flight.insert(eviction.uid.clone(), eviction.queue.clone());
        state.responses.sent(&eviction);
        Some(eviction)
    }

    /// Processes one eviction, from the final check of its pod to the response.
    async fn process(&self, context: &SendContext<'_>, eviction: Eviction) {
        let response = match context.pods.state_of(&eviction.uid) {
            WatchedPodState::Gone => Some(EvictionResponse::Gone),
            WatchedPodState::Terminating => Some(EvictionResponse::Accepted),
            WatchedPodState::Present => self.send_one(context, &eviction, PodPresence::Present).await,
            WatchedPodState::Unknown => self.send_one(context, &eviction, PodPresence::Unknown).await,
        };
        self.complete(context, eviction, response);
    }

    /// Sends an eviction. If the watch shows the result, a lost response does not delay the drain.
    async fn send_one(
        &self,
        context: &SendContext<'_>,
        eviction: &Eviction,
        presence: PodPresence,
    ) -> Option<EvictionResponse> {
        let SendContext { fenced, guard, clock, pods, .. } = context;
        let shown = async {
            pods.wait_until_leaving(&eviction.uid).await;
            clock.sleep(RESPONSE_GRACE).await;
        };
        tokio::select! {
            biased;
            // An error means that the Lease was lost and nothing was sent, so there is nothing to record.
            response = fenced.evict(guard, pods.node(), eviction, presence) => response.ok(),
            () = shown => Some(if pods.state_of(&eviction.uid) == WatchedPodState::Gone { EvictionResponse::Gone } else { EvictionResponse::Accepted }),
        }
    }

    fn complete(&self, context: &SendContext<'_>, eviction: Eviction, reply: Option<EvictionResponse>) {
        let mut state = self.lock();
        state.in_flight.remove(&eviction.uid);
        let (uid, response) = (eviction.uid.clone(), reply.clone());
        match reply {
            None => {
                state.responses.not_sent(&eviction);
                state.queue.clear();
            }
            Some(reply) => {
                if reply.ends_queue() {
                    state.queue.retain(|queued| queued.queue != eviction.queue);
                    state.refused.insert(eviction.uid.clone(), context.clock.instant());
                }
                if affects_all_pods(&reply) {
                    state.queue.clear();
                }
                if let EvictionResponse::Throttled { retry_after_seconds } = &reply {
                    let requested = retry_after_seconds.and_then(|seconds| u64::try_from(seconds).ok());
                    let pause = requested
                        .map_or(THROTTLE_PAUSE.0, Duration::from_secs)
                        .clamp(THROTTLE_PAUSE.0, THROTTLE_PAUSE.1);
                    state.not_before = Some(context.clock.instant() + pause);
                }
                state.responses.record(EvictionResult { eviction, response: reply, at: context.clock.now() });
            }
        }
        let idle = state.queue.is_empty() && state.in_flight.is_empty();
        drop(state);
        self.0.completed.notify_waiters();
        context.triggers.on_response(&uid, response.as_ref(), idle);
    }
}

/// Waits until at least one future completes, and removes the completed ones. It polls in the order of sending, so that
/// simulations are reproducible with any transport.
async fn wait_for_any<F: Future<Output = ()>>(in_flight: &mut Vec<Pin<Box<F>>>) {
    poll_fn(|context| {
        let before = in_flight.len();
        in_flight.retain_mut(|request| request.as_mut().poll(context).is_pending());
        if in_flight.len() < before { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// Whether a response concerns maint or the API server instead of the pod, so that other evictions would fail too.
const fn affects_all_pods(response: &EvictionResponse) -> bool {
    matches!(
        response,
        EvictionResponse::Throttled { .. } | EvictionResponse::Forbidden { .. } | EvictionResponse::Invalid { .. }
    )
}

#[cfg(test)]
mod tests;
