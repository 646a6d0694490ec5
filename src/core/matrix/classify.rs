//! Classifies an API server's responses into the verdict on one cell.
//!
//! A cell takes two requests. The *fresh dial* is an upgrade request for a kubelet URL that does not exist. The API
//! server must open a new connection for it, and the kubelet's raw 404 verifies that connection. The *health check* is
//! a plain GET of the kubelet's `/healthz`. It may reuse an old connection while new ones fail, so it is not sufficient
//! alone.
//!
//! The API server's own responses always carry `Audit-Id`. A kubelet's response to an upgrade is passed through without
//! it (measured on Kubernetes 1.34.4).

use serde::Deserialize;

use super::{PathVerdict, Readiness};

/// The outcome of a request to an API server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeResult {
    /// The API server responded.
    Response(Response),
    /// The request timed out.
    TimedOut {
        /// The limit that was reached, in seconds.
        seconds: u64,
    },
    /// The connection failed or closed before the response.
    NoConnection {
        /// The error message.
        detail: String,
    },
    /// The server's certificate could not be verified.
    Tls {
        /// The error message.
        detail: String,
    },
    /// The request was never sent.
    NotSent {
        /// The cause.
        detail: String,
    },
}

/// The parts of a response that the verdict needs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Response {
    /// Status code.
    pub status: u16,
    /// Whether it came over HTTP/1.1; HTTP/2 cannot carry an upgrade.
    pub http_1_1: bool,
    /// Whether it has an `Audit-Id` header.
    pub audit_id: bool,
    /// `Content-Type`, empty if there is none.
    pub content_type: String,
    /// The beginning of the body.
    pub body: String,
}

/// A verdict and its description.
pub type Classification = (PathVerdict, String);

/// The remedy for a forbidden probe.
const REQUIRED_PERMISSION: &str = "the probe needs permission to `get` `nodes/proxy`";

/// The parts of a `Status` that are read.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Status {
    kind: String,
    message: String,
    reason: String,
}

impl Response {
    /// The body as a `Status`, if it is one.
    fn status_object(&self) -> Option<Status> {
        serde_json::from_str::<Status>(&self.body).ok().filter(|status| status.kind == "Status")
    }

    /// The message of a `Status`, or else the start of the body, on one line.
    fn text(&self) -> String {
        match self.status_object() {
            Some(status) => one_line(&status.message),
            None => one_line(&self.body),
        }
    }

    fn is_plain_text(&self) -> bool {
        let media_type = self.content_type.split(';').next().unwrap_or_default();
        media_type.trim().eq_ignore_ascii_case("text/plain")
    }

    /// Formats the response as `HTTP 503: text`.
    fn summary(&self) -> String {
        let text = self.text();
        if text.is_empty() { format!("HTTP {}", self.status) } else { format!("HTTP {}: {text}", self.status) }
    }
}

/// Reduces text from the cluster to one line of at most 300 characters, without control characters.
pub fn one_line(text: &str) -> String {
    const LIMIT: usize = 300;
    let collapsed = text.split_whitespace().collect::<Vec<_>>().join(" ");
    crate::text::shorten(&collapsed.replace(char::is_control, ""), LIMIT)
}

/// Classifies the result of the upgrade request for a URL that the kubelet does not serve.
pub fn fresh_dial(result: &ProbeResult, server: &Readiness) -> Classification {
    let response = match result {
        ProbeResult::Response(response) => response,
        other => return without_response(other, server),
    };
    if !response.http_1_1 {
        return unknown("Upgrade header lost: the response came over HTTP/2, which does not support it");
    }
    match response.status {
        101 | 200..=299 => unknown(format!(
            "Upgrade header lost in transit, so an old connection may have been used ({})",
            response.summary()
        )),
        _ if response.audit_id => classify_server_response(response),
        404 if response.is_plain_text() => {
            (PathVerdict::Reachable, "the kubelet responded over a fresh connection".to_owned())
        }
        401 | 403 => (
            PathVerdict::Unhealthy,
            format!("the kubelet is reachable but rejects this API server ({})", response.summary()),
        ),
        _ => unknown(format!("the response is from neither the API server nor a kubelet ({})", response.summary())),
    }
}

