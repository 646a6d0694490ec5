//! What the API said to the evictions of this process, and how long each answer counts.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::eviction::{Eviction, EvictionQueue, EvictionResponse, EvictionResult, PodOrigin};
use super::wait::WaitReason;
use crate::facts::Pod;
use crate::mutant;

/// Milliseconds that the first answer of a kind holds its pod or lane, and the most after many.
type Backoff = (i64, i64);

/// A budget that refused without having changed since.
const BUDGET: Backoff = (5_000, 30_000);
/// A webhook that denied it.
const WEBHOOK: Backoff = (10_000, 60_000);
/// What may pass at once: 5xx, time-outs, cut connections, whatever is not known.
const TRANSIENT: Backoff = (200, 5_000);
/// A right is missing, or is not known yet to an API server that has just begun; after how many such answers in a row for
/// one pod it is missing.
const FORBIDDEN: Backoff = (5_000, 5_000);
const FORBIDDEN_TIMES: u32 = 2;
/// Another pod has the name, or somebody wrote at the same time.
const CONFLICT: Backoff = (1_000, 5_000);
/// Two budgets that are not seen here.
const TWO_BUDGETS: Backoff = (30_000, 30_000);
/// Accepted or gone, and the list does not show it: it lags behind.
const LAG: Backoff = (5_000, 5_000);
/// A pod took the place of one that was evicted: what puts it back will put the next one back too.
const RESCHEDULED: Backoff = (5_000, 60_000);
/// Load shedding without a `Retry-After`, and the longest that one is believed.
const THROTTLED: Backoff = (1_000, 60_000);

/// Pods, and lanes, that are remembered at most; a node has a few hundred.
const LIMIT: usize = 2_000;

/// What the API said to the evictions of this process.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EvictionHistory {
    pods: BTreeMap<String, LastResponse>,
    queues: BTreeMap<EvictionQueue, LastResponse>,
    /// What a lane's last accepted eviction was decided on.
    accepted: BTreeMap<EvictionQueue, String>,
    in_flight: BTreeMap<String, Eviction>,
    throttled: Option<(Timestamp, u32)>,
    /// How many answers there were.
    count: u64,
}

/// The last answer, and how often it was the same in a row.
#[derive(Debug, Clone, PartialEq, Eq)]
struct LastResponse {
    result: EvictionResult,
    times: u32,
    /// How often each category came at all: failures that take turns must not reset each other's wait.
    totals: BTreeMap<&'static str, u32>,
    sequence: u64,
}

/// How long the `times`th answer holds: doubled each time, up to a limit.
fn delay(backoff: Backoff, times: u32) -> SignedDuration {
    let factor = 1_i64.checked_shl(times.saturating_sub(1).min(20)).unwrap_or(1);
    SignedDuration::from_millis(backoff.0.saturating_mul(factor).min(backoff.1))
}

impl EvictionHistory {
    /// An eviction is on its way; it ends with [`Self::note`] or [`Self::not_sent`].
    pub fn sent(&mut self, eviction: &Eviction) {
        self.in_flight.insert(eviction.uid.clone(), eviction.clone());
    }

    /// An eviction was not sent after all.
    pub fn not_sent(&mut self, eviction: &Eviction) {
        self.in_flight.remove(&eviction.uid);
    }

    /// Whether an eviction of this pod has no answer yet.
    #[must_use]
    pub fn is_in_flight(&self, uid: &str) -> bool {
        self.in_flight.contains_key(uid)
    }

