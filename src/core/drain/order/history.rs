//! The responses to this process's evictions, and the backoff after each.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use crate::drain::model::eviction::{Eviction, EvictionQueue, EvictionResponse, EvictionResult};
use crate::drain::model::wait::WaitReason;
use crate::mutant;

/// The initial and maximum backoff of a pod or queue, in milliseconds.
type Backoff = (i64, i64);

/// A budget refused the eviction and has not changed since.
const BUDGET: Backoff = (5_000, 30_000);
/// A webhook denied the eviction.
const WEBHOOK: Backoff = (10_000, 60_000);
/// 5xx, timeouts, dropped connections and unknown responses.
const TRANSIENT: Backoff = (200, 5_000);
/// An API server that has just started might not have loaded RBAC yet. A permission counts as missing only after
/// `FORBIDDEN_TIMES` consecutive refusals for one pod.
const FORBIDDEN: Backoff = (5_000, 5_000);
const FORBIDDEN_TIMES: u32 = 2;
/// The name belongs to another pod, or the pod was modified concurrently.
const CONFLICT: Backoff = (1_000, 5_000);
/// The API server found overlapping budgets that maint did not.
const TWO_BUDGETS: Backoff = (30_000, 30_000);
/// The eviction succeeded, but the pod list does not show it yet.
const LAG: Backoff = (5_000, 5_000);
/// Load shedding without `Retry-After`. The maximum also caps `Retry-After`.
const THROTTLED: Backoff = (1_000, 60_000);

/// The maximum number of pods and queues tracked. A node has a few hundred pods at most.
const LIMIT: usize = 2_000;

/// The responses to this process's evictions.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EvictionHistory {
    pods: BTreeMap<String, LastResponse>,
    queues: BTreeMap<EvictionQueue, LastResponse>,
    /// The `basis` of each queue's last accepted eviction.
    accepted: BTreeMap<EvictionQueue, String>,
    in_flight: BTreeMap<String, Eviction>,
    throttled: Option<(Timestamp, u32)>,
    /// The total number of responses.
    count: u64,
}

/// The last response, and how many consecutive responses had its category.
#[derive(Debug, Clone, PartialEq, Eq)]
struct LastResponse {
    result: EvictionResult,
    times: u32,
    /// Total responses per category, so that alternating failures do not reset each other's backoff.
    totals: BTreeMap<&'static str, u32>,
    sequence: u64,
}

impl LastResponse {
    /// The record of a result that follows the `previous` one of its pod or queue.
    fn new(result: &EvictionResult, previous: Option<&Self>, sequence: u64) -> Self {
        let category = result.response.category();
        let times = match previous {
            Some(previous) if previous.result.response.category() == category => previous.times.saturating_add(1),
            _ => 1,
        };
        let mut totals = previous.map_or_default(|previous| previous.totals.clone());
        totals.entry(category).and_modify(|count| *count = count.saturating_add(1)).or_insert(1);
        Self { result: result.clone(), times, totals, sequence }
    }

    /// Whether it is an eviction of this queue that was accepted at or after `since`.
    fn is_accepted_since(&self, queue: &EvictionQueue, since: Timestamp) -> bool {
        let EvictionResult { eviction, response, at } = &self.result;
        *response == EvictionResponse::Accepted && eviction.queue == *queue && *at >= since
    }
}

/// Returns the delay after the `times`th response. It doubles each time, up to the maximum.
fn delay(backoff: Backoff, times: u32) -> SignedDuration {
    let factor = 1_i64.checked_shl(times.saturating_sub(1).min(20)).unwrap_or(1);
    SignedDuration::from_millis(backoff.0.saturating_mul(factor).min(backoff.1))
}

impl EvictionHistory {
    /// Marks an eviction as in flight until [`Self::record`] or [`Self::not_sent`] is called.
    pub fn sent(&mut self, eviction: &Eviction) {
        self.in_flight.insert(eviction.uid.clone(), eviction.clone());
    }

    /// Marks an eviction as not sent after all.
    pub fn not_sent(&mut self, eviction: &Eviction) {
        self.in_flight.remove(&eviction.uid);
    }

    /// Whether an eviction of this pod is waiting for its response.
    pub fn is_in_flight(&self, uid: &str) -> bool {
        self.in_flight.contains_key(uid)
    }

    /// Records a response.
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
        match response {
            EvictionResponse::RefusedByBudget { .. } => {
                let record = LastResponse::new(&result, self.queues.get(queue), self.count);
                self.queues.insert(queue.clone(), record);
            }
            EvictionResponse::Accepted => {
                self.queues.remove(queue);
                self.accepted.insert(queue.clone(), basis.clone());
            }
            _ => {}
        }
        let record = LastResponse::new(&result, self.pods.get(uid), self.count);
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

    /// Returns the last result for each pod, oldest first.
    pub fn last(&self) -> Vec<&EvictionResult> {
        let mut all: Vec<&LastResponse> = self.pods.values().collect();
        all.sort_by_key(|record| record.sequence);
        all.into_iter().map(|record| &record.result).collect()
    }

    /// Whether the queue's budget or StatefulSet is unchanged since its last accepted eviction, and so does not reflect
    /// it yet.
    pub(in crate::drain) fn is_unchanged_since_eviction(&self, queue: &EvictionQueue, version: &str) -> bool {
        self.accepted.get(queue).is_some_and(|basis| basis == version && !version.is_empty())
    }

