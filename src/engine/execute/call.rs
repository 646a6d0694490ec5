//! Sends single API requests with a timeout, and defines the [`Calls`] trait for them.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kube::core::Status;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::WriteError;
use crate::client::api::ApiRequest;
use crate::client::{Exchange, send_with_retries};
use crate::leader::LeaseGuard;
use crate::metrics::Metrics;
use crate::runtime::Clock;
pub use maint_core::state::election::WRITE_LIMIT;

/// Maximum response size. A Maintenance is limited to 64 KiB, and a Node is a few times that.
const BODY_LIMIT: usize = 4 * 1024 * 1024;
/// The headers of every request, unless it has its own.
const HEADERS: [(&str, &str); 2] = [("accept", "application/json"), ("content-type", "application/json")];

/// An uninterpreted API response.
#[derive(Debug, Clone, PartialEq)]
pub struct Reply {
    /// The HTTP status code.
    pub code: u16,
    /// `Retry-After` in seconds; `None` if it is missing or a date.
    pub retry_after_seconds: Option<i64>,
    /// The body, if it is JSON.
    pub document: Option<Arc<Value>>,
    /// The first 200 characters of the body. A throttling API server responds in plain text.
    pub text: String,
}

impl Reply {
    /// For a 429, the least time to wait before a read is repeated.
    #[must_use]
    pub fn read_delay(result: &Result<Self, WriteError>) -> Option<Duration> {
        let reply = result.as_ref().ok().filter(|reply| reply.code == 429)?;
        Some(Duration::from_secs(reply.retry_after_seconds.unwrap_or_default().try_into().unwrap_or_default()))
    }

    /// The body as a Status. A webhook can write it, so a field that does not fit is dropped alone.
    pub(super) fn status(&self) -> Status {
        let Some(body) = self.document.as_deref() else { return Status::default() };
        let text = |key: &str| body[key].as_str().unwrap_or_default().to_owned();
        let mut details = body["details"].as_object().cloned().unwrap_or_default();
        details.retain(|_, value| !value.is_null());
        let details = serde_json::from_value(Value::Object(details)).ok();
        Status { message: text("message"), reason: text("reason"), details, ..Status::default() }
    }

    /// The error of a response that is not a 2xx.
    fn error(&self) -> Option<WriteError> {
        if (200..300).contains(&self.code) {
            return None;
        }
        let message = message_of(self.status()).unwrap_or_else(|| self.text.clone());
        Some(WriteError::from_response(self.code, message))
    }

    /// Returns the document of a 2xx response.
    ///
    /// # Errors
    /// For any other response. See [`WriteError::from_response`].
    pub fn into_document(self) -> Result<Arc<Value>, WriteError> {
        if let Some(error) = self.error() {
            return Err(error);
        }
        self.document.ok_or_else(|| WriteError::Server(format!("HTTP {} without a JSON body", self.code)))
    }
}

/// Exchanges JSON documents with the API server. Fenced writes and user requests are built on it.
#[async_trait]
pub trait Calls: Send + Sync {
    /// Sends a request and waits up to `limit` for a response with any status. A read is retried after a 429.
    /// Writes are never retried.
    ///
    /// # Errors
    /// [`WriteError::TimedOut`] or [`WriteError::Transport`] if there is no response.
    async fn exchange(&self, request: ApiRequest, limit: Duration) -> Result<Reply, WriteError>;

    /// Counts a write that failed or was not sent. Only the service has metrics.
    fn count_error(&self, _error: &WriteError) {}

    /// Sends a write and waits up to [`WRITE_LIMIT`] for the response.
    ///
    /// # Errors
    /// Unless the response is a 2xx with a document. See [`WriteError::from_response`].
    async fn call(&self, request: ApiRequest) -> Result<Arc<Value>, WriteError> {
        self.exchange(request, WRITE_LIMIT).await?.into_document()
    }

    /// Reads one object or one page of a list.
    ///
    /// # Errors
    /// As for [`Self::call`], converted by [`WriteError::for_read`].
    async fn read(&self, request: ApiRequest) -> Result<Arc<Value>, WriteError> {
        self.call(request).await.map_err(WriteError::for_read)
    }
}