/// Classifies the API server's own response to the upgrade request. The dial failed or was never attempted.
fn classify_server_response(response: &Response) -> Classification {
    let summary = response.summary();
    match response.status {
        // The kubelet returned a status below 400. That is unexpected, but it still verifies a fresh connection.
        500 if response.text().contains("invalid upgrade response") => {
            (PathVerdict::Reachable, format!("the kubelet responded over a fresh connection ({summary})"))
        }
        // The Node object is at fault, not the network, but the path is still broken.
        500 if response.text().contains("no preferred addresses found") => {
            (PathVerdict::Broken, format!("the Node has no address that the API server can dial ({summary})"))
        }
        // k3s before 1.22 passes its tunnel's 502 through unchanged.
        500 | 502 | 503 | 504 => (PathVerdict::Broken, explain_failure(response)),
        _ => classify_rejection(response),
    }
}

/// Classifies a request that the API server rejected without dialing the kubelet.
fn classify_rejection(response: &Response) -> Classification {
    let summary = response.summary();
    match response.status {
        404 if response.status_object().is_some_and(|status| status.reason == "NotFound") => {
            unknown(format!("node not found on this API server ({summary})"))
        }
        401 => unknown(format!("this API server rejects maint's credentials ({summary})")),
        403 => unknown(format!(
            "forbidden: {REQUIRED_PERMISSION}; newer Kubernetes versions may also require `create` ({summary})"
        )),
        429 => unknown(format!("throttled by this API server ({summary})")),
        _ => unknown(format!("inconclusive response ({summary})")),
    }
}

/// Classifies the result of the GET of the kubelet's `/healthz`.
pub fn health(result: &ProbeResult, server: &Readiness) -> Classification {
    let response = match result {
        ProbeResult::Response(response) => response,
        other => return without_response(other, server),
    };
    let from_server = response.status_object().is_some();
    let summary = response.summary();
    match response.status {
        200 if response.body.trim() == "ok" => (PathVerdict::Reachable, "healthz ok".to_owned()),
        200..=299 => unknown(format!("healthz did not return ok ({summary})")),
        500 if !from_server && !failing_checks(&response.body).is_empty() => (
            PathVerdict::Unhealthy,
            format!("the kubelet is not healthy: {} failing", failing_checks(&response.body).join(", ")),
        ),
        401 | 403 if !from_server && response.is_plain_text() => {
            (PathVerdict::Unhealthy, format!("the kubelet rejects this API server ({summary})"))
        }
        // A transport failure reported by the API server. k3s before 1.22 passes its tunnel's text through.
        500 | 502..=504 if from_server => (PathVerdict::Broken, explain_failure(response)),
        502 | 503 if response.audit_id => (PathVerdict::Broken, explain_failure(response)),
        500 | 502..=504 => unknown(format!("the response is from neither the API server nor a kubelet ({summary})")),
        _ => classify_rejection(response),
    }
}

/// Classifies the result of a pod log request. [`super::rate_limit`] ensures that no old connection is reused. The
/// log's content is never shown.
pub fn pod_log(result: &ProbeResult, server: &Readiness) -> Classification {
    let response = match result {
        ProbeResult::Response(response) => response,
        other => return without_response(other, server),
    };
    let (text, summary) = (response.text(), response.summary());
    match response.status {
        200 if response.audit_id => (PathVerdict::Reachable, "the kubelet served a pod's log".to_owned()),
        status @ 200..=299 => unknown(format!("the response is not a pod log from an API server (HTTP {status})")),
        _ if !response.audit_id => unknown(format!("the response is not from the API server ({summary})")),
        // Go's HTTP client prefixes a transport error with the request.
        500 | 502..=504 if text.contains("Get \"https://") => (PathVerdict::Broken, explain_failure(response)),
        500 if text.contains("no preferred addresses found") => classify_server_response(response),
        // The API server appends the requested resource to a kubelet's error.
        401 | 403 if text.contains("( pods/log ") => {
            (PathVerdict::Unhealthy, format!("the kubelet rejects this API server ({summary})"))
        }
        403 => unknown(format!(
            "forbidden: the probe needs permission to `get` `pods/log`; see deploy/pod-log ({summary})"
        )),
        400 | 404 => unknown(format!("the pod is gone, or its container is not running ({summary})")),
        _ => classify_rejection(response),
    }
}

