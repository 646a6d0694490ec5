//! A dead man's switch such as Healthchecks or Uptime Kuma. The request has no content.

use maint_core::report::delivery::Attempt;
use reqwest::Method;
use reqwest::header::HeaderMap;

use super::{Context, Provider, Reply, Request};

pub(super) struct Heartbeat;

impl Provider for Heartbeat {
    fn request(&self, context: &Context<'_>) -> Result<Option<Request>, String> {
        let url = context.secrets.url.clone();
        Ok(Some(Request { method: Method::GET, url, headers: HeaderMap::new(), body: String::new() }))
    }

    /// Healthchecks reports two errors with status 200.
    fn classify(&self, reply: &Reply) -> Attempt {
        match reply.text.as_str() {
            "OK (not found)" => reply.refuse(Some("the check does not exist")),
            "OK (rate limited)" => reply.retry(Some("rate limited")),
            _ if reply.status.is_success() => Attempt::Delivered(None),
            _ => reply.retry(None),
        }
    }
}
