//! The canary: a short-lived pod on the node, and the last check of Verifying
//! (`runbooks/decisions/0023-dns-figures-and-canary.md`).
//!
//! An attempt is persisted before its pod is created, and its result before its pod is deleted. All attempts of a run
//! use the same pod name, and an annotation identifies the attempt. A pod with that name that is not the running
//! attempt is deleted.
//!
//! A run goes without the canary, and says so, if the pod is refused or cannot run in its [`trial`].

pub mod trial;

use std::ops::ControlFlow::Continue;

use crate::api::v1alpha1::{CanaryStatus, MaintenanceStatus};
use crate::api::{Lenient, Phase, Reason, Time, after, names};
use crate::config::Severity;
use crate::facts::stop::LATE_CREATE_SECONDS;
use crate::facts::{CanaryPod, Node};
use crate::gates::canary::{Ended, Protocol, Protocols, awaited_dns, describe_denial, describe_pod, one_line, passes};
use crate::run::actions::failure;
use crate::run::effect::{Effect, PodRole};
use crate::run::state::{FAST_POLL_SECONDS, OwnPod, Run};
use crate::run::transition::{Flow, hold};

/// The reasons for which the canary holds a run.
pub const CANARY_REASONS: &[Reason] = &[Reason::CanaryFailed, Reason::CanaryTimedOut];
/// The name of this check, if a run goes without it.
const CHECK: &str = "canary";

/// The state of the canary pod.
#[derive(Clone, Copy)]
enum CanaryPodState<'a> {
    Unreadable,
    Missing,
    /// The pod of the latest attempt.
    Latest(&'a CanaryPod),
    Earlier(&'a CanaryPod),
}

/// Whether the canary is enabled, and this run has not skipped it.
fn is_checked(run: &Run<'_>) -> bool {
    run.input.settings.canary.enabled && !run.has_skipped(CHECK)
}

fn skip(run: &mut Run<'_>, why: &str) {
    run.skip_check(CHECK, format!("the pod network of {} was not checked, because {why}", run.node_name()));
}

/// The name of the check of one protocol, if a run goes without it.
fn check_of(protocol: Protocol) -> String {
    format!("{CHECK} over {protocol}")
}

/// Goes without the protocols that a policy denies.
fn skip_denied(run: &mut Run<'_>, denied: &Protocols) {
    match denied.first() {
        None => {}
        Some(&only) if denied.len() == 1 => run.skip_check(&check_of(only), describe_denial(denied)),
        Some(_) => skip(run, &describe_denial(denied)),
    }
}

/// `None` while the pod of this name may still get a result.
fn ended(run: &Run<'_>, name: &str, pod: OwnPod<'_, CanaryPod>) -> Option<Ended> {
    match pod {
        OwnPod::Found(pod) => Ended::from_pod(pod, run.input.settings.canary.max_lost),
        OwnPod::Missing => failure::final_rejection(run, name).map(|why| Ended::Refused(one_line(why))),
        OwnPod::Unreadable => None,
    }
}

/// Whether an attempt has started and has no result yet.
pub fn is_in_progress(status: &MaintenanceStatus) -> bool {
    status.canary.as_ref().is_some_and(|canary| canary.ended_at.is_none())
}

fn pod_name(run: &Run<'_>) -> String {
    format!("maint-{}", run.name())
}

fn mark(run: &Run<'_>) -> String {
    format!("{}/{}", run.uid(), run.status.canary.as_ref().map_or(0, |canary| canary.attempt))
}

fn find<'a>(run: &Run<'a>) -> CanaryPodState<'a> {
    match run.unprivileged_pod(&pod_name(run)) {
        OwnPod::Unreadable => CanaryPodState::Unreadable,
        OwnPod::Missing => CanaryPodState::Missing,
        OwnPod::Found(pod) if pod.metadata.annotations.get(names::ANNOTATION_CANARY) == Some(&mark(run)) => {
            CanaryPodState::Latest(pod)
        }
        OwnPod::Found(pod) => CanaryPodState::Earlier(pod),
    }
}

