//! Records an action that failed after commit, and decides whether the run can still expect a reboot.

use std::ops::ControlFlow::Continue;

use crate::api::v1alpha1::ActionFailure;
use crate::api::{Action, Moment, Outcome, Phase, Status, Time};
use crate::command;
use crate::config::Severity;
use crate::facts::Node;
use crate::facts::stop;
use crate::run::actions::{failure, pod};
use crate::run::state::{OwnPod, Run};
use crate::run::steps::host;
use crate::run::transition::{Flow, enter, hold};

/// How often an action pod is repeated after a busy host has refused it.
const MAX_BUSY_RETRIES: i64 = 2;
/// kured's exit code after a fatal error.
const KURED_FATAL: i64 = 1;

/// After commit: the failure that the action reports, if any.
fn reported(run: &Run<'_>) -> Option<ActionFailure> {
    match (run.action().ok()?, run.action_pod()) {
        (Action::Pod, OwnPod::Found(pod)) => failure::of_pod(pod, run.input.now),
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
            (is_new && exit.code == KURED_FATAL).then(|| failure::of_cause(pod, Some(exit.code), exit.cause))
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

/// Returning: saves a failure of the action, and holds the run if no reboot can be expected.
pub fn hold_on_failure(run: &mut Run<'_>, node: &Node) -> Flow {
    if run.status.reboots && run.has_new_boot(node) {
        return Continue(());
    }
    let is_new = run.status.action_failure.is_none();
    let Some(failure) = run.status.action_failure.clone().or_else(|| reported(run)) else { return Continue(()) };
    run.status.action_failure = Some(failure.clone());
    let why = format!("the action reported failure: {failure}");
    if run.uses_kured() {
        // kured still holds its lock. After its restart it releases the lock and gets one more grant.
        if is_new {
            report_kured(run, &failure);
        }
        return Continue(());
    }
    if !run.status.reboots || !may_be_caused_by_reboot(&failure) {
        retry_when_idle(run, node, &failure, is_new)?;
        run.warn(&why);
        return hold(Outcome::ActionFailed, Severity::Critical, why);
    }
    if run.new_cancel().is_some_and(|cancel| cancel.accept) {
        return hold(Outcome::ActionFailed, Severity::Warning, why);
    }
    if is_new {
        run.status.message = format!(
            "the action ended with {failure}, which a reboot also causes: waiting for a new boot ID; to abort: {}",
            command!("maint cancel {} --accept", run.name())
        );
        run.note(run.status.message.clone());
    }
    Continue(())
}

/// Returning: examines the host after its reboot command has failed. If it is busy, goes back to Acting, which waits for
/// the process or rolls back. Continues if the failure has another cause.
fn retry_when_idle(run: &mut Run<'_>, node: &Node, failure: &ActionFailure, is_new: bool) -> Flow {
    let has_tries = run.status.host.as_ref().is_some_and(|host| host.retries < MAX_BUSY_RETRIES);
    let has_ended = run.action() == Ok(Action::Pod) && run.status.reboots && failure.exit_code.is_some();
    let is_stopped = stop::ending(run.input.maintenance, None).is_some()
        || node.hold(run.input.now).is_set()
        || run.is_deleted()
        || !run.halt().is_free();
    if !host::is_enabled(&run.status) || !has_tries || !has_ended || is_stopped || run.is_past_deadline() {
        return Continue(());
    }
    if is_new {
        host::forget_result(&mut run.status);
    }
    host::require_result(run)?;
    let Some(busy) = host::blocker(run, Moment::Handover).filter(|finding| finding.status == Status::Block) else {
        return Continue(());
    };
    pod::void_commit(run)?;
    run.status.host.iter_mut().for_each(|host| host.retries += 1);
    enter(Phase::Acting, format!("the reboot command failed with {failure}, and {}: waiting to retry", busy.message))
}

fn report_kured(run: &mut Run<'_>, failure: &ActionFailure) {
    let (namespace, pod) = failure.pod.split_once('/').unwrap_or_default();
    let (node, logs) = (run.node_name(), command!("kubectl -n {namespace} logs --previous {pod}"));
    let what = format!("kured failed with {failure} instead of rebooting {node}");
    run.status.message = format!("{what}; see: {logs}");
    run.warn(run.status.message.clone());
    run.notify(run.messages().kured_failed(what, logs));
}
