//! Checks the fail-closed webhooks that the API server calls before it evicts, creates or binds a pod.

use std::collections::{BTreeMap, BTreeSet};

use super::Pods;
use crate::api::meta::selector::Labels;
use crate::api::{Action, Evidence, Reason, SourceId, Subject};
use crate::drain::{PodEntry, is_only_node, is_pinned};
use crate::facts::{Endpoint, EndpointSlice, Namespace, Pod, Webhook};
use crate::gates::support::reading::required;
use crate::gates::{Check, GateInput, Read};

/// The fail-closed webhooks that have a rule for pods or nodes.
pub(super) fn read<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Vec<&'a Webhook> {
    let validating = required(check, SourceId::ValidatingWebhooks, &input.facts.validating_webhooks);
    let mutating = required(check, SourceId::MutatingWebhooks, &input.facts.mutating_webhooks);
    let all = validating.into_iter().chain(mutating).flatten().flat_map(|configuration| &configuration.fail_closed);
    all.filter(|webhook| webhook.affects_drain()).collect()
}

/// A Service and the webhooks that it serves.
struct Backend<'a> {
    object: Subject,
    webhooks: Vec<&'a Webhook>,
    ready: Vec<&'a Endpoint>,
}

pub(super) fn check<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, webhooks: &[&'a Webhook], pods: Pods<'_, 'a>) {
    if webhooks.is_empty() {
        return;
    }
    let Some(slices) = required(check, SourceId::WebhookEndpoints, &input.facts.webhook_endpoints) else { return };
    let mut backends = backends(webhooks, &slices);
    backends.retain(|backend| {
        !(backend.ready.is_empty() && backend.webhooks.iter().any(|one| one.is_external(input.facts)))
    });
    let mut matcher = Matcher { check, input, namespaces: None, not_evaluated: BTreeSet::new() };
    for backend in backends.iter().filter(|backend| backend.ready.is_empty()) {
        report_unavailable(&mut matcher, backend, pods);
    }
    if let Pods::Evicted(evicted) = pods {
        report_lost_in_drain(&mut matcher, &backends, evicted);
    }
    for name in matcher.not_evaluated {
        let message = format!("webhook {name} was not evaluated: its namespaceSelector needs the Namespaces");
        let evidence = Evidence::new(SourceId::Namespaces, "read", "not queried", "a list");
        check.warn(Reason::NotAsked, message, evidence);
    }
}

fn backends<'a>(webhooks: &[&'a Webhook], slices: &[&'a EndpointSlice]) -> Vec<Backend<'a>> {
    let mut services: BTreeMap<(&String, &String), Vec<&Webhook>> = BTreeMap::new();
    for &webhook in webhooks {
        services.entry((&webhook.namespace, &webhook.service)).or_default().push(webhook);
    }
    let mut backends = Vec::new();
    for ((namespace, name), webhooks) in services {
        let ready = webhooks.first().map_or_default(|webhook| webhook.ready_endpoints(slices.iter().copied()));
        backends.push(Backend { object: Subject::new("Service", &format!("{namespace}/{name}")), webhooks, ready });
    }
    backends
}

/// Whether the webhook is called for the cordon of the target.
fn intercepts_cordon(input: &GateInput<'_>, webhook: &Webhook) -> bool {
    let mut target = input.facts.nodes.valid().filter(|node| node.metadata.name == input.target);
    webhook.on_cordon && target.any(|node| webhook.object_selector.matches(&node.metadata.labels))
}

/// Blocks if a webhook without a ready backend applies to the pods, and warns otherwise.
fn report_unavailable<'a>(matcher: &mut Matcher<'_, 'a>, backend: &Backend<'a>, pods: Pods<'_, 'a>) {
    let input = matcher.input;
    let rejected = backend.webhooks.iter().find_map(|&webhook| {
        let effect = match pods {
            Pods::Evicted(_) if intercepts_cordon(input, webhook) => {
                format!("node {} could not be cordoned", input.target)
            }
            Pods::Any if !webhook.affects_pods() => return None,
            Pods::Evicted(evicted) => {
                let pod = evicted.iter().map(|entry| entry.pod).find(|pod| matcher.intercepts(webhook, pod))?;
                format!("pod {} could not be replaced", pod.metadata.full_name())
            }
            // In a run, the baseline shows whether the failure is new.
            Pods::Any if input.run.is_some() || matcher.intercepts_unlabeled_pods(webhook) => {
                let only_kubelet = !webhook.on_create && !webhook.on_subresource;
                if only_kubelet { "it rejects the kubelets' changes to pods" } else { "it rejects new pods" }.to_owned()
            }
            Pods::Any => return None,
        };
        Some((webhook, effect))
    });
    let evidence = Evidence::new(&backend.object, "ready endpoints", "none", ">= 1");
    if let Some((webhook, effect)) = rejected {
        let message = format!("{}: {effect}", describe_unavailable(webhook, backend));
        super::block(matcher.check, input, Reason::WebhookUnavailable, message, evidence);
    } else if let Some(&webhook) = backend.webhooks.first() {
        matcher.check.warn(Reason::WebhookUnavailable, describe_unavailable(webhook, backend), evidence);
    }
}

