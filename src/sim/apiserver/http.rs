//! Several API servers backed by one store: their shared state, outages, cache lag and request handling.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use super::dispatch::{self, ServerView};
use super::error::StatusError;
use super::object::At as _;
use super::proxy::{self, KubeletPath};
use super::request::{Request, ServerResponse, Target};
use super::service::ApiService;
use super::{ObjectKey, Resource, Store, object};
use crate::clock::Clock;
use crate::faults::{FaultKind, Faults};
use crate::trace::{Step, Trace};
use crate::truth::{Network, ServerFailure};

/// How an API server is cut off.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Cut {
    /// The server is reachable.
    #[default]
    No,
    /// Connections are refused.
    Refuse,
    /// Connections are accepted but get no response.
    Hang,
}

/// One API server.
#[derive(Debug, Clone, Default)]
pub struct Server {
    /// Its address in the `default/kubernetes` EndpointSlice.
    pub address: String,
    /// The node it runs on. The server goes down with that node.
    pub node: Option<String>,
    /// How it is cut off.
    pub cut: Cut,
    /// Whether `/readyz` succeeds.
    pub ready: bool,
    /// The revision at which its watch cache is frozen.
    pub cached_at: Option<u64>,
    /// The revision that every read sees (see [`ServerView::read_at`]).
    pub read_at: Option<u64>,
    /// Incremented to end all watches.
    pub watch_epoch: u64,
    /// Whether it is down with its node, or with k3s.
    pub down: bool,
    /// Whether k3s already listens for it while it is down.
    pub is_starting: bool,
}

impl Server {
    /// Whether the server is unreachable.
    pub fn is_cut(&self) -> bool {
        self.down || self.cut != Cut::No
    }

    /// Whether every request gets [`StatusError::not_ready`].
    pub fn responds_not_ready(&self) -> bool {
        self.down && self.is_starting && self.cut == Cut::No
    }

    fn failure(&self) -> Option<ServerFailure> {
        if self.is_cut() { Some(ServerFailure::Unreachable) } else { (!self.ready).then_some(ServerFailure::NotReady) }
    }
}

/// Authorizes a request for a user.
pub type Authorizer = Arc<dyn Fn(&str, &Request) -> bool + Send + Sync>;

/// Sees each HTTP request first. It may change the cluster, schedule a fault, or respond in the API server's place.
pub type Interceptor = Arc<dyn Fn(&mut Inner, &Request) -> Option<ServerResponse> + Send + Sync>;

/// The state that all API servers share.
pub struct Inner {
    /// The store.
    pub store: Store,
    /// The API servers.
    pub servers: Vec<Server>,
    /// Unhealthy paths from an API server to a node's kubelet.
    pub paths: BTreeMap<(usize, String), KubeletPath>,
    /// Resources whose storage a server is still initializing, as after its start. It rejects only reads of them.
    pub initializing: BTreeSet<(usize, Resource)>,
    /// Nodes whose kubelet is down.
    pub kubelets_down: BTreeSet<String>,
    /// Faults.
    pub faults: Faults,
    /// Trace.
    pub trace: Trace,
    /// The authorizer; `None` allows everything.
    pub allow: Option<Authorizer>,
    /// The interceptor, if any.
    pub intercept: Option<Interceptor>,
    /// The processing time of each request on the one machine that all API servers share. Zero disables queueing.
    pub request_cost: Duration,
    /// When that machine becomes idle.
    pub(super) busy_until: Timestamp,
}

impl Inner {
    /// Counts a fault in the cluster, by a user or in maint's processes, if any Maintenance is unfinished.
    pub fn count_fault(&mut self, kind: FaultKind) {
        let over = |maintenance: &serde_json::Value| {
            matches!(object::text(maintenance, "/status/phase"), "Succeeded" | "Failed" | "Cancelled")
        };
        if self.store.all("maint.dev", "maintenances").any(|maintenance| !over(maintenance)) {
            self.faults.count_fault(kind);
        }
    }

    /// Records the state of the API servers and paths for the invariants. It must follow every change of them.
    pub fn record_network(&mut self, now: Timestamp) {
        let servers = self.servers.iter().filter_map(|server| server.failure().zip(server.node.clone()));
        let paths = self.paths.iter().filter_map(|((server, node), path)| {
            Some(((self.servers.get(*server)?.node.clone()?, node.clone()), *path))
        });
        let network = Network {
            servers: servers.map(|(failure, node)| (node, failure)).collect(),
            paths: paths.collect(),
            kubelets_down: self.kubelets_down.clone(),
        };
        self.trace.truth.record_network(now, network);
    }