/// Fails unless the Lease outlasts the timeout of a write.
pub(super) fn check_lease(calls: &dyn Calls, guard: &LeaseGuard) -> Result<(), WriteError> {
    let checked = guard.check(WRITE_LIMIT).map_err(|error| WriteError::NotLeading(error.to_string()));
    checked.map(drop).inspect_err(|error| calls.count_error(error))
}

/// Sends a write that only the leader may make.
pub(super) async fn fenced(
    calls: &dyn Calls,
    guard: &LeaseGuard,
    request: ApiRequest,
) -> Result<Arc<Value>, WriteError> {
    check_lease(calls, guard)?;
    let (method, path) = (request.method().clone(), request.uri().clone());
    let response = calls.call(request).await;
    match &response {
        Ok(_) => tracing::debug!(%method, %path, "write succeeded"),
        Err(error) => tracing::debug!(%method, %path, category = error.category(), %error, "write failed"),
    }
    response
}

/// Implements [`Calls`] with a kube client, which must have retries disabled.
#[derive(Clone)]
pub struct KubeCalls {
    client: kube::Client,
    clock: Clock,
    metrics: Option<Arc<Metrics>>,
}

impl KubeCalls {
    /// Wraps a client.
    pub const fn new(client: kube::Client, clock: Clock) -> Self {
        Self { client, clock, metrics: None }
    }

    /// Wraps a client, and counts its failed writes.
    pub(crate) const fn with_metrics(client: kube::Client, clock: Clock, metrics: Arc<Metrics>) -> Self {
        Self { client, clock, metrics: Some(metrics) }
    }

    pub(crate) const fn clock(&self) -> &Clock {
        &self.clock
    }
}

#[async_trait]
impl Calls for KubeCalls {
    async fn exchange(&self, request: ApiRequest, limit: Duration) -> Result<Reply, WriteError> {
        let is_write = request.method() != http::Method::GET;
        // Boxed, because this future is part of every caller's.
        let exchange = Box::pin(send_with_retries(&self.client, &self.clock, Ok(request), &HEADERS, limit, BODY_LIMIT));
        let reply = reply_of(exchange.await);
        if is_write {
            let error = match &reply {
                Ok(reply) => reply.error(),
                Err(error) => Some(error.clone()),
            };
            if let Some(error) = error {
                self.count_error(&error);
            }
        }
        reply
    }

    fn count_error(&self, error: &WriteError) {
        if let Some(metrics) = &self.metrics {
            metrics.count_write_error(error);
        }
    }
}

fn reply_of(exchange: Exchange) -> Result<Reply, WriteError> {
    match exchange {
        Exchange::Complete { head, body, truncated: false } => {
            let header = head.headers.get(http::header::RETRY_AFTER);
            Ok(Reply {
                code: head.status.as_u16(),
                retry_after_seconds: header.and_then(|value| value.to_str().ok()?.parse().ok()),
                document: serde_json::from_slice(&body).ok().map(Arc::new),
                text: maint_core::text::shorten(&String::from_utf8_lossy(&body), 200),
            })
        }
        Exchange::Complete { .. } => Err(WriteError::Transport(format!("the body exceeds {} MiB", BODY_LIMIT >> 20))),
        Exchange::Interrupted { failure, .. } | Exchange::Failed(failure) => Err(WriteError::Transport(failure.detail)),
        Exchange::TimedOut(limit) => Err(WriteError::TimedOut { limit }),
    }
}

/// Decodes the object that a write returned.
pub(crate) fn decode<K: DeserializeOwned>(response: &Value) -> Result<K, WriteError> {
    K::deserialize(response).map_err(|error| WriteError::Server(format!("invalid response: {error}")))
}

/// Returns the items of a list page and the continue token, which is empty on the last page.
/// Fails if the page is not a list of this kind. A missing `items` field is an error, not an empty list.
pub(super) fn page_of<'p>(page: &'p Value, kind: &str) -> Result<(&'p [Value], &'p str), WriteError> {
    let found = page.get("kind").and_then(Value::as_str).unwrap_or("no kind");
    if found != kind {
        return Err(WriteError::Server(format!("invalid response: expected {kind}, found {found}")));
    }
    let items = page.get("items").and_then(Value::as_array);
    let items = items.ok_or_else(|| WriteError::Server(format!("invalid response: {kind} has no items")))?;
    Ok((items, page.pointer("/metadata/continue").and_then(Value::as_str).unwrap_or_default()))
}

