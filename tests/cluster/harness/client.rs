//! A thin JSON client over `kube::Client` for one API server and one identity, with access to raw responses.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use http::{HeaderMap, Method, Request, StatusCode, header};
use http_body_util::BodyExt as _;
use kube::client::Body;
use kube::config::{AuthInfo, KubeConfigOptions, Kubeconfig};
use serde_json::Value;

/// A complete response from an API server.
#[derive(Debug)]
pub struct ApiResponse {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: String,
}

impl ApiResponse {
    /// The `message` of a Status, or the raw text.
    pub fn message(&self) -> String {
        let status: Option<Value> = serde_json::from_str(&self.body).ok();
        status
            .and_then(|value| Some(value["message"].as_str()?.to_string()))
            .unwrap_or_else(|| self.body.trim().to_string())
    }

    pub fn json(&self) -> Result<Value> {
        serde_json::from_str(&self.body).with_context(|| format!("the response is not JSON: {:.200}", self.body))
    }

    /// The API server's own responses have an audit ID. Raw kubelet responses do not.
    pub fn has_audit_id(&self) -> bool {
        self.headers.contains_key("audit-id")
    }

    pub fn content_type(&self) -> &str {
        self.headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or("")
    }

    fn success(self, what: &str) -> Result<Value> {
        if self.status.is_success() {
            self.json()
        } else {
            bail!("{what}: {} {}", self.status.as_u16(), self.message())
        }
    }
}

/// The type of a patch.
#[derive(Clone, Copy, Debug)]
pub enum Patch {
    Merge,
    Strategic,
    Json,
}

impl Patch {
    fn content_type(self) -> &'static str {
        match self {
            Patch::Merge => "application/merge-patch+json",
            Patch::Strategic => "application/strategic-merge-patch+json",
            Patch::Json => "application/json-patch+json",
        }
    }
}

/// One identity at one API server.
#[derive(Clone)]
pub struct Client {
    config: kube::Config,
    kube: kube::Client,
    agent: String,
    limit: Duration,
}

impl Client {
    /// Uses the kubeconfig's current context. Must be created and used inside the run's namespaces.
    pub async fn new(kubeconfig: &Path, agent: &str) -> Result<Self> {
        Self::for_context(kubeconfig, None, agent).await
    }

    /// From a named context, such as `server-2`.
    pub async fn for_context(kubeconfig: &Path, context: Option<&str>, agent: &str) -> Result<Self> {
        let read =
            Kubeconfig::read_from(kubeconfig).with_context(|| format!("cannot read {}", kubeconfig.display()))?;
        let options = KubeConfigOptions { context: context.map(str::to_string), ..KubeConfigOptions::default() };
        let mut config = kube::Config::from_custom_kubeconfig(read, &options).await?;
        // A proxy from the environment cannot reach these namespaces, and retries would hide responses.
        config.proxy_url = None;
        config.default_retry = false;
        config.connect_timeout = Some(Duration::from_secs(2));
        Self::with_config(config, agent)
    }

    /// A client without credentials (`system:anonymous`).
    pub async fn anonymous(kubeconfig: &Path) -> Result<Self> {
        let mut config = Self::for_context(kubeconfig, None, "anonymous").await?.config;
        config.auth_info = AuthInfo::default();
        Self::with_config(config, "anonymous")
    }

    /// A client for the JSON gateway of the cluster's etcd.
    pub fn etcd() -> Result<Self> {
        Self::with_config(kube::Config::new(format!("http://{}:2379", super::net::HUB).parse()?), "harness")
    }

    fn with_config(config: kube::Config, agent: &str) -> Result<Self> {
        let kube = kube::Client::try_from(config.clone())?;
        Ok(Self { config, kube, agent: agent.to_string(), limit: Duration::from_secs(10) })
    }

    pub fn with_agent(mut self, agent: &str) -> Self {
        self.agent = agent.to_string();
        self
    }

    pub fn with_timeout(mut self, limit: Duration) -> Self {
        self.limit = limit;
        self
    }

    /// The underlying client, for typed requests.
    pub fn kube(&self) -> kube::Client {
        self.kube.clone()
    }

    /// Sends a request and returns the response, whatever its status. Fails only if there is no response.
    pub async fn call(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Option<&Value>,
    ) -> Result<ApiResponse> {
        let what = format!("{method} {path}");
        let request = self.request(method, path, headers, body)?;
        let exchange = async {
            let response = self.kube.send(request).await?;
            let (parts, body) = response.into_parts();
            let bytes = body.collect().await?.to_bytes();
            let body = String::from_utf8_lossy(&bytes).into_owned();
            Ok::<_, anyhow::Error>(ApiResponse { status: parts.status, headers: parts.headers, body })
        };
        match tokio::time::timeout(self.limit, exchange).await {
            Ok(result) => result.with_context(|| format!("{what}: no response")),
            Err(_) => Err(anyhow!("{what}: no response within {} s", self.limit.as_secs_f64())),
        }
    }

