//! The preflight check: before the cordon, a harmless copy of the action's pod runs on the target.
//!
//! Only a real pod shows that the namespace exists, RBAC and admission allow it, the image can be pulled and the path
//! or command exists. The finished pod is the evidence, so it stays until the run ends.

use super::grant::is_requested_by_kured;
use super::run::{ActionPod, FAST_POLL_SECONDS, Run};
use super::{Effect, Preflight, failure, sentinel};
use crate::api::{Action, Outcome, Phase};
use crate::facts::{Metadata, Node, PodPhase};

pub(super) fn pod_name(run: &Run<'_>) -> String {
    format!("maint-{}-preflight", run.name())
}

/// The pod that the action will need, if any.
fn needed(run: &Run<'_>) -> Option<Preflight> {
    match run.action() {
        Ok(Action::Pod) => Some(Preflight::ActionPod),
        Ok(Action::Kured) if !run.is_kured_request() && !is_requested_by_kured(run, None) => {
            sentinel::host_path(run).ok().map(Preflight::Sentinel)
        }
        _ => None,
    }
}

/// Whether the node may be cordoned. Otherwise the check is running, or the run backs out.
pub(super) fn has_passed(run: &mut Run<'_>, node: &Node) -> bool {
    // A node that is not Ready may be unable to start a pod. The operator has overridden that gate.
    let Some(of) = needed(run).filter(|_| node.is_ready()) else { return true };
    let name = pod_name(run);
    if failure::back_out_on_failure(run, &name, "the preflight check of the action failed before the cordon") {
        return false;
    }
    let pod = format!("preflight pod {}/{name}", of.namespace(run.input.settings));
    match run.own_pod(&name) {
        ActionPod::Found(pod) if pod.phase == PodPhase::Succeeded => return true,
        _ if run.is_past_deadline() => {
            run.back_out(Outcome::ActionNotStarted, Phase::Failed, format!("{pod} did not finish in time"));
            return false;
        }
        ActionPod::Missing => run.emit(Effect::CreatePreflightPod { name, node: node.metadata.name.clone(), of }),
        ActionPod::Found(_) | ActionPod::Unreadable => {}
    }
    run.status.message = format!("waiting for {pod}");
    run.requeue_in(FAST_POLL_SECONDS);
    false
}

/// Deletes the pod of a run that has ended. False if the pods could not be read.
pub(super) fn clean_up(run: &mut Run<'_>) -> bool {
    match run.own_pod(&pod_name(run)) {
        ActionPod::Unreadable => return run.action() == Ok(Action::External),
        ActionPod::Found(pod) if !pod.is_terminating() => {
            let Metadata { namespace, name, uid, .. } = pod.metadata.clone();
            run.emit(Effect::DeletePreflightPod { namespace, name, uid });
        }
        ActionPod::Found(_) | ActionPod::Missing => {}
    }
    true
}
