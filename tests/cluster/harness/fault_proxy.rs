//! A proxy in front of API server 1 that injects faults into the list responses of one resource. Other requests pass
//! unchanged.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, Result};
use http::{Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};

use super::Cluster;
use super::client::Client;

/// The fault to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListFault {
    /// No response.
    Hang,
    /// An HTML page with status 200.
    Html,
    /// JSON of another kind with status 200.
    OtherKind,
    /// The correct response, truncated.
    Truncated,
    /// 500 with a Status.
    Error,
    /// The correct list, but this field of its first object has the wrong type.
    WrongType(&'static str),
    /// The first response is 429 "storage is (re)initializing". The request is forwarded without its `limit`, which
    /// would bypass the unready cache. If the cache is already initialized, the response is faked.
    Starting,
}

type Body = UnsyncBoxBody<Bytes, std::io::Error>;

/// A plain HTTP proxy that stops on drop.
pub struct FaultProxy {
    kubeconfig: PathBuf,
    shared: Arc<Shared>,
    task: AbortHandle,
}

struct Shared {
    client: Client,
    /// The last path segment of the affected lists, such as `volumes`.
    resource: &'static str,
    fault: ListFault,
    injected: AtomicU64,
    refused: AtomicU64,
}

impl FaultProxy {
    /// Listens in the hub. Its kubeconfig points here over plain HTTP and keeps the `admin` credentials for direct
    /// requests to the API servers.
    pub async fn start(cluster: &Cluster, resource: &'static str, fault: ListFault) -> Result<Self> {
        let client = cluster.admin(1, "garbler").await?;
        let shared =
            Arc::new(Shared { client, resource, fault, injected: AtomicU64::new(0), refused: AtomicU64::new(0) });
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let port = listener.local_addr()?.port();
        let kubeconfig = write_kubeconfig(&cluster.kubeconfig_path(), port)?;
        let task = tokio::spawn(accept(listener, shared.clone())).abort_handle();
        Ok(Self { kubeconfig, shared, task })
    }

    /// The kubeconfig whose current context points to this proxy.
    pub fn kubeconfig(&self) -> &Path {
        &self.kubeconfig
    }

    /// How often the API server itself reported that its storage is initializing.
    pub fn refused(&self) -> u64 {
        self.shared.refused.load(Ordering::Relaxed)
    }

    /// The number of affected responses.
    pub fn injected(&self) -> u64 {
        self.shared.injected.load(Ordering::Relaxed)
    }
}

impl Drop for FaultProxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Writes a copy of the `admin` kubeconfig whose first server is this proxy.
fn write_kubeconfig(admin: &Path, port: u16) -> Result<PathBuf> {
    let mut config: Value = serde_json::from_str(&std::fs::read_to_string(admin)?)?;
    config["clusters"][0]["cluster"]["server"] = format!("http://127.0.0.1:{port}").into();
    let path = admin.with_file_name(format!("garbled-{port}"));
    std::fs::write(&path, config.to_string()).with_context(|| format!("cannot write {}", path.display()))?;
    Ok(path)
}

async fn accept(listener: TcpListener, shared: Arc<Shared>) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        connections.spawn(connection(stream, shared.clone()));
    }
}

async fn connection(stream: TcpStream, shared: Arc<Shared>) {
    let service = service_fn(|request| {
        let shared = shared.clone();
        async move { Ok::<_, !>(shared.respond(&request).await) }
    });
    // Ignore client disconnects and deliberately truncated bodies.
    hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service).await.ok();
}

impl Shared {
    async fn starting(&self, request: &Request<Incoming>) -> Response<Body> {
        let real = self.client.call(request.method().clone(), request.uri().path(), &[], None).await;
        let real = real.ok().filter(|upstream| upstream.status == 429);
        self.refused.fetch_add(u64::from(real.is_some()), Ordering::Relaxed);
        let fake = r#"{"kind":"Status","message":"storage is (re)initializing","reason":"TooManyRequests","code":429}"#;
        response(429, "application/json", real.as_ref().map_or(fake, |upstream| &upstream.body))
    }

    async fn respond(&self, request: &Request<Incoming>) -> Response<Body> {
        let path = request.uri().path_and_query().map_or("/", http::uri::PathAndQuery::as_str);
        let is_affected = request.uri().path().rsplit('/').next() == Some(self.resource);
        if is_affected {
            let before = self.injected.fetch_add(1, Ordering::Relaxed);
            match self.fault {
                ListFault::Hang => return std::future::pending().await,
                ListFault::Html => return response(200, "text/html", "<html><body>Please log in</body></html>"),
                ListFault::OtherKind => {
                    return response(200, "application/json", r#"{"kind":"PodList","apiVersion":"v1","items":[]}"#);
                }
                ListFault::Error => {
                    let status = r#"{"kind":"Status","apiVersion":"v1","status":"Failure","message":"etcdserver: no leader","code":500}"#;
                    return response(500, "application/json", status);
                }
                ListFault::Starting if before == 0 => return self.starting(request).await,
                ListFault::Truncated | ListFault::WrongType(_) | ListFault::Starting => {}
            }
        }
        let upstream = match self.client.call(request.method().clone(), path, &[], None).await {
            Ok(upstream) => upstream,
            Err(error) => return response(502, "text/plain", &format!("{error:#}")),
        };
        let mut body = upstream.body.clone();
        match self.fault {
            ListFault::Truncated if is_affected => return truncated(&body),
            ListFault::WrongType(field) if is_affected => {
                let mut list: Value = serde_json::from_str(&body).unwrap_or_default();
                if let Some(value) = list["items"][0].pointer_mut(field) {
                    *value = serde_json::json!({ "odd": true });
                }
                body = list.to_string();
            }
            _ => {}
        }
        response(upstream.status.as_u16(), upstream.content_type(), &body)
    }
}

fn response(status: u16, kind: &str, body: &str) -> Response<Body> {
    let body = Full::new(Bytes::from(body.to_owned())).map_err(|never| match never {}).boxed_unsync();
    let mut response = Response::new(body);
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY);
    if let Ok(kind) = header::HeaderValue::from_str(kind) {
        response.headers_mut().insert(header::CONTENT_TYPE, kind);
    }
    response
}

/// Sends half of the body and resets the connection.
fn truncated(body: &str) -> Response<Body> {
    let half = Bytes::from(body.as_bytes()[..body.len() / 2].to_vec());
    let frames = [Ok(Frame::data(half)), Err(std::io::Error::from(std::io::ErrorKind::ConnectionReset))];
    let mut response = Response::new(StreamBody::new(futures_util::stream::iter(frames)).boxed_unsync());
    response.headers_mut().insert(header::CONTENT_TYPE, header::HeaderValue::from_static("application/json"));
    response
}
