//! Runs the canary before the cordon, as a preflight pod.
//!
//! A drain would move pods to a network that loses traffic, so the run waits and tries again, unless a user has overridden
//! gate `network-agent`. `status.canary` has the latest failure, without a boot ID. If a protocol has no answer at all, the
//! canary also runs on the node's peers, and the run goes without that protocol only if they get none either.
//!
//! If the reboot is to repair the node's network agent, only the peers are tried, and the canary still runs after the reboot.
//!
//! A canary that cannot run is skipped, because a cluster can be healthy although it cannot give this pod its image.

use std::ops::ControlFlow::Continue;

use super::{ended, is_checked, skip, skip_denied};
use crate::api::v1alpha1::{CanaryResult, CanaryStatus, FindingStatus};
use crate::api::{Evidence, GateId, Moment, Reason, SelfResolving, Subject, Time, after, names};
use crate::facts::{CanaryPod, Cause, Metadata, Node};
use crate::gates::canary::records::CanaryRecords;
use crate::gates::canary::{Ended, Protocols, describe_fault, describe_pod, passes, peers, unanswered};
use crate::gates::{Check, Problem, network_agent};
use crate::mutant;
use crate::run::actions::failure::START_SECONDS;
use crate::run::effect::{Effect, PodRole, Preflight};
use crate::run::state::{FAST_POLL_SECONDS, OwnPod, Run};
use crate::run::steps::preconditions;
use crate::run::steps::preflight::image::PodImage;
use crate::run::transition::Flow;
use crate::text::hash;

/// The gate under which a failure is reported and overridden.
const GATE: GateId = GateId::NetworkAgent;
/// The pause before a trial is repeated.
const PAUSE_SECONDS: i64 = 15;

/// The state of the canary on one node.
enum Trial {
    Running,
    Counted(CanaryResult),
    /// Why it has no result, and will get none.
    Impossible(String),
}

/// The result of the latest trial, once one has failed.
fn stored<'r>(run: &'r Run<'_>) -> Option<&'r CanaryStatus> {
    run.status.canary.as_ref().filter(|canary| canary.boot_id.is_empty())
}

fn failure(run: &Run<'_>) -> Option<CanaryStatus> {
    stored(run).filter(|canary| canary.reason == Reason::CanaryFailed).cloned()
}

fn pod_prefix(run: &Run<'_>) -> String {
    format!("maint-{}-canary-", run.name())
}

/// Each trial has its own names, so no result counts twice.
fn pod_name(run: &Run<'_>, node: &Node) -> String {
    let failures = stored(run).map_or(0, |canary| canary.attempt);
    match (failures, node.metadata.name == run.node_name()) {
        (0, true) => format!("{}preflight", pod_prefix(run)),
        _ => format!("{}{failures}-{:08x}-preflight", pod_prefix(run), hash(&node.metadata.name) & 0xffff_ffff),
    }
}

/// The pods of all trials of the run.
pub fn pods<'a>(run: &Run<'a>) -> Vec<&'a Metadata> {
    let prefix = pod_prefix(run);
    let all = run.input.facts.canary_pods.valid().map(|pod| &pod.metadata);
    all.filter(|pod| pod.name.starts_with(&prefix) && pod.name.ends_with("-preflight")).collect()
}

/// Continues with whether the canary has passed, is skipped, is overridden or is off. Otherwise it has failed, and the run
/// waits or backs out.
pub fn has_ended(run: &mut Run<'_>, node: &Node) -> Flow<bool> {
    mutant!(SkipsCanaryTrial => return Continue(true));
    if !is_checked(run) {
        return Continue(true);
    }

    let has_ended = !is_pausing(run) && advance(run, node);
    match failure(run) {
        Some(failed) if !has_ended => wait(run, node, &failed),
        _ => Continue(has_ended),
    }
}

