//! What the cluster lacks while the node's pods are away. All of it only warns.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use super::super::support::reading::required;
use super::super::{Draft, GateInput};
use super::room;
use crate::api::{Evidence, GateId, Reason, SourceId, Status, names};
use crate::config::Then;
use crate::drain::View;
use crate::facts::{Listed, Node, Pod};

/// Tells it all. False where room was in question and could not be counted.
pub(super) fn tell<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>, view: &View<'a>) -> bool {
    let here: Vec<&Pod> = view.entries.iter().map(|entry| entry.pod).collect();
    webhooks(draft, input, &here);
    identity_providers(draft, input, &here);
    jobs(draft, input, view);
    // What names this node itself is told by the drain's plan.
    let free =
        |pod: &&Pod| pod.place.pinned_to.is_empty() || pod.place.pinned_to.iter().any(|node| node != input.target);
    let mut moving: Vec<&Pod> = view.going().map(|entry| entry.pod).filter(free).collect();
    local_volumes(draft, input, &mut moving);
    room::count(draft, input, moving).is_some()
}

/// A whole list, or a warning that there is none: as under policy `warn`, not knowing weighs no more than knowing the
/// worst would.
pub(super) fn glance<'a, T>(
    draft: &mut Draft<'a>,
    input: &'a GateInput<'a>,
    source: SourceId,
    listed: &'a Listed<T>,
) -> Option<Vec<&'a T>> {
    let mut aside = Draft::new(GateId::Workloads, input);
    let items = required(&mut aside, source, listed);
    if !aside.stops() {
        return items;
    }
    let unknown = aside.finish("");
    draft.add(Status::Warn, unknown.reason, unknown.message, None, unknown.evidence);
    None
}

fn webhooks<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>, here: &[&Pod]) {
    let (facts, target) = (input.facts, input.target);
    if here.is_empty() {
        return;
    }
    let validating = glance(draft, input, SourceId::ValidatingWebhooks, &facts.validating_webhooks);
    let mutating = glance(draft, input, SourceId::MutatingWebhooks, &facts.mutating_webhooks);
    // One Service often serves many webhooks, and is told once.
    let mut services = BTreeMap::new();
    for webhook in validating.into_iter().chain(mutating).flatten().flat_map(|one| &one.closed) {
        if here.iter().any(|pod| pod.metadata.namespace == webhook.namespace) {
            services.entry((&webhook.namespace, &webhook.service)).or_insert(&webhook.name);
        }
    }
    if services.is_empty() {
        return;
    }
    let Some(slices) = glance(draft, input, SourceId::WebhookEndpoints, &facts.webhook_endpoints) else { return };
    for ((namespace, service), name) in services {
        let of_it = slices.iter().filter(|slice| {
            slice.metadata.namespace == *namespace
                && slice.metadata.labels.get(names::LABEL_SERVICE_NAME) == Some(service)
        });
        let ready = of_it.flat_map(|slice| &slice.endpoints).filter(|one| one.ready && !one.terminating);
        let nodes: BTreeSet<Option<&str>> = ready.map(|one| one.node_name.as_deref()).collect();
        if nodes == BTreeSet::from([Some(target)]) {
            let object = format!("Service {namespace}/{service}");
            let message =
                format!("webhook {name} fails closed, and all ready endpoints of its {object} are on {target}");
            let evidence = Evidence::new(object, format!("ready endpoints outside {target}"), "0", ">= 1");
            draft.warn(Reason::WebhookOnlyOnTarget, message, evidence);
        }
    }
}

fn identity_providers<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>, here: &[&Pod]) {
    let target = input.target;
    for labels in &input.settings.workloads.identity_providers {
        let serves =
            |pod: &&&Pod| pod.is_ready() && !pod.is_of("Job") && labels.selector().matches(&pod.metadata.labels);
        let by_namespace: BTreeMap<_, _> =
            here.iter().filter(serves).map(|pod| (&pod.metadata.namespace, pod)).collect();
        for (namespace, pod) in by_namespace {
            let Some(all) = glance(draft, input, SourceId::OtherPods, &input.facts.other_pods) else { return };
            let stays = |one: &&Pod| one.metadata.namespace == *namespace && one.node_name.as_deref() != Some(target);
            if !all.iter().filter(serves).any(stays) {
                let name = pod.metadata.full_name();
                let message =
                    format!("identity provider {name} has no Ready replica outside {target}: logins fail meanwhile");
                let evidence =
                    Evidence::new(format!("Pod {name}"), format!("Ready replicas outside {target}"), "0", ">= 1");
                draft.warn(Reason::IdentityProviderOnlyOnTarget, message, evidence);
            }
        }
    }
}

fn jobs(draft: &mut Draft<'_>, input: &GateInput<'_>, view: &View<'_>) {
    for pod in view.going().filter(|entry| entry.treatment.then == Then::Evict).map(|entry| entry.pod) {
        let Some(job) = pod.controller.as_ref().filter(|owner| owner.kind == "Job") else { continue };
        let selected =
            input.settings.workloads.jobs.iter().any(|labels| labels.selector().matches(&pod.metadata.labels));
        if selected && !pod.is_finished() && !pod.is_ending() {
            let message =
                format!("Job {}/{} runs on {} and would be cut short", pod.metadata.namespace, job.name, input.target);
            let evidence =
                Evidence::new(format!("Pod {}", pod.metadata.full_name()), "status.phase", &pod.phase, "Succeeded");
            draft.warn(Reason::JobRunningOnTarget, message, evidence);
        }
    }
}

/// Tells the pods whose volume no other node can mount, and takes them out of those that move.
fn local_volumes<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>, moving: &mut Vec<&Pod>) {
    let (facts, target) = (input.facts, input.target);
    if moving.iter().all(|pod| pod.place.claims.is_empty()) {
        return;
    }
    let Some(volumes) = glance(draft, input, SourceId::PersistentVolumes, &facts.persistent_volumes) else { return };
    let Some(nodes) = glance(draft, input, SourceId::Nodes, &facts.nodes) else { return };
    for volume in volumes.into_iter().filter(|volume| !volume.nodes.is_empty()) {
        let Some((namespace, claim)) = &volume.claim else { continue };
        let mounts = |node: &&Node| {
            node.metadata.name != target && volume.nodes.iter().any(|term| term.matches(&node.metadata.labels))
        };
        let tied = |pod: &mut &Pod| {
            pod.metadata.namespace == *namespace && pod.place.claims.contains(claim) && !nodes.iter().any(mounts)
        };
        for pod in moving.extract_if(.., tied) {
            let name = pod.metadata.full_name();
            let message = format!("{name} has the local volume {claim}: it comes back with the node");
            let evidence = Evidence::new(
                format!("PersistentVolume {}", volume.name),
                "spec.nodeAffinity",
                target,
                "another node, too",
            );
            draft.warn(Reason::PodPinnedToNode, message, evidence);
        }
    }
}
