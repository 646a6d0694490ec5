//! Reads nodes, pods and kured's lock from the stored objects, without maint's own decoders.

use serde_json::Value;

use crate::apiserver::object::At as _;
use crate::apiserver::{Change, object};
use crate::fakes::tenant;
use crate::trace::Step;

/// The annotation that holds kured's lock.
pub const KURED_LOCK: &str = "weave.works/kured-node-lock";

/// The label that holds the template hash of a released pod.
pub const RELEASED: &str = "maint.dev/pod-template-hash";

/// Part of the status message of a Maintenance that is retained because kured's lock is unreadable.
pub const LOCK_NOT_KNOWN: &str = "cannot determine whether maint holds kured's lock";

/// Whether a node is cordoned.
pub fn is_cordoned(node: &Value) -> bool {
    node.at("/spec/unschedulable").and_then(Value::as_bool) == Some(true)
}

/// Whether a taint is exactly the one that maint steers pods with.
pub fn is_steering(taint: &Value) -> bool {
    taint["key"] == "maint.dev/reboot-pending"
        && taint["effect"] == "PreferNoSchedule"
        && object::text(taint, "/value").is_empty()
}

/// The taints of a node.
pub fn taints(node: &Value) -> &[Value] {
    node.at("/spec/taints").and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// Whether the pod is released, or is restored and still has maint's label.
pub fn has_surge_label(pod: &Value) -> bool {
    label(pod, RELEASED).is_some()
}

/// The boot ID of a node.
pub fn boot_id(node: &Value) -> &str {
    object::text(node, "/status/nodeInfo/bootID")
}

/// The value of a label.
pub fn label<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    object.at("/metadata/labels")?.get(key)?.as_str()
}

/// The node of a Maintenance or a pod.
pub fn node_of(object: &Value) -> &str {
    object::text(object, "/spec/nodeName")
}

/// The changes of a step to one resource.
pub fn changes<'a>(step: &'a Step, group: &'a str, resource: &'a str) -> impl Iterator<Item = &'a Change> {
    step.changes
        .iter()
        .map(AsRef::as_ref)
        .filter(move |change| change.key.resource.group == group && change.key.resource.resource == resource)
}

/// The text of kured's lock. No kured uses the annotation on a tenant's DaemonSet.
pub fn lock_text(daemon_set: &Value) -> Option<&str> {
    object::annotation(daemon_set, KURED_LOCK).filter(|_| object::namespace(daemon_set) != tenant::NAMESPACE)
}

/// The entries of kured's lock, in either format. An unreadable lock yields one null entry.
pub fn locks(daemon_set: &Value) -> Vec<Value> {
    let Some(text) = lock_text(daemon_set) else { return Vec::new() };
    let Ok(value) = serde_json::from_str::<Value>(text) else { return vec![Value::Null] };
    match value.get("locks") {
        Some(Value::Array(list)) => list.clone(),
        Some(_) => Vec::new(),
        None => vec![value],
    }
}

/// Whether a lock is invalid JSON, which neither kured nor maint writes.
pub fn is_garbage(text: &str) -> bool {
    serde_json::from_str::<Value>(text).is_err()
}
