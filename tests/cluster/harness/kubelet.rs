//! A fake kubelet: a node with its own identity that runs, terminates and restarts pods, and that can go down.
//!
//! While the node is up, one *session* runs the HTTPS server, the heartbeat and the pod loop. Going down drops the
//! session with its tasks and connections. Coming back starts a new session, by default with a new boot ID.

mod node;
mod pods;
mod server;

use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use http::Method;
use serde_json::Value;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::client::{ApiResponse, Client, Patch};
use super::net::{NODES, Runtime, address};
use super::node_name;
use super::pki::Pki;

/// Short enough to try two servers within the node's grace period.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// How long the local API server is deprioritized after it failed to respond.
const AVOIDED: Duration = Duration::from_secs(15);

/// A pod's request to reboot its node, as in maint's `pod` action.
#[derive(Clone, Copy, Debug)]
pub struct RebootRequest {
    pub node: usize,
    pub seconds: u64,
}

/// The fake kubelet of one node.
pub struct Kubelet {
    shared: Arc<Shared>,
}

#[derive(Clone, Debug)]
struct Power {
    up: bool,
    boot_id: String,
    /// Whether the containers were restarted since the last session.
    restarted: bool,
}

struct Shared {
    index: usize,
    name: String,
    /// In order of preference, with the local API server first.
    servers: Vec<Client>,
    /// When the local API server last failed to respond.
    own_failed: Mutex<Option<Instant>>,
    power: watch::Sender<Power>,
    healthy: AtomicBool,
    next_pod: AtomicU32,
    /// Requests to the HTTPS server.
    requests: AtomicU64,
    /// The uids of pods that have already rebooted the node.
    rebooted_by: Mutex<HashSet<String>>,
    reboots: mpsc::UnboundedSender<RebootRequest>,
    tls: Arc<rustls::ServerConfig>,
}

impl Kubelet {
    /// Starts it in the node's namespace, powered on.
    pub fn start(
        index: usize,
        runtime: &Runtime,
        pki: &Pki,
        reboots: mpsc::UnboundedSender<RebootRequest>,
    ) -> Result<Self> {
        let tls = server::tls(index, pki).with_context(|| format!("cannot set up TLS of kubelet {index}"))?;
        let order: Vec<_> = (0..NODES).map(|step| (index - 1 + step) % NODES + 1).collect();
        let files: Vec<_> = order.iter().map(|server| pki.kubeconfig(&format!("node-{index}-{server}"))).collect();
        let servers = runtime.run(async move {
            let mut servers = Vec::new();
            for file in files {
                servers.push(Client::new(&file, "kubelet-double").await?.with_timeout(REQUEST_TIMEOUT));
            }
            Ok::<_, anyhow::Error>(servers)
        })??;
        let power = Power { up: true, boot_id: new_boot_id(index), restarted: false };
        let shared = Arc::new(Shared {
            index,
            name: node_name(index),
            servers,
            own_failed: Mutex::default(),
            power: watch::channel(power).0,
            healthy: AtomicBool::new(true),
            next_pod: AtomicU32::new(0),
            requests: AtomicU64::new(0),
            rebooted_by: Mutex::default(),
            reboots,
            tls,
        });
        runtime.handle().spawn(run_sessions(shared.clone()));
        Ok(Self { shared })
    }

    /// Takes the node down immediately: stops Lease renewals, the listener, open connections and the pod loop.
    pub fn down(&self) {
        self.shared.power.send_if_modified(|power| std::mem::replace(&mut power.up, false));
    }

    /// Brings the node back after a reboot or, with `keep_boot_id`, after a network outage.
    pub fn up(&self, keep_boot_id: bool) {
        let index = self.shared.index;
        self.shared.power.send_if_modified(|power| {
            if power.up {
                return false;
            }
            let boot_id = if keep_boot_id { power.boot_id.clone() } else { new_boot_id(index) };
            *power = Power { up: true, boot_id, restarted: !keep_boot_id };
            true
        });
    }

