//! The fail-closed webhooks that are unavailable because all of their backends are on the node.

use std::collections::BTreeSet;

use super::view::DrainView;
use crate::facts::{Facts, FailClosedWebhook, Pod};

/// A fail-closed webhook whose ready backends are all on the node.
#[derive(Debug, Clone, Copy)]
pub struct LostWebhook<'a> {
    /// The webhook.
    pub webhook: &'a FailClosedWebhook,
    /// An evicted pod whose eviction or replacement the webhook may have to admit.
    pub intercepted: Option<&'a Pod>,
}

/// The fail-closed webhooks whose Service is in the namespace of a pod on the node.
pub fn webhooks_near<'a>(view: &DrainView<'a>) -> Vec<&'a FailClosedWebhook> {
    let facts = view.facts;
    let all = facts.validating_webhooks.valid().chain(facts.mutating_webhooks.valid());
    let is_near = |webhook: &&FailClosedWebhook| {
        view.entries.iter().any(|entry| entry.pod.metadata.namespace == webhook.namespace)
    };
    all.flat_map(|configuration| &configuration.fail_closed).filter(is_near).collect()
}

/// Returns the webhooks that go down with the node's pods, as far as the facts show.
pub fn lost_webhooks<'a>(view: &DrainView<'a>) -> Vec<LostWebhook<'a>> {
    let is_lost = |webhook: &&FailClosedWebhook| {
        let slices = view.facts.webhook_endpoints.valid();
        let own = slices.filter(|slice| slice.belongs_to(&webhook.namespace, &webhook.service));
        let ready = own.flat_map(|slice| &slice.endpoints).filter(|endpoint| endpoint.ready && !endpoint.terminating);
        let surges =
            |uid: &String| view.to_evict().any(|entry| entry.surge.is_planned() && entry.pod.metadata.uid == *uid);
        // The replacement of a pod that surges is on another node.
        let nodes: BTreeSet<Option<&str>> = ready
            .map(|endpoint| endpoint.node_name.as_deref().filter(|_| !endpoint.target_uid.as_ref().is_some_and(surges)))
            .collect();
        nodes == BTreeSet::from([Some(view.node)])
    };
    let describe = |webhook: &'a FailClosedWebhook| {
        let mut replaced = view.to_evict().map(|entry| entry.pod).filter(|pod| pod.is_recreated());
        LostWebhook { webhook, intercepted: replaced.find(|pod| may_intercept(webhook, pod, view.facts)) }
    };
    webhooks_near(view).into_iter().filter(is_lost).map(describe).collect()
}

/// A namespace that was not read may have any labels.
fn may_intercept(webhook: &FailClosedWebhook, pod: &Pod, facts: &Facts) -> bool {
    let name = &pod.metadata.namespace;
    let mut namespaces = facts.namespaces.valid().filter(|_| webhook.needs_namespace_labels());
    webhook.selects(&pod.metadata.labels)
        && !webhook.excludes_namespace(name)
        && namespaces
            .find(|namespace| namespace.metadata.name == *name)
            .is_none_or(|namespace| webhook.namespace_selector.matches(&namespace.metadata.labels))
}