    fn request(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Option<&Value>,
    ) -> Result<Request<Body>> {
        let mut request = Request::builder().method(method).uri(path).header(header::USER_AGENT, &self.agent);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let bytes = body.map(serde_json::to_vec).transpose()?.unwrap_or_default();
        Ok(request.body(Body::from(bytes))?)
    }

    pub async fn get(&self, path: &str) -> Result<Value> {
        self.call(Method::GET, path, &[], None).await?.success(path)
    }

    /// Gets an object, or `None` if it does not exist.
    pub async fn find(&self, path: &str) -> Result<Option<Value>> {
        let response = self.call(Method::GET, path, &[], None).await?;
        if response.status == StatusCode::NOT_FOUND { Ok(None) } else { response.success(path).map(Some) }
    }

    /// The items of a list.
    pub async fn list(&self, path: &str) -> Result<Vec<Value>> {
        let mut list = self.get(path).await?;
        Ok(serde_json::from_value(list["items"].take()).unwrap_or_default())
    }

    pub async fn post(&self, path: &str, body: &Value) -> Result<ApiResponse> {
        self.call(Method::POST, path, &[("content-type", "application/json")], Some(body)).await
    }

    /// The API server replaces the handler of a new CRD when its status changes, and meanwhile refuses requests with 503.
    pub async fn create(&self, path: &str, body: &Value) -> Result<Value> {
        const REPEATS: usize = 5;

        let mut response = self.post(path, body).await?;
        for _ in 0..REPEATS {
            if response.status != StatusCode::SERVICE_UNAVAILABLE {
                break;
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
            response = self.post(path, body).await?;
        }
        response.success(path)
    }

    /// Creates an object unless it exists. Checks first, because a duplicate Service with a fixed cluster IP fails with
    /// 422, not 409.
    pub async fn ensure(&self, path: &str, body: &Value) -> Result<()> {
        let name = body["metadata"]["name"].as_str().context("an object without a name")?;
        if self.find(&format!("{path}/{name}")).await?.is_some() {
            return Ok(());
        }
        let response = self.post(path, body).await?;
        if response.status == StatusCode::CONFLICT { Ok(()) } else { response.success(path).map(drop) }
    }

    pub async fn patch(&self, kind: Patch, path: &str, body: &Value) -> Result<Value> {
        self.try_patch(kind, path, body).await?.success(path)
    }

    pub async fn try_patch(&self, kind: Patch, path: &str, body: &Value) -> Result<ApiResponse> {
        self.call(Method::PATCH, path, &[("content-type", kind.content_type())], Some(body)).await
    }

    pub async fn merge(&self, path: &str, body: &Value) -> Result<Value> {
        self.patch(Patch::Merge, path, body).await
    }

    pub async fn strategic(&self, path: &str, body: &Value) -> Result<Value> {
        self.patch(Patch::Strategic, path, body).await
    }

    /// Deletes an object if it exists.
    pub async fn delete(&self, path: &str, options: Option<&Value>) -> Result<()> {
        let headers: &[(&str, &str)] = if options.is_some() { &[("content-type", "application/json")] } else { &[] };
        let response = self.call(Method::DELETE, path, headers, options).await?;
        if response.status == StatusCode::NOT_FOUND { Ok(()) } else { response.success(path).map(drop) }
    }

    /// Requests the kubelet's health through this API server, which may reuse a pooled connection.
    pub async fn plain_healthz(&self, node: &str) -> Result<ApiResponse> {
        self.call(Method::GET, &format!("/api/v1/nodes/{node}/proxy/healthz"), &[], None).await
    }

    /// Requests a path that no kubelet serves, with headers that force the API server to dial. The kubelet's raw
    /// response closes the connection without notice, so this uses a dedicated one. A pooled connection would fail the
    /// next request.
    pub async fn fresh_dial(&self, node: &str) -> Result<ApiResponse> {
        let mut alone = self.clone();
        alone.kube = kube::Client::try_from(self.config.clone())?;
        let headers = [("connection", "Upgrade"), ("upgrade", "maint-probe")];
        alone.call(Method::GET, &format!("/api/v1/nodes/{node}/proxy/maint-probe"), &headers, None).await
    }

    /// Opens a watch.
    pub async fn watch(&self, path: &str) -> Result<WatchEvents> {
        let request = self.request(Method::GET, path, &[], None)?;
        let response =
            tokio::time::timeout(self.limit, self.kube.send(request)).await.context("no response to a watch")??;
        if !response.status().is_success() {
            bail!("watch {path}: {}", response.status());
        }
        Ok(WatchEvents { body: response.into_body(), buffer: Vec::new() })
    }
}

/// The events of a watch.
pub struct WatchEvents {
    body: Body,
    buffer: Vec<u8>,
}

impl WatchEvents {
    /// The next event, or `None` at the end of the watch.
    pub async fn next(&mut self) -> Result<Option<Value>> {
        loop {
            if let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.buffer.drain(..=end).collect();
                return Ok(Some(serde_json::from_slice(&line)?));
            }
            match self.body.frame().await {
                None => return Ok(None),
                Some(frame) => {
                    if let Ok(data) = frame?.into_data() {
                        self.buffer.extend_from_slice(&data);
                    }
                }
            }
        }
    }
}
