//! From what an API server answered to a verdict on one cell.
//!
//! Two reads make a cell. The *fresh dial* is an upgrade request for a kubelet path that does not exist: the API
//! server must open a new connection for it, and the kubelet's own raw 404 proves that connection. *Health* is a plain
//! GET of the kubelet's `/healthz`: it may run over an old connection while new ones fail, so alone it proves nothing.
//!
//! An answer of the API server itself always carries `Audit-Id`; what the kubelet answered to an upgrade is passed on
//! raw, without it. Both were measured with API server and kubelet 1.34.4.

use serde::Deserialize;

use super::{CellVerdict, Readiness};

/// How a request to an API server ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeResult {
    /// It answered.
    Response(Response),
    /// It did not answer within so many seconds.
    TimedOut {
        /// The limit that was reached, in seconds.
        seconds: u64,
    },
    /// No connection, or one that was cut before the answer.
    NoConnection {
        /// The error's text.
        detail: String,
    },
    /// A connection whose certificate could not be verified.
    Tls {
        /// The error's text.
        detail: String,
    },
    /// The request was never sent.
    NotSent {
        /// Why.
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

/// A verdict and what to tell people.
pub type CellResult = (CellVerdict, String);

/// What a forbidden probe needs.
const REQUIRED_PERMISSION: &str = "the probe needs the right to `get` `nodes/proxy`";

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

    /// What it says, in one line: the message of a `Status`, else the beginning of the body.
    fn text(&self) -> String {
        let text = self.status_object().map_or_else(|| self.body.clone(), |status| status.message);
        one_line(&text)
    }

    fn is_plain_text(&self) -> bool {
        let media_type = self.content_type.split(';').next().unwrap_or_default();
        media_type.trim().eq_ignore_ascii_case("text/plain")
    }

    /// `HTTP 503: text`, for people.
    fn summary(&self) -> String {
        let text = self.text();
        if text.is_empty() { format!("HTTP {}", self.status) } else { format!("HTTP {}: {text}", self.status) }
    }
}

/// Text of the cluster made fit for a line: no control characters, at most 300 characters.
#[must_use]
pub fn one_line(text: &str) -> String {
    const LIMIT: usize = 300;
    let collapsed = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let mut line: String = collapsed.chars().filter(|character| !character.is_control()).take(LIMIT).collect();
    if collapsed.chars().count() > LIMIT {
        line.push_str("...");
    }
    line
}

/// Judges the answer to the upgrade request for a path that the kubelet does not serve.
#[must_use]
pub fn fresh_dial(result: &ProbeResult, server: &Readiness) -> CellResult {
    let response = match result {
        ProbeResult::Response(response) => response,
        other => return without_response(other, server),
    };
    if !response.http_1_1 {
        return unknown("Upgrade header lost: answered over HTTP/2, which cannot carry it");
    }
    match response.status {
        101 | 200..=299 => unknown(format!(
            "Upgrade header lost on the way, an old connection may have answered ({})",
            response.summary()
        )),
        _ if response.audit_id => classify_server_response(response),
        404 if response.is_plain_text() => {
            (CellVerdict::Green, "the kubelet answered over a fresh connection".to_owned())
        }
        401 | 403 => (
            CellVerdict::Unhealthy,
            format!("the path is whole, but the kubelet refuses this API server ({})", response.summary()),
        ),
        _ => unknown(format!("an answer that is neither the API server's nor a kubelet's ({})", response.summary())),
    }
}

/// An answer to the upgrade request that the API server itself gave: the dial failed, or was never tried.
fn classify_server_response(response: &Response) -> CellResult {
    let summary = response.summary();
    match response.status {
        // A kubelet answer below 400 to the path. It does not serve the path, so this is not expected; but a kubelet
        // answered, over a fresh connection.
        500 if response.text().contains("invalid upgrade response") => {
            (CellVerdict::Green, format!("the kubelet answered over a fresh connection ({summary})"))
        }
        // A fault of the Node object (no address to dial), not of the path; the cell is broken all the same.
        500 if response.text().contains("no preferred addresses found") => {
            (CellVerdict::Broken, format!("the Node has no address that the API server would dial ({summary})"))
        }
        // 502: k3s before 1.22 passed its tunnel's answer on as it was.
        500 | 502 | 503 | 504 => (CellVerdict::Broken, explain_failure(response)),
        _ => classify_rejection(response),
    }
}

/// Answers that mean the same for both reads: the API server did not even try.
fn classify_rejection(response: &Response) -> CellResult {
    let summary = response.summary();
    match response.status {
        404 if response.status_object().is_some_and(|status| status.reason == "NotFound") => {
            unknown(format!("this API server knows no such node ({summary})"))
        }
        401 => unknown(format!("this API server rejects our credentials ({summary})")),
        403 => unknown(format!(
            "forbidden: {REQUIRED_PERMISSION}; newer Kubernetes may want `create` too, if it worked before an upgrade ({summary})"
        )),
        429 => unknown(format!("throttled by this API server ({summary})")),
        _ => unknown(format!("an answer that proves nothing ({summary})")),
    }
}

