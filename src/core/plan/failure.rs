//! Handles a failed action: records the failure in the status and lets an operator abort or retry.

use super::run::{ActionPod, FAST_POLL_SECONDS, Run};
use super::{Effect, host, kured_commit};
use crate::api::v1alpha1::{ActionFailure, Maintenance};
use crate::api::{Action, Author, MessageKind, Moment, Outcome, Phase, Status, Time, after};
use crate::config::{Settings, Severity};
use crate::facts::{Cause, Diagnosis, Node, Pod, PodPhase, Restriction};
use crate::gates;
use crate::mutant;
use crate::notification::Notification;
use crate::stop::{self, Stop};
use crate::text::{duration, tail};

/// Maximum characters of output in the status.
const OUTPUT_CHARS: usize = 1024;
/// How long a pod may fail to start. The kubelet retries a failed pull after 10 s.
const START_SECONDS: i64 = 20;
/// Rejections in a row that count as final. An API server that has just started rejects requests for a moment.
const MAX_REJECTIONS: u32 = 5;
/// How often an action pod is repeated after a busy host has refused it.
const MAX_BUSY_RETRIES: i64 = 2;
/// kured's exit code after a fatal error.
const KURED_FATAL: i64 = 1;

/// The API server's refusal to create a pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    /// Name of the pod.
    pub pod: String,
    /// The latest error.
    pub message: String,
    /// The number of consecutive rejections.
    pub count: u32,
}

/// How a pod failed, or why it cannot start.
fn of_pod(run: &Run<'_>, pod: &Pod) -> Option<ActionFailure> {
    let Diagnosis { ended, waiting, exit, .. } = pod.diagnosis.as_deref().cloned().unwrap_or_default();
    let is_overdue = pod.metadata.created.is_some_and(|created| run.input.now >= after(created, START_SECONDS));
    let (exit_code, cause) = match (pod.phase.known()?, exit) {
        (PodPhase::Failed, Some(exit)) => {
            let reason = ended.map_or(exit.cause.reason, |cause| cause.reason);
            (Some(exit.code), Cause { reason, message: exit.cause.message })
        }
        (PodPhase::Failed, None) => (None, ended.or(waiting).unwrap_or_default()),
        (PodPhase::Pending, _) if is_overdue => (None, waiting?),
        _ => return None,
    };
    Some(failure(pod, exit_code, cause))
}

fn failure(pod: &Pod, exit_code: Option<i64>, cause: Cause) -> ActionFailure {
    ActionFailure {
        pod: pod.metadata.full_name(),
        exit_code,
        reason: cause.reason,
        output: tail(cause.message.trim(), OUTPUT_CHARS),
    }
}

/// The API server's message if it keeps refusing to create this pod or Job.
pub(super) fn final_rejection<'a>(run: &Run<'a>, name: &str) -> Option<&'a str> {
    let rejection = run.input.rejection.filter(|rejection| rejection.pod == name && rejection.count >= MAX_REJECTIONS);
    rejection.map(|rejection| rejection.message.as_str())
}

/// Before commit: the failure of a pod that was rejected, cannot start or has failed.
pub(super) fn before_commit(run: &Run<'_>, pod: ActionPod<'_>, name: &str) -> Option<ActionFailure> {
    match (pod, final_rejection(run, name)) {
        (ActionPod::Found(pod), _) => of_pod(run, pod),
        (ActionPod::Missing, Some(message)) => {
            let output = tail(message, OUTPUT_CHARS);
            Some(ActionFailure { reason: "Rejected".to_owned(), output, ..ActionFailure::default() })
        }
        _ => None,
    }
}

/// Before commit: backs out because of this failure. `remedy` is set if the cause is known.
pub(super) fn back_out(run: &mut Run<'_>, failure: ActionFailure, summary: &str, remedy: Option<&str>) {
    let why = format!("{summary}: {failure}; {}", remedy.unwrap_or("run `maint doctor`"));
    run.back_out(Outcome::ActionNotStarted, Phase::Failed, why);
    run.status.action_failure = Some(failure);
}

/// Before commit: backs out if this pod was rejected, cannot start or has failed.
pub(super) fn back_out_on_failure(run: &mut Run<'_>, name: &str, summary: &str) -> bool {
    let Some(failure) = before_commit(run, run.own_pod(name), name) else { return false };
    back_out(run, failure, summary, None);
    true
}

