//! The result of one pull, and the pause after a failure.
//!
//! The pod's command cannot be executed. The kubelet pulls before it creates a container, so the error about that
//! command proves the pull.

use jiff::Timestamp;

use super::{PULL_SECONDS, stored};
use crate::api::v1alpha1::PullStatus;
use crate::api::{Time, after};
use crate::facts::{CanaryPod, Cause, Diagnosis, PodPhase};
use crate::run::actions::failure;
use crate::run::state::{OwnPod, Run};
use crate::text::{duration, tail};

/// The reasons of a container that has its image, and could not be created or started. Runtimes differ in which they use.
const PULLED: [&str; 4] = ["StartError", "ContainerCannotRun", "CreateContainerError", "RunContainerError"];
/// The pause after the first failure. It grows fourfold, up to the longest one.
const FIRST_PAUSE_SECONDS: i64 = 60;
const MAX_PAUSE_SECONDS: i64 = 3600;
/// What the error of a runtime contains if the registry limits its rate. That gets the longest pause at once.
const RATE_LIMITED: [&str; 2] = ["toomanyrequests", "too many requests"];
/// The characters of an error that are kept. A runtime puts the cause at the end.
const ERROR_CHARS: usize = 200;

/// How an attempt has ended.
pub(super) enum Ended {
    Pulled,
    /// The kubelet has no room for one more pod, and would reject the replacement too.
    NodeIsFull,
    /// The API server or the kubelet did not admit the pod, which says nothing about the image.
    Refused(String),
    Failed(String),
}

/// How the attempt with this pod has ended, if it has.
pub(super) fn result(run: &Run<'_>, name: &str, is_late: bool) -> Option<Ended> {
    let unfinished = match (run.unprivileged_pod(name), rejection(run, name)) {
        (OwnPod::Found(pod), _) => match of_pod(pod) {
            Some(ended) => return Some(ended),
            None => "the pull did not finish",
        },
        (OwnPod::Missing, Some(message)) => return Some(Ended::Refused(tail(message, ERROR_CHARS))),
        (OwnPod::Missing, None) => "its pod was not created",
        (OwnPod::Unreadable, _) => "its pod could not be read",
    };
    is_late.then(|| Ended::Failed(format!("{unfinished} within the {} for all pulls", duration(PULL_SECONDS))))
}

/// Once one pod of the request has been refused for good, the first rejection of another is no accident either.
fn rejection<'a>(run: &Run<'a>, name: &str) -> Option<&'a str> {
    if stored(&run.status).iter().all(|pull| pull.refusal.is_empty()) {
        return failure::final_rejection(run, name);
    }
    run.input.rejection.filter(|rejection| rejection.pod == name).map(|rejection| rejection.message.as_str())
}

fn of_pod(pod: &CanaryPod) -> Option<Ended> {
    let Diagnosis { ended, waiting, exit, .. } = pod.diagnosis.as_deref().cloned().unwrap_or_default();
    let exit = exit.map(|exit| exit.cause);
    // A runtime that ignores the command must not keep the pod running.
    let is_running = pod.phase == PodPhase::Running;
    if is_running || exit.iter().chain(&waiting).any(|cause| PULLED.contains(&cause.reason.as_str())) {
        return Some(Ended::Pulled);
    }
    if ended.as_ref().is_some_and(|cause| cause.reason == "OutOfpods") {
        return Some(Ended::NodeIsFull);
    }

    if let Some(cause) = pod.refusal() {
        return Some(Ended::Refused(describe(cause.clone())));
    }
    match waiting.filter(|cause| Cause::is_about_image(&cause.reason)) {
        Some(cause) => Some(Ended::Failed(describe(cause))),
        None if pod.phase.is_finished() => Some(Ended::Failed(format!(
            "its pod ended with {}",
            ended.or(exit).map_or_else(|| "no reason".to_owned(), describe)
        ))),
        None => None,
    }
}

fn describe(cause: Cause) -> String {
    match cause.message.trim() {
        "" => cause.reason,
        message => format!("{} ({})", cause.reason, tail(message, ERROR_CHARS)),
    }
}

pub(super) fn store(pull: &mut PullStatus, ended: Ended, now: Timestamp) {
    pull.attempt = None;
    pull.ended_at = Some(Time::from(now));
    pull.was_refused = matches!(ended, Ended::NodeIsFull | Ended::Refused(_));
    pull.refusal.clear();
    match ended {
        Ended::Failed(error) => pull.error = error,
        // An earlier failure stays, because nothing has shown that the image is back.
        Ended::Refused(why) => pull.refusal = why,
        Ended::Pulled | Ended::NodeIsFull => pull.error.clear(),
    }
    if pull.has_failed() {
        pull.failures = pull.failures.saturating_add(1);
        pull.retry_at = Some(Time::from(after(now, pause(pull))));
    } else {
        (pull.failures, pull.retry_at) = (0, None);
    }
}

fn pause(failed: &PullStatus) -> i64 {
    let error = failed.error.to_lowercase();
    if RATE_LIMITED.iter().any(|sign| error.contains(sign)) {
        return MAX_PAUSE_SECONDS;
    }
    let factor = 4_i64.saturating_pow(failed.failures.saturating_sub(1));
    FIRST_PAUSE_SECONDS.saturating_mul(factor).min(MAX_PAUSE_SECONDS)
}