    /// Takes an answer.
    pub fn record(&mut self, result: EvictionResult) {
        let EvictionResult { eviction: Eviction { uid, queue, basis, .. }, response, at } = &result;
        self.in_flight.remove(uid);
        self.count += 1;
        self.throttled = match response {
            EvictionResponse::Throttled { retry_after_seconds } => {
                let times = self.throttled.map_or(1, |(_, times)| times.saturating_add(1));
                let most = THROTTLED.1 / 1_000;
                let retry_after = retry_after_seconds.map(|seconds| SignedDuration::from_secs(seconds.clamp(1, most)));
                Some((*at + retry_after.unwrap_or_else(|| delay(THROTTLED, times)), times))
            }
            _ => None,
        };
        let record = |known: Option<&LastResponse>| {
            let same = known.filter(|known| known.result.response.category() == response.category());
            let times = same.map_or(1, |known| known.times.saturating_add(1));
            let mut totals = known.map(|known| known.totals.clone()).unwrap_or_default();
            totals.entry(response.category()).and_modify(|count| *count = count.saturating_add(1)).or_insert(1);
            LastResponse { result: result.clone(), times, totals, sequence: self.count }
        };
        match response {
            EvictionResponse::RefusedByBudget { .. } => {
                let record = record(self.queues.get(queue));
                self.queues.insert(queue.clone(), record);
            }
            EvictionResponse::Accepted => {
                self.queues.remove(queue);
                self.accepted.insert(queue.clone(), basis.clone());
            }
            _ => {}
        }
        let record = record(self.pods.get(uid));
        self.pods.insert(uid.clone(), record);
        self.enforce_limit();
    }

    fn enforce_limit(&mut self) {
        while self.pods.len() > LIMIT {
            let oldest = self.pods.iter().min_by_key(|(_, record)| record.sequence).map(|(uid, _)| uid.clone());
            let Some(oldest) = oldest else { break };
            self.pods.remove(&oldest);
        }
        while self.queues.len() > LIMIT {
            self.queues.pop_first();
        }
        while self.accepted.len() > LIMIT {
            self.accepted.pop_first();
        }
    }

    /// The last answer for each pod, oldest first.
    #[must_use]
    pub fn last(&self) -> Vec<&EvictionResult> {
        let mut all: Vec<&LastResponse> = self.pods.values().collect();
        all.sort_by_key(|record| record.sequence);
        all.into_iter().map(|record| &record.result).collect()
    }

    /// Whether what the lane's last accepted eviction was decided on is still as it was then: its outcome is not in it.
    pub(super) fn is_unchanged_since_eviction(&self, queue: &EvictionQueue, version: &str) -> bool {
        self.accepted.get(queue).is_some_and(|basis| basis == version && !version.is_empty())
    }

    /// Whether a pod may have been evicted by an eviction whose answer says nothing, and the list of the pods is too old to
    /// show it.
    pub(super) fn may_be_evicted(&self, uid: &str, listed_at: Timestamp) -> bool {
        self.pods.get(uid).is_some_and(|record| {
            let EvictionResult { response, at, .. } = &record.result;
            matches!(response, EvictionResponse::Transient { .. } | EvictionResponse::Unknown { .. })
                && listed_at <= *at
        })
    }

    /// How many evictions of a lane were accepted since its budget was asked for, or have no answer yet: it may not show
    /// them.
    pub(super) fn taken_since(&self, queue: &EvictionQueue, at: Timestamp) -> i64 {
        let newer = |record: &&LastResponse| {
            let EvictionResult { eviction, response, at: answered_at } = &record.result;
            *response == EvictionResponse::Accepted && eviction.queue == *queue && *answered_at >= at
        };
        let in_flight = self.in_flight.values().filter(|eviction| eviction.queue == *queue).count();
        i64::try_from(self.pods.values().filter(newer).count().saturating_add(in_flight)).unwrap_or(i64::MAX)
    }

    /// An answer after which nothing is tried again: a right is missing, or we are wrong. An API server that has just begun
    /// may not know its rights yet, so that only its second no counts.
    pub(super) fn fatal(&self, uid: &str) -> Option<String> {
        let record = self.pods.get(uid)?;
        match &record.result.response {
            EvictionResponse::Forbidden { message } if record.times >= FORBIDDEN_TIMES => {
                Some(format!("maint may not evict: {message}"))
            }
            EvictionResponse::Invalid { message } => {
                Some(format!("the API server does not accept the eviction: {message}"))
            }
            _ => None,
        }
    }

