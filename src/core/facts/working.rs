//! Decides whether a pod works. Its Ready condition is not enough: without a probe, a container that keeps crashing is
//! Ready at each start.

mod fault;
#[cfg(test)]
pub(crate) mod tests;

use jiff::Timestamp;

use crate::api::after;
use crate::facts::{Exit, Pod};

pub(crate) use fault::Fault;

/// How long a crash counts. The kubelet also forgets it after a container has run for this long.
const CRASH_SECONDS: i64 = 600;
/// The least time for which a pod that has crashed must be Ready again.
pub(crate) const STABLE_SECONDS: i64 = 30;
/// How long a pod that has restarted for an unknown reason must be Ready before a record has it as working.
const PROVEN_SECONDS: i64 = 300;
/// A time that is off by more is from a wrong clock, as that of a node can be at its boot.
pub(crate) const MAX_SKEW_SECONDS: i64 = 60;
/// After this many seconds, a replica that is not Ready is not expected to become Ready during a drain.
const FAILING_SECONDS: i64 = 600;

/// Whether a time is so far after `now` that one of the two clocks is wrong.
pub(crate) fn is_in_future(time: Timestamp, now: Timestamp) -> bool {
    time > after(now, MAX_SKEW_SECONDS)
}

/// When a caller takes the restarts of a pod for a crash loop.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Patience {
    /// This many restarts are normal.
    pub restarts: i64,
    /// How long a further crash counts even if the pod is stable again.
    pub counts_for_seconds: i64,
}

impl Patience {
    const DEFAULT: Self = Self { restarts: 1, counts_for_seconds: 0 };
}

/// The latest crash of a pod's containers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Crash {
    pub at: Timestamp,
    /// The seconds for which the container had run. It is 0 if that is not reported.
    lasted: i64,
}

impl Crash {
    pub(crate) fn latest_in(pod: &Pod) -> Option<Self> {
        let exit = pod.diagnosis.as_ref()?.exit.as_ref().filter(|exit| !exit.is_by_node())?;
        // Without such a probe, only a user stops a container, as after a disk was mounted late.
        if exit.is_on_request() && !pod.has_restarting_probe {
            return None;
        }

        let at = exit.at?;
        // A container that could not be started has the epoch as its start time.
        let started = exit.started.filter(|started| *started > Timestamp::UNIX_EPOCH).unwrap_or(at);
        Some(Self { at, lasted: at.duration_since(started).as_secs() })
    }

    /// Whether the container crashed soon after its start, so that it may do so after the next one.
    pub(crate) const fn is_early(self) -> bool {
        self.lasted < CRASH_SECONDS
    }

    /// Whether the pod became Ready soon after this crash, and not long enough ago to show that it does not repeat.
    fn may_repeat(self, pod: &Pod, now: Timestamp) -> bool {
        let ready_since = readiness_changed(pod).map_or(self.at, |changed| changed.max(self.at));
        ready_since <= after(self.at, CRASH_SECONDS) && is_within(ready_since, self.proof_seconds(), now)
    }

    /// How long the pod must be Ready to show that this crash does not repeat.
    fn proof_seconds(self) -> i64 {
        if self.is_early() {
            self.lasted.saturating_mul(2).clamp(STABLE_SECONDS, CRASH_SECONDS)
        } else {
            STABLE_SECONDS
        }
    }
}

pub(crate) fn readiness_changed(pod: &Pod) -> Option<Timestamp> {
    pod.conditions.iter().find(|condition| condition.kind == "Ready")?.last_transition
}

/// Whether a time of a pod's status is less than this many seconds ago.
fn is_within(time: Timestamp, seconds: i64, now: Timestamp) -> bool {
    (after(time, -MAX_SKEW_SECONDS)..after(time, seconds)).contains(&now)
}

pub(crate) fn is_unready_for(pod: &Pod, seconds: i64, now: Timestamp) -> bool {
    let since = readiness_changed(pod).or(pod.metadata.created);
    !pod.is_ready() && since.is_some_and(|since| now.duration_since(since).as_secs() >= seconds)
}

