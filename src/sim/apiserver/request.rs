//! Parsed requests, and responses before they are encoded as HTTP.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::error::StatusError;
use super::watch::WatchRequest;

/// What a request path refers to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// One object if a name is given, otherwise a collection.
    Resource {
        /// API group; empty for core.
        group: String,
        /// Version.
        version: String,
        /// Plural resource.
        resource: String,
        /// Namespace; empty for cluster scope or all.
        namespace: String,
        /// Name; empty for a collection.
        name: String,
        /// Subresource; empty for the object itself.
        subresource: String,
        /// The path after the subresource, such as `healthz` after `proxy`.
        tail: String,
    },
    /// A non-resource path, such as `/version`.
    Path,
}

/// A request.
#[derive(Debug, Clone)]
pub struct Request {
    /// HTTP method.
    pub method: String,
    /// Path without query.
    pub path: String,
    /// Decoded query.
    pub query: BTreeMap<String, String>,
    /// `Content-Type`
    pub content_type: String,
    /// `User-Agent`
    pub user_agent: String,
    /// Whether the connection is to be upgraded.
    pub upgrade: bool,
    /// Whether the client requested a Table.
    pub as_table: bool,
    /// Body.
    pub body: Vec<u8>,
    /// The body of a request that was never serialized.
    pub document: Option<Arc<Value>>,
    /// What the path refers to.
    pub target: Target,
}

impl Request {
    /// Parses a method, path and query.
    pub fn new(method: &str, path: &str, query: &str) -> Self {
        Self {
            method: method.to_owned(),
            path: path.to_owned(),
            query: form_urlencoded::parse(query.as_bytes()).into_owned().collect(),
            content_type: String::new(),
            user_agent: String::new(),
            upgrade: false,
            as_table: false,
            body: Vec::new(),
            document: None,
            target: target(path),
        }
    }

    /// The authorization verb: get, list, watch, create, update, patch, delete or deletecollection.
    pub fn verb(&self) -> &'static str {
        let collection = matches!(&self.target, Target::Resource { name, .. } if name.is_empty());
        match self.method.as_str() {
            "GET" | "HEAD" if collection && self.is_watch() => "watch",
            "GET" | "HEAD" if collection => "list",
            "GET" | "HEAD" => "get",
            "POST" => "create",
            "PUT" => "update",
            "PATCH" => "patch",
            "DELETE" if collection => "deletecollection",
            "DELETE" => "delete",
            _ => "unknown",
        }
    }

    fn is_watch(&self) -> bool {
        matches!(self.parameter("watch"), "1" | "true")
    }

    /// Whether it may change something.
    pub fn is_mutating(&self) -> bool {
        !matches!(self.verb(), "get" | "list" | "watch") && !self.is_self_review()
    }

    /// Whether it is a SelfSubjectReview, which asks for the caller's name and stores nothing.
    pub fn is_self_review(&self) -> bool {
        self.method == "POST" && self.path == "/apis/authentication.k8s.io/v1/selfsubjectreviews"
    }

    /// Whether it is a SubjectAccessReview, which asks what a user may do and stores nothing.
    pub fn is_access_review(&self) -> bool {
        self.method == "POST" && self.path == "/apis/authorization.k8s.io/v1/subjectaccessreviews"
    }

    /// Whether it is an eviction.
    pub fn is_eviction(&self) -> bool {
        self.path.ends_with("/eviction")
    }

    /// A query parameter, or "" if it is absent.
    pub fn parameter(&self, key: &str) -> &str {
        self.query.get(key).map_or("", String::as_str)
    }

    /// The field manager: the `fieldManager` parameter, or the user agent up to its first slash.
    pub fn manager(&self) -> String {
        match self.parameter("fieldManager") {
            "" => self.user_agent.split('/').next().unwrap_or_default().to_owned(),
            manager => manager.to_owned(),
        }
    }

    /// The body as JSON.
    ///
    /// # Errors
    /// 400 if it is not valid JSON.
    pub fn json(&self) -> Result<Value, StatusError> {
        if let Some(document) = &self.document {
            return Ok(Value::clone(document));
        }
        serde_json::from_slice(&self.body)
            .map_err(|error| StatusError::bad_request(format!("the object provided is unrecognized: {error}")))
    }

    /// The body as shared JSON; `None` if it is not valid JSON.
    pub fn shared_json(&self) -> Option<Arc<Value>> {
        self.document.clone().or_else(|| self.json().ok().map(Arc::new))
    }

    /// Whether there is no body.
    pub const fn is_empty(&self) -> bool {
        self.body.is_empty() && self.document.is_none()
    }
}

