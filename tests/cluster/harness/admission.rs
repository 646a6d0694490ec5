//! A validating admission webhook for evictions in one namespace, served over HTTPS in the hub. A case sets the verdict
//! for one pod. Dry runs and evictions of other pods are always allowed.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result, ensure};
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use k8s_openapi::ByteString;
use maint_engine::client::crypto_provider;
use rcgen::{CertificateParams, KeyPair};
use rustls::pki_types::PrivateKeyDer;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio_rustls::TlsAcceptor;

use super::net::{HUB, NODES};
use super::objects::CASE_LABEL;
use super::{Cluster, wait};

/// The API path for registering validating webhooks.
pub const WEBHOOKS: &str = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";
/// The webhook's name, which appears in denials.
pub const NAME: &str = "evictions.case.test";

/// How the webhook treats evictions of the selected pod.
#[derive(Clone, Copy, Debug)]
pub enum Verdict {
    /// Denies this many evictions with this message and allows later ones.
    Refuse(usize, &'static str),
    /// Delays all responses until [`Admission::release`], then allows the evictions.
    Hold,
}

/// The webhook server, which stops on drop. The next reset deletes its registration.
pub struct Admission {
    shared: Arc<Shared>,
    task: AbortHandle,
}

struct Shared {
    pod: String,
    verdict: Verdict,
    counts: Mutex<RequestCounts>,
    released: watch::Sender<bool>,
}

#[derive(Clone, Copy, Default)]
struct RequestCounts {
    /// Evictions of the selected pod.
    pod: usize,
    /// Dry runs for any pod.
    dry_runs: usize,
}

impl Admission {
    /// Starts the webhook, registers it for a namespace, and waits until each API server calls it.
    pub async fn start(cluster: &Cluster, namespace: &str, pod: &str, verdict: Verdict) -> Result<Self> {
        let key = KeyPair::generate()?;
        let certificate = CertificateParams::new(vec![HUB.to_string()])?.self_signed(&key)?;
        let config = rustls::ServerConfig::builder_with_provider(Arc::new(crypto_provider()))
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(
                vec![certificate.der().clone()],
                PrivateKeyDer::try_from(key.serialize_der()).map_err(anyhow::Error::msg)?,
            )?;
        let listener = TcpListener::bind((HUB, 0)).await.context("the webhook cannot listen")?;
        let port = listener.local_addr()?.port();
        let shared = Arc::new(Shared {
            pod: pod.to_string(),
            verdict,
            counts: Mutex::default(),
            released: watch::Sender::new(false),
        });
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let task = tokio::spawn(accept(listener, acceptor, shared.clone())).abort_handle();
        let admission = Self { shared, task };
        let registration = json!({
            "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
            "metadata": { "name": "case-evictions", "labels": { CASE_LABEL: "true" } },
            "webhooks": [{
                "name": NAME, "sideEffects": "None", "admissionReviewVersions": ["v1"], "failurePolicy": "Fail",
                "timeoutSeconds": 15,
                "clientConfig": { "url": format!("https://{HUB}:{port}/"), "caBundle": ByteString(certificate.pem().into_bytes()) },
                "namespaceSelector": { "matchLabels": { "kubernetes.io/metadata.name": namespace } },
                "rules": [{ "apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods/eviction"] }],
            }],
        });
        cluster.client(1).await?.create(WEBHOOKS, &registration).await?;
        admission.wait_registered(cluster, namespace, pod).await?;
        Ok(admission)
    }

    /// Each API server learns of the registration independently and skips the webhook until then.
    async fn wait_registered(&self, cluster: &Cluster, namespace: &str, pod: &str) -> Result<()> {
        let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}/eviction?dryRun=All");
        let body = json!({ "apiVersion": "policy/v1", "kind": "Eviction", "metadata": { "name": pod, "namespace": namespace } });
        for i in 1..=NODES {
            let client = cluster.client(i).await?;
            wait::until(wait::SHORT, format!("API server {i} to call the webhook"), || async {
                let before = self.shared.lock().dry_runs;
                let reply =
                    client.call(Method::POST, &path, &[("content-type", "application/json")], Some(&body)).await?;
                ensure!(reply.status.is_success(), "{} {}", reply.status, reply.message());
                Ok((self.shared.lock().dry_runs > before).then_some(()))
            })
            .await?;
        }
        Ok(())
    }

    /// The number of reviews for the selected pod.
    pub fn request_count(&self) -> usize {
        self.shared.lock().pod
    }

    /// Responds to all delayed reviews and stops delaying.
    pub fn release(&self) {
        self.shared.released.send_replace(true);
    }
}

impl Drop for Admission {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept(listener: TcpListener, acceptor: TlsAcceptor, shared: Arc<Shared>) {
    while let Ok((stream, _)) = listener.accept().await {
        tokio::spawn(connection(stream, acceptor.clone(), shared.clone()));
    }
}

async fn connection(stream: TcpStream, acceptor: TlsAcceptor, shared: Arc<Shared>) {
    let Ok(stream) = acceptor.accept(stream).await else { return };
    let service = service_fn(|request| {
        let shared = shared.clone();
        async move { Ok::<_, !>(shared.respond(request).await) }
    });
    hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service).await.ok();
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, RequestCounts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn respond(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let body = request.into_body().collect().await.ok();
        let review: Option<Value> = body.and_then(|body| serde_json::from_slice(&body.to_bytes()).ok());
        let mut response = Response::new(Full::default());
        match review {
            Some(review) => {
                let admission_request = &review["request"];
                let mut verdict = self.review(admission_request).await;
                verdict["uid"] = admission_request["uid"].clone();
                let reply =
                    json!({ "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": verdict });
                *response.body_mut() = Full::new(Bytes::from(reply.to_string()));
                response.headers_mut().insert("content-type", http::HeaderValue::from_static("application/json"));
            }
            None => *response.status_mut() = StatusCode::BAD_REQUEST,
        }
        response
    }

    async fn review(&self, admission_request: &Value) -> Value {
        let allowed = json!({ "allowed": true });
        if admission_request["dryRun"] == true {
            self.lock().dry_runs += 1;
            return allowed;
        }
        if admission_request["object"]["metadata"]["name"] != self.pod.as_str() {
            return allowed;
        }
        let times = {
            let mut counts = self.lock();
            counts.pod += 1;
            counts.pod
        };
        match self.verdict {
            Verdict::Refuse(most, message) if times <= most => {
                json!({ "allowed": false, "status": { "code": 403, "message": message } })
            }
            Verdict::Refuse(..) => allowed,
            Verdict::Hold => {
                self.released.subscribe().wait_for(|released| *released).await.ok();
                allowed
            }
        }
    }
}
