//! The HTTP requests that probe one matrix cell through one API server.

use std::time::Duration;

use async_trait::async_trait;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::LogParams;
use maint_core::facts::log_pod::Log;
use maint_core::matrix::classify::ProbeResult;

use crate::client::{Exchange, FailureClass, api, send};
use crate::observe::{READYZ_LIMIT, readyz};
use crate::ports::{ProbeReply, ProbeRequest, Probes};
use crate::runtime::Clock;

/// The probe timeout. The API server's own direct dial times out only after 30s, and a request to a hanging kubelet
/// never does.
const PROBE_TIMEOUT: Duration = Duration::from_secs(12);
/// The maximum number of response bytes to read.
const BODY_BYTES: usize = 4 * 1024;
/// A path that no kubelet serves. The kubelet's raw 404 verifies the new connection and is not logged anywhere.
const UNSERVED_PATH: &str = "maint-probe";

impl ProbeRequest<'_> {
    /// The timeout of this request.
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
        Self { result: exchange.into_result(), wrong_name }
    }
}

#[async_trait]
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

/// Forces a new connection to the kubelet. The API server checks only `Connection: Upgrade`, but RFC 9110 requires both
/// headers. The request has no query string, because the upgrade path of `nodes/proxy` drops it.
async fn fresh_dial(client: &kube::Client, clock: &Clock, node: &str) -> ProbeReply {
    let upgrade = [("connection", "Upgrade"), ("upgrade", UNSERVED_PATH)];
    get_via_proxy(client, clock, node, UNSERVED_PATH, &upgrade).await
}

/// Checks the kubelet's health. May reuse an existing connection.
async fn healthz(client: &kube::Client, clock: &Clock, node: &str) -> ProbeReply {
    get_via_proxy(client, clock, node, "healthz", &[]).await
}

/// Reads one byte of a log. `insecureSkipTLSVerifyBackend` selects a connection pool in the API server that other
/// traffic, such as logs and metrics, does not keep warm.
async fn pod_log(client: &kube::Client, clock: &Clock, log: Log<'_>) -> ProbeReply {
    let Log { namespace, pod, container, .. } = log;
    if let Some(refusal) = [namespace, pod, container].into_iter().find_map(reject_invalid_name) {
        return refusal;
    }
    let one_byte = LogParams {
        container: Some(container.into()),
        tail_lines: Some(1),
        limit_bytes: Some(1),
        ..LogParams::default()
    };
    let request = api::namespaced::<Pod>(namespace).logs(pod, &one_byte);
    let request = request.and_then(|request| api::with_parameter(request, "insecureSkipTLSVerifyBackend=true"));
    send(client, clock, request, &[], PROBE_TIMEOUT, BODY_BYTES).await.into()
}

/// Returns a `NotSent` result if `name` is not safe to use in a URL path.
fn reject_invalid_name(name: &str) -> Option<ProbeReply> {
    if is_valid_name(name) {
        return None;
    }
    let detail = format!("`{}` is not a valid object name", name.escape_debug());
    Some(ProbeReply { result: ProbeResult::NotSent { detail }, wrong_name: false })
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
    let request = api::all::<Node>().get_subresource(&format!("proxy/{path}"), node);
    send(client, clock, request, headers, PROBE_TIMEOUT, BODY_BYTES).await.into()
}

/// Node and pod names are DNS subdomains (RFC 1123). Nothing else is allowed in a URL path.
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
