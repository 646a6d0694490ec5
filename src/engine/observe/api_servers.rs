//! Checks the readiness of each expected API server at its own address.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use maint_core::matrix::classify::{self, ProbeResult};
use maint_core::matrix::{ApiServer, Readiness};

use super::expected::{ExpectedServer, Origin};
use crate::client::{ClientError, FALLBACK_SERVER_NAME, api, send};
use crate::ports::{ProbeReply, ProbeRequest, Probes, Servers};
use crate::runtime::Clock;

/// Timeout of the readiness check.
pub(crate) const READYZ_LIMIT: Duration = Duration::from_secs(5);
/// Maximum size of the verbose response in bytes, enough for about 60 checks.
const READYZ_BYTES: usize = 16 * 1024;

/// A checked API server and its client.
#[derive(Clone)]
pub struct ServerClient {
    /// The result of the check.
    pub server: ApiServer,
    /// The client; `None` if the address is missing or unusable.
    pub client: Option<Arc<dyn Probes>>,
}

impl std::fmt::Debug for ServerClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ServerClient").field("server", &self.server).finish_non_exhaustive()
    }
}

/// Checks all servers concurrently and returns the results in the same order.
pub async fn check_servers(servers: &dyn Servers, clock: &Clock, expected: Vec<ExpectedServer>) -> Vec<ServerClient> {
    join_all(expected.into_iter().map(|expected| check_server(servers, clock, expected))).await
}

/// Checks a server again, if it has a client.
pub(crate) async fn recheck_server(clock: &Clock, checked: &ServerClient) -> Readiness {
    match &checked.client {
        Some(client) => classify::readiness(&client.probe(clock, ProbeRequest::Readyz).await.result),
        None => checked.server.readiness.clone(),
    }
}

async fn check_server(servers: &dyn Servers, clock: &Clock, expected: ExpectedServer) -> ServerClient {
    let ExpectedServer { name, node, address, origin } = expected;
    let (readiness, client) = match (&address, &origin) {
        (_, Origin::MalformedNode { problem }) => {
            let detail = format!("cannot determine whether it runs an API server: {problem}");
            (Readiness::Unknown { detail }, None)
        }
        (None, _) => (Readiness::Unknown { detail: "its Node has no InternalIP".to_owned() }, None),
        (Some(address), _) => check_address(servers, clock, address).await,
    };
    let readiness = match (readiness, origin) {
        (Readiness::Unreachable { detail }, Origin::KnownGood) => Readiness::Unreachable {
            detail: format!(
                "{detail}; it was healthy before; if it was removed permanently, delete it from ConfigMap \
                 maint-state"
            ),
        },
        (readiness, _) => readiness,
    };
    ServerClient { server: ApiServer { name, node, address: address.unwrap_or_default(), readiness }, client }
}

/// Checks the server at `address`. If its certificate is trusted but lacks the address, retries with
/// [`FALLBACK_SERVER_NAME`]. Verification is never disabled.
async fn check_address(servers: &dyn Servers, clock: &Clock, address: &str) -> (Readiness, Option<Arc<dyn Probes>>) {
    let first = match servers.client(address, None) {
        Ok(client) => client,
        Err(error) => return (no_client(&error), None),
    };
    let ProbeReply { result, wrong_name } = first.probe(clock, ProbeRequest::Readyz).await;
    if !wrong_name {
        return (classify::readiness(&result), Some(first));
    }
    let second = match servers.client(address, Some(FALLBACK_SERVER_NAME)) {
        Ok(client) => client,
        Err(error) => return (no_client(&error), None),
    };
    let named = second.probe(clock, ProbeRequest::Readyz).await.result;
    match named {
        // The first error is more useful, because it lists the names in the certificate.
        ProbeResult::Tls { .. } => (classify::readiness(&result), Some(first)),
        named => (classify::readiness(&named), Some(second)),
    }
}

fn no_client(error: &ClientError) -> Readiness {
    Readiness::Unknown { detail: format!("{error}; {}", error.remedy()) }
}

/// Queries the `/readyz` endpoint of an API server.
pub(crate) async fn readyz(client: &kube::Client, clock: &Clock) -> ProbeReply {
    send(client, clock, api::get("/readyz?verbose"), &[], READYZ_LIMIT, READYZ_BYTES).await.into()
}
