//! The simulator's API server on loopback, for running the binary. Each invocation finds the same objects.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use jiff::Timestamp;
use maint_sim::apiserver::http::Cluster;
use maint_sim::apiserver::request::{Request, ServerResponse};
use maint_sim::apiserver::serve::serve;
use maint_sim::apiserver::{StatusError, object};
use maint_sim::clock::Clock;
use maint_sim::cluster::fixture;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::support::{Run, maint_with};

/// The API path of Maintenances.
pub const MAINTENANCES: &str = "/apis/maint.dev/v1alpha1/maintenances";
/// The leader's Lease.
pub const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/maint/leases/maint";
/// The API path of MaintenanceReports.
pub const REPORTS: &str = "/apis/maint.dev/v1alpha1/maintenancereports";
/// The DaemonSets.
pub const DAEMON_SETS: &str = "/apis/apps/v1/daemonsets";
/// maint's ConfigMaps.
pub const CONFIG_MAPS: &str = "/api/v1/namespaces/maint/configmaps";

/// A cluster's objects, and the requests that get a fixed response.
#[derive(Clone, Default)]
pub struct Api {
    objects: Vec<Value>,
    /// By `METHOD path`, ignoring the query string.
    responses: BTreeMap<String, (u16, Value)>,
    writes: Arc<Mutex<Vec<(String, Value)>>>,
    is_starting: Arc<AtomicBool>,
}

/// When the objects were created, unless they say otherwise.
fn created() -> Timestamp {
    "2026-11-30T01:00:00Z".parse().expect("a time")
}

/// A ConfigMap.
pub fn config_map(namespace: &str, name: &str, data: Value) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": namespace}, "data": data})
}

impl Api {
    /// A cluster with maint's CRDs and the nodes worker1 and worker2, but no runs, halt or leader.
    pub fn new() -> Self {
        let mut nodes = ["worker1", "worker2"].map(|name| fixture::node(name, "127.0.0.1", false, "b1", created()));
        object::annotate(&mut nodes[1], "maint.dev/hold", r#"{"by":"ben","username":"ben","reason":"disk swap"}"#);
        Self::default().with_objects(nodes).with_objects([config_map("maint", "maint-control", json!({}))])
    }

    /// Adds objects. Each replaces an earlier one with its name.
    pub fn with_objects(mut self, objects: impl IntoIterator<Item = Value>) -> Self {
        self.objects.extend(objects);
        self
    }

    /// Adds a Lease that never expires.
    pub fn with_leader(self) -> Self {
        let renewed = "2999-01-01T00:00:00Z".parse().expect("a time");
        self.with_objects([fixture::lease("maint", "maint", Some("maint-0"), renewed)])
    }

    /// Adds a Maintenance.
    pub fn with_run(self, maintenance: &Value) -> Self {
        self.with_objects([maintenance.clone()])
    }

    /// Sets the response to a request. A string is sent as plain text, like the 404 for a kind without a CRD.
    pub fn with_response(mut self, request_line: &str, code: u16, body: Value) -> Self {
        self.responses.insert(request_line.to_owned(), (code, body));
        self
    }

    /// Makes a request fail with a Status.
    pub fn refuse(self, request_line: &str, code: u16, message: &str) -> Self {
        self.with_response(request_line, code, StatusError::new(code, "", message).body().expect("a Status"))
    }

    /// Sets whether the server is a k3s that starts, also while it runs.
    pub fn set_starting(&self, is_starting: bool) {
        self.is_starting.store(is_starting, Ordering::Relaxed);
    }

    /// What was written, as (`METHOD path`, body).
    pub fn writes(&self) -> Vec<(String, Value)> {
        self.writes.lock().expect("not poisoned").clone()
    }

    fn intercept(&self, request: &Request) -> Option<ServerResponse> {
        let line = format!("{} {}", request.method, request.path);
        if request.is_mutating() {
            self.writes.lock().expect("not poisoned").push((line.clone(), request.json().unwrap_or_default()));
        }
        if self.is_starting.load(Ordering::Relaxed) {
            return Some(StatusError::not_ready().into());
        }
        self.responses.get(&line).map(|(code, body)| match body.as_str() {
            Some(text) => ServerResponse::text(*code, text),
            None => ServerResponse::json(*code, body),
        })
    }

    fn cluster(&self) -> Arc<Cluster> {
        let (cluster, api) = (Cluster::new(1, Clock::starting_at(created()), 1), self.clone());
        let mut inner = cluster.lock();
        fixture::register(&mut inner.store);
        for object in &self.objects {
            inner.store.seed(object.clone(), created()).unwrap_or_else(|| panic!("unknown kind: {object}"));
        }
        inner.intercept = Some(Arc::new(move |_, request| api.intercept(request)));
        drop(inner);
        cluster
    }

    /// Runs maint against it, as anna on the host `desk`, whom the API server knows as `oidc:anna`.
    pub fn maint(&self, arguments: &[&str]) -> Run {
        self.with(|kubeconfig| {
            let environment = [("LANG", "C.UTF-8"), ("USER", "anna"), ("HOSTNAME", "desk"), ("KUBECONFIG", kubeconfig)];
            maint_with(arguments, &environment)
        })
    }

    /// Calls a function with a kubeconfig path while the server runs.
    pub fn with<T: Send>(&self, what: impl FnOnce(&str) -> T + Send) -> T {
        self.with_at("127.0.0.1:0", what)
    }

    /// Like `with`, listening on this address.
    pub fn with_at<T: Send>(&self, address: &str, what: impl FnOnce(&str) -> T + Send) -> T {
        let folder = tempfile::tempdir().expect("a folder");
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
        let listener = runtime.block_on(TcpListener::bind(address)).expect("a port");
        let address = listener.local_addr().expect("an address");
        let path = folder.path().join("kubeconfig");
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "fake",
            "clusters": [{"name": "fake", "cluster": {"server": format!("http://{address}")}}],
            "users": [{"name": "fake", "user": {"token": "oidc:anna"}}],
            "contexts": [{"name": "fake", "context": {"cluster": "fake", "user": "fake"}}],
        });
        std::fs::write(&path, kubeconfig.to_string()).expect("written");
        let mut serving = JoinSet::new();
        serving.spawn_on(serve(listener, self.cluster().service(0, "maint")), runtime.handle());
        what(&path.display().to_string())
    }
}