    pub fn is_up(&self) -> bool {
        self.shared.power.borrow().up
    }

    /// The boot ID that the node has or will report.
    pub fn boot_id(&self) -> String {
        self.shared.power.borrow().boot_id.clone()
    }

    /// Sets whether /healthz returns `ok` or 500.
    pub fn set_healthy(&self, healthy: bool) {
        self.shared.healthy.store(healthy, Ordering::Relaxed);
    }

    /// The number of requests that the HTTPS server has handled.
    pub fn request_count(&self) -> u64 {
        self.shared.requests.load(Ordering::Relaxed)
    }
}

impl Shared {
    /// Sends a request as the node to the local API server, falling back to the others.
    async fn request(
        &self,
        method: Method,
        path: &str,
        content_type: &str,
        body: Option<&Value>,
    ) -> Result<ApiResponse> {
        let mut last = anyhow!("no API server is known");
        let first = self.first_server();
        for step in 0..self.servers.len() {
            let index = (first + step) % self.servers.len();
            match self.servers[index].call(method.clone(), path, &[("content-type", content_type)], body).await {
                Ok(response) => return Ok(response),
                Err(error) => last = error,
            }
            if index == 0 {
                *self.own_failed.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
            }
        }
        Err(last)
    }

    /// Skips a local server that failed recently. A frozen one would delay each Lease renewal until the node is marked
    /// unknown.
    fn first_server(&self) -> usize {
        let failed = *self.own_failed.lock().unwrap_or_else(PoisonError::into_inner);
        usize::from(failed.is_some_and(|at| at.elapsed() < AVOIDED))
    }

    async fn patch(&self, kind: Patch, path: &str, body: &Value) -> Result<ApiResponse> {
        let content_type = match kind {
            Patch::Merge => "application/merge-patch+json",
            Patch::Strategic => "application/strategic-merge-patch+json",
            Patch::Json => "application/json-patch+json",
        };
        self.request(Method::PATCH, path, content_type, Some(body)).await
    }

    fn address(&self) -> String {
        address(self.index).to_string()
    }

    /// A pod address that no other pod of this run has or had.
    fn new_pod_ip(&self) -> String {
        let number = self.next_pod.fetch_add(1, Ordering::Relaxed);
        format!("10.42.{}.{}", self.index + 4 * (number as usize / 240 % 60), number % 240 + 10)
    }

    fn has_rebooted(&self, uid: &str) -> bool {
        self.rebooted_by.lock().unwrap_or_else(PoisonError::into_inner).contains(uid)
    }

    /// Records that this pod rebooted the node. Returns false if it already had.
    fn mark_rebooted(&self, uid: &str) -> bool {
        self.rebooted_by.lock().unwrap_or_else(PoisonError::into_inner).insert(uid.to_string())
    }
}

async fn run_sessions(shared: Arc<Shared>) {
    let mut power = shared.power.subscribe();
    loop {
        let now = power.borrow_and_update().clone();
        let mut session = JoinSet::new();
        if now.up {
            session.spawn(server::serve(shared.clone()));
            session.spawn(node::heartbeat(shared.clone(), now.boot_id.clone()));
            session.spawn(pods::run(shared.clone(), now.restarted));
        }
        if power.changed().await.is_err() {
            return;
        }
        session.shutdown().await;
    }
}

/// Returns a random UUID from the kernel, like a real boot ID.
fn new_boot_id(index: usize) -> String {
    let random = std::fs::read_to_string("/proc/sys/kernel/random/uuid");
    random.map_or_else(|_| format!("boot-{index}-{}", super::now_micros()), |text| text.trim().to_string())
}

/// Strategic merge keeps one entry per type.
fn condition(kind: &str, status: bool, since: &str) -> Value {
    serde_json::json!({ "type": kind, "status": if status { "True" } else { "False" }, "lastTransitionTime": since })
}