    /// Whether the pod may have been evicted, although the pod list of this time does not show that.
    pub fn may_have_succeeded(&self, uid: &str, listed_at: Timestamp) -> bool {
        let is_accepted = self.pods.get(uid).is_some_and(|record| record.result.response == EvictionResponse::Accepted);
        is_accepted || self.is_in_flight(uid) || self.may_be_evicted(uid, listed_at)
    }

    /// Whether an inconclusive eviction might have succeeded while the pod list is too old to show it.
    pub(in crate::drain) fn may_be_evicted(&self, uid: &str, listed_at: Timestamp) -> bool {
        self.pods.get(uid).is_some_and(|record| {
            let EvictionResult { response, at, .. } = &record.result;
            matches!(response, EvictionResponse::Transient { .. } | EvictionResponse::Unknown { .. })
                && listed_at <= *at
        })
    }

    /// Counts the queue's evictions that are in flight or were accepted since the budget was read. The budget might not
    /// reflect them yet.
    pub(in crate::drain) fn taken_since(&self, queue: &EvictionQueue, at: Timestamp) -> i64 {
        let accepted = self.pods.values().filter(|record| record.is_accepted_since(queue, at)).count();
        let in_flight = self.in_flight.values().filter(|eviction| eviction.queue == *queue).count();
        i64::try_from(accepted.saturating_add(in_flight)).unwrap_or(i64::MAX)
    }

    /// Returns an error that retries cannot fix: a missing permission or an invalid request. Only a repeated refusal
    /// counts, because an API server that has just started might not have loaded RBAC yet.
    pub(in crate::drain) fn fatal(&self, uid: &str) -> Option<String> {
        let record = self.pods.get(uid)?;
        match &record.result.response {
            EvictionResponse::Forbidden { message } if record.times >= FORBIDDEN_TIMES => {
                Some(format!("maint is not permitted to evict pods: {message}"))
            }
            EvictionResponse::Invalid { message } => {
                Some(format!("the API server rejected the eviction as invalid: {message}"))
            }
            _ => None,
        }
    }

    /// Whether an eviction that only signals the pod's operator is due. It is repeated like one that a webhook denied.
    pub(in crate::drain) fn is_signal_due(&self, uid: &str, now: Timestamp) -> bool {
        self.pods.get(uid).is_none_or(|record| {
            let is_refused = matches!(record.result.response, EvictionResponse::RefusedByBudget { .. });
            !is_refused || now >= record.result.at + delay(WEBHOOK, record.times)
        })
    }

    /// Returns the end of the backoff for all evictions, if the API server is throttling.
    pub(in crate::drain) fn throttled_until(&self, now: Timestamp) -> Option<Timestamp> {
        self.throttled.map(|(until, _)| until).filter(|until| now < *until)
    }

    /// Returns the wait if the queue is still in backoff after its budget refused an eviction. `version` is the
    /// budget's current `resourceVersion`.
    pub(in crate::drain) fn queue_wait(
        &self,
        queue: &EvictionQueue,
        version: &str,
        now: Timestamp,
    ) -> Option<WaitReason> {
        let record = self.queues.get(queue)?;
        let EvictionResult { eviction, response, at } = &record.result;
        let EvictionResponse::RefusedByBudget { budget, message, retry_after_seconds } = response else { return None };
        // If maint sees no budget, the basis belongs to another object.
        let changed = !eviction.basis.is_empty() && !version.is_empty() && eviction.basis != version;
        let retry_after =
            retry_after_seconds.map(|seconds| SignedDuration::from_secs(seconds.clamp(1, BUDGET.1 / 1_000)));
        let until = *at + retry_after.unwrap_or_else(|| delay(BUDGET, record.times));
        let wait = WaitReason::Refused { budget: budget.clone(), message: message.clone(), until };
        (!changed && now < until).then_some(wait)
    }

    /// Returns the wait if the pod is still in backoff after its last response. `listed_at` is when the pods were
    /// listed.
    pub(in crate::drain) fn pod_wait(&self, uid: &str, listed_at: Timestamp, now: Timestamp) -> Option<WaitReason> {
        let record = self.pods.get(uid)?;
        let EvictionResult { response, at, .. } = &record.result;
        let (summary, message, backoff) = match response {
            EvictionResponse::Accepted | EvictionResponse::Gone => {
                let lags = listed_at <= *at || now < *at + delay(LAG, 1);
                return lags.then_some(WaitReason::Accepted);
            }
            EvictionResponse::NamespaceTerminating => return Some(WaitReason::NamespaceTerminating),
            EvictionResponse::TwoBudgets { message } => {
                ("is blocked by more than one budget", message.as_str(), TWO_BUDGETS)
            }
            EvictionResponse::WebhookDenied { message } => ("was denied by a webhook", message.as_str(), WEBHOOK),
            EvictionResponse::UidConflict => ("was not evicted", "it was modified concurrently", CONFLICT),
            EvictionResponse::Transient { message } | EvictionResponse::Unknown { message } => {
                ("was not evicted", message.as_str(), TRANSIENT)
            }
            EvictionResponse::Forbidden { message } => ("was not evicted", message.as_str(), FORBIDDEN),
            EvictionResponse::RefusedByBudget { .. }
            | EvictionResponse::Throttled { .. }
            | EvictionResponse::Invalid { .. } => return None,
        };

        let until = *at + delay(backoff, record.totals.get(response.category()).copied().unwrap_or(1));
        let wait = WaitReason::Failed { summary: summary.to_owned(), message: message.to_owned(), until };
        mutant!(AsksAgainAtOnce => return None);
        (now < until).then_some(wait)
    }
}
