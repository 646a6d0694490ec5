//! Sends single API requests with a timeout, and defines the [`Calls`] trait for them.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt, Limited};
use kube::client::Body;
use serde_json::Value;

use super::WriteError;
use crate::client::retry_throttled;
use crate::runtime::Clock;

/// Timeout of a write. The Lease guard must be valid for longer than this when the write is sent.
pub const WRITE_LIMIT: Duration = Duration::from_secs(8);
/// Maximum response size. A Maintenance is limited to 64 KiB, and a Node is a few times that.
const BODY_LIMIT: usize = 4 * 1024 * 1024;

/// The media type of a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BodyFormat {
    /// A complete object.
    Json,
    /// A merge patch (RFC 7386).
    Merge,
    /// A JSON patch (RFC 6902).
    Patch,
    /// A strategic merge patch, which merges lists by key.
    Strategic,
}

impl BodyFormat {
    /// Returns the value of `Content-Type`.
    pub const fn media_type(self) -> &'static str {
        match self {
            Self::Json => "application/json",
            Self::Merge => "application/merge-patch+json",
            Self::Patch => "application/json-patch+json",
            Self::Strategic => "application/strategic-merge-patch+json",
        }
    }
}

/// An uninterpreted API response.
#[derive(Debug, Clone, PartialEq)]
pub struct Reply {
    /// The HTTP status code.
    pub code: u16,
    /// `Retry-After` in seconds; `None` if it is missing or a date.
    pub retry_after_seconds: Option<i64>,
    /// The body, if it is JSON.
    pub document: Option<Arc<Value>>,
    /// The first 200 characters of a body that is not a Status. A throttling API server responds in plain text.
    pub text: String,
}

impl Reply {
    /// For a 429, the least time to wait before a read is repeated.
    #[must_use]
    pub fn read_delay(result: &Result<Self, WriteError>) -> Option<Duration> {
        let reply = result.as_ref().ok().filter(|reply| reply.code == 429)?;
        Some(Duration::from_secs(reply.retry_after_seconds.unwrap_or_default().try_into().unwrap_or_default()))
    }

    /// Returns the document of a 2xx response.
    ///
    /// # Errors
    /// For any other response. See [`WriteError::from_response`].
    pub fn into_document(self) -> Result<Arc<Value>, WriteError> {
        let code = self.code;
        if (200..300).contains(&code) {
            return self.document.ok_or_else(|| WriteError::Server(format!("HTTP {code} without a JSON body")));
        }
        let message = self.document.as_deref().and_then(message_of);
        Err(WriteError::from_response(code, message.unwrap_or(self.text)))
    }
}

/// Exchanges JSON documents with the API server. Fenced writes and user requests are built on it. A kube client
/// serializes the documents, and an in-memory fake uses them directly.
pub trait Calls: Send + Sync {
    /// Sends a request and waits up to `limit` for a response with any status. A read is retried after a 429.
    /// Writes are never retried.
    ///
    /// # Errors
    /// [`WriteError::TimedOut`] or [`WriteError::Transport`] if there is no response.
    fn exchange(
        &self,
        method: http::Method,
        path: &str,
        form: BodyFormat,
        body: Option<Value>,
        limit: Duration,
    ) -> impl Future<Output = Result<Reply, WriteError>> + Send;

    /// Sends a write and waits up to [`WRITE_LIMIT`] for the response.
    ///
    /// # Errors
    /// Unless the response is a 2xx with a document. See [`WriteError::from_response`].
    fn call(
        &self,
        method: http::Method,
        path: &str,
        form: BodyFormat,
        body: Value,
    ) -> impl Future<Output = Result<Arc<Value>, WriteError>> + Send {
        async move { self.exchange(method, path, form, Some(body), WRITE_LIMIT).await?.into_document() }
    }

    /// Reads one object or one page of a list.
    ///
    /// # Errors
    /// As for [`Self::call`], converted by [`WriteError::for_read`].
    fn read(&self, path: &str) -> impl Future<Output = Result<Arc<Value>, WriteError>> + Send {
        async move {
            let read = self.exchange(http::Method::GET, path, BodyFormat::Json, None, WRITE_LIMIT).await;
            read.and_then(Reply::into_document).map_err(WriteError::for_read)
        }
    }
}

/// Implements [`Calls`] with a kube client, which must have retries disabled.
#[derive(Clone)]
pub struct KubeCalls {
    client: kube::Client,
    clock: Clock,
}

impl KubeCalls {
    /// Wraps a client.
    pub const fn new(client: kube::Client, clock: Clock) -> Self {
        Self { client, clock }
    }
}