/// Judges the answer to the plain GET of the kubelet's `/healthz`.
#[must_use]
pub fn health(result: &ProbeResult, server: &Readiness) -> CellResult {
    let response = match result {
        ProbeResult::Response(response) => response,
        other => return without_response(other, server),
    };
    let from_server = response.status_object().is_some();
    let summary = response.summary();
    match response.status {
        200 if response.body.trim() == "ok" => (CellVerdict::Green, "healthz says ok".to_owned()),
        200..=299 => unknown(format!("healthz answers without saying ok ({summary})")),
        500 if !from_server && !failing_checks(&response.body).is_empty() => (
            CellVerdict::Unhealthy,
            format!("the kubelet is not healthy: {} failing", failing_checks(&response.body).join(", ")),
        ),
        401 | 403 if !from_server && response.is_plain_text() => {
            (CellVerdict::Unhealthy, format!("the kubelet refuses this API server ({summary})"))
        }
        // A transport failure, as the API server reports it; k3s before 1.22 passed its tunnel's text on.
        500 | 502..=504 if from_server => (CellVerdict::Broken, explain_failure(response)),
        502 | 503 if response.audit_id => (CellVerdict::Broken, explain_failure(response)),
        500 | 502..=504 => unknown(format!("an answer that is neither the API server's nor a kubelet's ({summary})")),
        _ => classify_rejection(response),
    }
}

/// Judges the answer to a request for a pod's log. That no old connection carried it is for [`super::pace`] to ensure.
/// What the pod wrote is never shown.
#[must_use]
pub fn pod_log(result: &ProbeResult, server: &Readiness) -> CellResult {
    let response = match result {
        ProbeResult::Response(response) => response,
        other => return without_response(other, server),
    };
    let (text, summary) = (response.text(), response.summary());
    match response.status {
        200 if response.audit_id => (CellVerdict::Green, "the kubelet served a pod's log".to_owned()),
        status @ 200..=299 => unknown(format!("an answer that is no log from an API server (HTTP {status})")),
        _ if !response.audit_id => unknown(format!("an answer that is not the API server's ({summary})")),
        // Go's client puts the request before what kept it from an answer.
        500 | 502..=504 if text.contains("Get \"https://") => (CellVerdict::Broken, explain_failure(response)),
        500 if text.contains("no preferred addresses found") => classify_server_response(response),
        // The API server ends a kubelet's error with what was asked for.
        401 | 403 if text.contains("( pods/log ") => {
            (CellVerdict::Unhealthy, format!("the kubelet refuses this API server ({summary})"))
        }
        403 => {
            unknown(format!("forbidden: the probe needs the right to `get` `pods/log`, see deploy/pod-log ({summary})"))
        }
        400 | 404 => unknown(format!("the pod is gone, or its container does not run ({summary})")),
        _ => classify_rejection(response),
    }
}

/// Whether the API server says that it dialled in vain: then it has no connection to that kubelet.
#[must_use]
pub fn dial_failed(result: &ProbeResult) -> bool {
    const SIGNS: [&str; 5] = ["while dialing", "dial tcp", "dialing proxy", "failed to find Session", "TLS handshake"];
    let ProbeResult::Response(response) = result else { return false };
    pod_log(result, &Readiness::Ready).0 == CellVerdict::Broken && SIGNS.iter().any(|sign| response.body.contains(sign))
}

/// The names of failing checks in a verbose health answer: lines `[-]etcd failed: reason withheld`.
#[must_use]
pub fn failing_checks(body: &str) -> Vec<String> {
    body.lines()
        .filter_map(|line| line.trim().strip_prefix("[-]"))
        .filter_map(|rest| rest.split_whitespace().next())
        .map(|name| name.trim_end_matches(':').to_owned())
        .filter(|name| !name.is_empty())
        .collect()
}

/// What a transport failure's text means, where it is known, before the text itself.
fn explain_failure(response: &Response) -> String {
    let text = response.text();
    let has = |part: &str| text.contains(part);
    let meaning = if has("code 503: 503 Service Unavailable") {
        "an HTTP proxy or load balancer sits in the path"
    } else if has("code 502") || has("failed to find Session") {
        "no tunnel from this API server to the node, or its kubelet is down"
    } else if has("x509: certificate is valid for") {
        "another kubelet answered, or the node's address changed"
    } else if has("x509: ") {
        "the API server does not trust the kubelet's certificate"
    } else if has("dialing proxy") || (has("127.0.0.1:") && has("connection refused") && !has(":10250")) {
        "the API server's own tunnel endpoint does not answer"
    } else if has("i/o timeout") || has("connection timed out") {
        "the node does not answer"
    } else if has("connection refused") {
        "the kubelet does not listen"
    } else if has("no route to host") || has("network is unreachable") {
        "no route from this API server to the node"
    } else if has("client connection lost") {
        "the connection to the kubelet went dead"
    } else {
        "the API server could not reach the kubelet"
    };
    format!("{meaning} ({})", response.summary())
}

