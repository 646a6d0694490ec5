//! Fakes maint's Service as kube-proxy would provide it. A listener in each node's namespace forwards queries to a
//! replica from the node's address. Cases can inject faults per node and inspect the responses that kured received.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use http::{HeaderValue, Request, Response, header};
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

use super::net::NODES;
use super::{Cluster, node_index, node_name, now_micros};

/// The listener's port in each node's namespace.
const PORT: u16 = 9180;
/// The timeout for connecting to a replica.
const DIAL: Duration = Duration::from_secs(2);

/// How a node's queries are handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// Forwards queries to a replica.
    Forward,
    /// Forwards queries and delays the responses.
    Delay(Duration),
    /// Does not respond, and closes the connection when the route changes.
    Hang,
    /// Responds with this status without forwarding.
    Fail(u16),
    /// Responds with a go that maint never granted. Use only while kured cannot take its lock.
    AlwaysGo,
    /// Withholds a go until the route changes. Other responses pass.
    WithholdGo,
}

/// A response to a node's kured.
#[derive(Clone, Debug)]
pub struct KuredResponse {
    /// When the response was produced, in the audit log's time format.
    pub at: String,
    pub node: String,
    /// The replica that produced it, or `None` if it was faked.
    pub replica: Option<usize>,
    pub status: u16,
    pub body: String,
}

impl KuredResponse {
    /// Whether kured treats the response as permission to reboot.
    pub fn is_go(&self) -> bool {
        self.status == 200 && self.body.contains("\"result\":[]")
    }
}

struct Node {
    name: String,
    route: watch::Sender<Route>,
    responses: Arc<Mutex<Vec<KuredResponse>>>,
    withheld: AtomicUsize,
    replicas: Vec<SocketAddr>,
    next_replica: AtomicUsize,
}

/// The listeners of all nodes, which stop on drop.
pub struct Service {
    nodes: Vec<Arc<Node>>,
    responses: Arc<Mutex<Vec<KuredResponse>>>,
    tasks: Vec<AbortHandle>,
}

impl Service {
    /// Listens on every node, for replicas at these addresses of the hub.
    pub async fn start(cluster: &Cluster, replicas: &[SocketAddr]) -> Result<Self> {
        let recorded: Arc<Mutex<Vec<KuredResponse>>> = Arc::default();
        let (mut nodes, mut tasks) = (Vec::new(), Vec::new());
        for i in 1..=NODES {
            let node = Arc::new(Node {
                name: node_name(i),
                route: watch::channel(Route::Forward).0,
                responses: Arc::clone(&recorded),
                withheld: AtomicUsize::new(0),
                replicas: replicas.to_vec(),
                next_replica: AtomicUsize::new(i),
            });
            let runtime = cluster.nodes[i - 1].handle();
            let listener = runtime.spawn(TcpListener::bind((Ipv4Addr::LOCALHOST, PORT))).await?;
            let listener = listener.with_context(|| format!("cannot listen on {}", node.name))?;
            tasks.push(runtime.spawn(accept(listener, Arc::clone(&node))).abort_handle());
            nodes.push(node);
        }
        Ok(Self { nodes, responses: recorded, tasks })
    }

    /// The `--prometheus-url` for the processes. The name in the manifests does not resolve here.
    pub fn url() -> String {
        format!("http://127.0.0.1:{PORT}/kured/{{node}}")
    }

    /// Changes a node's route.
    pub fn set(&self, node: &str, route: Route) -> Result<()> {
        self.nodes[node_index(node)? - 1].route.send_replace(route);
        Ok(())
    }

    /// The number of go responses currently withheld from a node.
    pub fn withheld(&self, node: &str) -> Result<usize> {
        Ok(self.nodes[node_index(node)? - 1].withheld.load(Ordering::Relaxed))
    }

    /// All responses so far, in the order produced.
    pub fn responses(&self) -> Vec<KuredResponse> {
        self.responses.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
    }
}

async fn accept(listener: TcpListener, node: Arc<Node>) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        let node = Arc::clone(&node);
        let service = service_fn(move |request| handle(request, Arc::clone(&node)));
        connections.spawn(async move {
            hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service).await.ok();
        });
    }
}

/// Handles one query. An error closes the connection.
async fn handle(request: Request<Incoming>, node: Arc<Node>) -> Result<Response<Full<Bytes>>> {
    let mut changes = node.route.subscribe();
    let route = *changes.borrow_and_update();
    match route {
        Route::Hang => {
            changes.changed().await.ok();
            bail!("hung up");
        }
        Route::Fail(status) => {
            let (replica, body) = (None, String::new());
            node.record(KuredResponse { at: now_micros(), node: node.name.clone(), replica, status, body });
            return Ok(Response::builder().status(status).body(Full::default())?);
        }
        Route::AlwaysGo => {
            let body = r#"{"status":"success","data":{"resultType":"vector","result":[]}}"#;
            let (replica, text) = (None, body.to_string());
            node.record(KuredResponse { at: now_micros(), node: node.name.clone(), replica, status: 200, body: text });
            return Ok(Response::builder().status(200).body(Full::from(body))?);
        }
        Route::Forward | Route::Delay(_) | Route::WithholdGo => {}
    }
    let (parts, body) = request.into_parts();
    let body = body.collect().await?.to_bytes();
    let (replica, status, text) = node.forward(parts, body).await?;
    let recorded = KuredResponse {
        at: now_micros(),
        node: node.name.clone(),
        replica: Some(replica),
        status,
        body: String::from_utf8_lossy(&text).into_owned(),
    };
    let is_go = recorded.is_go();
    node.record(recorded);
    match route {
        Route::Delay(by) => tokio::time::sleep(by).await,
        Route::WithholdGo if is_go => {
            node.withheld.fetch_add(1, Ordering::Relaxed);
            changes.changed().await.ok();
            node.withheld.fetch_sub(1, Ordering::Relaxed);
        }
        _ => {}
    }
    let mut response = Response::new(Full::new(text));
    *response.status_mut() = http::StatusCode::from_u16(status)?;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    Ok(response)
}

impl Node {
    fn record(&self, recorded: KuredResponse) {
        self.responses.lock().unwrap_or_else(PoisonError::into_inner).push(recorded);
    }

    /// Tries the replicas in turn until one responds.
    async fn forward(&self, parts: http::request::Parts, body: Bytes) -> Result<(usize, u16, Bytes)> {
        let first = self.next_replica.fetch_add(1, Ordering::Relaxed);
        let mut last = anyhow::anyhow!("there is no replica");
        for step in 0..self.replicas.len() {
            let index = (first + step) % self.replicas.len();
            match send(self.replicas[index], &parts, body.clone()).await {
                Ok((status, text)) => return Ok((index, status, text)),
                Err(error) => last = error,
            }
        }
        Err(last)
    }
}

async fn send(replica: SocketAddr, parts: &http::request::Parts, body: Bytes) -> Result<(u16, Bytes)> {
    let stream = tokio::time::timeout(DIAL, TcpStream::connect(replica)).await??;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let mut request = Request::builder().method(parts.method.clone()).uri(parts.uri.clone());
    if let Some(headers) = request.headers_mut() {
        headers.clone_from(&parts.headers);
    }
    let response = sender.send_request(request.body(Full::new(body))?).await?;
    let status = response.status().as_u16();
    Ok((status, response.into_body().collect().await?.to_bytes()))
}
