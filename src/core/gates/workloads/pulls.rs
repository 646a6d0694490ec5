//! Judges the pulls that a request has made before its cordon. Only the request has their results.

use super::GATE;
use crate::api::v1alpha1::PullStatus;
use crate::api::{Evidence, Finding, GateId, Moment, Phase, Reason, Strategy, Subject};
use crate::drain::{NeededPull, images_without_space, needed_pulls};
use crate::facts::{Facts, Node};
use crate::gates::support::drain::classify_pods;
use crate::gates::{BatchEvaluation, Check, GateInput};

/// The pulls that the run needs now. `None` if the pods of its node are unknown.
pub(crate) fn needed<'a>(input: &'a GateInput<'a>) -> Option<Vec<NeededPull<'a>>> {
    let view = classify_pods(&mut Check::new(GateId::Workloads, input), input)?;
    Some(needed_pulls(&view, input.strategy == Strategy::Drain, input.scope.reboots))
}

/// The images that the run needs, and that no node has the disk space to pull.
pub(crate) fn without_space(input: &GateInput<'_>) -> Vec<String> {
    let Some(view) = classify_pods(&mut Check::new(GateId::Workloads, input), input) else { return Vec::new() };
    let images = images_without_space(&view, input.strategy == Strategy::Drain, input.scope.reboots);
    images.into_iter().map(str::to_owned).collect()
}

/// Blocks for each pod with a needed pull that has failed, and names the first such pull.
pub(crate) fn check<'a>(input: &'a GateInput<'a>, needed: &[NeededPull<'_>], stored: &[PullStatus]) -> Finding {
    let mut check = Check::new(GateId::Workloads, input);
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
                Evidence::new(Subject::new("Pod", &pod), format!("pull of {}", pull.image), "failed", "succeeded");
            check.block(Reason::ImagePullFailed, message, evidence);
            reported.push(pod);
        }
    }
    GATE.apply_policy(input.settings, check.finish("no pull has failed"))
}

/// The failed pulls for which this request waits. Its stored findings lack them while another gate blocks.
pub(crate) fn recorded(input: &GateInput<'_>, request: &str) -> Option<Finding> {
    let failed = &input.facts.maintenances.valid().find(|run| run.metadata.name == request)?.failed_pulls;
    if failed.is_empty() || !input.settings.pre_pulls() {
        return None;
    }

    let view = classify_pods(&mut Check::new(GateId::Workloads, input), input)?;
    let mut needed = needed_pulls(&view, input.strategy == Strategy::Drain, input.scope.reboots);

    // A node that is being maintained gets no pods now, but will again before this request starts.
    for stored in failed {
        if !input.facts.nodes.named(&stored.node).is_some_and(Node::is_unavailable) {
            continue;
        }
        let pods = view.to_evict().map(|entry| entry.pod);
        let pods = pods.filter(|pod| pod.node_content.pulled_images.iter().any(|(image, _)| *image == stored.image));
        needed.push(NeededPull {
            image: &stored.image,
            node: &stored.node,
            is_always: stored.always,
            pods: pods.collect(),
        });
    }
    let finding = check(input, &needed, failed);
    if finding.blocks() { Some(finding) } else { None }
}

/// Replaces the gate's finding with the [`recorded`] one, unless it blocks already.
pub(crate) fn add_recorded(input: &GateInput<'_>, request: &str, findings: &mut [Finding]) {
    let own = findings.iter_mut().find(|finding| finding.gate == GateId::Workloads && !finding.blocks());
    if let Some(failed) = recorded(input, request)
        && let Some(own) = own
    {
        *own = failed;
    }
}

impl BatchEvaluation<'_> {
    /// Adds the failed pull for which a request of the target waits. Only the leader pulls images.
    pub fn add_failed_pull(&self, facts: &Facts, target: &str, findings: &mut [Finding]) {
        let mut requests = facts.maintenances.valid().filter(|run| !run.failed_pulls.is_empty());
        let request = requests.find(|run| run.node_name == target && run.phase == Phase::Pending);
        if self.moment == Moment::Start
            && let Some(request) = request
        {
            add_recorded(&self.input(facts, target), &request.metadata.name, findings);
        }
    }
}
