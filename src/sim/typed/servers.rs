//! Probes of individual API servers: readiness and the paths of the matrix.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;
use maint_core::matrix::classify::{ProbeResult, Response};
use maint_engine::client::ClientError;
use maint_engine::ports::{ProbeReply, ProbeRequest, Probes, Servers};
use maint_engine::runtime::Clock;

use super::{send_to, trace_read};
use crate::apiserver::StatusError;
use crate::apiserver::http::{Cluster, Inner};
use crate::apiserver::link::{ServerCall, ServerLink};
use crate::apiserver::request::{self, Payload};

/// The path that the prober dials.
const UNSERVED_PATH: &str = "maint-probe";

/// Finds API servers by their address.
pub struct TypedServers {
    cluster: Arc<Cluster>,
    client: &'static str,
}

impl TypedServers {
    /// Creates the lookup for the named client.
    pub const fn new(cluster: Arc<Cluster>, client: &'static str) -> Self {
        Self { cluster, client }
    }
}

impl Servers for TypedServers {
    fn client(&self, address: &str, _: Option<&str>) -> Result<Arc<dyn Probes>, ClientError> {
        // Any other address is unreachable.
        let server = self.cluster.server_at(address).unwrap_or(usize::MAX);
        Ok(Arc::new(TypedServer { cluster: Arc::clone(&self.cluster), client: self.client, server }))
    }
}

/// One API server.
#[derive(Clone)]
pub struct TypedServer {
    cluster: Arc<Cluster>,
    client: &'static str,
    server: usize,
}

#[async_trait]
impl Probes for TypedServer {
    async fn probe(&self, clock: &Clock, probe: ProbeRequest<'_>) -> ProbeReply {
        let limit = probe.timeout();
        let passed = send_to(&self.cluster, self.server, self.client, &probe);
        let response = match clock.timeout(limit, passed).await {
            Ok(Ok(response)) => ProbeResult::Response(to_response(response)),
            Ok(Err(error)) => ProbeResult::NoConnection { detail: error },
            Err(_) => ProbeResult::TimedOut { seconds: limit.as_secs() },
        };
        ProbeReply { result: response, wrong_name: false }
    }
}

fn to_response(response: request::ServerResponse) -> Response {
    let (content_type, body) = match response.payload {
        Payload::Json(bytes) => ("application/json", String::from_utf8_lossy(&bytes).into_owned()),
        Payload::Text(text) if response.audit_id => ("text/plain; charset=utf-8", text),
        Payload::Text(text) => ("text/plain", text),
        Payload::Watch(_) => ("application/json", String::new()),
    };
    let (status, audit_id, content_type) = (response.code, response.audit_id, content_type.to_owned());
    Response { status, http_1_1: true, audit_id, content_type, body }
}

const fn probe_name(probe: &ProbeRequest<'_>) -> &'static str {
    match probe {
        ProbeRequest::Readyz => "readyz",
        ProbeRequest::FreshDial(_) => "dial",
        ProbeRequest::Healthz(_) => "healthz",
        ProbeRequest::PodLog(..) => "log",
    }
}

impl ServerCall for ProbeRequest<'_> {
    type Response = request::ServerResponse;

    fn is_mutating(&self) -> bool {
        false
    }

    fn is_readiness_check(&self) -> bool {
        matches!(self, Self::Readyz)
    }

    fn trace_without_effect(&self, inner: &mut Inner, passage: &ServerLink<'_>, code: u16, at: Timestamp) {
        trace_read(inner, passage, probe_name(self), code, at);
    }

    fn serve(&self, inner: &mut Inner, passage: &ServerLink<'_>, at: Timestamp) -> request::ServerResponse {
        let response = match self {
            Self::Readyz => inner.readyz(passage.server),
            Self::FreshDial(node) => inner.proxied(passage.server, node, UNSERVED_PATH, true),
            Self::Healthz(node) => inner.proxied(passage.server, node, "healthz", false),
            // The fake kubelets have no logs and respond accordingly.
            Self::PodLog(node, _) => inner.proxied(passage.server, node, "containerLogs", false),
        };
        trace_read(inner, passage, probe_name(self), response.code, at);
        response
    }

    fn error_response(&self, refusal: StatusError) -> request::ServerResponse {
        refusal.into()
    }

    fn delay(response: &request::ServerResponse) -> Option<Duration> {
        response.delay
    }
}