    /// Queues one request and returns the delay until it is served.
    pub(super) fn queue(&mut self, now: Timestamp) -> Duration {
        let done = self.busy_until.max(now) + SignedDuration::try_from(self.request_cost).unwrap_or_default();
        self.busy_until = done;
        Duration::try_from(done.duration_since(now)).unwrap_or_default()
    }
}

/// A simulated cluster: shared state and its clock.
pub struct Cluster {
    inner: Mutex<Inner>,
    clock: Clock,
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Cluster").field("clock", &self.clock).finish_non_exhaustive()
    }
}

impl Cluster {
    /// A cluster with `servers` API servers over an empty store.
    pub fn new(seed: u64, clock: Clock, servers: usize) -> Arc<Self> {
        let server =
            |index: usize| Server { address: format!("10.0.0.{}", index + 1), ready: true, ..Server::default() };
        let inner = Inner {
            store: Store::new(seed, clock.now()),
            servers: (0..servers).map(server).collect(),
            paths: BTreeMap::new(),
            initializing: BTreeSet::new(),
            kubelets_down: BTreeSet::new(),
            faults: Faults::default(),
            trace: Trace::default(),
            allow: None,
            intercept: None,
            request_cost: Duration::ZERO,
            busy_until: Timestamp::MIN,
        };
        Arc::new(Self { inner: Mutex::new(inner), clock })
    }

    /// Locks the shared state. Never hold the guard across an await.
    pub fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The clock.
    pub const fn clock(&self) -> Clock {
        self.clock
    }

    /// The API server that listens at `host:port` or a bare address.
    pub fn server_at(&self, address: &str) -> Option<usize> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        self.lock().servers.iter().position(|server| server.address == host)
    }

    /// The service of one API server. `client` identifies the caller in the trace and for fault injection.
    pub fn service(self: &Arc<Self>, server: usize, client: &str) -> ApiService {
        ApiService::new(Arc::clone(self), server, client)
    }

    /// The real client over [`Self::service`].
    pub fn client(self: &Arc<Self>, server: usize, client: &str) -> kube::Client {
        kube::Client::new(self.service(server, client), "default")
    }

    /// Cuts off or restores an API server. Its watches end in both cases.
    pub fn cut(&self, server: usize, cut: Cut) {
        let mut inner = self.lock();
        if let Some(server) = inner.servers.get_mut(server) {
            server.cut = cut;
            server.watch_epoch += 1;
        }
        inner.record_network(self.clock.now());
        inner.store.wake_all();
    }

    /// Ends all watches at an API server.
    pub fn drop_watches(&self, server: usize) {
        let mut inner = self.lock();
        if let Some(server) = inner.servers.get_mut(server) {
            server.watch_epoch += 1;
        }
        inner.store.wake_all();
    }

    /// The hash over the trace so far.
    #[cfg(test)]
    pub fn trace_hash(&self) -> u64 {
        self.lock().trace.hash()
    }
}

impl Inner {
    /// Executes a request and records its status code and changes in the trace.
    pub(crate) fn traced<T>(
        &mut self,
        request: &Request,
        client: &str,
        at: jiff::Timestamp,
        act: impl FnOnce(&mut Self) -> (u16, T),
    ) -> T {
        let before = self.store.revision();
        let (code, response) = act(self);
        let mut step = Step::from_request(request, client, at);
        step.code = code;
        step.changes = self.store.changes_after(before).unwrap_or_default();
        self.trace.push(step);
        response
    }

    /// Runs the checks that precede the store: authorization and storage initialization.
    pub(crate) fn admit(&self, index: usize, user: &str, request: &Request) -> Result<(), StatusError> {
        if self.allow.as_ref().is_some_and(|allow| !allow(user, request)) {
            return Err(forbidden(user, request));
        }
        match &request.target {
            Target::Resource { namespace, name, subresource, .. }
                if subresource == "binding" && crate::installation::REPLICAS.contains(&user) =>
            {
                super::binding::refusal_of_service(&self.store, namespace, name, &request.json()?).map_or(Ok(()), Err)
            }
            Target::Resource { group, resource, .. }
                if !self.initializing.is_empty()
                    && !request.is_mutating()
                    && self.initializing.contains(&(index, Resource::new(group, resource))) =>
            {
                Err(StatusError::throttled("storage is (re)initializing"))
            }
            _ => Ok(()),
        }
    }