fn is_pausing(run: &Run<'_>) -> bool {
    let ended_at = failure(run).and_then(|failed| failed.ended_at?.instant());
    ended_at.is_some_and(|ended| (ended..after(ended, PAUSE_SECONDS)).contains(&run.input.now))
}

/// Starts the pods of the current trial, and stores its result. Returns whether the node may be cordoned.
fn advance(run: &mut Run<'_>, node: &Node) -> bool {
    if run.overrides(GATE) && run.with_gate_input(Moment::Start, network_agent::is_failing_on_target) {
        let Some(denied) = denied_protocols(run, node, None) else { return false };
        skip_denied(run, &denied);
        return true;
    }

    let result = match (try_on(run, node), failure(run)) {
        (Trial::Running, _) => return false,
        (Trial::Counted(result), _) => result,
        // Only answers disprove the lost queries.
        (Trial::Impossible(_), Some(failed)) => {
            store(run, Reason::CanaryFailed, failed.message, failed.result);
            return false;
        }
        (Trial::Impossible(why), None) => {
            skip(run, &why);
            return true;
        }
    };

    let Some(denied) = denied_protocols(run, node, Some(&result)) else { return false };
    if passes(&result, &denied, run.input.settings.canary.max_lost) {
        if failure(run).is_some() {
            store(run, Reason::Passed, format!("the canary before the cordon no longer fails: {result}"), Some(result));
        }
    } else if run.overrides(GATE) {
        run.warn(format!("before the cordon, {}", describe_fault(run.node_name(), &result)));
    } else {
        store(run, Reason::CanaryFailed, describe_fault(run.node_name(), &result), Some(result));
        return false;
    }
    skip_denied(run, &denied);
    true
}

/// The protocols that have no answer on the node, if it has a result, or on its peers. `None` until that is known.
fn denied_protocols(run: &mut Run<'_>, node: &Node, own: Option<&CanaryResult>) -> Option<Protocols> {
    if own.is_some_and(|own| unanswered(&[own]).is_empty()) {
        return Some(Protocols::new());
    }

    let (facts, settings) = (run.input.facts, run.input.settings);
    let (mut results, mut is_running) = (Vec::from_iter(own.cloned()), false);
    for peer in peers(node, facts, |peer| !peer.is_ignored(settings)) {
        match try_on(run, peer) {
            Trial::Running => is_running = true,
            Trial::Counted(result) => results.push(result),
            // A peer that had answers in the last trial may be the one that is missing now.
            Trial::Impossible(_) if failure(run).is_some() => return Some(Protocols::new()),
            Trial::Impossible(_) => {}
        }
    }
    if is_running {
        return None;
    }

    if results.is_empty() {
        return Some(Protocols::new());
    }

    let silent = unanswered(&results.iter().collect::<Vec<_>>());
    if own.is_some() && results.len() > 1 {
        return Some(silent);
    }
    // Without both, only the service's earlier canaries tell a fault from a policy. The peers' DNS may be on the node.
    Some(&silent - &CanaryRecords::stored(facts, settings).answered())
}

fn try_on(run: &mut Run<'_>, node: &Node) -> Trial {
    let name = pod_name(run, node);
    let found = run.unprivileged_pod(&name);
    match ended(run, &name, found) {
        Some(Ended::Counted(result)) => return Trial::Counted(result),
        Some(Ended::Crashed(why)) => return Trial::Impossible(format!("the canary cannot run: {why}")),
        Some(Ended::Refused(why)) => return Trial::Impossible(format!("the canary's pod was refused: {why}")),
        None => {}
    }
    if let Some(why) = why_hopeless(run, node, found) {
        return Trial::Impossible(why);
    }

    run.status.message = format!("waiting for preflight pod {}/{name}", names::CANARY);
    if matches!(found, OwnPod::Missing) {
        run.emit(Effect::CreatePreflightPod { name, node: node.metadata.name.clone(), of: Preflight::Canary });
    }
    run.requeue_in(FAST_POLL_SECONDS);
    Trial::Running
}