/// After commit: the failure that the action reports, if any.
fn reported(run: &Run<'_>) -> Option<ActionFailure> {
    match (run.action().ok()?, run.action_pod()) {
        (Action::Pod, ActionPod::Found(pod)) => of_pod(run, pod),
        (Action::Pod, _) => None,
        (Action::External, _) => {
            let spec = &run.input.maintenance.spec;
            let done = spec.action_done.as_ref().filter(|done| done.failed)?;
            let reason = if spec.command_waits { "" } else { "ReportedByOperator" }.to_owned();
            Some(ActionFailure { exit_code: done.exit_code, reason, ..ActionFailure::default() })
        }
        // kured exits when its reboot command fails.
        (Action::Kured, _) => run.kured_pods()?.into_iter().find_map(|pod| {
            let exit = pod.diagnosis.as_ref()?.exit.clone()?;
            let is_new = exit.at? >= run.status.offered_at.as_ref().and_then(Time::instant)?;
            (is_new && exit.code == KURED_FATAL).then(|| failure(pod, Some(exit.code), exit.cause))
        }),
    }
}

/// Whether a reboot in progress can also end a command this way.
fn may_be_caused_by_reboot(failure: &ActionFailure) -> bool {
    match (failure.reason.as_str(), failure.exit_code) {
        ("OOMKilled", _) => false,
        // `timeout` gave up on a connection; SIGHUP, SIGKILL, SIGPIPE or SIGTERM; ssh lost its connection.
        (_, Some(code)) => matches!(code, 124 | 129 | 137 | 141 | 143 | 255),
        // The last two are the kubelet's reasons during a graceful node shutdown.
        (reason, None) => matches!(reason, "" | "Terminated" | "NodeShutdown"),
    }
}

/// Returning: saves a failure of the action, and holds the run if no reboot can be expected. True if it is held.
pub(super) fn hold_on_failure(run: &mut Run<'_>, node: &Node) -> bool {
    if run.status.reboots && run.has_new_boot(node) {
        return false;
    }
    let is_new = run.status.action_failure.is_none();
    let Some(failure) = run.status.action_failure.clone().or_else(|| reported(run)) else { return false };
    run.status.action_failure = Some(failure.clone());
    let why = format!("the action reported failure: {failure}");
    if run.uses_kured() {
        // kured still holds its lock. After its restart it releases the lock and gets one more grant.
        if is_new {
            report_kured(run, &failure);
        }
        return false;
    }
    if !run.status.reboots || !may_be_caused_by_reboot(&failure) {
        if retries_when_idle(run, node, &failure, is_new) {
            return true;
        }
        run.warn(&why);
        run.hold(Outcome::ActionFailed.as_str(), Severity::Critical, why);
        return true;
    }
    if run.new_cancel().is_some_and(|cancel| cancel.accept) {
        run.hold(Outcome::ActionFailed.as_str(), Severity::Warning, why);
        return true;
    }
    if is_new {
        run.status.message = format!(
            "the action ended with {failure}, which a reboot also causes: waiting for a new boot ID; to abort: maint cancel {} --accept",
            run.name()
        );
        run.note(run.status.message.clone());
    }
    false
}

/// Returning: examines the host after its reboot command has failed. If it is busy, goes back to Acting, which waits for
/// the process or rolls back. False if the failure has another cause.
fn retries_when_idle(run: &mut Run<'_>, node: &Node, failure: &ActionFailure, is_new: bool) -> bool {
    let has_tries = run.status.host.as_ref().is_some_and(|host| host.retries < MAX_BUSY_RETRIES);
    let has_ended = run.action() == Ok(Action::Pod) && run.status.reboots && failure.exit_code.is_some();
    let is_stopped = stop::ending(run.input.maintenance, None).is_some()
        || node.hold(run.input.now).is_set()
        || run.is_deleted()
        || !run.halt().is_free();
    if !host::is_enabled(&run.status) || !has_tries || !has_ended || is_stopped || run.is_past_deadline() {
        return false;
    }
    if is_new {
        host::forget_result(&mut run.status);
    }
    if !host::has_result(run) {
        return true;
    }
    let Some(busy) = host::blocker(run, Moment::Handover).filter(|finding| finding.status == Status::Block) else {
        return false;
    };
    if start_over(run, format!("the reboot command failed with {failure}, and {}: waiting to retry", busy.message)) {
        run.status.host.iter_mut().for_each(|host| host.retries += 1);
    }
    true
}

