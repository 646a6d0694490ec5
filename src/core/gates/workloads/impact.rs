//! Warnings about what is unavailable while the node's pods are evicted.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use super::capacity;
use super::obstacles::pods_elsewhere;
use crate::api::meta::selector::LabelSelector;
use crate::api::{Evidence, GateId, Reason, SourceId, Subject};
use crate::config::Then;
use crate::drain::{Destination, DrainView, LostWebhook, ReturnCause, lost_webhooks, webhooks_near};
use crate::facts::working::readiness_changed;
use crate::facts::{Listed, Node, PersistentVolume, Pod};
use crate::gates::support::reading::required;
use crate::gates::{Check, GateInput, Problem};

/// A pod that has waited this long for its containers is stalled, in seconds.
const STALLED_SECONDS: i64 = 600;

/// Adds all impact warnings. Returns false if a capacity check was needed but not possible.
pub(super) fn report<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, view: &DrainView<'a>) -> bool {
    let target_pods: Vec<&Pod> = view.entries.iter().map(|entry| entry.pod).collect();
    webhooks(check, input, view);
    identity_providers(check, input, &target_pods);
    jobs(check, input, view);
    // The drain plan already reports pods that are pinned to this node.
    let mut moving: Vec<&Pod> = view
        .to_evict()
        .filter(|entry| entry.returns != Some(ReturnCause::NodeName))
        .map(|entry| entry.pod)
        .filter(|pod| !pod.placement.names_only(input.target))
        .collect();
    stalled_shares(check, input, &moving);
    local_volumes(check, input, &mut moving);
    // A pod that waits for this node needs no capacity on another. The plan has a note about it.
    for entry in view.to_evict().filter(|entry| view.destination(entry) == Destination::SameNode) {
        moving.retain(|pod| !std::ptr::eq(*pod, entry.pod));
    }
    capacity::check(check, input, view, moving).is_some()
}

/// Reads a complete list, or adds a warning. As with policy `warn`, an unknown is no more severe than the worst known
/// result.
pub(super) fn read_or_warn<'a, T>(
    check: &mut Check<'a>,
    input: &'a GateInput<'a>,
    source: SourceId,
    listed: &'a Listed<T>,
) -> Option<Vec<&'a T>> {
    let mut scratch = Check::new(GateId::Workloads, input);
    let items = required(&mut scratch, source, listed);
    if !scratch.is_blocking() {
        return items;
    }
    let unknown = scratch.finish_early();
    check.push(Problem::warn(unknown.reason, unknown.message, unknown.evidence));
    None
}

/// Warns about a webhook that the run itself may need while its backends are down. The plan notes the others.
fn webhooks<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, view: &DrainView<'a>) {
    let (facts, target) = (input.facts, input.target);
    if view.entries.is_empty() {
        return;
    }
    read_or_warn(check, input, SourceId::ValidatingWebhooks, &facts.validating_webhooks);
    read_or_warn(check, input, SourceId::MutatingWebhooks, &facts.mutating_webhooks);
    if !webhooks_near(view).iter().any(|webhook| webhook.affects_drain())
        || read_or_warn(check, input, SourceId::WebhookEndpoints, &facts.webhook_endpoints).is_none()
    {
        return;
    }
    // A Service often backs many webhooks. Report it once.
    let mut reported = BTreeSet::new();
    for LostWebhook { webhook, intercepted } in lost_webhooks(view) {
        let effect = match intercepted {
            Some(pod) => format!("pod {} cannot be replaced", pod.metadata.full_name()),
            None if webhook.on_cordon => "it rejects changes to Nodes".to_owned(),
            None => continue,
        };
        let object = Subject::new("Service", &format!("{}/{}", webhook.namespace, webhook.service));
        if reported.insert(object.clone()) {
            let message = format!(
                "webhook {} fails closed, and all ready endpoints of its {object} are on {target}: until one runs \
                 again, {effect}",
                webhook.name
            );
            let evidence = Evidence::new(object, format!("ready endpoints outside {target}"), "0", ">= 1");
            check.warn(Reason::WebhookOnlyOnTarget, message, evidence);
        }
    }
}

fn identity_providers<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, target_pods: &[&Pod]) {
    let target = input.target;
    for labels in &input.settings.workloads.identity_providers {
        let selector = labels.selector();
        let by_namespace: BTreeMap<_, _> = target_pods
            .iter()
            .filter(|pod| is_serving(pod, selector))
            .map(|pod| (&pod.metadata.namespace, pod))
            .collect();
        for (namespace, pod) in by_namespace {
            let Some(all) = read_or_warn(check, input, SourceId::OtherPods, &input.facts.other_pods) else { return };
            let mut elsewhere = all
                .iter()
                .filter(|pod| pod.metadata.namespace == *namespace && pod.node_name.as_deref() != Some(target));
            if !elsewhere.any(|pod| is_serving(pod, selector)) {
                let name = pod.metadata.full_name();
                let message = format!(
                    "identity provider {name} has no Ready replica outside {target}; logins will fail \
                         during the maintenance"
                );
                let evidence =
                    Evidence::new(Subject::new("Pod", &name), format!("Ready replicas outside {target}"), "0", ">= 1");
                check.warn(Reason::IdentityProviderOnlyOnTarget, message, evidence);
            }
        }
    }
}

