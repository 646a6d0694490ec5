//! Three fake API servers on loopback with TLS. They serve paginated lists, `/readyz`, and successful kubelet probes.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::service::service_fn;
use hyper::{Request, Response, Uri};
use hyper_util::rt::TokioIo;
use maint_core::facts::SOURCES;
use rustls::pki_types::PrivatePkcs8KeyDer;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

use super::objects::{Cluster, Selection};
use crate::installation::{BINDING, binding};

const ADDRESSES: [&str; 3] = ["127.0.0.11", "127.0.0.12", "127.0.0.13"];

/// What the servers share.
pub struct Servers {
    pub cluster: Cluster,
    /// Whether Longhorn's kinds and volume attachments exist.
    pub storage: bool,
    /// The total size of all responses, and the time of the last one.
    pub sent: Mutex<(usize, Instant)>,
}

impl Servers {
    /// Listens until the tasks are dropped, and writes `kubeconfig` and `maint.toml` into the folder.
    pub async fn start(self: &Arc<Self>, folder: &Path) -> JoinSet<()> {
        let signed = rcgen::generate_simple_self_signed(ADDRESSES.map(str::to_owned)).expect("a certificate");
        let key = PrivatePkcs8KeyDer::from(signed.signing_key.serialize_der());
        maint_engine::client::install_crypto_provider();
        let config = rustls::ServerConfig::builder_with_provider(maint_engine::client::crypto_provider().into())
            .with_safe_default_protocol_versions()
            .expect("TLS versions")
            .with_no_client_auth();
        let tls = TlsAcceptor::from(Arc::new(
            config.with_single_cert(vec![signed.cert.der().clone()], key.into()).expect("TLS"),
        ));
        let (mut tasks, mut named, mut server) = (JoinSet::new(), String::new(), String::new());
        for (address, number) in ADDRESSES.into_iter().zip(1..) {
            let listener = TcpListener::bind((address, 0)).await.expect("a port");
            server = listener.local_addr().expect("an address").to_string();
            named.push_str(&format!("worker{number} = \"{server}\"\n"));
            tasks.spawn(self.clone().serve(listener, tls.clone()));
        }
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "large",
            "clusters": [{"name": "large", "cluster": {"server": format!("https://{server}"), "certificate-authority": folder.join("ca")}}],
            "users": [{"name": "large", "user": {}}],
            "contexts": [{"name": "large", "context": {"cluster": "large", "user": "large"}}],
        });
        let settings = format!("[control_plane.api_servers]\n{named}");
        for (name, text) in
            [("ca", signed.cert.pem()), ("kubeconfig", kubeconfig.to_string()), ("maint.toml", settings)]
        {
            std::fs::write(folder.join(name), text).expect("written");
        }
        tasks
    }

    async fn serve(self: Arc<Self>, listener: TcpListener, tls: TlsAcceptor) {
        let mut connections = JoinSet::new();
        while let Ok((stream, _)) = listener.accept().await {
            while connections.try_join_next().is_some() {}
            stream.set_nodelay(true).expect("a socket");
            let (servers, tls) = (self.clone(), tls.clone());
            connections.spawn(async move {
                let Ok(stream) = tls.accept(stream).await else { return };
                let handler =
                    |request: Request<Incoming>| std::future::ready(Ok::<_, !>(servers.respond(request.uri())));
                let _ = hyper::server::conn::http1::Builder::new()
                    .serve_connection(TokioIo::new(stream), service_fn(handler))
                    .await;
            });
        }
    }

    fn respond(&self, uri: &Uri) -> Response<Full<Bytes>> {
        let is_ok = ["/version", "/readyz", "/healthz"].iter().any(|end| uri.path().ends_with(end));
        let found = if is_ok {
            Some("ok".to_owned())
        } else if uri.path() == BINDING {
            Some(binding("maint").to_string())
        } else {
            self.list(uri)
        };
        let (head, body) = match found {
            Some(body) => (Response::builder().header("audit-id", "1"), body),
            // A missing kind and a reachable kubelet produce the same response.
            None => {
                (Response::builder().status(404).header("content-type", "text/plain"), "404 page not found\n".into())
            }
        };
        let mut sent = self.sent.lock().expect("not poisoned");
        *sent = (sent.0 + body.len(), Instant::now());
        head.body(Full::from(body)).expect("a response")
    }

    fn list(&self, uri: &Uri) -> Option<String> {
        let (base, resource) = uri.path().rsplit_once('/')?;
        let (base, namespace) = base.split_once("/namespaces/").map_or((base, None), |(base, name)| (base, Some(name)));
        let version = base.strip_prefix("/apis/").or_else(|| base.strip_prefix("/api/"))?;
        let group = version.split_once('/').map_or("", |(group, _)| group);
        let spec = SOURCES.iter().find(|spec| (spec.group, spec.resource) == (group, resource))?;
        if !spec.built_in && (group != "longhorn.io" || !self.storage) {
            return None;
        }
        let of_storage = ["volumeattachments", "poddisruptionbudgets"].contains(&resource);
        let query = uri.query()?.replace("%3D", "=").replace("%2F", "/");
        let value = |key: &str| query.split('&').find_map(|pair| pair.strip_prefix(key));
        let number = |key: &str| value(key).and_then(|text| text.parse().ok());
        let selection = Selection {
            // Without storage, only the DNS budget remains of these kinds.
            namespace: if of_storage && !self.storage { Some("kube-system") } else { namespace },
            label: value("labelSelector="),
            node: value("fieldSelector=spec.nodeName="),
            from: number("continue=").unwrap_or(0),
            limit: number("limit=")?,
        };
        Some(self.cluster.page(version, spec.kind, &selection, &jiff::Timestamp::now().to_string()))
    }
}
