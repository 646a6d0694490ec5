//! The preflight check: before the cordon, a harmless copy of each pod that the run will need runs on the target.
//!
//! Only a real pod shows that the namespace exists, RBAC and admission allow it, the image can be pulled and the path
//! or command exists. The finished pods are the evidence, so they stay until the run ends.

pub mod image;

use std::ops::ControlFlow::Continue;

use super::canary::trial;
use super::{host, pre_pull};
use crate::api::{Action, Outcome, Phase};
use crate::facts::{CanaryPod, Cause, Node, PodPhase, Source as _};
use crate::run::actions::failure;
use crate::run::actions::kured::{request, sentinel};
use crate::run::effect::{Effect, PodRole, Preflight};
use crate::run::state::{FAST_POLL_SECONDS, OwnPod, Run};
use crate::run::transition::{Flow, back_out, stay};
use image::PodImage;

fn action_pod_name(run: &Run<'_>) -> String {
    format!("maint-{}-preflight", run.name())
}

/// The pod that the action will need, if any.
fn of_action(run: &Run<'_>) -> Option<Preflight> {
    match run.action() {
        Ok(Action::Pod) => Some(Preflight::ActionPod),
        Ok(Action::Kured) if !run.is_kured_request() && !request::is_requested_by_kured(run, None) => {
            sentinel::host_path(run).ok().map(Preflight::Sentinel)
        }
        _ => None,
    }
}

/// Continues if the node may be cordoned. Otherwise a check is running, or the run backs out.
pub fn require_pass(run: &mut Run<'_>, node: &Node) -> Flow {
    let of_action = of_action(run);
    // A node that is not Ready may be unable to start a pod. The operator has overridden that gate.
    if !node.is_ready() {
        if of_action.is_some() || run.input.settings.canary.enabled {
            run.skip_check("preflight", "the run's pods were not tried before the cordon: the node was not Ready");
        }
        return Continue(());
    }
    let action_passes = match of_action {
        Some(of) => passes(run, node, of)?,
        None => true,
    };
    if trial::has_ended(run, node)? && action_passes { host::require_result(run) } else { stay() }
}

fn passes(run: &mut Run<'_>, node: &Node, of: Preflight) -> Flow<bool> {
    let settings = run.input.settings;
    let name = action_pod_name(run);
    let found = run.own_pod(&name);
    if let Some(failure) = failure::before_commit(run, found, &name) {
        let remedy = match PodImage::for_preflight(&of, settings) {
            Some(image) if Cause::is_about_image(&failure.reason) => Some(image.remedy(node)),
            _ => failure::remedy(&of, &failure, &run.input.maintenance.spec),
        };
        let summary = "the preflight check of the action failed before the cordon";
        return failure::back_out_for(run, failure, summary, remedy.as_deref());
    }
    let pod = format!("preflight pod {}/{name}", of.namespace(settings));
    match found {
        OwnPod::Found(pod) if pod.phase == PodPhase::Succeeded => return Continue(true),
        _ if run.is_past_deadline() => {
            return back_out(Outcome::ActionNotStarted, Phase::Failed, format!("{pod} did not finish in time"));
        }
        OwnPod::Missing => run.emit(Effect::CreatePreflightPod { name, node: node.metadata.name.clone(), of }),
        OwnPod::Found(_) | OwnPod::Unreadable => {}
    }
    run.status.message = format!("waiting for {pod}");
    run.requeue_in(FAST_POLL_SECONDS);
    Continue(false)
}

/// Deletes the pods of a run that has ended. False if the pods could not be read.
pub fn clean_up(run: &mut Run<'_>) -> bool {
    let of_action = match run.own_pod(&action_pod_name(run)) {
        OwnPod::Unreadable if run.action() != Ok(Action::External) || run.input.settings.action.pod.enabled => {
            return false;
        }
        OwnPod::Found(pod) => Some(&pod.metadata),
        OwnPod::Unreadable | OwnPod::Missing => None,
    };
    let is_listed = run.current(&run.input.facts.canary_pods, CanaryPod::SPEC.max_age_seconds).is_some();
    if run.input.settings.canary.enabled && !is_listed {
        return false;
    }

    for pod in of_action.into_iter().chain(trial::pods(run)) {
        run.delete_pod(PodRole::Preflight, pod);
    }
    host::delete_pods(run, None);
    pre_pull::delete_pods(run)
}