/// Whether the API server reports a failed dial, which means that it has no connection to the kubelet.
pub fn dial_failed(result: &ProbeResult) -> bool {
    const SIGNS: [&str; 5] = ["while dialing", "dial tcp", "dialing proxy", "failed to find Session", "TLS handshake"];
    let ProbeResult::Response(response) = result else { return false };
    pod_log(result, &Readiness::Ready).0 == PathVerdict::Broken && SIGNS.iter().any(|sign| response.body.contains(sign))
}

/// Extracts the failing checks from a verbose health response, which has lines such as `[-]etcd failed: reason
/// withheld`.
pub fn failing_checks(body: &str) -> Vec<String> {
    body.lines()
        .filter_map(|line| line.trim().strip_prefix("[-]"))
        .filter_map(|rest| rest.split_whitespace().next())
        .map(|name| name.trim_end_matches(':').to_owned())
        .filter(|name| !name.is_empty())
        .collect()
}

/// The likely cause of a transport failure between an API server and a kubelet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DialFailure {
    /// The tunnel has no session for the node. A dead kubelet gives the same error.
    NoTunnel,
    /// The certificate is that of other addresses.
    OtherKubelet,
    /// A cause that only the user needs, as a description.
    Other(&'static str),
}

impl DialFailure {
    /// Recognizes the errors of API servers and their tunnels, in any text that quotes one.
    pub(super) fn classify(text: &str) -> Self {
        let has = |part: &str| text.contains(part);
        Self::Other(if has("code 503: 503 Service Unavailable") {
            "an HTTP proxy or load balancer is in the path"
        } else if has("code 502") || has("failed to find Session") {
            return Self::NoTunnel;
        } else if has("x509: certificate is valid for") {
            return Self::OtherKubelet;
        } else if has("x509: ") {
            "the API server does not trust the kubelet's certificate"
        } else if has("dialing proxy") || (has("127.0.0.1:") && has("connection refused") && !has(":10250")) {
            "the API server's own tunnel endpoint does not respond"
        } else if has("i/o timeout") || has("connection timed out") {
            "the node does not respond"
        } else if has("connection refused") {
            "the kubelet is not listening"
        } else if has("no route to host") || has("network is unreachable") {
            "no route from this API server to the node"
        } else if has("client connection lost") {
            "the connection to the kubelet was lost"
        } else {
            "the API server could not reach the kubelet"
        })
    }
}

/// Describes a transport failure: its likely cause, followed by the original text.
fn explain_failure(response: &Response) -> String {
    let meaning = match DialFailure::classify(&response.text()) {
        DialFailure::NoTunnel => "no tunnel from this API server to the node, or its kubelet is down",
        DialFailure::OtherKubelet => "another kubelet responded, or the node's address changed",
        DialFailure::Other(meaning) => meaning,
    };
    format!("{meaning} ({})", response.summary())
}

