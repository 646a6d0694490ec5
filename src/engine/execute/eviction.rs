//! Sends one eviction and classifies the response by its causes and Status, never by the HTTP code alone.

use std::time::Duration;

use http::Method;
use maint_core::drain::{Eviction, EvictionResponse};
use maint_core::mutant;
use serde_json::{Value, json};

use super::call::{BodyFormat, Calls, Reply, WRITE_LIMIT};
use super::{KubeFenced, WriteError};
use crate::leader::LeaseGuard;

/// Timeout of an eviction. A webhook may take 30s (`timeoutSeconds`), and the API server retries conflicting budget
/// updates for about 10s.
pub const EVICTION_LIMIT: Duration = Duration::from_secs(35);

/// What is known about a pod just before its eviction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PodPresence {
    /// A watch shows the pod on its node, with the same UID and not terminating.
    Present,
    /// No watch shows the pod, so it is read before the eviction.
    Unknown,
}

impl<C: Calls> KubeFenced<C> {
    /// Sends one eviction. The Lease must outlast only a normal write, because it is shorter than [`EVICTION_LIMIT`].
    /// If the Lease is lost, the caller drops the request. The UID precondition and the budget guard a request that has
    /// already arrived.
    pub(super) async fn evict_one(
        &self,
        guard: &LeaseGuard,
        node: &str,
        eviction: &Eviction,
        presence: PodPresence,
    ) -> Result<EvictionResponse, WriteError> {
        if presence == PodPresence::Unknown
            && let Some(answer) = self.precheck(node, eviction).await
        {
            return Ok(answer);
        }
        guard.check(WRITE_LIMIT).map_err(|error| WriteError::NotLeading(error.to_string()))?;
        let Eviction { namespace, name, .. } = eviction;
        // Use strict validation, because the server would otherwise drop an unknown key and its precondition.
        let path = format!("/api/v1/namespaces/{namespace}/pods/{name}/eviction?fieldValidation=Strict");
        let reply =
            self.calls.exchange(Method::POST, &path, BodyFormat::Json, Some(body(eviction)), EVICTION_LIMIT).await;
        let answer = match &reply {
            Ok(reply) => classify_eviction(reply),
            Err(error) => EvictionResponse::Transient { message: error.to_string() },
        };
        match &answer {
            EvictionResponse::Accepted | EvictionResponse::Gone => {
                tracing::info!(namespace, pod = name, answer = answer.category(), "evicted the pod");
            }
            other => tracing::info!(namespace, pod = name, answer = other.category(), ?other, "eviction failed"),
        }
        Ok(answer)
    }

    /// Reads the pod. Returns a result if there is nothing to evict or the read failed, and `None` to proceed.
    async fn precheck(&self, node: &str, eviction: &Eviction) -> Option<EvictionResponse> {
        let Eviction { namespace, name, .. } = eviction;
        let path = format!("/api/v1/namespaces/{namespace}/pods?fieldSelector=metadata.name%3D{name}");
        match self.calls.read(&path).await {
            Ok(list) => match super::page_of(&list, "PodList") {
                Ok((pods, _)) => compare_with_plan(pods.first(), node, eviction),
                Err(error) => Some(EvictionResponse::Transient { message: format!("not evicted: {error}") }),
            },
            Err(WriteError::NotFound(_)) => Some(EvictionResponse::Gone),
            Err(WriteError::Forbidden(message)) => Some(EvictionResponse::Forbidden { message }),
            Err(error) => Some(EvictionResponse::Transient { message: format!("not evicted: {error}") }),
        }
    }
}

/// Compares the current pod with the planned eviction. Returns `None` if the eviction can proceed.
fn compare_with_plan(pod: Option<&Value>, node: &str, eviction: &Eviction) -> Option<EvictionResponse> {
    let Some(pod) = pod else { return Some(EvictionResponse::Gone) };
    let text = |pointer: &str| pod.pointer(pointer).and_then(Value::as_str);
    if text("/metadata/uid") != Some(&*eviction.uid) || text("/spec/nodeName") != Some(node) {
        return Some(EvictionResponse::UidConflict);
    }
    let terminating = pod.pointer("/metadata/deletionTimestamp").is_some_and(|at| !at.is_null());
    terminating.then_some(EvictionResponse::Accepted)
}

