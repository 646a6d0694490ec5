//! Judges the pulls that a request has made before its cordon. Only the request has their results.

use super::GATE;
use crate::api::v1alpha1::PullStatus;
use crate::api::{Evidence, Finding, GateId, Reason, Strategy};
use crate::drain::{NeededPull, needed_pulls};
use crate::gates::support::drain::classify_pods;
use crate::gates::{Draft, GateInput};

/// The pulls that the run needs now. `None` if the pods of its node are unknown.
pub(crate) fn needed<'a>(input: &'a GateInput<'a>) -> Option<Vec<NeededPull<'a>>> {
    let view = classify_pods(&mut Draft::new(GateId::Workloads, input), input)?;
    Some(needed_pulls(&view, input.strategy == Strategy::Drain, input.scope.reboots))
}

/// Blocks for each pod with a needed pull that has failed, and names the first such pull.
pub(crate) fn check<'a>(input: &'a GateInput<'a>, needed: &[NeededPull<'_>], stored: &[PullStatus]) -> Finding {
    let mut draft = Draft::new(GateId::Workloads, input);
    let mut reported = Vec::new();
    for pull in needed {
        let Some(failed) = stored.iter().find(|stored| pull.is(stored) && stored.has_failed()) else { continue };
        for pod in pull.pods.iter().map(|pod| pod.metadata.full_name()) {
            if reported.contains(&pod) {
                continue;
            }

            // A pinned pod with policy `Always` needs the registry as well.
            let other = if pull.is_always { "give it the policy IfNotPresent and pin it" } else { "pin the pod" };
            let message = format!(
                "image {} of pod {pod} was not pulled onto {}; fix the cause, {other} to {}, or exempt it. The cause: {}",
                pull.image, pull.node, input.target, failed.error
            );
            let evidence =
                Evidence::new(format!("Pod {pod}"), format!("pull of {}", pull.image), "failed", "succeeded");
            draft.block(Reason::ImagePullFailed, message, evidence);
            reported.push(pod);
        }
    }
    GATE.apply_policy(input.settings, draft.finish("no pull has failed"))
}

/// The failed pull for which this request waits, as the leader has recorded it.
pub(crate) fn recorded(input: &GateInput<'_>, request: &str) -> Option<Finding> {
    let message = input.facts.maintenances.valid().find(|run| run.metadata.name == request)?.pull_failure.clone()?;
    let reason = Reason::ImagePullFailed;
    let evidence = Evidence::new(format!("Maintenance {request}"), "status.findings", reason.as_str(), "none");

    let mut draft = Draft::new(GateId::Workloads, input);
    draft.block(reason, message, evidence);
    Some(draft.finish(""))
}

/// Replaces the gate's finding with the [`recorded`] one, unless it blocks already.
pub(crate) fn add_recorded(input: &GateInput<'_>, request: &str, findings: &mut [Finding]) {
    let own = findings.iter_mut().find(|finding| finding.gate == GateId::Workloads && !finding.blocks());
    if let Some((own, failed)) = own.zip(recorded(input, request)) {
        *own = failed;
    }
}
