//! Error responses, worded like those of the real API server: a `Status` object or plain text.

use serde_json::{Map, Value, json};

use super::kinds::Kind;

/// An error response.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum StatusError {
    /// A `Status` object.
    #[error("{} {}: {message}", code, reason)]
    Status {
        /// HTTP code.
        code: u16,
        /// `reason`; empty where the real server omits it.
        reason: &'static str,
        /// `message`
        message: String,
        /// `details`
        details: Map<String, Value>,
    },
    /// `404 page not found` as text/plain: no such group, version or resource.
    #[error("404 page not found")]
    UnknownPath,
    /// 429 as text/plain with Retry-After. API Priority and Fairness rejected the request before it was processed.
    #[error("Too many requests, please try again later.")]
    Overloaded,
}

impl StatusError {
    /// An error without details.
    pub fn new(code: u16, reason: &'static str, message: impl Into<String>) -> Self {
        Self::Status { code, reason, message: message.into(), details: Map::new() }
    }

    fn for_object(kind: &Kind, name: &str, code: u16, reason: &'static str, message: String) -> Self {
        let mut details = Map::new();
        details.insert("name".to_owned(), json!(name));
        if !kind.group.is_empty() {
            details.insert("group".to_owned(), json!(kind.group));
        }
        details.insert("kind".to_owned(), json!(kind.resource));
        Self::Status { code, reason, message, details }
    }

    /// 404 for a missing object.
    pub fn not_found(kind: &Kind, name: &str) -> Self {
        Self::for_object(kind, name, 404, "NotFound", format!("{} \"{name}\" not found", kind.qualified()))
    }

    /// 409 for a create whose name is taken.
    pub fn already_exists(kind: &Kind, name: &str, deleting: bool) -> Self {
        let prefix = if deleting { "object is being deleted: " } else { "" };
        let message = format!("{prefix}{} \"{name}\" already exists", kind.qualified());
        Self::for_object(kind, name, 409, "AlreadyExists", message)
    }

    /// 409 for a conflicting write.
    pub fn conflict(kind: &Kind, name: &str, why: &str) -> Self {
        let message = format!("Operation cannot be fulfilled on {} \"{name}\": {why}", kind.qualified());
        Self::for_object(kind, name, 409, "Conflict", message)
    }

    /// 409 for a stale resourceVersion.
    pub fn stale(kind: &Kind, name: &str) -> Self {
        let why = "the object has been modified; please apply your changes to the latest version and try again";
        Self::conflict(kind, name, why)
    }

    /// 422 for an invalid field.
    pub fn invalid(kind: &Kind, name: &str, field: &str, why: &str) -> Self {
        let message = format!("{} \"{name}\" is invalid: {field}: {why}", kind.qualified_kind());
        let mut refusal = Self::for_object(kind, name, 422, "Invalid", message);
        if let Self::Status { details, .. } = &mut refusal {
            details.insert("kind".to_owned(), json!(kind.kind));
            details
                .insert("causes".to_owned(), json!([{"reason": "FieldValueInvalid", "message": why, "field": field}]));
        }
        refusal
    }

    /// 422 for a JSON patch that does not apply. kube-apiserver 1.34.4 uses one generic message for every cause.
    pub fn patch_failed() -> Self {
        Self::new(422, "Invalid", "the server rejected our request due to an error in our request")
    }

    /// 404 for an unknown path in a built-in group. An unknown group gets plain text instead.
    pub fn no_such_resource() -> Self {
        Self::new(404, "NotFound", "the server could not find the requested resource")
    }

    /// 422 for an update without a required resourceVersion. The message names the resource, not the kind.
    pub fn revision_required(kind: &Kind, name: &str) -> Self {
        let why = "Invalid value: 0: must be specified for an update";
        let message = format!("{} \"{name}\" is invalid: metadata.resourceVersion: {why}", kind.qualified());
        let mut refusal = Self::for_object(kind, name, 422, "Invalid", message);
        if let Self::Status { details, .. } = &mut refusal {
            let cause = json!({"reason": "FieldValueInvalid", "message": why, "field": "metadata.resourceVersion"});
            details.insert("causes".to_owned(), json!([cause]));
        }
        refusal
    }

