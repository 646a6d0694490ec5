//! A fake Prometheus in the hub that returns configured responses to kured's queries and records the requests.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context as _, Result};
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::task::AbortHandle;

use super::net::HUB;

/// A request that the server received.
#[derive(Clone, Debug)]
pub struct RecordedRequest {
    pub node: String,
    pub method: String,
    /// Path and query.
    pub uri: String,
    /// Names and values in the order received.
    pub headers: Vec<(String, String)>,
    pub body: String,
    /// The peer's address, which identifies the connection.
    pub from: SocketAddr,
}

/// A configured response.
#[derive(Clone, Debug)]
pub struct CannedResponse {
    pub status: u16,
    pub body: String,
    /// `Location`
    pub location: Option<String>,
}

#[derive(Default)]
struct State {
    requests: Vec<RecordedRequest>,
    responses: BTreeMap<String, CannedResponse>,
}

/// The server. Dropping it closes the listener and all connections.
pub struct FakePrometheus {
    port: u16,
    state: Arc<Mutex<State>>,
    task: AbortHandle,
}

impl FakePrometheus {
    /// Listens on a free port. Must be called inside the hub.
    pub async fn start() -> Result<Self> {
        let listener = TcpListener::bind((HUB, 0)).await.context("the fake Prometheus cannot listen")?;
        let port = listener.local_addr()?.port();
        let state: Arc<Mutex<State>> = Arc::default();
        let task = tokio::spawn(accept(listener, Arc::clone(&state))).abort_handle();
        Ok(Self { port, state, task })
    }

    /// `--prometheus-url` for all nodes.
    pub fn url(&self) -> String {
        format!("http://{HUB}:{}/kured/{{node}}", self.port)
    }

    /// Sets the response for a path under `/kured/`. Other paths return 404.
    pub fn set(&self, node: &str, status: u16, body: &str) {
        let canned = CannedResponse { status, body: body.to_string(), location: None };
        self.lock().responses.insert(node.to_string(), canned);
    }

    /// Redirects a node's queries to another path.
    pub fn redirect(&self, node: &str, to: &str) {
        let location = Some(format!("/kured/{to}/api/v1/query"));
        self.lock().responses.insert(node.to_string(), CannedResponse { status: 307, body: String::new(), location });
    }

    /// All requests of a node so far.
    pub fn requests(&self, node: &str) -> Vec<RecordedRequest> {
        self.lock().requests.iter().filter(|request| request.node == node).cloned().collect()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for FakePrometheus {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept(listener: TcpListener, state: Arc<Mutex<State>>) {
    let mut connections = tokio::task::JoinSet::new();
    while let Ok((stream, from)) = listener.accept().await {
        let state = Arc::clone(&state);
        let service = service_fn(move |request| respond(request, from, Arc::clone(&state)));
        connections.spawn(async move {
            let serve = hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service);
            serve.await.ok();
        });
    }
}

async fn respond(
    request: Request<Incoming>,
    from: SocketAddr,
    state: Arc<Mutex<State>>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let (parts, body) = request.into_parts();
    let body = body.collect().await.map(http_body_util::Collected::to_bytes).unwrap_or_default();
    let node = parts.uri.path().split('/').nth(2).unwrap_or_default().to_string();
    let headers = parts
        .headers
        .iter()
        .map(|(name, value)| (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned()))
        .collect();
    let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
    let canned = state.responses.get(&node).cloned();
    state.requests.push(RecordedRequest {
        node,
        method: parts.method.to_string(),
        uri: parts.uri.to_string(),
        headers,
        body: String::from_utf8_lossy(&body).into_owned(),
        from,
    });
    let canned = canned.unwrap_or(CannedResponse { status: 404, body: String::new(), location: None });
    // A configured 405 imitates a server that supports only GET.
    let status = if canned.status == 405 && parts.method == http::Method::GET { 200 } else { canned.status };
    let mut response = Response::builder().status(status);
    if let Some(location) = canned.location {
        response = response.header(http::header::LOCATION, location);
    }
    let body = if status == 405 { String::new() } else { canned.body };
    Ok(response.body(Full::new(Bytes::from(body))).unwrap_or_default())
}
