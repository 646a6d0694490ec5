//! Evictions on their way: sent lane by lane, and each answer handed on at once.
//!
//! A step says what is to be sent; here it is only put on the wire: at most [`Wire::at_a_time`], at most one of a lane,
//! and not longer than [`VALID`] after the gates were asked. The next step replaces what has not been sent. What the API
//! answered is remembered for the next step.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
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

/// What a step asked for is sent within this time of its gates or not at all: as long as they may count as asked.
pub(super) const MAX_GATE_AGE: Duration = Duration::from_secs(10);
/// A pod whose eviction came to nothing is not asked for again within this time, whatever a step says: the least pause that
/// steps make themselves.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(200);
/// How long an answer is waited for when the watch shows already what came of it.
const RESPONSE_GRACE: Duration = Duration::from_secs(2);
/// How long nothing is sent after an API server that sheds load said no time, and at most whatever it says.
const THROTTLE_PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30));

/// The evictions of one run; a handle.
#[derive(Clone, Default)]
pub(super) struct Evictions(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    /// Something is to be sent.
    submitted: Notify,
    /// One fewer is on its way.
    completed: Notify,
}

#[derive(Default)]
struct State {
    /// Asked for and not sent yet.
    queue: VecDeque<Eviction>,
    /// Until when it may be sent.
    until: Option<Instant>,
    /// Before then nothing is sent at all: the API server sheds load.
    not_before: Option<Instant>,
    /// The cordon was seen gone since the present look began.
    withdrawn: bool,
    /// On their way, by uid.
    in_flight: BTreeMap<String, EvictionQueue>,
    /// When an eviction last came to nothing, by uid.
    refused: BTreeMap<String, Instant>,
    /// What the API answered, and what it did not answer yet.
    answers: EvictionHistory,
}

/// What sending needs.
pub(super) struct SendContext<'a, F> {
    pub(super) fenced: &'a F,
    pub(super) guard: &'a LeaseGuard,
    pub(super) clock: &'a Clock,
    pub(super) pods: &'a PodWatch,
    /// At most so many evictions are on their way at the same time (`[run] parallel_evictions`).
    pub(super) max_parallel: usize,
    /// Told of each answer.
    pub(super) triggers: &'a RequeueTriggers,
}

impl Evictions {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What is to be sent until then; it replaces what has not been sent yet.
    pub(super) fn submit(&self, evictions: &[Eviction], until: Instant, clock: &Clock) {
        let now = clock.instant();
        let mut state = self.lock();
        state.refused.retain(|_, at| now.duration_since(*at) < MIN_RETRY_DELAY);
        let sendable =
            |one: &&Eviction| !state.in_flight.contains_key(&one.uid) && !state.refused.contains_key(&one.uid);
        let paused = state.withdrawn || state.not_before.is_some_and(|until| now < until);
        state.queue = if paused { VecDeque::new() } else { evictions.iter().filter(sendable).cloned().collect() };
        state.until = Some(until);
        drop(state);
        self.0.submitted.notify_one();
    }

    /// The cordon is gone: nothing more is sent that rests on a look from before now, also where that look, or the write of
    /// its record, is still under way.
    pub(super) fn withdraw(&self) {
        let mut state = self.lock();
        state.withdrawn = true;
        state.queue.clear();
    }

    /// A look begins: it sees for itself what was withdrawn for.
    pub(super) fn start_refresh(&self) {
        self.lock().withdrawn = false;
    }

    /// What the API answered, and what it did not answer yet.
    pub(super) fn answers(&self) -> EvictionHistory {
        self.lock().answers.clone()
    }

    /// Forgets all answers: the pods of another phase are other pods.
    pub(super) fn forget(&self) {
        let mut state = self.lock();
        if state.in_flight.is_empty() {
            state.answers = EvictionHistory::default();
        }
    }

    /// Waits until none is on its way: whatever else is done to the node comes after them.
    pub(super) async fn wait_until_idle(&self) {
        loop {
            let completed = self.0.completed.notified();
            if self.lock().in_flight.is_empty() {
                return;
            }
            completed.await;
        }
    }