    /// One API server's view of the store.
    pub(crate) fn view(&self, index: usize, now: jiff::Timestamp) -> ServerView {
        let server = self.servers.get(index);
        ServerView {
            now,
            cached_at: server.and_then(|server| server.cached_at),
            read_at: server.and_then(|server| server.read_at),
        }
    }

    pub(super) fn respond(
        &mut self,
        index: usize,
        user: &str,
        request: &Request,
        now: jiff::Timestamp,
    ) -> ServerResponse {
        if let Err(refusal) = self.admit(index, user, request) {
            return refusal.into();
        }
        if let Target::Resource { group, resource, name, subresource, tail, .. } = &request.target
            && group.is_empty()
            && resource == "nodes"
            && subresource == "proxy"
        {
            return self.proxied(index, name, tail, request.upgrade);
        }
        if request.is_self_review() {
            let review = serde_json::json!({
                "apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview", "metadata": {},
                "status": {"userInfo": {"username": user, "groups": ["system:authenticated"]}},
            });
            return ServerResponse::json(201, &review);
        }
        // Without an authorizer, everyone may do everything.
        if request.is_access_review() && self.allow.is_none() {
            let review = serde_json::json!({
                "apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "metadata": {}, "spec": {},
                "status": {"allowed": true},
            });
            return ServerResponse::json(201, &review);
        }
        match request.path.as_str() {
            "/readyz" | "/livez" | "/healthz" => self.readyz(index),
            _ => {
                let view = self.view(index, now);
                dispatch::respond(&mut self.store, request, &view)
            }
        }
    }

    /// The response to `/readyz`.
    pub(crate) fn readyz(&self, index: usize) -> ServerResponse {
        if self.servers.get(index).is_some_and(|server| server.ready) {
            return ServerResponse::text(200, "ok");
        }
        ServerResponse::text(500, "[+]ping ok\n[-]etcd failed: reason withheld\nreadyz check failed\n")
    }

    /// The response to a request that is proxied to a node's kubelet.
    pub(crate) fn proxied(&self, server: usize, node: &str, tail: &str, upgrade: bool) -> ServerResponse {
        let Some(found) = self.store.object(&ObjectKey::node(node)) else {
            let kind = self.store.kinds().find("", "v1", "nodes");
            return kind.map_or(StatusError::UnknownPath, |kind| StatusError::not_found(kind, node)).into();
        };
        let addresses = found.at("/status/addresses").and_then(serde_json::Value::as_array);
        let internal = addresses
            .and_then(|list| list.iter().find(|entry| object::text(entry, "/type") == "InternalIP"))
            .map_or("", |entry| object::text(entry, "/address"));
        let path = if self.kubelets_down.contains(node) {
            KubeletPath::Cut
        } else {
            self.paths.get(&(server, node.to_owned())).copied().unwrap_or_default()
        };
        proxy::respond(path, tail, upgrade, internal)
    }
}

fn forbidden(user: &str, request: &Request) -> StatusError {
    let Target::Resource { group, resource, namespace, name, subresource, .. } = &request.target else {
        let message = format!("forbidden: User \"{user}\" cannot {} path \"{}\"", request.verb(), request.path);
        return StatusError::new(403, "Forbidden", message);
    };
    let qualified = if group.is_empty() { resource.clone() } else { format!("{resource}.{group}") };
    let subject = if name.is_empty() { qualified } else { format!("{qualified} \"{name}\"") };
    let what = if subresource.is_empty() { resource.clone() } else { format!("{resource}/{subresource}") };
    let key = if namespace.is_empty() {
        "at the cluster scope".to_owned()
    } else {
        format!("in the namespace \"{namespace}\"")
    };
    let message = format!(
        "{subject} is forbidden: User \"{user}\" cannot {} resource \"{what}\" in API group \"{group}\" {key}",
        request.verb()
    );
    let mut refusal = StatusError::new(403, "Forbidden", message);
    if let StatusError::Status { details, .. } = &mut refusal {
        if !name.is_empty() {
            details.insert("name".to_owned(), json!(name));
        }
        if !group.is_empty() {
            details.insert("group".to_owned(), json!(group));
        }
        details.insert("kind".to_owned(), json!(resource));
    }
    refusal
}