    /// Whether this pod took the place of others that were evicted, and it is too early to evict it: how many those were,
    /// and until when. It has the name of one of them, or their controller made it after they were asked to go. Its
    /// predecessors count for nothing else.
    pub(super) fn replacement_backoff(&self, pod: &Pod, now: Timestamp) -> Option<(u32, Timestamp)> {
        let metadata = &pod.metadata;
        let controller = pod.controller.as_ref().map(|owner| owner.uid.as_str()).filter(|uid| !uid.is_empty());
        let before = |record: &&LastResponse| {
            let EvictionResult { eviction, response, .. } = &record.result;
            let named = (&eviction.namespace, &eviction.name) == (&metadata.namespace, &metadata.name);
            let replaces = |origin: &PodOrigin| {
                controller == Some(origin.controller.as_str()) && metadata.created.is_some_and(|at| at > origin.newest)
            };
            let in_its_place = named || eviction.origin.as_ref().is_some_and(replaces);
            in_its_place && eviction.uid != metadata.uid && *response == EvictionResponse::Accepted
        };
        let (times, last) = self
            .pods
            .values()
            .filter(before)
            .fold((0, None), |(times, last), record| (times + 1, last.max(Some(record.result.at))));
        let until = last? + delay(RESCHEDULED, times);
        (now < until).then_some((times, until))
    }

    /// Until when nothing is asked at all.
    pub(super) fn throttled_until(&self, now: Timestamp) -> Option<Timestamp> {
        self.throttled.map(|(until, _)| until).filter(|until| now < *until)
    }

    /// Whether the lane still waits after a refusal by its budget, of which this is the present `resourceVersion`.
    pub(super) fn queue_wait(&self, queue: &EvictionQueue, version: &str, now: Timestamp) -> Option<WaitReason> {
        let record = self.queues.get(queue)?;
        let EvictionResult { eviction, response, at } = &record.result;
        let EvictionResponse::RefusedByBudget { budget, message, retry_after_seconds } = response else { return None };
        // Without a budget of ours the basis is another object's.
        let changed = !eviction.basis.is_empty() && !version.is_empty() && eviction.basis != version;
        let retry_after =
            retry_after_seconds.map(|seconds| SignedDuration::from_secs(seconds.clamp(1, BUDGET.1 / 1_000)));
        let until = *at + retry_after.unwrap_or_else(|| delay(BUDGET, record.times));
        let wait = WaitReason::Refused { budget: budget.clone(), message: message.clone(), until };
        (!changed && now < until).then_some(wait)
    }

    /// Whether the pod still waits after its own last answer; `listed_at` is when the pods were asked for.
    pub(super) fn pod_wait(&self, uid: &str, listed_at: Timestamp, now: Timestamp) -> Option<WaitReason> {
        let record = self.pods.get(uid)?;
        let EvictionResult { response, at, .. } = &record.result;
        let failed = |lead: &str, message: &str, backoff: Backoff| {
            let until = *at + delay(backoff, record.totals.get(response.category()).copied().unwrap_or(1));
            let wait = WaitReason::Failed { summary: lead.to_owned(), message: message.to_owned(), until };
            mutant!(AsksAgainAtOnce => return None);
            (now < until).then_some(wait)
        };
        match response {
            EvictionResponse::Accepted | EvictionResponse::Gone => {
                let lags = listed_at <= *at || now < *at + delay(LAG, 1);
                lags.then_some(WaitReason::Accepted)
            }
            EvictionResponse::NamespaceTerminating => Some(WaitReason::NamespaceTerminating),
            EvictionResponse::TwoBudgets { message } => {
                failed("is blocked by more than one budget", message, TWO_BUDGETS)
            }
            EvictionResponse::WebhookDenied { message } => failed("was denied by a webhook", message, WEBHOOK),
            EvictionResponse::UidConflict => failed("was not evicted", "somebody wrote it at the same time", CONFLICT),
            EvictionResponse::Transient { message } | EvictionResponse::Unknown { message } => {
                failed("was not evicted", message, TRANSIENT)
            }
            EvictionResponse::Forbidden { message } => failed("was not evicted", message, FORBIDDEN),
            EvictionResponse::RefusedByBudget { .. }
            | EvictionResponse::Throttled { .. }
            | EvictionResponse::Invalid { .. } => None,
        }
    }
}