fn describe_unavailable(webhook: &Webhook, backend: &Backend<'_>) -> String {
    format!("webhook {} fails closed, and its {} has no ready endpoint", webhook.name, backend.object)
}

/// Blocks for webhooks whose backends are all evicted and do not come back. A backend comes back if it can run on
/// another node and no lost webhook intercepts it, which also covers webhooks that intercept each other.
fn report_lost_in_drain<'a>(matcher: &mut Matcher<'_, 'a>, backends: &[Backend<'a>], evicted: &[&PodEntry<'a>]) {
    let input = matcher.input;
    let target = input.target;
    // If no other node admits any of the pods, they all wait for the uncordon.
    let is_alone = is_only_node(input.facts) || evicted.iter().all(|entry| is_bound_to_target(input, entry.pod));
    let mut lost: Vec<(&Backend<'a>, Vec<&Pod>)> =
        backends.iter().filter_map(|backend| Some((backend, evicted_together(backend, target, evicted)?))).collect();
    if is_alone {
        for (backend, _) in &lost {
            report_needed_while_cordoned(matcher, backend);
        }
    }
    for _ in 0..lost.len() {
        let down: Vec<&'a Webhook> = lost.iter().flat_map(|(backend, _)| backend.webhooks.iter().copied()).collect();
        lost.retain(|(_, pods)| {
            let mut movable = pods.iter().filter(|pod| is_alone || !is_bound_to_target(input, pod));
            !movable.any(|pod| !down.iter().any(|&webhook| matcher.admits(webhook, pod)))
        });
    }
    for (backend, own) in lost {
        // Name the backend itself first, because that is a deadlock.
        let mut pods: Vec<&Pod> = evicted.iter().map(|entry| entry.pod).collect();
        pods.sort_by_key(|pod| !own.iter().any(|member| std::ptr::eq(*member, *pod)));
        let found = pods.into_iter().find_map(|pod| {
            backend.webhooks.iter().find(|&&webhook| matcher.admits(webhook, pod)).map(|webhook| (webhook, pod))
        });
        let Some((webhook, pod)) = found else { continue };
        let message = format!(
            "webhook {} fails closed, and the drain evicts all backends of its {}: pod {} could not be replaced",
            webhook.name,
            backend.object,
            pod.metadata.full_name()
        );
        let evidence = Evidence::new(&backend.object, format!("ready endpoints outside {target}"), "0", ">= 1");
        matcher.check.block(Reason::WebhookOnlyOnTarget, message, evidence);
    }
}

fn is_bound_to_target(input: &GateInput<'_>, pod: &Pod) -> bool {
    pod.placement.names_only(input.target) || is_pinned(pod, input.target, input.facts)
}

/// If no pod can move, blocks for an evicted backend that the run itself needs before the uncordon.
fn report_needed_while_cordoned<'a>(matcher: &mut Matcher<'_, 'a>, backend: &Backend<'a>) {
    let input = matcher.input;
    let own = input.facts.target_pods.valid().find(|pod| pod.is_own(&input.settings.namespace));
    let uses_pod = input.run.is_some_and(|run| run.action == Some(Action::Pod));
    let found = backend.webhooks.iter().find_map(|&webhook| {
        let admits_any = webhook.on_create && webhook.object_selector.matches(&Labels::default());
        let effect = if intercepts_cordon(input, webhook) {
            "the node could not be uncordoned"
        } else if own.is_some_and(|pod| matcher.admits(webhook, pod)) {
            "maint's pod could not be replaced; exclude maint's namespaces from the webhook"
        } else if uses_pod && admits_any && matcher.covers(webhook, &input.settings.action.pod.namespace) {
            "the action pod could not be created; exclude maint's namespaces from the webhook"
        } else {
            return None;
        };
        Some((&webhook.name, effect))
    });
    if let Some((name, effect)) = found {
        let message = format!(
            "webhook {name} fails closed, and the drain evicts all backends of its {}: {effect}",
            backend.object
        );
        let evidence = Evidence::new(&backend.object, format!("ready endpoints outside {}", input.target), "0", ">= 1");
        matcher.check.block(Reason::WebhookOnlyOnTarget, message, evidence);
    }
}

