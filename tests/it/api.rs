//! A fake API server on loopback for running the binary. It returns fixed responses and logs all requests.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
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
/// maint's pods.
pub const PODS: &str = "/api/v1/namespaces/maint/pods";
/// maint's ConfigMaps.
pub const CONFIG_MAPS: &str = "/api/v1/namespaces/maint/configmaps";

/// Responses keyed by `METHOD path`, ignoring the query string.
#[derive(Clone, Default)]
pub struct Api {
    responses: BTreeMap<String, (u16, Value)>,
    log: Arc<Mutex<Vec<(String, Value)>>>,
}

impl Api {
    /// A cluster with maint's CRDs and the nodes worker1 and worker2, but no runs, halt or leader.
    pub fn new() -> Self {
        let node = |name: &str, annotations: Value| {
            json!({
                "metadata": {"name": name, "annotations": annotations}, "spec": {},
                "status": {"nodeInfo": {"bootID": "b1"}, "conditions": [{"type": "Ready", "status": "True"}]},
            })
        };
        let hold = json!({"maint.dev/hold": r#"{"by":"ben","reason":"disk swap"}"#});
        Self::default()
            .list("/api/v1/nodes", vec![node("worker1", json!({})), node("worker2", hold)])
            .list(CONFIG_MAPS, vec![])
            .list(PODS, vec![])
            .list(MAINTENANCES, vec![])
            .list(REPORTS, vec![])
            .list(DAEMON_SETS, vec![])
            .with_response("PATCH /api/v1/nodes/worker1", 200, json!({}))
            .with_response("PATCH /api/v1/nodes/worker2", 200, json!({}))
            .with_response(&format!("PATCH {CONFIG_MAPS}/maint-control"), 200, json!({}))
    }

    /// Sets the response to a request.
    pub fn with_response(mut self, request_line: &str, code: u16, body: Value) -> Self {
        self.responses.insert(request_line.to_owned(), (code, body));
        self
    }

    /// Sets a list.
    #[allow(clippy::needless_pass_by_value, reason = "a table of tests reads better without references")]
    pub fn list(self, path: &str, items: Vec<Value>) -> Self {
        let kind = match path.rsplit('/').next() {
            Some("nodes") => "NodeList",
            Some("pods") => "PodList",
            Some("configmaps") => "ConfigMapList",
            Some("daemonsets") => "DaemonSetList",
            Some("volumeattachments") => "VolumeAttachmentList",
            Some("maintenancereports") => "MaintenanceReportList",
            _ => "MaintenanceList",
        };
        self.with_response(&format!("GET {path}"), 200, json!({"kind": kind, "metadata": {}, "items": items}))
    }

    /// Adds a Lease that never expires.
    pub fn with_leader(self) -> Self {
        let spec = json!({"holderIdentity": "maint-0", "renewTime": "2999-01-01T00:00:00.000000Z"});
        self.with_response(&format!("GET {LEASE}"), 200, json!({"metadata": {"name": "maint"}, "spec": spec}))
    }

    /// Adds a Maintenance that can be listed, read and patched.
    pub fn with_run(self, record: &Value) -> Self {
        let name = record["metadata"]["name"].as_str().expect("a name");
        self.with_response(&format!("GET {MAINTENANCES}/{name}"), 200, record.clone())
            .with_response(&format!("PATCH {MAINTENANCES}/{name}"), 200, record.clone())
            .list(MAINTENANCES, vec![record.clone()])
    }

    /// Makes a request fail with a Status.
    pub fn refuse(self, request_line: &str, code: u16, message: &str) -> Self {
        self.with_response(
            request_line,
            code,
            json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": message}),
        )
    }

    /// What was written, as (`METHOD path`, body).
    pub fn writes(&self) -> Vec<(String, Value)> {
        let log = self.log.lock().expect("not poisoned");
        log.iter().filter(|(request_line, _)| !request_line.starts_with("GET")).cloned().collect()
    }

    fn respond(&self, request_line: String, body: Value) -> (u16, Value) {
        let created = request_line.starts_with("POST") && !self.responses.contains_key(&request_line);
        let reply = match self.responses.get(&request_line) {
            Some(reply) => reply.clone(),
            None if request_line == "GET /version" => (200, json!({"gitVersion": "v1.33.0"})),
            None if created => (201, body.clone()),
            None => (
                404,
                json!({"kind": "Status", "status": "Failure", "message": format!("no {request_line}"), "reason": "NotFound", "details": {"name": "x"}}),
            ),
        };
        self.log.lock().expect("not poisoned").push((request_line, body));
        reply
    }

    /// Serves connections forever.
    async fn serve(self, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            let Ok((stream, _)) = listener.accept().await else { continue };
            let api = self.clone();
            let service = service_fn(move |request: Request<Incoming>| {
                let api = api.clone();
                async move {
                    let request_line = format!("{} {}", request.method(), request.uri().path());
                    let bytes = request
                        .into_body()
                        .collect()
                        .await
                        .map(http_body_util::Collected::to_bytes)
                        .unwrap_or_default();
                    let body = serde_json::from_slice(&bytes).unwrap_or(Value::Null);
                    let (code, body) = api.respond(request_line, body);
                    // A string is sent as plain text, like the 404 for a kind without a CRD.
                    let body = body.as_str().map_or_else(|| body.to_string(), str::to_owned);
                    let response = Response::builder().status(code).body(Full::new(Bytes::from(body)));
                    Ok::<_, Infallible>(response.expect("a response"))
                }
            });
            connections.spawn(async move {
                let _ =
                    hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
            });
        }
    }

    /// Runs maint against it, as anna on the host `desk`.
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
            "users": [{"name": "fake", "user": {}}],
            "contexts": [{"name": "fake", "context": {"cluster": "fake", "user": "fake"}}],
        });
        std::fs::write(&path, kubeconfig.to_string()).expect("written");
        let mut serving = JoinSet::new();
        serving.spawn_on(self.clone().serve(listener), runtime.handle());
        what(&path.display().to_string())
    }
}
