//! Determines why a pod of the run has failed, was rejected or cannot start.
//!
//! `status.actionFailure` keeps the exit code and the last 1,024 characters of the pod's output. The output of a
//! `maint run` command stays in your terminal.
//!
//! | Failure | What maint does |
//! |---|---|
//! | The command fails, its pod cannot start for 20 seconds, or you run `maint done NAME --failed` | holds the run as `ActionFailed` and notifies |
//! | A reboot command is killed or exits with 124, 129, 137, 141, 143 or 255 | keeps waiting and says so, because a reboot causes these too |
//! | kured exits while it reboots the node | notifies; kured gets one more attempt after its restart |
//!
//! ActionFailed says how to retry or give up.

use std::ops::ControlFlow::Continue;

use jiff::Timestamp;

use crate::api::v1alpha1::{ActionFailure, MaintenanceSpec};
use crate::api::{Action, Outcome, Phase, after, reboot_command};
use crate::facts::{Cause, Diagnosis, Pod, PodPhase};
use crate::run::effect::Preflight;
use crate::run::state::{OwnPod, Run};
use crate::run::transition::{Flow, back_out};
use crate::text::{quoted, tail};
use crate::{code, const_code};

/// Maximum characters of output in the status.
const OUTPUT_CHARS: usize = 1024;
/// How long a pod may fail to start. The kubelet retries a failed pull after 10 s.
pub const START_SECONDS: i64 = 20;
/// Rejections in a row that count as final. An API server that has just started rejects requests for a moment.
const MAX_REJECTIONS: u32 = 5;
/// The reason of a failure for which no pod exists.
const REJECTED: &str = "Rejected";

/// How a pod failed, or why it cannot start.
pub fn of_pod(pod: &Pod, now: Timestamp) -> Option<ActionFailure> {
    let Diagnosis { ended, waiting, exit, .. } = pod.diagnosis.as_deref().cloned().unwrap_or_default();
    let is_overdue = pod.metadata.created.is_some_and(|created| now >= after(created, START_SECONDS));
    let (exit_code, cause) = match (pod.phase.known()?, exit) {
        (PodPhase::Failed, Some(exit)) => {
            let reason = ended.map_or(exit.cause.reason, |cause| cause.reason);
            (Some(exit.code), Cause { reason, message: exit.cause.message })
        }
        (PodPhase::Failed, None) => (None, ended.or(waiting).unwrap_or_default()),
        (PodPhase::Pending, _) if is_overdue => (None, waiting?),
        _ => return None,
    };
    Some(of_cause(pod, exit_code, cause))
}

pub fn of_cause(pod: &Pod, exit_code: Option<i64>, cause: Cause) -> ActionFailure {
    ActionFailure {
        pod: pod.metadata.full_name(),
        exit_code,
        reason: cause.reason,
        output: tail(cause.message.trim(), OUTPUT_CHARS),
    }
}

/// The API server's message if it keeps refusing to create this pod or Job.
pub fn final_rejection<'a>(run: &Run<'a>, name: &str) -> Option<&'a str> {
    let rejection = run.input.rejection.filter(|rejection| rejection.pod == name && rejection.count >= MAX_REJECTIONS);
    rejection.map(|rejection| rejection.message.as_str())
}

/// Before commit: the failure of a pod that was rejected, cannot start or has failed.
pub fn before_commit(run: &Run<'_>, pod: OwnPod<'_>, name: &str) -> Option<ActionFailure> {
    match (pod, final_rejection(run, name)) {
        (OwnPod::Found(pod), _) => of_pod(pod, run.input.now),
        (OwnPod::Missing, Some(message)) => {
            let output = tail(message, OUTPUT_CHARS);
            Some(ActionFailure { reason: REJECTED.to_owned(), output, ..ActionFailure::default() })
        }
        _ => None,
    }
}

/// What to do if a pod of this kind was admitted, but failed on the node. `maint doctor` tries only the admission, so
/// it would find nothing.
pub fn remedy(of: &Preflight, failure: &ActionFailure, spec: &MaintenanceSpec) -> Option<String> {
    match of {
        _ if failure.reason == REJECTED => None,
        Preflight::Sentinel(_) => Some(format!(
            "to do without the sentinel, run {}, and for maint's triggers set [requests] action = \"pod\"",
            reboot_command(&quoted(&spec.node_name), &spec.scope, Some(Action::Pod)).code()
        )),
        Preflight::ActionPod if failure.exit_code.is_some() => {
            Some("if this node needs another reboot command, set [action.pod] command, such as [\"reboot\"]".to_owned())
        }
        Preflight::ActionPod | Preflight::Canary | Preflight::Host | Preflight::Pull { .. } => {
            let (namespace, _) = failure.pod.split_once('/')?;
            Some(format!("see {}", code!("kubectl -n {} get events", quoted(namespace))))
        }
    }
}

/// Before commit: backs out because of this failure. `remedy` is set if the cause is known.
pub fn back_out_for<T>(run: &mut Run<'_>, failure: ActionFailure, summary: &str, remedy: Option<&str>) -> Flow<T> {
    let why = format!("{summary}: {failure}; {}", remedy.unwrap_or(concat!("run ", const_code!("maint doctor"))));
    run.status.action_failure = Some(failure);
    back_out(Outcome::ActionNotStarted, Phase::Failed, why)
}

/// Before commit: backs out if this pod was rejected, cannot start or has failed.
pub fn back_out_on_failure(run: &mut Run<'_>, name: &str, summary: &str) -> Flow {
    match before_commit(run, run.own_pod(name), name) {
        Some(failure) => back_out_for(run, failure, summary, None),
        None => Continue(()),
    }
}