fn is_serving(pod: &Pod, selector: &LabelSelector) -> bool {
    pod.is_ready() && !pod.is_controlled_by("Job") && selector.matches(&pod.metadata.labels)
}

fn jobs(check: &mut Check<'_>, input: &GateInput<'_>, view: &DrainView<'_>) {
    for entry in view.to_evict().filter(|entry| entry.treatment.then == Then::Evict) {
        let pod = entry.pod;
        let Some(job) = pod.controller.as_ref().filter(|owner| owner.kind == "Job") else { continue };
        let selected =
            input.settings.workloads.jobs.iter().any(|labels| labels.selector().matches(&pod.metadata.labels));
        if selected && pod.is_live() {
            let unless = if crate::drain::is_awaited_job(view, entry) {
                format!(" unless it finishes within {}", crate::text::duration(crate::drain::JOB_WAIT_SECONDS))
            } else {
                String::new()
            };
            let message = format!(
                "Job {}/{} is running on {} and would be interrupted{unless}",
                pod.metadata.namespace, job.name, input.target
            );
            let evidence = Evidence::new(pod.metadata.subject("Pod"), "status.phase", pod.phase.as_str(), "Succeeded");
            check.warn(Reason::JobRunningOnTarget, message, evidence);
        }
    }
}

/// Warns if another user of a pod's shared volume cannot start, as when the NAS is off. The pod itself stays Ready while
/// its mount hangs, but its replacement has to mount the volume again.
fn stalled_shares(check: &mut Check<'_>, input: &GateInput<'_>, moving: &[&Pod]) {
    let mut stalled = pods_elsewhere(input);
    stalled.retain(|pod| pod.awaits_containers() && is_unready_for_long(input, pod));
    if stalled.is_empty() {
        return;
    }
    for pod in moving {
        for volume in input.facts.volumes_of(pod).filter(|volume| !volume.exclusive || volume.is_file_share) {
            let Some((namespace, claim)) = &volume.claim else { continue };
            let Some(other) = stalled.iter().find(|other| volume.is_used_by(other)) else { continue };

            let (name, other) = (pod.metadata.full_name(), other.metadata.full_name());
            let message = format!(
                "pod {name} may not start again: it shares claim {namespace}/{claim} with pod {other}, whose \
                 containers do not start"
            );
            let evidence = Evidence::new(Subject::new("Pod", &other), "containers", "not started", "started");
            check.push(Problem::warn(Reason::ClaimShared, message, evidence).needs("a volume that can be mounted"));
        }
    }
}

fn is_unready_for_long(input: &GateInput<'_>, pod: &Pod) -> bool {
    let since = readiness_changed(pod);
    since.is_some_and(|since| input.now.duration_since(since).as_secs() > STALLED_SECONDS)
}

/// Warns about pods with a volume that no other node can mount, and removes them from `moving`.
fn local_volumes<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, moving: &mut Vec<&Pod>) {
    let (facts, target) = (input.facts, input.target);
    if moving.iter().all(|pod| pod.placement.claims.is_empty()) {
        return;
    }
    let Some(volumes) = read_or_warn(check, input, SourceId::PersistentVolumes, &facts.persistent_volumes) else {
        return;
    };
    let Some(nodes) = read_or_warn(check, input, SourceId::Nodes, &facts.nodes) else { return };
    for volume in volumes.into_iter().filter(|volume| !volume.nodes.is_empty()) {
        let Some((namespace, claim)) = &volume.claim else { continue };
        let pinned = moving.extract_if(.., |pod| {
            pod.metadata.namespace == *namespace
                && pod.placement.claims.contains(claim)
                && !can_mount_elsewhere(volume, &nodes, target)
        });
        for pod in pinned {
            let name = pod.metadata.full_name();
            let message = format!("{name} uses local volume {claim} and will be unavailable until the node returns");
            let evidence = Evidence::new(
                Subject::new("PersistentVolume", &volume.name),
                "spec.nodeAffinity",
                target,
                "at least one other node",
            );
            check.warn(Reason::PodPinnedToNode, message, evidence);
        }
    }
}

fn can_mount_elsewhere(volume: &PersistentVolume, nodes: &[&Node], target: &str) -> bool {
    nodes.iter().any(|node| node.metadata.name != target && node.matches_any(&volume.nodes))
}
