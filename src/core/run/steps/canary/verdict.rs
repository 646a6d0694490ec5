//! What a canary's pod has shown, before the cordon or after the return.

use crate::api::v1alpha1::CanaryResult;
use crate::facts::CanaryPod;
use crate::run::actions::failure;
use crate::run::state::{OwnPod, Run};
use crate::text::shorten;

/// The most characters of a cause.
const MAX_CHARS: usize = 400;

/// How a canary has ended.
pub(super) enum Verdict {
    Passed(CanaryResult),
    /// It ran, and DNS did not work or it left no result.
    Failed {
        summary: String,
        result: Option<CanaryResult>,
    },
    /// The API server or the kubelet did not admit the pod, which says nothing about the node's network.
    Refused(String),
}

/// `None` while the pod of this name may still get a result.
pub(super) fn of(run: &Run<'_>, name: &str, pod: OwnPod<'_, CanaryPod>) -> Option<Verdict> {
    let pod = match pod {
        OwnPod::Found(pod) => pod,
        OwnPod::Missing => return failure::final_rejection(run, name).map(|why| Verdict::Refused(one_line(why))),
        OwnPod::Unreadable => return None,
    };
    if let Some(cause) = pod.refusal() {
        return Some(Verdict::Refused(one_line(&cause.to_string())));
    }

    // The phase follows only when the kubelet has removed the pod's sandbox, and never beside an injected sidecar.
    if pod.exit_code.is_none() && !pod.phase.is_finished() {
        return None;
    }
    let max_lost = run.input.settings.canary.max_lost;
    Some(match serde_json::from_str::<CanaryResult>(&pod.output) {
        Ok(result) if pod.exit_code == Some(0) && result.passes(max_lost) => Verdict::Passed(result),
        Ok(result) => Verdict::Failed { summary: one_line(&result.to_string()), result: Some(result) },
        Err(_) => Verdict::Failed { summary: format!("no result, {}", describe_pod(pod)), result: None },
    })
}

pub(super) fn describe_pod(pod: &CanaryPod) -> String {
    let why = if pod.reasons.is_empty() { String::new() } else { format!(" ({})", pod.reasons.join(": ").trim()) };
    one_line(&format!("its pod is {}{why}", pod.phase))
}

/// Shortens what a pod, the kubelet or the API server has written.
pub(super) fn one_line(text: &str) -> String {
    shorten(&text.split_whitespace().collect::<Vec<_>>().join(" "), MAX_CHARS)
}
