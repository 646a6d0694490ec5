//! The webhooks that are unavailable because all of their backends are on the node.

use std::collections::BTreeSet;

use crate::drain::model::view::DrainView;
use crate::facts::{Pod, Webhook};

/// A webhook whose ready backends are all on the node.
#[derive(Debug, Clone, Copy)]
pub struct LostWebhook<'a> {
    /// The webhook.
    pub webhook: &'a Webhook,
    /// An evicted pod whose eviction or replacement the webhook may have to admit.
    pub intercepted: Option<&'a Pod>,
}

/// The fail-closed webhooks whose Service is in the namespace of a pod on the node.
pub fn webhooks_near<'a>(view: &DrainView<'a>) -> Vec<&'a Webhook> {
    let is_near =
        |webhook: &&Webhook| view.entries.iter().any(|entry| entry.pod.metadata.namespace == webhook.namespace);
    view.facts.fail_closed_webhooks().filter(is_near).collect()
}

/// Returns the fail-closed webhooks that go down with the node's pods, as far as the facts show.
pub fn lost_webhooks<'a>(view: &DrainView<'a>) -> Vec<LostWebhook<'a>> {
    lost(view, webhooks_near(view).into_iter())
}

/// Returns the injectors that go down with the node's pods, while the replacement of one of those needs them.
pub(in crate::drain) fn lost_injectors<'a>(view: &DrainView<'a>) -> Vec<LostWebhook<'a>> {
    let mut found = lost(view, view.facts.injectors());
    found.retain(|lost| lost.intercepted.is_some());
    found
}

fn lost<'a>(view: &DrainView<'a>, webhooks: impl Iterator<Item = &'a Webhook>) -> Vec<LostWebhook<'a>> {
    let is_lost = |webhook: &&Webhook| {
        let ready = webhook.ready_endpoints(view.facts.webhook_endpoints.valid()).into_iter();
        let surges =
            |uid: &String| view.to_evict().any(|entry| entry.surge.is_planned() && entry.pod.metadata.uid == *uid);
        // The replacement of a pod that surges is on another node.
        let nodes: BTreeSet<Option<&str>> = ready
            .map(|endpoint| endpoint.node_name.as_deref().filter(|_| !endpoint.target_uid.as_ref().is_some_and(surges)))
            .collect();
        nodes == BTreeSet::from([Some(view.node)])
    };
    let describe = |webhook: &'a Webhook| {
        let mut replaced = view.to_evict().map(|entry| entry.pod).filter(|pod| pod.is_recreated());
        LostWebhook { webhook, intercepted: replaced.find(|pod| webhook.may_intercept(pod, view.facts)) }
    };
    webhooks.filter(is_lost).map(describe).collect()
}
