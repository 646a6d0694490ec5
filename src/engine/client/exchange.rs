//! Sends one request with time and size limits. kube's own helpers drop headers and conflate errors.

use std::time::Duration;

use http::HeaderValue;
use http_body_util::BodyExt;
use hyper::body::Body as _;
use kube::client::Body;
use maint_core::matrix::classify::{ProbeResult, Response, one_line};

use super::api::{ApiRequest, RequestError};
use super::{Failure, FailureClass, classify, retry_throttled};
use crate::runtime::Clock;

/// The result of a request.
#[derive(Debug)]
pub enum Exchange {
    /// A response whose body was read, up to the size limit.
    Complete {
        /// Status, version and headers.
        head: http::response::Parts,
        /// The body, up to the size limit.
        body: Vec<u8>,
        /// Whether the body exceeded the limit.
        truncated: bool,
    },
    /// The headers arrived, but reading the body failed.
    Interrupted {
        /// The status code of the response.
        status: http::StatusCode,
        /// What went wrong.
        failure: Failure,
    },
    /// No response.
    Failed(Failure),
    /// No complete response within the limit.
    TimedOut(Duration),
}

impl Exchange {
    /// Converts the result to the form that `maint_core` classifies.
    pub fn into_result(self) -> ProbeResult {
        match self {
            Self::Complete { head, body, .. } => ProbeResult::Response(Response {
                status: head.status.as_u16(),
                http_1_1: head.version == http::Version::HTTP_11,
                audit_id: head.headers.contains_key("audit-id"),
                content_type: header(&head, &http::header::CONTENT_TYPE),
                body: String::from_utf8_lossy(&body).into_owned(),
            }),
            Self::Interrupted { failure, .. } | Self::Failed(failure) => match failure.class {
                FailureClass::Timeout | FailureClass::Connection => {
                    ProbeResult::NoConnection { detail: failure.detail }
                }
                FailureClass::Tls | FailureClass::TlsName => ProbeResult::Tls { detail: failure.detail },
                FailureClass::Credentials => ProbeResult::NotSent { detail: failure.detail },
            },
            Self::TimedOut(limit) => ProbeResult::TimedOut { seconds: limit.as_secs() },
        }
    }
}

/// Returns a header as text, or an empty string if it is missing or not text.
pub(crate) fn header(head: &http::response::Parts, name: &http::HeaderName) -> String {
    head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned()
}

/// Sends a request once and reads at most `body_limit` bytes, all within `limit`. A request that could not be built
/// fails like one that was not sent.
pub async fn send(
    client: &kube::Client,
    clock: &Clock,
    request: Result<ApiRequest, RequestError>,
    headers: &[(&'static str, &'static str)],
    limit: Duration,
    body_limit: usize,
) -> Exchange {
    let mut request = match request {
        Ok(request) => request.map(Body::from),
        Err(error) => {
            return Exchange::Failed(Failure {
                class: FailureClass::Credentials,
                detail: one_line(&error.to_string()),
            });
        }
    };
    for &(name, value) in headers {
        request.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    clock.timeout(limit, exchange(client, request, body_limit)).await.unwrap_or(Exchange::TimedOut(limit))
}

/// Like [`send`], but retries a GET after a 429 within `limit`. A write is never retried.
pub async fn send_with_retries(
    client: &kube::Client,
    clock: &Clock,
    request: Result<ApiRequest, RequestError>,
    headers: &[(&'static str, &'static str)],
    limit: Duration,
    body_limit: usize,
) -> Exchange {
    let request = match request {
        Ok(request) if request.method() == http::Method::GET => request,
        other => return send(client, clock, other, headers, limit, body_limit).await,
    };
    let read = || send(client, clock, Ok(request.clone()), headers, limit, body_limit);
    let attempts = retry_throttled(clock, limit, read, throttle_delay);
    clock.timeout(limit, attempts).await.unwrap_or(Exchange::TimedOut(limit))
}

/// For a 429, the least time to wait before a read is repeated.
fn throttle_delay(exchange: &Exchange) -> Option<Duration> {
    match exchange {
        Exchange::Complete { head, .. } if head.status == 429 => Some(retry_after(head)),
        _ => None,
    }
}

async fn exchange(client: &kube::Client, request: http::Request<Body>, body_limit: usize) -> Exchange {
    let (head, mut stream) = match client.send(request).await {
        Ok(response) => response.into_parts(),
        Err(error) => return Exchange::Failed(classify(&error)),
    };
    let expected = usize::try_from(stream.size_hint().lower()).unwrap_or(0).min(body_limit);
    let mut body = Vec::with_capacity(expected);
    while let Some(frame) = stream.frame().await {
        let frame = match frame {
            Ok(frame) => frame,
            Err(error) => return Exchange::Interrupted { status: head.status, failure: classify(&error) },
        };
        let Some(data) = frame.data_ref() else { continue };
        let room = body_limit - body.len();
        body.extend_from_slice(data.get(..room).unwrap_or(data));
        if data.len() > room {
            return Exchange::Complete { head, body, truncated: true };
        }
    }
    Exchange::Complete { head, body, truncated: false }
}

/// Returns `Retry-After`, or zero if it is missing or a date.
pub(crate) fn retry_after(head: &http::response::Parts) -> Duration {
    Duration::from_secs(header(head, &http::header::RETRY_AFTER).parse().unwrap_or_default())
}
