//! Sends one eviction and classifies the response by its causes and Status, never by the HTTP code alone.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::PostParams;
use kube::core::Status;
use maint_core::api::Denial;
use maint_core::drain::{Eviction, EvictionResponse};
use maint_core::mutant;
use serde_json::{Value, json};

use super::call::{Reply, check_lease, page_of};
use super::{KubeFenced, WriteError};
use crate::client::api::{self, ApiRequest};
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

impl KubeFenced {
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
            && let Some(response) = self.precheck(node, eviction).await
        {
            return Ok(response);
        }
        check_lease(&*self.calls, guard)?;
        let Eviction { namespace, name, .. } = eviction;
        let reply = async { self.calls.exchange(request(eviction)?, EVICTION_LIMIT).await }.await;
        let response = match &reply {
            Ok(reply) => classify_eviction(reply),
            Err(error) => EvictionResponse::Transient { message: error.to_string() },
        };
        match &response {
            EvictionResponse::Accepted | EvictionResponse::Gone => {
                tracing::info!(namespace, pod = name, answer = response.category(), "evicted the pod");
            }
            other => tracing::info!(namespace, pod = name, answer = other.category(), ?other, "eviction failed"),
        }
        Ok(response)
    }

    /// Reads the pod. Returns a result if there is nothing to evict or the read failed, and `None` to proceed.
    async fn precheck(&self, node: &str, eviction: &Eviction) -> Option<EvictionResponse> {
        let Eviction { namespace, name, .. } = eviction;
        let read = async { self.calls.read(api::namespaced::<Pod>(namespace).list(&api::named(name))?).await };
        match read.await {
            Ok(list) => match page_of(&list, "PodList") {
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

/// Builds the request. kube's `Request::evict` misspells `deleteOptions`, so the server would ignore the precondition.
pub(crate) fn request(eviction: &Eviction) -> Result<ApiRequest, WriteError> {
    let (pods, body) = (api::namespaced::<Pod>(&eviction.namespace), api::body(&body(eviction))?);
    let request = pods.create_subresource("eviction", &eviction.name, &PostParams::default(), body)?;
    // Use strict validation, because the server would otherwise drop an unknown key and its precondition.
    Ok(api::with_parameter(request, "fieldValidation=Strict")?)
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
    let status = reply.status();
    let message = message_or_body(reply, &status);
    if matches!(reply.code, 200 | 201) {
        // The API server does not report failures with these codes. If it ever does, do not treat that as success,
        // even if the rest of the Status is malformed.
        return if reply.document.as_ref().is_some_and(|document| document["status"] == "Failure") {
            EvictionResponse::Unknown { message: format!("HTTP {}: {message}", reply.code) }
        } else {
            EvictionResponse::Accepted
        };
    }
    if reply.code >= 400 && matches!(Denial::classify(&status.message), Some(Denial::Webhook | Denial::Policy { .. })) {
        return EvictionResponse::WebhookDenied { message };
    }
    let details = status.details.as_ref();
    let name = details.map(|details| details.name.clone()).filter(|name| !name.is_empty());
    let in_details = details.map(|details| i64::from(details.retry_after_seconds)).filter(|seconds| *seconds > 0);
    let retry_after_seconds = reply.retry_after_seconds.or(in_details);
    match reply.code {
        404 if status.reason == "NotFound" && name.is_some() => EvictionResponse::Gone,
        429 => match cause(&status, "DisruptionBudget") {
            Some(detail) => {
                let detail = if detail.is_empty() { message } else { detail.to_owned() };
                EvictionResponse::RefusedByBudget { budget: budget_in(&detail), message: detail, retry_after_seconds }
            }
            None => EvictionResponse::Throttled { retry_after_seconds },
        },
        409 => EvictionResponse::UidConflict,
        403 if cause(&status, "NamespaceTerminating").is_some() => EvictionResponse::NamespaceTerminating,
        // The budget is in a state that allows no decrement (`checkAndDecrement`). This is not an RBAC error.
        403 if details.is_some_and(|details| details.kind.starts_with("poddisruptionbudget")) => {
            EvictionResponse::RefusedByBudget { budget: name, message, retry_after_seconds }
        }
        403 => EvictionResponse::Forbidden { message },
        500 if Denial::OverlappingBudgets.matches(&message) => EvictionResponse::TwoBudgets { message },
        400 | 405 | 406 | 413 | 415 | 422 => EvictionResponse::Invalid { message },
        // A 401 can mean that the token is being renewed or that the API server cannot check it right now.
        401 | 500..=599 => EvictionResponse::Transient { message: format!("HTTP {}: {message}", reply.code) },
        code => EvictionResponse::Unknown { message: format!("HTTP {code}: {message}") },
    }
}

/// The message of the Status, or else the start of the body. It is never empty.
fn message_or_body(reply: &Reply, status: &Status) -> String {
    let text = if status.message.is_empty() { &reply.text } else { &status.message };
    match text.trim() {
        "" => format!("HTTP {} without a message", reply.code),
        detail => detail.to_owned(),
    }
}

/// The message of the cause that has this reason.
fn cause<'a>(status: &'a Status, reason: &str) -> Option<&'a str> {
    let cause = status.details.as_ref()?.causes.iter().find(|cause| cause.reason == reason)?;
    Some(&cause.message)
}

/// Extracts the budget name from a cause.
fn budget_in(cause: &str) -> Option<String> {
    let rest = cause.strip_prefix("The disruption budget ")?;
    rest.split(' ').next().filter(|name| !name.is_empty()).map(str::to_owned)
}

#[cfg(test)]
mod tests;