fn report_kured(run: &mut Run<'_>, failure: &ActionFailure) {
    let (namespace, pod) = failure.pod.split_once('/').unwrap_or_default();
    let (node, logs) = (run.node_name(), format!("kubectl -n {namespace} logs --previous {pod}"));
    let what = format!("kured failed with {failure} instead of rebooting {node}");
    run.status.message = format!("{what}; see: {logs}");
    run.warn(run.status.message.clone());
    let headline = format!("{node} did not reboot: kured failed");
    let next = "maint lets kured try at most twice, and then rolls the run back";
    run.notify(
        Notification::new(MessageKind::Incident, Severity::Warning, headline).line(what).line(next).command(logs),
    );
}

/// Returning: passes a `cancel --accept` of an external action on to Held, which ends the run. True if it did.
pub(super) fn abort_external(run: &mut Run<'_>) -> bool {
    let cancel = run.new_cancel().filter(|cancel| cancel.accept && run.action() == Ok(Action::External));
    let Some(cancel) = cancel else { return false };
    let outcome = if run.status.reboots { Outcome::NodeDidNotReboot } else { Outcome::ActionFailed };
    let why = format!("{} stopped the wait for the action", cancel.author());
    if run.halt().is_free() {
        // The next step ends the run and notifies, so nobody needs to act.
        outcome.as_str().clone_into(&mut run.status.outcome);
        run.enter(Phase::Held, why);
    } else {
        run.hold(outcome.as_str(), Severity::Warning, format!("{why}; the run ends after `maint unhalt`"));
    }
    true
}

/// Whether `maint cancel --accept` ends a run that still waits for its action: an external one, or a pod that failed.
pub fn can_abort(maintenance: &Maintenance) -> bool {
    let has_failed = maintenance.status.as_ref().is_some_and(|status| status.action_failure.is_some());
    let action = &maintenance.spec.action;
    maintenance.phase() == Phase::Returning && (*action == Action::External || (has_failed && *action != Action::Kured))
}

/// Whether `maint resume` runs the action again. Only a reboot is repeated: the boot ID shows that it had no effect.
pub fn can_retry(maintenance: &Maintenance) -> bool {
    matches!(maintenance.spec.action.get(), Ok(Action::Pod | Action::Kured))
        && maintenance.status.as_ref().is_some_and(|status| {
            let has_failed = status.action_failure.is_some() && status.outcome == Outcome::ActionFailed.as_str();
            status.reboots && (has_failed || status.outcome == Outcome::NodeDidNotReboot.as_str())
        })
}

/// Whether the next step may retry the action while runs may overlap. Like a start, it then needs the start lock and new
/// reads.
pub fn is_retry_due(maintenance: &Maintenance, settings: &Settings) -> bool {
    settings.is_parallel() && is_retry_requested(maintenance)
}

/// Whether a Held run has a resume that may still retry its action.
pub fn is_retry_requested(maintenance: &Maintenance) -> bool {
    let heard = maintenance.status.as_ref().and_then(|status| status.heard_resume.as_ref());
    let is_resumed = maintenance.spec.resume.as_ref().is_some_and(|resume| !resume.accept && !resume.is_handled(heard));
    maintenance.phase() == Phase::Held && is_resumed && can_retry(maintenance)
}

/// Whether a resume without `--accept` retries the action: it can be retried, and the node shows no sign of it.
pub(super) fn resume_retries(maintenance: &Maintenance, node: &Node) -> bool {
    let before = maintenance.status.as_ref().and_then(|status| status.node.as_ref());
    let is_same_boot = !node.boot_id.is_empty() && before.is_some_and(|before| before.boot_id_before == node.boot_id);
    can_retry(maintenance) && node.is_ready() && is_same_boot
}

