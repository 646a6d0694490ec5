//! The requests of one cell, and the questions of the matrix to one API server.

use std::time::Duration;

use maint_core::facts::log_pod::Log;
use maint_core::matrix::classify::ProbeResult;

use crate::client::{Exchange, FailureClass, get};
use crate::observe::{READYZ_LIMIT, readyz};
use crate::ports::{ProbeReply, ProbeRequest, Probes};
use crate::runtime::Clock;

/// Limit of a probe. A direct dial of the API server ends after 30 s only, a hanging kubelet never.
const PROBE_TIMEOUT: Duration = Duration::from_secs(12);
/// How much of an answer is read, in bytes.
const BODY_BYTES: usize = 4 * 1024;
/// A path that no kubelet serves: its raw 404 proves the fresh connection and leaves no log line anywhere.
const UNSERVED_PATH: &str = "maint-probe";

impl ProbeRequest<'_> {
    /// How long its answer may take.
    #[must_use]
    pub const fn timeout(&self) -> Duration {
        match self {
            Self::Readyz => READYZ_LIMIT,
            Self::FreshDial(_) | Self::Healthz(_) | Self::PodLog(..) => PROBE_TIMEOUT,
        }
    }
}

impl From<Exchange> for ProbeReply {
    fn from(exchange: Exchange) -> Self {
        let wrong_name = matches!(&exchange, Exchange::Failed(failure) if failure.class == FailureClass::TlsName);
        Self { answer: exchange.into_answer(), wrong_name }
    }
}

impl Probes for kube::Client {
    async fn probe(&self, clock: &Clock, request: ProbeRequest<'_>) -> ProbeReply {
        match request {
            ProbeRequest::Readyz => readyz(self, clock).await,
            ProbeRequest::FreshDial(node) => fresh_dial(self, clock, node).await,
            ProbeRequest::Healthz(node) => healthz(self, clock, node).await,
            ProbeRequest::PodLog(_, log) => pod_log(self, clock, log).await,
        }
    }
}

/// Asks for a new connection to the kubelet. Only the header `Connection: Upgrade` is looked at; RFC 9110 wants both.
/// The upgrade path of `nodes/proxy` drops a query, so there is none.
async fn fresh_dial(client: &kube::Client, clock: &Clock, node: &str) -> ProbeReply {
    let upgrade = [("connection", "Upgrade"), ("upgrade", UNSERVED_PATH)];
    get_via_proxy(client, clock, node, UNSERVED_PATH, &upgrade).await
}

/// Asks for the kubelet's own health; an old connection may carry it.
async fn healthz(client: &kube::Client, clock: &Clock, node: &str) -> ProbeReply {
    get_via_proxy(client, clock, node, "healthz", &[]).await
}

/// Asks for one byte of a log. The flag selects the API server's pool that logs, metrics and the rest do not keep warm.
async fn pod_log(client: &kube::Client, clock: &Clock, log: Log<'_>) -> ProbeReply {
    let Log { namespace, pod, container, .. } = log;
    if let Some(refusal) = [namespace, pod, container].into_iter().find_map(reject_invalid_name) {
        return refusal;
    }
    let query = format!("container={container}&tailLines=1&limitBytes=1&insecureSkipTLSVerifyBackend=true");
    let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}/log?{query}");
    get(client, clock, &path, &[], PROBE_TIMEOUT, BODY_BYTES).await.into()
}

/// The answer in place of a request with an odd name in its path.
fn reject_invalid_name(name: &str) -> Option<ProbeReply> {
    let detail = (!is_valid_name(name)).then(|| format!("`{}` is no name of an object", name.escape_debug()))?;
    Some(ProbeReply { answer: ProbeResult::NotSent { detail }, wrong_name: false })
}

async fn get_via_proxy(
    client: &kube::Client,
    clock: &Clock,
    node: &str,
    path: &str,
    headers: &[(&'static str, &'static str)],
) -> ProbeReply {
    if let Some(refusal) = reject_invalid_name(node) {
        return refusal;
    }
    let path = format!("/api/v1/nodes/{node}/proxy/{path}");
    get(client, clock, &path, headers, PROBE_TIMEOUT, BODY_BYTES).await.into()
}

/// Names of nodes and pods are DNS subdomains (RFC 1123): nothing else may get into a path.
fn is_valid_name(name: &str) -> bool {
    let letters = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-.".contains(&byte));
    letters && !name.is_empty() && name.len() <= 253 && !name.contains("..") && !name.starts_with('.')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_valid_object_names() {
        for name in ["a", "worker-1", "node1.example.com"] {
            assert!(is_valid_name(name), "{name}");
        }
        for name in ["", ".", "..", "a/../b", "a%2f", "a b", "a?x", "A", "é", &"x".repeat(254)] {
            assert!(!is_valid_name(name), "{name}");
        }
    }
}
