//! Runs the canary once before the cordon, as a preflight pod.
//!
//! Only a canary that passes here can blame the reboot later. Any other one is skipped, because a cluster can be healthy
//! although it denies DNS to this pod, or cannot give it its image.

use super::verdict::{self, Verdict, describe_pod};
use super::{is_checked, skip};
use crate::api::{Time, after, names};
use crate::facts::{CanaryPod, Cause, Node};
use crate::run::actions::failure::START_SECONDS;
use crate::run::effect::{Effect, Preflight};
use crate::run::state::{FAST_POLL_SECONDS, OwnPod, Run};
use crate::run::steps::preflight::image::PodImage;

pub fn pod_name(run: &Run<'_>) -> String {
    format!("maint-{}-canary-preflight", run.name())
}

/// Whether the canary has passed, is skipped or is off. Otherwise its pod is running.
pub fn has_ended(run: &mut Run<'_>, node: &Node) -> bool {
    if !is_checked(run) {
        return true;
    }
    let name = pod_name(run);
    let found = run.unprivileged_pod(&name);
    let problem = match verdict::of(run, &name, found) {
        Some(Verdict::Passed(_)) => return true,
        Some(Verdict::Failed { summary, .. }) => {
            Some(format!("the canary already failed before the cordon: {summary}"))
        }
        Some(Verdict::Refused(why)) => Some(format!("the canary's pod was refused: {why}")),
        None => why_hopeless(run, node, found),
    };
    if let Some(problem) = problem {
        skip(run, &problem);
        return true;
    }

    run.status.message = format!("waiting for preflight pod {}/{name}", names::CANARY);
    if matches!(found, OwnPod::Missing) {
        run.emit(Effect::CreatePreflightPod { name, node: node.metadata.name.clone(), of: Preflight::Canary });
    }
    run.requeue_in(FAST_POLL_SECONDS);
    false
}

/// Why the run no longer waits for a pod that has no result.
fn why_hopeless(run: &Run<'_>, node: &Node, found: OwnPod<'_, CanaryPod>) -> Option<String> {
    let (now, settings) = (run.input.now, run.input.settings);
    // The other half of the phase's time is left for the cordon.
    let half = run.status.limits.as_ref().map_or(0, |limits| limits.handover_seconds / 2);
    let deadline = run.status.deadline.as_ref().and_then(Time::instant);
    let is_late = deadline.is_none_or(|deadline| now >= after(deadline, -half));

    let pod = match found {
        OwnPod::Found(pod) => pod,
        OwnPod::Missing => return is_late.then(|| "the canary's pod could not be created".to_owned()),
        OwnPod::Unreadable => return is_late.then(|| "the canary's pod could not be read".to_owned()),
    };
    let is_older_than = |seconds| pod.metadata.created.is_some_and(|created| now >= after(created, seconds));
    let waiting = pod.diagnosis.as_ref().and_then(|diagnosis| diagnosis.waiting.as_ref());
    if let Some(cause) = waiting.filter(|_| is_late || is_older_than(START_SECONDS)) {
        let image = PodImage::of(&Preflight::Canary, settings).filter(|_| Cause::is_about_image(&cause.reason));
        let remedy = image.map_or_default(|image| format!("; {}", image.remedy(node)));
        return Some(format!("the canary cannot start: {}{remedy}", cause.reason));
    }

    let has_timed_out = is_late || is_older_than(settings.canary.timeout_seconds);
    has_timed_out.then(|| format!("the canary already timed out before the cordon: {}", describe_pod(pod)))
}