/// Builds a `policy/v1` Eviction. The grace period and the UID take effect only in `deleteOptions`.
fn body(eviction: &Eviction) -> Value {
    let mut options = json!({"preconditions": {"uid": eviction.uid}});
    mutant!(EvictsByName => options = json!({}));
    if let Some(seconds) = eviction.grace_seconds {
        options["gracePeriodSeconds"] = json!(seconds);
    }
    json!({
        "apiVersion": "policy/v1", "kind": "Eviction",
        "metadata": {"name": eviction.name, "namespace": eviction.namespace}, "deleteOptions": options,
    })
}

/// Classifies the response to an eviction.
pub fn classify_eviction(reply: &Reply) -> EvictionResponse {
    let status = reply.document.as_deref();
    let text = |pointer: &str| status.and_then(|status| status.pointer(pointer)).and_then(Value::as_str);
    let message = || match text("/message").unwrap_or(&reply.text).trim() {
        "" => format!("HTTP {} without a message", reply.code),
        detail => detail.to_owned(),
    };
    if matches!(reply.code, 200 | 201) {
        // The API server does not report failures with these codes. If it ever does, do not treat that as success.
        return match text("/status") {
            Some("Failure") => EvictionResponse::Unknown { message: format!("HTTP {}: {}", reply.code, message()) },
            _ => EvictionResponse::Accepted,
        };
    }
    if reply.code >= 400 && is_admission_denial(text("/message").unwrap_or_default()) {
        return EvictionResponse::WebhookDenied { message: message() };
    }
    let in_details = status.and_then(|status| status.pointer("/details/retryAfterSeconds")).and_then(Value::as_i64);
    let retry_after_seconds = reply.retry_after_seconds.or(in_details);
    match reply.code {
        404 if text("/reason") == Some("NotFound") && text("/details/name").is_some() => EvictionResponse::Gone,
        429 => match cause(status, "DisruptionBudget") {
            Some(detail) => {
                let detail = if detail.is_empty() { message() } else { detail.to_owned() };
                EvictionResponse::RefusedByBudget { budget: budget_in(&detail), message: detail, retry_after_seconds }
            }
            None => EvictionResponse::Throttled { retry_after_seconds },
        },
        409 => EvictionResponse::UidConflict,
        403 if cause(status, "NamespaceTerminating").is_some() => EvictionResponse::NamespaceTerminating,
        // The budget is in a state that allows no decrement (`checkAndDecrement`). This is not an RBAC error.
        403 if text("/details/kind").is_some_and(|kind| kind.starts_with("poddisruptionbudget")) => {
            let budget = text("/details/name").map(str::to_owned);
            EvictionResponse::RefusedByBudget { budget, message: message(), retry_after_seconds }
        }
        403 => EvictionResponse::Forbidden { message: message() },
        500 if message().contains("more than one PodDisruptionBudget") => {
            EvictionResponse::TwoBudgets { message: message() }
        }
        400 | 405 | 406 | 413 | 415 | 422 => EvictionResponse::Invalid { message: message() },
        // A 401 can mean that the token is being renewed or that the API server cannot check it right now.
        401 | 500..=599 => EvictionResponse::Transient { message: format!("HTTP {}: {}", reply.code, message()) },
        code => EvictionResponse::Unknown { message: format!("HTTP {code}: {}", message()) },
    }
}

/// Returns the message of the first cause with this reason.
fn cause<'s>(status: Option<&'s Value>, kind: &str) -> Option<&'s str> {
    let causes = status?.pointer("/details/causes")?.as_array()?;
    let found = causes.iter().find(|cause| cause.get("reason").and_then(Value::as_str) == Some(kind))?;
    Some(found.get("message").and_then(Value::as_str).unwrap_or_default())
}

/// Whether admission denied the request. The message of a ValidatingAdmissionPolicy omits the word "the".
fn is_admission_denial(message: &str) -> bool {
    message.contains("denied the request")
        || (message.contains("ValidatingAdmissionPolicy") && message.contains("denied request"))
}

/// Extracts the budget name from a cause.
fn budget_in(cause: &str) -> Option<String> {
    let rest = cause.strip_prefix("The disruption budget ")?;
    rest.split(' ').next().filter(|name| !name.is_empty()).map(str::to_owned)
}

#[cfg(test)]
mod tests;