/// Whether the node's hold makes the leader drop a resume. A skip prevents only a retry.
pub fn hold_prevents_resume(maintenance: &Maintenance, node: &Node, accept: bool, now: jiff::Timestamp) -> bool {
    match node.hold(now) {
        Restriction::Active(hold) if Stop::of(&hold).rolls_back() => !accept && resume_retries(maintenance, node),
        hold => hold.is_set(),
    }
}

/// Held: whether the run stays Held, because it may not overlap with an active run. It drops the resume after the time
/// that the phases of one run may take together.
fn waits_for_other_runs(run: &mut Run<'_>, by: &Author) -> bool {
    mutant!(RetriesBesideOthers => return false);
    if !run.input.settings.is_parallel() {
        return false;
    }
    let settings = run.settings();
    let timeouts = [
        settings.drain_timeout_seconds,
        settings.handover_timeout_seconds,
        settings.return_timeout_seconds,
        settings.verify_timeout_seconds,
        settings.settle_timeout_seconds,
    ];
    let limit = timeouts.into_iter().fold(0, i64::saturating_add);
    let since = run.status.blocked_since.as_ref().and_then(Time::instant);
    if since.is_some_and(|since| run.input.now >= after(since, limit)) {
        run.acknowledge_resume();
        run.enter(
            Phase::Held,
            format!("{by} resumed the run, but the retry could not start within {}", duration(limit)),
        );
        return true;
    }
    let members = run.status.node.as_ref().map(|node| node.members.clone()).unwrap_or_default();
    let Some(why) = run.with_gate_input(Moment::Start, |input| gates::retry_obstacle(input, &members)) else {
        return false;
    };
    run.status.set_wait(&format!("the action cannot be retried yet: {why}"));
    if since.is_none() {
        run.status.blocked_since = Some(Time::from(run.input.now));
        run.note(format!("{by} resumed the run, but the retry must wait: {why}"));
    }
    true
}

/// Held: deletes an action pod that has not started, and one that still runs when a user accepts the node. Either could
/// reboot the node after a stop or after the uncordon. True until that is certain.
pub(super) fn delete_unfinished_pod(run: &mut Run<'_>, node: &Node) -> bool {
    let is_accepted = run.new_cancel().into_iter().chain(run.new_resume()).any(|command| command.accept);
    let may_act = |pod: &Pod| pod.phase == PodPhase::Pending || (is_accepted && !pod.is_finished());
    match run.action_pod() {
        // The pod acts only on the boot that it was created for.
        _ if run.has_new_boot(node) => return false,
        ActionPod::Found(pod) if may_act(pod) && !pod.is_terminating() => delete(run, pod),
        ActionPod::Unreadable => {}
        _ => return false,
    }
    run.requeue_in(FAST_POLL_SECONDS);
    true
}

/// Held: deletes the action pod and goes back to Acting, where all gates are evaluated again.
pub(super) fn retry(run: &mut Run<'_>, by: &Author) {
    if waits_for_other_runs(run, by) {
        return;
    }
    // An earlier resume may have recorded a return without a reboot.
    run.status.returned_at = None;
    run.status.node.iter_mut().for_each(|node| node.boot_id_after.clear());
    if run.uses_kured() {
        run.acknowledge_resume();
        return kured_commit::allow_another_grant(run, by);
    }
    if start_over(run, format!("{by} resumed the run: retrying the action")) {
        run.acknowledge_resume();
    }
}

/// Deletes the action pod. Once it is gone, voids the commit, enters Acting and returns true.
fn start_over(run: &mut Run<'_>, why: String) -> bool {
    run.requeue_in(FAST_POLL_SECONDS);
    match run.action_pod() {
        ActionPod::Found(pod) if !pod.is_terminating() => delete(run, pod),
        ActionPod::Found(_) | ActionPod::Unreadable => {}
        ActionPod::Missing => {
            let status = &mut run.status;
            (status.committed_at, status.offered_at, status.intent, status.action_failure) = (None, None, None, None);
            status.outcome.clear();
            run.enter(Phase::Acting, why);
            return true;
        }
    }
    false
}

fn delete(run: &mut Run<'_>, pod: &Pod) {
    run.emit(Effect::DeleteActionPod { name: pod.metadata.name.clone(), uid: pod.metadata.uid.clone() });
}
