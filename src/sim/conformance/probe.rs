//! A client for raw API requests, with assertions on the responses.

use std::fmt::Debug;
use std::time::Duration;

use http::HeaderMap;
use http_body_util::BodyExt;
use kube::client::Body;
use serde_json::{Value, json};

use super::Capabilities;

/// Why a conformance check failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// No response was received.
    #[error("{0}: no response: {1}")]
    NoResponse(String, String),
    /// The response differs from the expected one.
    #[error("{what}: expected {expected}, found {found}")]
    Mismatch {
        /// What was checked.
        what: String,
        /// The expected value.
        expected: String,
        /// The actual value.
        found: String,
    },
}

/// An HTTP response.
#[derive(Debug, Clone)]
pub struct Reply {
    /// The method and path of the request.
    pub request: String,
    /// The HTTP status code.
    pub code: u16,
    /// Headers.
    pub headers: HeaderMap,
    /// The body as text.
    pub text: String,
    /// The body as JSON, or null if it is not JSON.
    pub json: Value,
}

impl Reply {
    /// The value of a field, or null if it is absent.
    pub fn at(&self, pointer: &str) -> Value {
        self.json.pointer(pointer).cloned().unwrap_or(Value::Null)
    }

    /// The value of a string field, or "" if it is absent or not a string.
    pub fn str(&self, pointer: &str) -> String {
        self.json.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned()
    }

    /// `metadata.resourceVersion`
    pub fn revision(&self) -> String {
        self.str("/metadata/resourceVersion")
    }

    /// Asserts the status code.
    /// Fails if the code differs.
    pub fn code(self, expected: u16) -> Result<Self, Failure> {
        if self.code == expected {
            return Ok(self);
        }
        let found = format!("{} {}", self.code, maint_core::text::shorten(&self.text, 400));
        Err(Failure::Mismatch { what: self.request, expected: expected.to_string(), found })
    }

    /// Asserts the value of a field. Null means absent.
    /// Fails if the value differs.
    #[expect(clippy::needless_pass_by_value, reason = "every caller builds the value inline")]
    pub fn field(self, pointer: &str, expected: Value) -> Result<Self, Failure> {
        equal(&format!("{} {pointer}", self.request), &self.at(pointer), &expected)?;
        Ok(self)
    }

    /// Asserts the code and reason of a `Status`.
    /// Fails if either differs.
    pub fn status(self, code: u16, reason: &str) -> Result<Self, Failure> {
        self.code(code)?.field("/kind", json!("Status"))?.field("/reason", json!(reason))
    }
}

/// Asserts that two values are equal.
/// Fails if they differ.
pub fn equal<T: PartialEq + Debug>(what: &str, found: &T, expected: &T) -> Result<(), Failure> {
    if found == expected {
        return Ok(());
    }
    Err(Failure::Mismatch { what: what.to_owned(), expected: format!("{expected:?}"), found: format!("{found:?}") })
}

/// The client for one conformance check.
#[derive(Clone)]
pub struct Probe {
    client: kube::Client,
    /// What the check may use in the cluster.
    pub capabilities: Capabilities,
    /// An object name that is unique to this check.
    pub name: String,
}

impl Probe {
    /// Creates the client for the named check.
    pub fn new(client: kube::Client, capabilities: &Capabilities, behaviour: &str) -> Self {
        Self { client, capabilities: capabilities.clone(), name: behaviour.replace('_', "-") }
    }

    /// The path of ConfigMaps in the namespace.
    pub fn config_maps(&self) -> String {
        format!("/api/v1/namespaces/{}/configmaps", self.capabilities.namespace)
    }

    /// The path of this check's ConfigMap.
    pub fn config_map(&self) -> String {
        format!("{}/{}", self.config_maps(), self.name)
    }

    /// The path of a resource in the namespace.
    pub fn path(&self, group_version: &str, rest: &str) -> String {
        let root = if group_version == "v1" { "/api" } else { "/apis" };
        format!("{root}/{group_version}/namespaces/{}/{rest}", self.capabilities.namespace)
    }

