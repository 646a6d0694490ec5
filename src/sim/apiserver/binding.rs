//! A pod's Binding, with the roles and the admission policies of a shutdown. No other policy is modeled.
//!
//! The expressions are not evaluated. Their result follows from the policies' variables and parameters.

use std::cell::RefCell;
use std::collections::BTreeMap;

use jiff::Timestamp;
use maint_core::api::names::{ANNOTATION_SHUTDOWN, SHUTDOWN_POLICY};
use regex::Regex;
use serde_json::{Value, json};

use super::error::StatusError;
use super::object::At as _;
use super::select::Labels;
use super::{ObjectKey, Store, object};

const ADMISSION: &str = "admissionregistration.k8s.io";
const RBAC: &str = "rbac.authorization.k8s.io";
/// The policy that confines the service's Bindings.
const SERVICE_POLICY: &str = "maint-shutdown-service";
/// The most compiled patterns that a thread keeps.
const MAX_PATTERNS: usize = 64;

/// A policy and its binding, if both exist.
fn policy<'a>(store: &'a Store, name: &str) -> Option<(&'a Value, &'a Value)> {
    let stored = |resource| store.object(&ObjectKey::new(ADMISSION, resource, "", name));
    Some((stored("validatingadmissionpolicies")?, stored("validatingadmissionpolicybindings")?))
}

/// The value of a variable whose expression is a string literal.
fn variable<'a>(policy: &'a Value, name: &str) -> Option<&'a str> {
    let found = policy.at("/spec/variables")?.as_array()?.iter().find(|variable| variable["name"] == name)?;
    Some(found["expression"].as_str()?.trim_matches('\''))
}

/// Whether the policy has this variable, and its pattern matches.
fn matches(policy: &Value, name: &str, text: &str) -> bool {
    variable(policy, name).is_some_and(|pattern| is_match(pattern, text))
}

fn is_match(pattern: &str, text: &str) -> bool {
    thread_local!(static COMPILED: RefCell<BTreeMap<String, Option<Regex>>> = const { RefCell::new(BTreeMap::new()) });

    COMPILED.with_borrow_mut(|compiled| {
        if compiled.len() > MAX_PATTERNS {
            compiled.clear();
        }
        let regex = compiled.entry(pattern.to_owned()).or_insert_with(|| Regex::new(pattern).ok());
        regex.as_ref().is_some_and(|regex| regex.is_match(text))
    })
}

fn message(policy: &Value) -> String {
    let (name, message) = (object::name(policy), object::text(policy, "/spec/validations/0/message"));
    format!("ValidatingAdmissionPolicy '{name}' with binding '{name}' denied request: {message}")
}

/// Why the scheduler may not bind this pod, if so.
pub fn denial(store: &Store, namespace: &str, name: &str) -> Option<String> {
    let (policy, binding) = policy(store, SHUTDOWN_POLICY)?;
    let selector = Labels::of_object(binding.at("/spec/matchResources/namespaceSelector"))?;
    if !selector.matches(&json!({"metadata": {"labels": {"kubernetes.io/metadata.name": namespace}}})) {
        return None;
    }

    let pod = format!("{namespace}/{name}");
    let is_allowed =
        matches(policy, "needed", &pod) || (matches(policy, "spared", &pod) && !matches(policy, "stopped", &pod));
    let is_allowed = (is_allowed || is_released(store, policy, binding, &pod)) && !matches(policy, "waiting", &pod);
    (!is_allowed).then(|| message(policy))
}

/// Whether the service has released the pod, by the ConfigMap that is the parameter of the policy.
fn is_released(store: &Store, policy: &Value, binding: &Value, pod: &str) -> bool {
    let reference = |field: &str| object::text(binding, &format!("/spec/paramRef/{field}"));
    let Some(state) = store.object(&ObjectKey::new("", "configmaps", reference("namespace"), reference("name"))) else {
        return false;
    };
    state["data"]["shutdown-released"].as_str() == variable(policy, "since")
        && !is_match(object::text(state, "/data/shutdown-waiting"), pod)
}

/// Why the service may not send this Binding, if so. Its own roles allow none.
pub(super) fn refusal_of_service(store: &Store, namespace: &str, name: &str, binding: &Value) -> Option<StatusError> {
    let role_name = format!("{SHUTDOWN_POLICY}-{namespace}");
    let stored = |resource, namespace: &str| store.object(&ObjectKey::new(RBAC, resource, namespace, &role_name));
    let role = stored("rolebindings", namespace).and(stored("clusterroles", ""));
    let names = role.and_then(|role| role.at("/rules/0/resourceNames"));
    if !names.and_then(Value::as_array).is_some_and(|names| names.contains(&json!(name))) {
        return Some(StatusError::new(403, "Forbidden", format!("pods \"{name}\" is forbidden: no role allows it")));
    }

    let (policy, _) = policy(store, SERVICE_POLICY)?;
    let placement = format!("{namespace}/{name}@{}", object::text(binding, "/target/name"));
    (!matches(policy, "recorded", &placement)).then(|| StatusError::new(403, "Forbidden", message(policy)))
}

/// Assigns a pod to the Binding's node. Admission comes before the lookup of the pod.
pub(super) fn bind(
    store: &mut Store,
    key: &ObjectKey,
    binding: &Value,
    is_dry_run: bool,
    now: Timestamp,
) -> Result<(), StatusError> {
    let since = policy(store, SHUTDOWN_POLICY).and_then(|(policy, _)| variable(policy, "since"));
    let is_of_start = since.is_some() && since == object::annotation(binding, ANNOTATION_SHUTDOWN);
    if let Some(message) = denial(store, &key.namespace, &key.name).filter(|_| !is_of_start) {
        return Err(StatusError::new(403, "Forbidden", message));
    }

    let missing = || StatusError::new(404, "NotFound", format!("pods \"{}\" not found", key.name));
    let pod = store.object(key).ok_or_else(missing)?;
    let is_same = [object::uid(pod), ""].contains(&object::uid(binding));
    if !is_same || object::is_deleting(pod) || !object::text(pod, "/spec/nodeName").is_empty() {
        return Err(StatusError::new(409, "Conflict", format!("pod {} cannot be assigned to a node", key.name)));
    }

    if !is_dry_run {
        store.edit(key, |pod| {
            pod["spec"]["nodeName"] = binding["target"]["name"].clone();
            object::set_condition(pod, "PodScheduled", "True", "", "", now);
        });
    }
    Ok(())
}