/// Returns the message of a Status. It appends the causes that name the budget which refused an eviction.
fn message_of(status: Status) -> Option<String> {
    let message = status.message;
    if message.is_empty() {
        return None;
    }
    let causes = status.details.into_iter().flat_map(|details| details.causes);
    let budgets: Vec<String> =
        causes.filter(|cause| cause.reason == "DisruptionBudget").map(|cause| cause.message).collect();
    Some(if budgets.is_empty() { message } else { format!("{message} {}", budgets.join("; ")) })
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use serde::Deserialize as _;
    use serde_json::json;

    use super::*;
    use crate::testing;

    #[tokio::test(start_paused = true)]
    async fn only_reads_are_retried_after_a_429() {
        let (env, _owner) = testing::env();
        let rows = [
            ("starting", http::Method::GET, "1", 4, true, 6),
            ("waits as long as requested", http::Method::GET, "5", 1, true, 5),
            ("no Retry-After", http::Method::GET, "", 2, true, 1),
            ("never ends", http::Method::GET, "1", 99, false, 6),
            ("beyond the deadline", http::Method::GET, "60", 1, false, 0),
            ("a write", http::Method::POST, "1", 1, false, 0),
        ];
        for (row, method, retry_after, rejections, succeeds, seconds) in rows {
            let requests = AtomicUsize::new(0);
            let client = testing::client(move |_| {
                if requests.fetch_add(1, Ordering::Relaxed) < rejections {
                    testing::reply(429, &[("retry-after", retry_after)], "Too many requests")
                } else {
                    testing::json(200, &json!({}))
                }
            });
            let started = env.clock.instant();
            let request = http::Request::builder().method(method).uri("/records").body(Vec::new()).expect("a request");
            let result = KubeCalls::new(client, env.clock.clone()).call(request).await;
            let took = env.clock.instant().duration_since(started).as_secs();
            assert_eq!((result.is_ok(), took), (succeeds, seconds), "{row}: {result:?}");
        }
    }

    #[test]
    fn accepts_only_lists_of_the_expected_kind() {
        let rows = [
            ("empty", json!({"kind": "AList", "metadata": {}, "items": []}), Ok((0, ""))),
            ("a page", json!({"kind": "AList", "metadata": {"continue": "t"}, "items": [1]}), Ok((1, "t"))),
            ("null", Value::Null, Err("invalid response: expected AList, found no kind")),
            ("another", json!({"kind": "BList", "items": []}), Err("invalid response: expected AList, found BList")),
            ("no items", json!({"kind": "AList"}), Err("invalid response: AList has no items")),
            ("odd items", json!({"kind": "AList", "items": {}}), Err("invalid response: AList has no items")),
        ];
        for (row, page, expected) in rows {
            let found = page_of(&page, "AList").map(|(items, next)| (items.len(), next.to_owned()));
            let expected = expected
                .map(|(count, next)| (count, next.to_owned()))
                .map_err(|why| WriteError::Server(why.to_owned()));
            assert_eq!(found, expected, "{row}");
        }
    }

    #[test]
    fn a_refused_eviction_names_its_budget() {
        let no = "Cannot evict pod as it would violate the pod's disruption budget.";
        let cause = json!({"reason": "DisruptionBudget", "message": "The disruption budget shop needs 5 healthy pods and has 5 currently"});
        let other = json!({"reason": "FieldValueInvalid", "message": "odd", "field": "spec"});
        let named = format!("{no} The disruption budget shop needs 5 healthy pods and has 5 currently");
        let rows = [
            ("named", json!({"message": no, "details": {"causes": [cause]}}), Some(named.as_str())),
            ("no causes", json!({"message": no, "details": {}}), Some(no)),
            ("other causes", json!({"message": no, "details": {"causes": [other]}}), Some(no)),
            ("no message", json!({"details": {"causes": []}}), None),
        ];
        for (row, status, expected) in rows {
            assert_eq!(message_of(Status::deserialize(&status).expect("a Status")).as_deref(), expected, "{row}");
        }
    }
}