fn target(path: &str) -> Target {
    let decode = |part| percent_encoding::percent_decode_str(part).decode_utf8_lossy().into_owned();
    let mut parts: Vec<String> = path.split('/').filter(|part| !part.is_empty()).map(decode).collect();
    let (group, version) = match parts.first().map(String::as_str) {
        Some("api") if parts.len() > 2 => {
            let version = parts.remove(1);
            parts.remove(0);
            (String::new(), version)
        }
        Some("apis") if parts.len() > 3 => {
            let version = parts.remove(2);
            let group = parts.remove(1);
            parts.remove(0);
            (group, version)
        }
        _ => return Target::Path,
    };
    let in_namespace =
        parts.len() > 2 && parts[0] == "namespaces" && !matches!(parts[2].as_str(), "status" | "finalize");
    let namespace = if in_namespace {
        parts.remove(0);
        parts.remove(0)
    } else {
        String::new()
    };
    let mut parts = parts.into_iter();
    let mut next = || parts.next().unwrap_or_default();
    let (resource, name, subresource) = (next(), next(), next());
    let tail = parts.collect::<Vec<_>>().join("/");
    Target::Resource { group, version, resource, namespace, name, subresource, tail }
}

/// The body of a response.
#[derive(Debug)]
pub enum Payload {
    /// `application/json`
    Json(Vec<u8>),
    /// `text/plain`
    Text(String),
    /// A stream of events.
    Watch(Box<WatchRequest>),
}

/// A response.
#[derive(Debug)]
pub struct ServerResponse {
    /// HTTP code.
    pub code: u16,
    /// Body.
    pub payload: Payload,
    /// Whether `Audit-Id` is set. API server responses have it; those of a kubelet or of a starting k3s do not.
    pub audit_id: bool,
    /// `Retry-After` in seconds.
    pub retry_after: Option<u64>,
    /// The delay before the response; `None` means it never arrives.
    pub delay: Option<Duration>,
}

impl ServerResponse {
    /// JSON.
    pub fn json(code: u16, value: &Value) -> Self {
        Self::bytes(code, value.to_string().into_bytes())
    }

    /// Serialized JSON.
    pub const fn bytes(code: u16, bytes: Vec<u8>) -> Self {
        Self { code, payload: Payload::Json(bytes), audit_id: true, retry_after: None, delay: Some(Duration::ZERO) }
    }

    /// Plain text.
    pub fn text(code: u16, text: &str) -> Self {
        let payload = Payload::Text(text.to_owned());
        Self { code, payload, audit_id: true, retry_after: None, delay: Some(Duration::ZERO) }
    }

    /// A successful `Status`.
    pub fn success(code: u16, details: Value) -> Self {
        let mut status = json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success"});
        if let Some(map) = status.as_object_mut() {
            if details.is_null() {
                map.insert("code".to_owned(), json!(code));
            } else {
                map.insert("details".to_owned(), details);
            }
        }
        Self::json(code, &status)
    }

    /// Delays the response.
    #[must_use]
    pub const fn after(mut self, delay: Duration) -> Self {
        self.delay = Some(delay);
        self
    }
}

impl From<StatusError> for ServerResponse {
    fn from(refusal: StatusError) -> Self {
        let mut response = match refusal.body() {
            Some(body) => Self::json(refusal.code(), &body),
            // Plain text ends with a newline, as with Go's `http.Error`.
            None => Self::text(refusal.code(), &format!("{refusal}\n")),
        };
        response.retry_after = refusal.retry_after();
        response.audit_id = refusal != StatusError::not_ready();
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_are_decoded() {
        let request = Request::new("GET", "/api/v1/pods", "fieldSelector=spec.nodeName%3Dn-1&x&y=a+b%2fc%zz");
        assert_eq!(["fieldSelector", "y"].map(|key| request.parameter(key)), ["spec.nodeName=n-1", "a b/c%zz"]);
    }

    #[test]
    fn paths() {
        for (path, expected) in [
            ("/api/v1/nodes", Some(("", "nodes", "", "", "", ""))),
            ("/api/v1/nodes/a/proxy/healthz", Some(("", "nodes", "", "a", "proxy", "healthz"))),
            ("/api/v1/namespaces/x", Some(("", "namespaces", "", "x", "", ""))),
            ("/api/v1/namespaces/x/status", Some(("", "namespaces", "", "x", "status", ""))),
            ("/api/v1/namespaces/x/pods/p/eviction", Some(("", "pods", "x", "p", "eviction", ""))),
            ("/apis/apps/v1/namespaces/x/daemonsets", Some(("apps", "daemonsets", "x", "", "", ""))),
            ("/apis/apps/v1", None),
            ("/version", None),
        ] {
            let found = match target(path) {
                Target::Path => None,
                Target::Resource { group, resource, namespace, name, subresource, tail, .. } => {
                    Some([group, resource, namespace, name, subresource, tail])
                }
            };
            let expected = expected.map(|(a, b, c, d, e, f)| [a, b, c, d, e, f].map(str::to_owned));
            assert_eq!(found, expected, "{path}");
        }
    }
}