/// The attempt that is valid for the node's current boot.
fn current_attempt<'r>(run: &'r Run<'_>, node: &Node) -> Option<&'r CanaryStatus> {
    let canary = run.status.canary.as_ref()?;
    let is_aborted = canary.ended_at.is_some() && canary.reason.is_empty();
    (canary.boot_id == node.boot_id && !canary.resumed && !is_aborted).then_some(canary)
}

/// Continues if the run may leave Verifying once all gates pass. Otherwise the canary is running or holds the run.
pub fn require_pass(run: &mut Run<'_>, node: &Node) -> Flow {
    match current_attempt(run, node).cloned() {
        None if !is_checked(run) => return Continue(()),
        None => {
            if let Some(what) = awaited_dns(run.input.facts)
                && !run.is_past_deadline()
            {
                run.status.message = format!("all gates passed; the canary waits for {what}");
                return run.wait(FAST_POLL_SECONDS);
            }
            start_attempt(run, node);
        }
        Some(canary) if canary.ended_at.is_none() => {}
        Some(canary) if canary.reason == Reason::Passed => return Continue(()),
        Some(canary) => return hold(canary.reason.as_str(), Severity::Critical, canary.message),
    }
    run.status.message = format!("all gates passed; waiting for canary pod {}/{}", names::CANARY, pod_name(run));
    run.wait(FAST_POLL_SECONDS)
}

/// Starts the first attempt of a boot while other checks of the node are still open. Only a pass of it counts.
pub fn start_ahead(run: &mut Run<'_>, node: &Node) {
    let is_first = run.status.canary.as_ref().is_none_or(|canary| canary.boot_id != node.boot_id);
    if is_first && is_checked(run) && awaited_dns(run.input.facts).is_none() {
        start_attempt(run, node);
        if let Some(canary) = &mut run.status.canary {
            canary.ahead = true;
        }
    }
}

/// Runs the canary ahead of the sweeps, and returns whether it has passed or is not checked. A failure holds nothing yet,
/// because the attempt is repeated after the sweeps.
pub fn passes_early(run: &mut Run<'_>, node: &Node) -> bool {
    // The sweeps go on meanwhile, and the canary's message would outlast its attempt.
    let message = run.status.message.clone();
    let has_passed = !has_failed(run, node) && require_pass(run, node).is_continue();
    run.status.message = message;
    has_passed
}

/// Whether [`passes_early`] can get anywhere: no attempt has failed, and one has started or could start.
pub fn can_pass_early(run: &Run<'_>, node: &Node) -> bool {
    let needs_start = is_checked(run) && current_attempt(run, node).is_none();
    if needs_start { awaited_dns(run.input.facts).is_none() } else { !has_failed(run, node) }
}

/// Whether the attempt for this boot has failed, and is not to be repeated yet.
fn has_failed(run: &Run<'_>, node: &Node) -> bool {
    current_attempt(run, node).is_some_and(|canary| canary.ended_at.is_some() && canary.reason != Reason::Passed)
}

fn start_attempt(run: &mut Run<'_>, node: &Node) {
    let attempt = run.status.canary.as_ref().map_or(0, |canary| canary.attempt).saturating_add(1);
    let deadline = Time::from(after(run.input.now, run.input.settings.canary.timeout_seconds));
    let (boot_id, message) = (node.boot_id.clone(), format!("canary started, deadline {deadline}"));
    run.note(&message);
    run.status.canary = Some(CanaryStatus { attempt, boot_id, deadline, message, ..CanaryStatus::default() });
}