/// Classifies a missing response. The path is at fault if a ready API server keeps the request waiting.
fn without_response(result: &ProbeResult, server: &Readiness) -> Classification {
    let what = match result {
        // Callers handle responses, so this arm is only a fallback.
        ProbeResult::Response(response) => response.summary(),
        ProbeResult::TimedOut { seconds } => format!("no response within {}", crate::text::duration(*seconds)),
        ProbeResult::NoConnection { detail } => one_line(detail),
        ProbeResult::Tls { detail } => {
            return (
                PathVerdict::ServerDown,
                format!("cannot verify the API server's certificate: {}", one_line(detail)),
            );
        }
        ProbeResult::NotSent { detail } => return unknown(format!("not probed: {}", one_line(detail))),
    };
    match server {
        // The fault may be between maint and the API server, so no remedy for the path is known to help.
        Readiness::Ready if matches!(result, ProbeResult::NoConnection { .. }) => {
            unknown(format!("the connection to this API server failed, although it is ready: {what}"))
        }
        Readiness::Ready => (PathVerdict::Broken, format!("{what}, although the API server is ready")),
        Readiness::NotReady { failing } if failing.is_empty() => {
            (PathVerdict::ServerDown, format!("{what}, and the API server is not ready"))
        }
        Readiness::NotReady { failing } => {
            (PathVerdict::ServerDown, format!("{what}, and the API server is not ready ({})", failing.join(", ")))
        }
        Readiness::Unreachable { detail } => {
            (PathVerdict::ServerDown, format!("the API server does not respond: {}", one_line(detail)))
        }
        Readiness::Unknown { detail } => {
            unknown(format!("{what}, and the API server's state is unknown ({})", one_line(detail)))
        }
    }
}

/// Combines both results. The cell passes only if the fresh dial and the health check both pass. `health` is `None` if
/// the dial failed.
pub fn path(dial: Classification, health: Option<Classification>) -> Classification {
    match (dial, health) {
        ((PathVerdict::Reachable, _), Some((PathVerdict::Reachable, _))) => {
            (PathVerdict::Reachable, "fresh dial ok, healthz ok".to_owned())
        }
        ((PathVerdict::Reachable, _), Some((verdict, detail))) => {
            (verdict, format!("fresh dial ok, but healthz: {detail}"))
        }
        ((PathVerdict::Reachable, _), None) => unknown("fresh dial ok, but healthz was not probed"),
        ((verdict, detail), Some((PathVerdict::Reachable, _))) => {
            (verdict, format!("{detail}; healthz still passes over an old connection"))
        }
        (dial, Some(health)) if severity(health.0) > severity(dial.0) => health,
        (dial, _) => dial,
    }
}

/// Ranks verdicts. A confirmed failure outranks an unknown.
const fn severity(verdict: PathVerdict) -> u8 {
    match verdict {
        PathVerdict::Reachable => 0,
        PathVerdict::Unknown => 1,
        PathVerdict::Unhealthy => 2,
        PathVerdict::Broken => 3,
        PathVerdict::ServerDown => 4,
    }
}

fn unknown(detail: impl Into<String>) -> Classification {
    (PathVerdict::Unknown, detail.into())
}

/// Classifies the result of `GET /readyz?verbose` at an API server's own address.
pub fn readiness(result: &ProbeResult) -> Readiness {
    let response = match result {
        ProbeResult::Response(response) => response,
        ProbeResult::TimedOut { seconds } => {
            return Readiness::Unreachable {
                detail: format!("no response within {}", crate::text::duration(*seconds)),
            };
        }
        ProbeResult::NoConnection { detail } => return Readiness::Unreachable { detail: one_line(detail) },
        ProbeResult::Tls { detail } => {
            return Readiness::Unreachable { detail: format!("certificate: {}", one_line(detail)) };
        }
        ProbeResult::NotSent { detail } => return Readiness::Unknown { detail: one_line(detail) },
    };
    match response.status {
        200 => Readiness::Ready,
        // 500: checks failed. 503: the server is starting or stopping (k3s returns `runtime core not ready`).
        500..=599 => {
            let failing = failing_checks(&response.body);
            let failing = if failing.is_empty() { vec![response.summary()] } else { failing };
            Readiness::NotReady { failing }
        }
        401 => Readiness::Unknown { detail: format!("it rejects maint's credentials ({})", response.summary()) },
        403 => Readiness::Unknown {
            detail: format!(
                "/readyz is forbidden; ClusterRole system:public-info-viewer grants access ({})",
                response.summary()
            ),
        },
        429 => Readiness::Unknown { detail: format!("the request was throttled ({})", response.summary()) },
        _ => Readiness::Unknown { detail: format!("inconclusive response ({})", response.summary()) },
    }
}

#[cfg(test)]
mod tests;