/// Why the run no longer waits for a pod that has no result.
fn why_hopeless(run: &Run<'_>, node: &Node, found: OwnPod<'_, CanaryPod>) -> Option<String> {
    let (now, settings) = (run.input.now, run.input.settings);
    // The other half of the phase's time is left for the cordon. After a failure, only a result leads to that.
    let half = run.status.limits.as_ref().map_or(0, |limits| limits.handover_seconds / 2);
    let deadline = run.status.deadline.as_ref().and_then(Time::instant);
    let is_late = failure(run).is_none() && deadline.is_none_or(|deadline| now >= after(deadline, -half));

    let pod = match found {
        OwnPod::Found(pod) => pod,
        OwnPod::Missing => return is_late.then(|| "the canary's pod could not be created".to_owned()),
        OwnPod::Unreadable => return is_late.then(|| "the canary's pod could not be read".to_owned()),
    };
    let is_older_than = |seconds| pod.metadata.created.is_some_and(|created| now >= after(created, seconds));
    let waiting = pod.diagnosis.as_ref().and_then(|diagnosis| diagnosis.waiting.as_ref());
    if let Some(cause) = waiting
        && (is_late || is_older_than(START_SECONDS))
    {
        let remedy = match PodImage::for_preflight(&Preflight::Canary, settings) {
            Some(image) if Cause::is_about_image(&cause.reason) => format!("; {}", image.remedy(node)),
            _ => String::new(),
        };
        return Some(format!("the canary cannot start: {}{remedy}", cause.reason));
    }

    let has_timed_out = is_late || is_older_than(settings.canary.timeout_seconds);
    has_timed_out.then(|| format!("the canary already timed out before the cordon: {}", describe_pod(pod)))
}

/// `attempt` counts the failures. The pods of a trial that has passed keep their names, because they are the evidence.
fn store(run: &mut Run<'_>, reason: Reason, message: String, result: Option<CanaryResult>) {
    let failures = stored(run).map_or(0, |canary| canary.attempt);
    if failures == 0 || reason == Reason::Passed {
        run.note(&message);
    }

    let (attempt, now) = (failures.saturating_add(i64::from(reason != Reason::Passed)), Time::from(run.input.now));
    let (reason, deadline, ended_at) = (reason.into(), now.clone(), Some(now));
    run.status.canary =
        Some(CanaryStatus { attempt, deadline, ended_at, reason, message, result, ..CanaryStatus::default() });
}

/// Reports a failure like a gate that blocks, and deletes the pods of the trials that have ended.
fn wait<T>(run: &mut Run<'_>, node: &Node, failed: &CanaryStatus) -> Flow<T> {
    let current = format!("{}{}-", pod_prefix(run), failed.attempt);
    for pod in pods(run).into_iter().filter(|pod| !pod.name.starts_with(&current)) {
        run.delete_pod(PodRole::Preflight, pod);
    }

    let since = run.status.step_started_at.clone();
    let evidence = Evidence::new(Subject::node(&node.metadata.name), "canary", "failed", "passed");
    let problem = Problem::block(Reason::CanaryFailed, &failed.message, evidence)
        .since(since.as_ref().and_then(Time::instant))
        .needs(format!("a working pod network, or `--override {GATE}=WHY` if the reboot is the repair"));
    let outlook = problem.outlook.clone().with_resolution(SelfResolving::Perhaps, None);
    let finding = run.with_gate_input(Moment::Cordoned, |input| {
        let mut check = Check::new(GATE, input);
        check.push(problem.with_outlook(outlook));
        check.finish_early()
    });

    run.status.findings.insert(0, FindingStatus::from(&finding));
    run.status.set_wait(&failed.message);
    run.blocker = Some((&finding).into());
    run.requeue_in(FAST_POLL_SECONDS);

    // Only the phase's deadline ends this wait, because a halt extends that.
    let next = preconditions::wait_while_blocked(run, &failed.message);
    run.status.blocked_since = since;
    next
}
