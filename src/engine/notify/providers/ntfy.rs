//! ntfy topics.

use maint_core::api::{Attention, MessageKind};
use maint_core::config::Severity;
use maint_core::report::delivery::{Attempt, attention, is_resolved, urgency, verbatim};

use super::{Context, Provider, Reply, Request};

/// ntfy turns a body of 4,096 bytes or more into an attachment.
const BODY_LIMIT: usize = 4_000;

pub(super) struct Ntfy;

impl Provider for Ntfy {
    fn request(&self, context: &Context<'_>) -> Result<Option<Request>, String> {
        let entry = &context.notification.entry;
        // Priority 2 makes no sound.
        let priority = match urgency(entry) {
            _ if is_resolved(&context.notification.outbox, entry) => "2",
            Severity::Critical => "5",
            Severity::Warning if attention(entry) > Attention::Tomorrow => "4",
            Severity::Warning => "3",
            Severity::Info if entry.kind == MessageKind::Test.as_str() => "3",
            Severity::Info => "2",
        };
        // Unlike a header, a query parameter can contain any character.
        let mut url = context.secrets.url.clone();
        url.query_pairs_mut().append_pair("title", &context.layout.title).append_pair("priority", priority);
        Ok(Some(Request::post(url, "text/plain; charset=utf-8", context.layout.body(BODY_LIMIT, verbatim))))
    }

    fn classify(&self, reply: &Reply) -> Attempt {
        match reply.status.is_success() {
            true if reply.json["id"].is_string() => Attempt::Delivered(None),
            true => reply.retry(Some("the response is not an ntfy message")),
            false => reply.failure(reply.numeric_code().as_deref()),
        }
    }
}