    /// 503 from k3s, which listens before its API server has started (`APIServer` in `pkg/server/handlers`).
    pub fn not_ready() -> Self {
        Self::new(503, "ServiceUnavailable", "apiserver not ready")
    }

    /// 400.
    pub fn bad_request(message: impl Into<String>) -> Self {
        Self::new(400, "BadRequest", message)
    }

    /// 410 for a compacted revision.
    pub fn expired(requested: u64, oldest: u64) -> Self {
        Self::new(410, "Expired", format!("too old resource version: {requested} ({oldest})"))
    }

    /// 403 for a create in a terminating namespace (`NamespaceLifecycle`).
    pub fn namespace_terminating(kind: &Kind, name: &str, namespace: &str) -> Self {
        let why = format!("unable to create new content in namespace {namespace} because it is being terminated");
        let message = format!("{} \"{name}\" is forbidden: {why}", kind.qualified());
        let mut refusal = Self::for_object(kind, name, 403, "Forbidden", message);
        if let Self::Status { details, .. } = &mut refusal {
            let cause = json!({"reason": "NamespaceTerminating", "field": "metadata.namespace",
                "message": format!("namespace {namespace} is being terminated")});
            details.insert("causes".to_owned(), json!([cause]));
        }
        refusal
    }

    /// 403 for a PodDisruptionBudget with an invalid status. The message names the resource in the singular.
    pub fn budget_forbidden(name: &str, why: &str) -> Self {
        let message = format!("poddisruptionbudget.policy \"{name}\" is forbidden: {why}");
        let mut refusal = Self::new(403, "Forbidden", message);
        if let Self::Status { details, .. } = &mut refusal {
            details.insert("name".to_owned(), json!(name));
            details.insert("group".to_owned(), json!("policy"));
            details.insert("kind".to_owned(), json!("poddisruptionbudget"));
        }
        refusal
    }

    /// 429 from a PodDisruptionBudget. `retry_after` is nonzero only while the controller has not caught up.
    pub fn budget(cause: &str, retry_after: u64) -> Self {
        let mut details = Map::new();
        details.insert("causes".to_owned(), json!([{"reason": "DisruptionBudget", "message": cause}]));
        if retry_after > 0 {
            details.insert("retryAfterSeconds".to_owned(), json!(retry_after));
        }
        Self::Status {
            code: 429,
            reason: "TooManyRequests",
            message: "Cannot evict pod as it would violate the pod's disruption budget.".to_owned(),
            details,
        }
    }

    /// 429 that is not caused by a budget, with a retry after one second.
    pub fn throttled(message: &str) -> Self {
        let mut refusal = Self::new(429, "TooManyRequests", message);
        if let Self::Status { details, .. } = &mut refusal {
            details.insert("retryAfterSeconds".to_owned(), json!(1));
        }
        refusal
    }

    /// HTTP code.
    pub const fn code(&self) -> u16 {
        match self {
            Self::Status { code, .. } => *code,
            Self::UnknownPath => 404,
            Self::Overloaded => 429,
        }
    }

    /// `details.retryAfterSeconds`, which the real server also sends as the `Retry-After` header.
    pub fn retry_after(&self) -> Option<u64> {
        match self {
            Self::Status { details, .. } => details.get("retryAfterSeconds").and_then(Value::as_u64),
            Self::UnknownPath => None,
            Self::Overloaded => Some(1),
        }
    }

    /// The JSON body; `None` for plain-text errors.
    pub fn body(&self) -> Option<Value> {
        let Self::Status { code, reason, message, details } = self else { return None };
        let mut body = json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
            "message": message, "code": code});
        if let Some(map) = body.as_object_mut() {
            if !reason.is_empty() {
                map.insert("reason".to_owned(), json!(reason));
            }
            if !details.is_empty() || matches!(*code, 404 | 415 | 422) {
                map.insert("details".to_owned(), Value::Object(details.clone()));
            }
        }
        Some(body)
    }
}
