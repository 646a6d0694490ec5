//! The webhooks that are unavailable because all of their backends are on the node.

use crate::drain::model::view::DrainView;
use crate::facts::{Endpoint, Pod, Webhook};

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
    let webhooks = view.facts.fail_closed_webhooks();
    webhooks
        .filter(|webhook| view.entries.iter().any(|entry| entry.pod.metadata.namespace == webhook.namespace))
        .collect()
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
    let mut found = Vec::new();
    for webhook in webhooks.filter(|webhook| is_lost(view, webhook)) {
        let mut replaced = view.to_evict().map(|entry| entry.pod).filter(|pod| pod.is_recreated());
        found.push(LostWebhook { webhook, intercepted: replaced.find(|pod| webhook.may_intercept(pod, view.facts)) });
    }
    found
}

/// Whether the webhook has ready backends, and all of them go down with the node.
fn is_lost(view: &DrainView<'_>, webhook: &Webhook) -> bool {
    let ready = webhook.ready_endpoints(view.facts.webhook_endpoints.valid());
    // The replacement of a pod that surges is on another node.
    !ready.is_empty()
        && ready.iter().all(|endpoint| endpoint.node_name.as_deref() == Some(view.node) && !surges(view, endpoint))
}

fn surges(view: &DrainView<'_>, endpoint: &Endpoint) -> bool {
    let Some(uid) = &endpoint.target_uid else { return false };
    view.to_evict().any(|entry| entry.surge.is_planned() && entry.pod.metadata.uid == *uid)
}