/// Ends the running attempt if its pod has a verdict, it has timed out, or the run has left Verifying.
pub fn evaluate(run: &mut Run<'_>) {
    let Some(canary) = run.status.canary.clone().filter(|canary| canary.ended_at.is_none()) else { return };
    let late = canary.deadline.instant().is_none_or(|deadline| run.input.now >= deadline);
    let found = find(run);
    let verdict = match found {
        CanaryPodState::Latest(pod) => ended(run, &pod_name(run), OwnPod::Found(pod)),
        CanaryPodState::Missing => ended(run, &pod_name(run), OwnPod::Missing),
        CanaryPodState::Earlier(_) | CanaryPodState::Unreadable => None,
    };

    let denied = Protocol::ALL.into_iter().filter(|protocol| run.has_skipped(&check_of(*protocol))).collect();
    let cause = awaited_dns(run.input.facts).map_or_default(|what| format!("; before you resume, wait for {what}"));

    let (reason, message, result): (Lenient<Reason>, _, _) = match verdict {
        Some(Ended::Counted(result)) if passes(&result, &denied, run.input.settings.canary.max_lost) => {
            (Reason::Passed.into(), format!("canary passed: {result}"), Some(result))
        }
        Some(Ended::Counted(result)) => {
            (Reason::CanaryFailed.into(), format!("canary failed: {result}{cause}"), Some(result))
        }
        Some(Ended::Crashed(why)) => (Reason::CanaryFailed.into(), format!("canary failed: {why}{cause}"), None),
        Some(Ended::Refused(why)) => {
            skip(run, &format!("the canary's pod was refused: {why}"));
            (Lenient::default(), "canary not checked".to_owned(), None)
        }
        None if run.input.maintenance.phase() != Phase::Verifying => {
            (Lenient::default(), "canary aborted".to_owned(), None)
        }
        None if late => (Reason::CanaryTimedOut.into(), format!("canary timed out: {}", timeout_cause(found)), None),
        None => return,
    };
    let message = one_line(&message);
    run.note(&message);

    // The node's network may have been starting still.
    let resumed = canary.ahead && reason != Reason::Passed;
    let ended_at = Some(Time::from(run.input.now));
    run.status.canary = Some(CanaryStatus { ended_at, reason, message, result, resumed, ..canary });
}

fn timeout_cause(found: CanaryPodState<'_>) -> String {
    match found {
        CanaryPodState::Latest(pod) => describe_pod(pod),
        CanaryPodState::Earlier(pod) => {
            format!("pod {} from an earlier attempt has not terminated", pod.metadata.full_name())
        }
        CanaryPodState::Unreadable => format!("cannot read the pods in namespace {}", names::CANARY),
        CanaryPodState::Missing => "its pod could not be created; see maint's log for the error".to_owned(),
    }
}

/// Whether the run is Held because of its canary. Passing gates do not resolve that.
pub fn is_holding_run(run: &Run<'_>, node: &Node) -> bool {
    current_attempt(run, node)
        .is_some_and(|canary| canary.ended_at.is_some() && canary.reason.as_str() == run.status.outcome.as_str())
}

/// Lets a failed attempt be repeated, as after `maint resume`.
pub fn resume(run: &mut Run<'_>) {
    if let Some(canary) = &mut run.status.canary {
        canary.resumed = canary.ended_at.is_some() && canary.reason != Reason::Passed;
    }
}

/// Deletes a pod that is no longer needed. Returns false while a pod exists or may exist.
fn delete(run: &mut Run<'_>) -> bool {
    match find(run) {
        CanaryPodState::Unreadable => false,
        CanaryPodState::Latest(_) if is_in_progress(&run.status) => false,
        CanaryPodState::Latest(pod) | CanaryPodState::Earlier(pod) if pod.metadata.deletion_timestamp.is_none() => {
            run.delete_pod(PodRole::Canary, &pod.metadata);
            false
        }
        _ => true,
    }
}

/// Creates the pod of the running attempt, and deletes that of one that has ended.
pub fn reconcile_pod(run: &mut Run<'_>) {
    if run.status.canary.is_none() || !run.input.maintenance.phase().is_in_flight() || !run.halt().is_free() {
        return;
    }
    delete(run);
    if is_in_progress(&run.status) {
        if is_checked(run) && matches!(find(run), CanaryPodState::Missing) {
            let node = run.node_name().to_owned();
            run.emit(Effect::CreateCanaryPod { name: pod_name(run), node, mark: mark(run) });
        }
        run.requeue_in(FAST_POLL_SECONDS);
    }
}

/// For a finished run: whether no pod is left and no pending create request can still produce one.
pub fn is_gone(run: &mut Run<'_>) -> bool {
    let Some(canary) = &run.status.canary else { return true };
    let ended = if canary.result.is_none() { canary.ended_at.as_ref().and_then(Time::instant) } else { None };
    delete(run) && ended.is_none_or(|ended| run.input.now >= after(ended, LATE_CREATE_SECONDS))
}