/// The pods behind a Service, if the drain can evict all of them before a replacement is ready.
fn evicted_together<'a>(backend: &Backend<'_>, target: &str, evicted: &[&PodEntry<'a>]) -> Option<Vec<&'a Pod>> {
    let namespace = &backend.webhooks.first()?.namespace;
    let mut pods = Vec::new();
    for endpoint in &backend.ready {
        let entry = evicted.iter().find(|entry| {
            let pod = entry.pod;
            let is_named = endpoint.target_name.as_ref() == Some(&pod.metadata.name);
            let has_address =
                endpoint.target_name.is_none() && pod.ips.iter().any(|ip| endpoint.addresses.contains(ip));
            pod.metadata.namespace == *namespace && (is_named || has_address)
        })?;
        let keeps_one = entry.budgets.iter().any(|budget| budget.desired_healthy > 0);
        if keeps_one || endpoint.node_name.as_deref().is_some_and(|node| node != target) {
            return None;
        }
        pods.push(entry.pod);
    }
    (!pods.is_empty()).then_some(pods)
}

/// Matches webhooks against pods. It reads the Namespaces only if a result depends on their labels.
struct Matcher<'d, 'a> {
    check: &'d mut Check<'a>,
    input: &'a GateInput<'a>,
    namespaces: Option<Read<Vec<&'a Namespace>>>,
    /// The webhooks that need Namespaces that the input lacks.
    not_evaluated: BTreeSet<&'a str>,
}

impl<'a> Matcher<'_, 'a> {
    /// Whether the webhook must admit the replacement of this pod.
    fn admits(&mut self, webhook: &'a Webhook, pod: &Pod) -> bool {
        webhook.on_create
            && webhook.object_selector.matches(&pod.metadata.labels)
            && self.covers(webhook, &pod.metadata.namespace)
    }

    /// Whether the webhook is called for any request between the eviction and the start of the replacement.
    fn intercepts(&mut self, webhook: &'a Webhook, pod: &Pod) -> bool {
        webhook.selects(&pod.metadata.labels) && self.covers(webhook, &pod.metadata.namespace)
    }

    /// Whether the webhook applies to pods that did not opt in, in at least one namespace.
    fn intercepts_unlabeled_pods(&mut self, webhook: &'a Webhook) -> bool {
        if !webhook.object_selector.matches(&Labels::default()) {
            return false;
        }
        !webhook.needs_namespace_labels()
            || self
                .namespaces(webhook)
                .iter()
                .any(|namespace| webhook.namespace_selector.matches(&namespace.metadata.labels))
    }

    fn covers(&mut self, webhook: &'a Webhook, namespace: &str) -> bool {
        if webhook.excludes_namespace(namespace) {
            return false;
        }
        if !webhook.needs_namespace_labels() {
            return true;
        }
        let found = self.namespaces(webhook).iter().find(|other| other.metadata.name == namespace);
        let matches = found.map(|namespace| webhook.namespace_selector.matches(&namespace.metadata.labels));
        // A namespace that is missing from a known list may have any labels.
        matches.unwrap_or(matches!(self.namespaces, Some(Read::Known(_))))
    }

    fn namespaces(&mut self, webhook: &'a Webhook) -> &[&'a Namespace] {
        let (check, listed) = (&mut *self.check, &self.input.facts.namespaces);
        match self.namespaces.get_or_insert_with(|| check.read(SourceId::Namespaces, listed)) {
            Read::Known(namespaces) => namespaces,
            Read::Unreadable => &[],
            Read::Absent | Read::NotQueried => {
                self.not_evaluated.insert(&webhook.name);
                &[]
            }
        }
    }
}