impl Calls for KubeCalls {
    async fn exchange(
        &self,
        method: http::Method,
        path: &str,
        form: BodyFormat,
        body: Option<Value>,
        limit: Duration,
    ) -> Result<Reply, WriteError> {
        exchange(&self.client, &self.clock, (method, path), form, body.as_ref(), limit).await
    }
}

/// Sends a request and waits up to [`WRITE_LIMIT`] for the response.
///
/// # Errors
/// Unless the response is a 2xx with JSON.
pub async fn send(
    client: &kube::Client,
    clock: &Clock,
    method: http::Method,
    path: &str,
    form: BodyFormat,
    body: Option<&Value>,
) -> Result<Value, WriteError> {
    let reply = exchange(client, clock, (method, path), form, body, WRITE_LIMIT).await?;
    Ok(Arc::unwrap_or_clone(reply.into_document()?))
}

async fn exchange(
    client: &kube::Client,
    clock: &Clock,
    (method, path): (http::Method, &str),
    form: BodyFormat,
    body: Option<&Value>,
    limit: Duration,
) -> Result<Reply, WriteError> {
    let attempt = || exchange_once(client, (&method, path), form, body);
    let attempts = async {
        if method == http::Method::GET {
            retry_throttled(clock, limit, attempt, Reply::read_delay).await
        } else {
            attempt().await
        }
    };
    clock.timeout(limit, attempts).await.map_err(|elapsed| WriteError::TimedOut { limit: elapsed.limit })?
}

async fn exchange_once(
    client: &kube::Client,
    (method, path): (&http::Method, &str),
    form: BodyFormat,
    body: Option<&Value>,
) -> Result<Reply, WriteError> {
    let request = http::Request::builder()
        .method(method)
        .uri(path)
        .header(http::header::CONTENT_TYPE, form.media_type())
        .header(http::header::ACCEPT, "application/json")
        .body(body.map_or_else(Body::empty, |body| Body::from(body.to_string().into_bytes())))
        .map_err(|error| WriteError::Invalid(error.to_string()))?;
    let response = client.send(request).await.map_err(|error| WriteError::Transport(error.to_string()))?;
    let code = response.status().as_u16();
    let header = response.headers().get(http::header::RETRY_AFTER);
    let retry_after_seconds = header.and_then(|value| value.to_str().ok()?.parse().ok());
    let bytes = Limited::new(response.into_body(), BODY_LIMIT)
        .collect()
        .await
        .map_err(|error| WriteError::Transport(error.to_string()))?
        .to_bytes();
    let document: Option<Value> = serde_json::from_slice(&bytes).ok();
    let text = match &document {
        Some(document) if message_of(document).is_some() => String::new(),
        _ => maint_core::text::shorten(&String::from_utf8_lossy(&bytes), 200),
    };
    Ok(Reply { code, retry_after_seconds, document: document.map(Arc::new), text })
}

/// Returns the items of a list page and the continue token, which is empty on the last page.
/// Fails if the page is not a list of this kind. A missing `items` field is an error, not an empty list.
pub(crate) fn page_of<'p>(page: &'p Value, kind: &str) -> Result<(&'p [Value], &'p str), WriteError> {
    let found = page.get("kind").and_then(Value::as_str).unwrap_or("no kind");
    if found != kind {
        return Err(WriteError::Server(format!("invalid response: expected {kind}, found {found}")));
    }
    let items = page.get("items").and_then(Value::as_array);
    let items = items.ok_or_else(|| WriteError::Server(format!("invalid response: {kind} has no items")))?;
    Ok((items, page.pointer("/metadata/continue").and_then(Value::as_str).unwrap_or_default()))
}

/// Returns the name of an item that may be malformed.
pub(crate) fn name_in(item: &Value) -> &str {
    item.pointer("/metadata/name").and_then(Value::as_str).unwrap_or("without a name")
}

/// Returns the message of a Status. It appends the causes that name the budget which refused an eviction.
pub fn message_of(status: &Value) -> Option<String> {
    let message = status.get("message").and_then(Value::as_str)?;
    let causes = status.pointer("/details/causes").and_then(Value::as_array).into_iter().flatten();
    let budgets: Vec<&str> = causes
        .filter(|cause| cause.get("reason").and_then(Value::as_str) == Some("DisruptionBudget"))
        .filter_map(|cause| cause.get("message").and_then(Value::as_str))
        .collect();
    Some(if budgets.is_empty() { message.to_owned() } else { format!("{message} {}", budgets.join("; ")) })
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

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
            let result = send(&client, &env.clock, method, "/records", BodyFormat::Json, None).await;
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
            assert_eq!(message_of(&status).as_deref(), expected, "{row}");
        }
    }
}