    async fn send(
        &self,
        method: &str,
        path: &str,
        kind: &str,
        body: Option<&Value>,
    ) -> Result<http::Response<Body>, Failure> {
        let request_line = format!("{method} {path}");
        let no_response = |error: &dyn std::fmt::Display| Failure::NoResponse(request_line.clone(), error.to_string());
        let mut request = http::Request::builder().method(method).uri(path);
        if body.is_some() {
            request = request.header("Content-Type", kind);
        }
        let bytes = body.map_or_default(|body| body.to_string().into_bytes());
        let request = request.body(Body::from(bytes)).map_err(|error| no_response(&error))?;
        self.client.send(request).await.map_err(|error| no_response(&error))
    }

    async fn request(&self, method: &str, path: &str, kind: &str, body: Option<&Value>) -> Result<Reply, Failure> {
        let response = self.send(method, path, kind, body).await?;
        let request_line = format!("{method} {path}");
        let (parts, body) = response.into_parts();
        let bytes =
            body.collect_bytes().await.map_err(|error| Failure::NoResponse(request_line.clone(), error.to_string()))?;
        let text = String::from_utf8_lossy(&bytes).into_owned();
        let json = serde_json::from_str(&text).unwrap_or(Value::Null);
        Ok(Reply { request: request_line, code: parts.status.as_u16(), headers: parts.headers, text, json })
    }

    /// GET.
    /// Fails if no response is received. The same applies to all request methods below.
    pub async fn get(&self, path: &str) -> Result<Reply, Failure> {
        self.request("GET", path, "", None).await
    }

    /// POST.
    pub async fn post(&self, path: &str, body: &Value) -> Result<Reply, Failure> {
        self.request("POST", path, "application/json", Some(body)).await
    }

    /// PUT.
    pub async fn put(&self, path: &str, body: &Value) -> Result<Reply, Failure> {
        self.request("PUT", path, "application/json", Some(body)).await
    }

    /// PATCH, as `merge-patch`, `json-patch` or `strategic-merge-patch`.
    pub async fn patch(&self, path: &str, form: &str, body: &Value) -> Result<Reply, Failure> {
        self.request("PATCH", path, &format!("application/{form}+json"), Some(body)).await
    }

    /// DELETE.
    pub async fn delete(&self, path: &str, options: &Value) -> Result<Reply, Failure> {
        self.request("DELETE", path, "application/json", Some(options)).await
    }

    /// Collects the events of a watch until the server ends it. Use a short `timeoutSeconds`.
    pub async fn watch(&self, path: &str) -> Result<Vec<Value>, Failure> {
        let reply = self.get(path).await?.code(200)?;
        let lines = reply.text.lines().filter(|line| !line.is_empty());
        lines
            .map(|line| {
                serde_json::from_str(line)
                    .map_err(|error| Failure::NoResponse(reply.request.clone(), error.to_string()))
            })
            .collect()
    }

    /// Collects the events of a watch until the expected number has arrived.
    pub async fn watch_until(&self, path: &str, expected: usize) -> Result<Vec<Value>, Failure> {
        let mut body = self.send("GET", path, "", None).await?.into_body();
        let (mut text, mut events) = (String::new(), Vec::new());
        while events.len() < expected {
            let Some(frame) = body.frame().await else { break };
            let frame = frame.map_err(|error| Failure::NoResponse(path.to_owned(), error.to_string()))?;
            text.push_str(&String::from_utf8_lossy(frame.data_ref().map_or(&[][..], |bytes| bytes)));
            while let Some((line, rest)) = text.split_once('\n') {
                events.extend(serde_json::from_str::<Value>(line));
                text = rest.to_owned();
            }
        }
        Ok(events)
    }

    /// Creates this check's ConfigMap with `data.key` set to `value`.
    pub async fn create_config_map(&self) -> Result<Reply, Failure> {
        self.post(&self.config_maps(), &self.body()).await?.code(201)
    }

    /// The body of this check's ConfigMap.
    pub fn body(&self) -> Value {
        json!({"apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"name": self.name, "labels": {"behaviour": self.name}}, "data": {"key": "value"}})
    }

    /// Waits up to 20 seconds for a field to have a value, because a controller may have to set it.
    pub async fn wait_for(&self, path: &str, pointer: &str, expected: &Value) -> Result<Reply, Failure> {
        for _ in 0..200 {
            let reply = self.get(path).await?;
            if reply.code == 200 && reply.at(pointer) == *expected {
                return Ok(reply);
            }
            crate::clock::sleep(Duration::from_millis(100)).await;
        }
        self.get(path).await?.code(200)?.field(pointer, expected.clone())
    }
}
