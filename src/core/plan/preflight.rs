//! The check before the cordon: a harmless twin of the action's pod runs on the target.
//!
//! Only a real pod shows that the namespace exists, RBAC and admission allow it, the image can be pulled and the path or
//! command is there. The finished pod is the evidence, so it stays until the run ends.

use super::grant::wishes_itself;
use super::run::{ActionPod, Run, SOON_SECONDS};
use super::{Act, Preflight, failure, sentinel};
use crate::api::{Action, Outcome, Phase, Trigger};
use crate::facts::{Metadata, Node};

pub(super) fn pod_name(run: &Run<'_>) -> String {
    format!("maint-{}-preflight", run.name())
}

/// The pod that the action will need, if any.
fn needed(run: &Run<'_>) -> Option<Preflight> {
    match run.action() {
        Ok(Action::Pod) => Some(Preflight::ActionPod),
        Ok(Action::Kured) if run.trigger() == Trigger::Manual && !wishes_itself(run, None) => {
            sentinel::host_path(run).ok().map(Preflight::Sentinel)
        }
        _ => None,
    }
}

/// Whether the node may be cordoned. Otherwise the check is running, or the run backs out.
pub(super) fn has_passed(run: &mut Run<'_>, node: &Node) -> bool {
    // A node that is not Ready may be unable to start a pod yet. The operator has waived that.
    let Some(of) = needed(run).filter(|_| Run::is_ready(node)) else { return true };
    let name = pod_name(run);
    if failure::backs_out(run, &name, "the preflight check of the action failed before the cordon") {
        return false;
    }
    let pod = format!("preflight pod {}/{name}", of.namespace(run.input.settings));
    match run.own_pod(&name) {
        ActionPod::There(pod) if pod.phase == "Succeeded" => return true,
        _ if run.is_late() => {
            run.back_out(Outcome::ActionNotStarted, Phase::Failed, format!("{pod} did not finish in time"));
            return false;
        }
        ActionPod::Missing => run.act(Act::CreatePreflightPod { name, node: node.metadata.name.clone(), of }),
        ActionPod::There(_) | ActionPod::Unreadable => {}
    }
    run.status.message = format!("waiting for {pod}");
    run.look_again_in(SOON_SECONDS);
    false
}

/// Deletes the pod of a run that has ended. False if the pods could not be read.
pub(super) fn clean_up(run: &mut Run<'_>) -> bool {
    match run.own_pod(&pod_name(run)) {
        ActionPod::Unreadable => return run.action() == Ok(Action::External),
        ActionPod::There(pod) if !pod.is_ending() => {
            let Metadata { namespace, name, uid, .. } = pod.metadata.clone();
            run.act(Act::DeletePreflightPod { namespace, name, uid });
        }
        ActionPod::There(_) | ActionPod::Missing => {}
    }
    true
}
