//! Requests with JSON documents: writes, reads of one object, and infrequent lists.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;
use maint_engine::client::api::ApiRequest;
use maint_engine::client::retry_throttled;
use maint_engine::execute::{Calls, Reply, WriteError};
use serde_json::Value;

use super::{ApiEndpoints, trace_read};
use crate::apiserver::dispatch::{self, Dispatched};
use crate::apiserver::http::Inner;
use crate::apiserver::link::{ServerCall, ServerLink};
use crate::apiserver::request::Request;
use crate::apiserver::{EvictionRefused, StatusError};
use crate::trace::Step;

/// A request whose body and response are JSON documents.
pub(super) struct DocumentRequest<'a>(pub(super) &'a Request);

impl DocumentRequest<'_> {
    fn respond(
        &self,
        inner: &mut Inner,
        passage: &ServerLink<'_>,
        at: Timestamp,
    ) -> (u16, <Self as ServerCall>::Response) {
        let done = match inner.admit(passage.server, passage.user, self.0) {
            Ok(()) => {
                let view = inner.view(passage.server, at);
                dispatch::perform(&mut inner.store, self.0, &view)
            }
            Err(refusal) => Err(refusal.into()),
        };
        match done {
            Ok(Dispatched::Object(code, object)) => (code, Ok((code, object))),
            // No caller reads the details of a success.
            Ok(Dispatched::Success(code, _)) => (code, Ok((code, Arc::new(Value::Null)))),
            Ok(Dispatched::List(kind, listing)) => (200, Ok((200, Arc::new(dispatch::list_document(&kind, &listing))))),
            Ok(Dispatched::Watch(_)) => {
                let refused = StatusError::new(405, "MethodNotAllowed", "watches use a separate port");
                (405, Err(refused.into()))
            }
            Err(refused) => (refused.error.code(), Err(refused)),
        }
    }
}

impl ServerCall for DocumentRequest<'_> {
    /// The status code and the document.
    type Response = Result<(u16, Arc<Value>), EvictionRefused>;

    fn is_mutating(&self) -> bool {
        self.0.is_mutating()
    }

    fn is_eviction(&self) -> bool {
        self.0.is_eviction()
    }

    fn trace_without_effect(&self, inner: &mut Inner, passage: &ServerLink<'_>, code: u16, at: Timestamp) {
        if self.is_mutating() {
            let mut step = Step::from_request(self.0, passage.client, at);
            step.code = code;
            inner.trace.push(step);
        } else {
            trace_read(inner, passage, &self.0.path, code, at);
        }
    }

    fn serve(&self, inner: &mut Inner, passage: &ServerLink<'_>, at: Timestamp) -> Self::Response {
        if self.is_mutating() {
            return inner.traced(self.0, passage.client, at, |inner| self.respond(inner, passage, at));
        }
        let (code, response) = self.respond(inner, passage, at);
        trace_read(inner, passage, &self.0.path, code, at);
        response
    }

    fn error_response(&self, refusal: StatusError) -> Self::Response {
        Err(refusal.into())
    }

    fn delay(response: &Self::Response) -> Option<Duration> {
        Some(response.as_ref().map_or_else(|refused| refused.delay, |_| Duration::ZERO))
    }
}

/// Converts a refusal to the response that the real client receives.
fn refused(refusal: &StatusError) -> Reply {
    let document = refusal.body();
    Reply {
        code: refusal.code(),
        retry_after_seconds: refusal.retry_after().and_then(|seconds| seconds.try_into().ok()),
        // A plain text response ends with a newline.
        text: if document.is_some() { String::new() } else { format!("{refusal}\n") },
        document: document.map(Arc::new),
    }
}

/// Converts a refusal to the engine's error.
pub(super) fn write_error(refusal: &StatusError) -> WriteError {
    match refused(refusal).into_document() {
        Err(error) => error,
        Ok(_) => WriteError::Server("a refusal has a success status code".to_owned()),
    }
}

/// Sends fenced writes, user requests, reports and Events.
#[derive(Clone)]
pub struct TypedCalls(ApiEndpoints);

impl TypedCalls {
    /// Creates a client for these endpoints.
    pub const fn new(endpoints: ApiEndpoints) -> Self {
        Self(endpoints)
    }

    async fn send(&self, request: &Request, limit: Duration) -> Result<Reply, WriteError> {
        match self.0.clock.timeout(limit, self.0.send_with(&DocumentRequest(request), |_, response| response)).await {
            Ok(Ok(Ok((code, document)))) => {
                Ok(Reply { code, retry_after_seconds: None, document: Some(document), text: String::new() })
            }
            Ok(Ok(Err(refusal))) => Ok(refused(&refusal.error)),
            Ok(Err(error)) => Err(WriteError::Transport(error)),
            Err(timeout) => Err(WriteError::TimedOut { limit: timeout.limit }),
        }
    }
}

#[async_trait]
impl Calls for TypedCalls {
    async fn exchange(&self, request: ApiRequest, limit: Duration) -> Result<Reply, WriteError> {
        let (head, body) = request.into_parts();
        let mut request = Request::new(head.method.as_str(), head.uri.path(), head.uri.query().unwrap_or_default());
        let content_type = head.headers.get(http::header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
        content_type.unwrap_or_default().clone_into(&mut request.content_type);
        // `parse` is not generic, so it runs serde_json's optimized code.
        request.document = str::from_utf8(&body).ok().and_then(|text| text.parse().ok()).map(Arc::new);
        if head.method != http::Method::GET {
            return self.send(&request, limit).await;
        }
        let clock = &self.0.clock;
        let attempts = retry_throttled(clock, limit, || self.send(&request, limit), Reply::read_delay);
        clock.timeout(limit, attempts).await.unwrap_or(Err(WriteError::TimedOut { limit }))
    }
}
