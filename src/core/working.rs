//! Decides whether a pod works. Its Ready condition is not enough: without a probe, a container that keeps crashing is
//! Ready at each start.

#[cfg(test)]
pub(crate) mod tests;

use jiff::Timestamp;

use crate::api::after;
use crate::facts::Pod;

/// How long a crash counts. The kubelet also forgets it after a container has run for this long.
const CRASH_SECONDS: i64 = 600;
/// The least time for which a pod that has crashed must be Ready again.
pub(crate) const STABLE_SECONDS: i64 = 30;

/// The latest crash of a pod's containers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Crash {
    pub at: Timestamp,
    /// The seconds for which the container had run. It is 0 if that is not reported.
    lasted: i64,
}

impl Crash {
    pub(crate) fn of(pod: &Pod) -> Option<Self> {
        let exit = pod.diagnosis.as_ref()?.exit.as_ref().filter(|exit| !exit.is_by_node())?;
        let at = exit.at?;
        // A container that could not be started has the epoch as its start time.
        let started = exit.started.filter(|started| *started > Timestamp::UNIX_EPOCH).unwrap_or(at);
        Some(Self { at, lasted: at.duration_since(started).as_secs() })
    }

    /// Whether the container crashed soon after its start, so that it may do so after the next one.
    pub(crate) const fn is_early(self) -> bool {
        self.lasted < CRASH_SECONDS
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

pub(crate) fn is_live(pod: &Pod) -> bool {
    !pod.is_terminating() && !pod.is_finished()
}

pub(crate) fn readiness_changed(pod: &Pod) -> Option<Timestamp> {
    pod.conditions.iter().find(|condition| condition.kind == "Ready")?.last_transition
}

/// Whether a pod is Ready, and has been so for long enough since its last crash. A recovery counts only such pods.
pub(crate) fn is_stable(pod: &Pod, now: Timestamp) -> bool {
    let may_repeat = |crash: Crash| {
        let ready_since = readiness_changed(pod).map_or(crash.at, |changed| changed.max(crash.at));
        ready_since <= after(crash.at, CRASH_SECONDS) && now < after(ready_since, crash.proof_seconds())
    };
    pod.is_ready() && !Crash::of(pod).is_some_and(may_repeat)
}

/// Whether a pod has crashed repeatedly and recently. It is broken, even while it is Ready.
pub(crate) fn is_in_crash_loop(pod: &Pod, now: Timestamp) -> bool {
    let is_recent = |crash: Crash| crash.is_early() && (pod.is_ready() || now < after(crash.at, CRASH_SECONDS));
    pod.restarts > 1 && !is_stable(pod, now) && Crash::of(pod).is_some_and(is_recent)
}

/// Whether a pod is Ready and not in a crash loop.
pub(crate) fn is_working(pod: &Pod, now: Timestamp) -> bool {
    pod.is_ready() && !is_in_crash_loop(pod, now)
}

/// Whether a pod is working, or was so after the run `started`. The run must then bring its workload back.
pub(crate) fn has_worked(pod: &Pod, started: Option<Timestamp>, now: Timestamp) -> bool {
    let was_ready = readiness_changed(pod).zip(started).is_some_and(|(changed, started)| {
        // The condition of a pod that was never Ready is as old as the pod's start.
        changed >= started && pod.started.is_some_and(|first| changed > after(first, 1))
    });
    (pod.is_ready() || (is_live(pod) && was_ready)) && !is_in_crash_loop(pod, now)
}

/// Describes why a pod is not stable.
pub(crate) fn describe(pod: &Pod) -> String {
    match pod.diagnosis.as_ref().and_then(|diagnosis| diagnosis.exit.as_ref()) {
        Some(exit) if pod.is_ready() => format!("Ready only since it crashed with exit code {}", exit.code),
        _ => pod.not_ready_reason(),
    }
}