/// No response: the path's fault if the API server itself works, else the server's.
fn without_response(result: &ProbeResult, server: &Readiness) -> CellResult {
    let what = match result {
        // A response is judged before; what it says is shown all the same.
        ProbeResult::Response(response) => response.summary(),
        ProbeResult::TimedOut { seconds } => format!("no answer within {seconds} s"),
        ProbeResult::NoConnection { detail } => one_line(detail),
        ProbeResult::Tls { detail } => {
            return (CellVerdict::ServerDown, format!("the API server's certificate fails: {}", one_line(detail)));
        }
        ProbeResult::NotSent { detail } => return unknown(format!("not asked: {}", one_line(detail))),
    };
    match server {
        Readiness::Ready => (CellVerdict::Broken, format!("{what}, while the API server itself is ready")),
        Readiness::NotReady { failing } if failing.is_empty() => {
            (CellVerdict::ServerDown, format!("{what}, and the API server says that it is not ready"))
        }
        Readiness::NotReady { failing } => (
            CellVerdict::ServerDown,
            format!("{what}, and the API server says that it is not ready ({})", failing.join(", ")),
        ),
        Readiness::Unreachable { detail } => {
            (CellVerdict::ServerDown, format!("the API server does not answer: {}", one_line(detail)))
        }
        Readiness::Unknown { detail } => {
            unknown(format!("{what}, and whether the API server works is not known ({})", one_line(detail)))
        }
    }
}

/// Both reads make the cell: green only if the fresh dial is whole and health says ok. Health is none where the dial
/// already failed.
#[must_use]
pub fn cell(dial: CellResult, health: Option<CellResult>) -> CellResult {
    match (dial, health) {
        ((CellVerdict::Green, _), Some((CellVerdict::Green, _))) => {
            (CellVerdict::Green, "fresh dial whole, healthz ok".to_owned())
        }
        ((CellVerdict::Green, _), Some((verdict, detail))) => {
            (verdict, format!("the fresh dial is whole, but healthz: {detail}"))
        }
        ((CellVerdict::Green, _), None) => unknown("the fresh dial is whole, healthz was not asked"),
        ((verdict, detail), Some((CellVerdict::Green, _))) => {
            (verdict, format!("{detail}; healthz still says ok, over an old connection"))
        }
        (dial, Some(health)) if severity(health.0) > severity(dial.0) => health,
        (dial, _) => dial,
    }
}

/// Order of verdicts: what is proven bad outweighs what is not known.
const fn severity(verdict: CellVerdict) -> u8 {
    match verdict {
        CellVerdict::Green => 0,
        CellVerdict::Unknown => 1,
        CellVerdict::Unhealthy => 2,
        CellVerdict::Broken => 3,
        CellVerdict::ServerDown => 4,
    }
}

fn unknown(detail: impl Into<String>) -> CellResult {
    (CellVerdict::Unknown, detail.into())
}

/// Judges the answer of an API server to `GET /readyz?verbose` at its own address.
#[must_use]
pub fn readiness(result: &ProbeResult) -> Readiness {
    let response = match result {
        ProbeResult::Response(response) => response,
        ProbeResult::TimedOut { seconds } => {
            return Readiness::Unreachable { detail: format!("no answer within {seconds} s") };
        }
        ProbeResult::NoConnection { detail } => return Readiness::Unreachable { detail: one_line(detail) },
        ProbeResult::Tls { detail } => {
            return Readiness::Unreachable { detail: format!("certificate: {}", one_line(detail)) };
        }
        ProbeResult::NotSent { detail } => return Readiness::Unknown { detail: one_line(detail) },
    };
    match response.status {
        200 => Readiness::Ready,
        // 500: checks failed. 503: it starts or shuts down (k3s says `runtime core not ready`).
        500..=599 => {
            let failing = failing_checks(&response.body);
            let failing = if failing.is_empty() { vec![response.summary()] } else { failing };
            Readiness::NotReady { failing }
        }
        401 => Readiness::Unknown { detail: format!("it rejects our credentials ({})", response.summary()) },
        403 => Readiness::Unknown {
            detail: format!(
                "it forbids /readyz; ClusterRole system:public-info-viewer allows it ({})",
                response.summary()
            ),
        },
        429 => Readiness::Unknown { detail: format!("it throttles ({})", response.summary()) },
        _ => Readiness::Unknown { detail: format!("an answer that proves nothing ({})", response.summary()) },
    }
}

#[cfg(test)]
mod tests;
