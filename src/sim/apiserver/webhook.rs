//! Fake validating webhooks for `pods/eviction`, with a configurable pod selector, message and number of denials.

use serde_json::Value;

use super::error::StatusError;
use super::select::Labels;

/// A webhook that refuses evictions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Webhook {
    /// The name in the webhook configuration.
    pub name: String,
    /// The namespace of the pods it matches.
    pub namespace: String,
    /// The label key and value of the pods it matches.
    pub label: (String, String),
    /// The denial message.
    pub message: String,
    /// The status code. Like the real API server, the fake raises codes below 400 to 400.
    pub code: u16,
    /// The number of remaining denials; `None` means unlimited.
    pub left: Option<u32>,
}

/// The eviction that a webhook reviews.
pub(super) struct EvictionReview<'a> {
    pub(super) namespace: &'a str,
    pub(super) name: &'a str,
    pub(super) dry_run: bool,
}

/// All webhooks.
#[derive(Debug, Default)]
pub struct Webhooks(Vec<Webhook>);

impl Webhooks {
    /// Adds a webhook, replacing any with the same name.
    pub fn set(&mut self, webhook: Webhook) {
        self.remove(&webhook.name);
        self.0.push(webhook);
    }

    /// Removes a webhook.
    pub fn remove(&mut self, name: &str) {
        self.0.retain(|known| known.name != name);
    }

    /// Calls the webhooks that match a pod. A missing pod matches none.
    pub(super) fn review(&mut self, review: &EvictionReview<'_>, pod: Option<&Value>) -> Result<(), StatusError> {
        let Some(pod) = pod else { return Ok(()) };
        for webhook in &mut self.0 {
            let (label, value) = &webhook.label;
            let guards = Labels::of_map(Some(&serde_json::json!({label: value}))).is_some_and(|it| it.matches(pod));
            if webhook.namespace != review.namespace || !guards || webhook.left == Some(0) {
                continue;
            }
            if !review.dry_run {
                webhook.left = webhook.left.map(|left| left.saturating_sub(1));
            }
            tracing::debug!(pod = review.name, webhook = webhook.name, "refused");
            let message = format!("admission webhook \"{}\" denied the request: {}", webhook.name, webhook.message);
            return Err(StatusError::new(webhook.code.max(400), "", message));
        }
        Ok(())
    }
}