/// Whether the pod has not been Ready for so long that it is not expected to recover during a drain.
pub(crate) fn is_failing(pod: &Pod, now: Timestamp) -> bool {
    is_unready_for(pod, FAILING_SECONDS, now)
}

/// Whether a pod is Ready, and has been so for long enough since its last crash. A recovery counts only such pods.
pub(crate) fn is_stable(pod: &Pod, now: Timestamp) -> bool {
    pod.is_ready() && !Crash::latest_in(pod).is_some_and(|crash| crash.may_repeat(pod, now))
}

/// Whether a pod has crashed repeatedly and recently. It is broken, even while it is Ready.
pub(crate) fn is_in_crash_loop(pod: &Pod, now: Timestamp) -> bool {
    keeps_crashing(pod, now, Patience::DEFAULT)
}

fn keeps_crashing(pod: &Pod, now: Timestamp, patience: Patience) -> bool {
    if pod.restarts <= patience.restarts {
        return false;
    }
    let Some(crash) = Crash::latest_in(pod) else { return false };

    let is_recent = crash.is_early() && (pod.is_ready() || now < after(crash.at, CRASH_SECONDS));
    let still_counts = (crash.at..after(crash.at, patience.counts_for_seconds)).contains(&now);
    still_counts || (is_recent && !is_stable(pod, now))
}

/// Whether a pod is Ready and not in a crash loop.
pub(crate) fn is_working(pod: &Pod, now: Timestamp) -> bool {
    pod.is_ready() && !is_in_crash_loop(pod, now)
}

/// Whether a pod is known to work, so that a later post-check may require that. A container that keeps crashing is Ready for
/// moments, and its status does not always have the last exit.
pub(crate) fn is_known_to_work(pod: &Pod, now: Timestamp) -> bool {
    let has_exit = pod.diagnosis.as_ref().is_some_and(|diagnosis| diagnosis.exit.is_some());
    let is_recent = readiness_changed(pod).is_some_and(|since| is_within(since, PROVEN_SECONDS, now));
    is_stable(pod, now) && (pod.restarts == 0 || has_exit || !is_recent)
}

/// The same, and it has been Ready for a while. A new pod that keeps crashing is Ready once without a crash in its status.
pub(crate) fn is_proven(pod: &Pod, now: Timestamp) -> bool {
    let is_new = readiness_changed(pod).is_some_and(|since| (since..after(since, STABLE_SECONDS)).contains(&now));
    is_known_to_work(pod, now) && !is_new
}

/// Whether a pod is working, or was so after the run `started`. The run must then bring its workload back.
pub(crate) fn has_worked(pod: &Pod, started: Option<Timestamp>, now: Timestamp) -> bool {
    let was_ready = started.is_some_and(|started| was_ready_after(pod, started));
    (pod.is_ready() || (pod.is_live() && was_ready)) && !is_in_crash_loop(pod, now)
}

/// Whether a pod that is not Ready was still Ready at this time or later.
fn was_ready_after(pod: &Pod, time: Timestamp) -> bool {
    let Some(changed) = readiness_changed(pod) else { return false };
    // The condition of a pod that was never Ready is as old as the pod's start.
    changed >= time && pod.started.is_some_and(|first| changed > after(first, 1))
}

/// Whether a pod is Ready again after it was stopped. A user may have done that, so it is no proof of a fault.
pub(crate) fn is_back_from_stop(pod: &Pod) -> bool {
    let exit = pod.diagnosis.as_ref().and_then(|diagnosis| diagnosis.exit.as_ref());
    pod.is_ready() && exit.is_some_and(Exit::is_on_request)
}

/// Describes why a pod is not stable.
pub(crate) fn describe(pod: &Pod) -> String {
    match pod.diagnosis.as_ref().and_then(|diagnosis| diagnosis.exit.as_ref()) {
        _ if is_back_from_stop(pod) => "Ready only since a user or a failed probe stopped it".to_owned(),
        Some(exit) if pod.is_ready() => format!("Ready only since it crashed with exit code {}", exit.code),
        _ => pod.not_ready_reason(),
    }
}