    /// Sends what is asked for, for ever.
    pub(super) async fn send<F: Fenced>(&self, context: &SendContext<'_, F>) -> Infallible {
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

    /// The next one that may be sent, which is on its way from now on.
    fn next(&self, now: Instant, max_parallel: usize) -> Option<Eviction> {
        let mut state = self.lock();
        if state.until.is_none_or(|until| until <= now) {
            state.queue.clear();
        }
        if state.in_flight.len() >= max_parallel {
            return None;
        }
        let free = |one: &Eviction| {
            !state.in_flight.contains_key(&one.uid) && !state.in_flight.values().any(|lane| *lane == one.queue)
        };
        let place = state.queue.iter().position(free)?;
        let eviction = state.queue.remove(place)?;
        state.in_flight.insert(eviction.uid.clone(), eviction.queue.clone());
        state.answers.sent(&eviction);
        Some(eviction)
    }

    /// One eviction, from the last look at its pod to its answer.
    async fn process<F: Fenced>(&self, context: &SendContext<'_, F>, eviction: Eviction) {
        let answer = match context.pods.state_of(&eviction.uid) {
            WatchedPodState::Gone => Some(EvictionResponse::Gone),
            WatchedPodState::Terminating => Some(EvictionResponse::Accepted),
            WatchedPodState::Present => self.send_one(context, &eviction, PodPresence::Present).await,
            WatchedPodState::Unknown => self.send_one(context, &eviction, PodPresence::Unknown).await,
        };
        self.complete(context, eviction, answer);
    }

    /// Sends it. An answer that was lost is no reason to wait where the watch shows what came of it.
    async fn send_one<F: Fenced>(
        &self,
        context: &SendContext<'_, F>,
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
            // Without the lease nothing was sent, and nothing is to be remembered of it.
            answer = fenced.evict(guard, pods.node(), eviction, presence) => answer.ok(),
            () = shown => Some(if pods.state_of(&eviction.uid) == WatchedPodState::Gone { EvictionResponse::Gone } else { EvictionResponse::Accepted }),
        }
    }

    fn complete<F>(&self, context: &SendContext<'_, F>, eviction: Eviction, answer: Option<EvictionResponse>) {
        let mut state = self.lock();
        state.in_flight.remove(&eviction.uid);
        let (uid, response) = (eviction.uid.clone(), answer.clone());
        match answer {
            None => {
                state.answers.not_sent(&eviction);
                state.queue.clear();
            }
            Some(answer) => {
                if answer.ends_queue() {
                    state.queue.retain(|one| one.queue != eviction.queue);
                    state.refused.insert(eviction.uid.clone(), context.clock.instant());
                }
                if affects_all_pods(&answer) {
                    state.queue.clear();
                }
                if let EvictionResponse::Throttled { retry_after_seconds } = &answer {
                    let requested = retry_after_seconds.and_then(|seconds| u64::try_from(seconds).ok());
                    let pause = requested
                        .map_or(THROTTLE_PAUSE.0, Duration::from_secs)
                        .clamp(THROTTLE_PAUSE.0, THROTTLE_PAUSE.1);
                    state.not_before = Some(context.clock.instant() + pause);
                }
                state.answers.record(EvictionResult { eviction, response: answer, at: context.clock.now() });
            }
        }
        let idle = state.queue.is_empty() && state.in_flight.is_empty();
        drop(state);
        self.0.completed.notify_waiters();
        context.triggers.on_response(&uid, response.as_ref(), idle);
    }
}

/// Waits until at least one of them is there, which is taken out. They are polled in the order in which they were sent,
/// few as they are: a simulated night is the same night whatever carries them.
async fn wait_for_any<F: Future<Output = ()>>(in_flight: &mut Vec<Pin<Box<F>>>) {
    poll_fn(|context| {
        let before = in_flight.len();
        in_flight.retain_mut(|one| one.as_mut().poll(context).is_pending());
        if in_flight.len() < before { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// Answers that are about us or the API server and not about the pod: the next one would be answered alike.
const fn affects_all_pods(answer: &EvictionResponse) -> bool {
    matches!(
        answer,
        EvictionResponse::Throttled { .. } | EvictionResponse::Forbidden { .. } | EvictionResponse::Invalid { .. }
    )
}

#[cfg(test)]
mod tests;
