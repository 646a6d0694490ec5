//! Helpers that read nodes, Maintenances and actions from a history.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
pub use maint_sim::views::{
    KURED_LOCK, LOCK_NOT_KNOWN, RELEASED, boot_id, changes, has_surge_label, is_cordoned, is_garbage, is_steering,
    label, lock_text, locks, node_of, taints,
};
use serde_json::Value;

use super::Objects;
use crate::apiserver::object::At as _;
use crate::apiserver::{Change, ObjectKey, object};
use crate::cluster::{ACTION_ANNOTATION, ACTION_BOOT_ID, ACTION_NAMESPACE};
use crate::trace::Step;

pub const OWNER: &str = "maint.dev/owner";
pub const HOLD: &str = "maint.dev/hold";
/// The label that kured's `--blocking-pod-selector` selects.
pub const BLOCKING_LABEL: &str = "busy";
/// The maximum age of the node state on which an eviction or an action pod is based. Neither request can have a
/// precondition on the node, so a change just before it cannot stop it. The age is measured when the request is sent.
pub const MAX_NODE_STATE_AGE: SignedDuration = SignedDuration::from_secs(1);

/// All objects of a resource.
pub fn all<'a>(
    objects: &'a Objects,
    group: &'a str,
    resource: &'a str,
) -> impl Iterator<Item = (&'a ObjectKey, &'a Value)> {
    // Keys are sorted by resource first.
    objects
        .range(ObjectKey::new(group, resource, "", "")..)
        .take_while(move |(key, _)| key.resource.group == group && key.resource.resource == resource)
        .map(|(key, object)| (key, object.as_ref()))
}

pub fn node<'a>(objects: &'a Objects, name: &str) -> Option<&'a Value> {
    objects.get(&ObjectKey::node(name)).map(Arc::as_ref)
}

/// The notifications of a Maintenance or a report.
pub fn outbox(object: &Value) -> &[Value] {
    object.at("/status/outbox").and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// Whether an outbox entry was delivered, or was skipped because it no longer applied.
pub fn is_notified(entry: &Value) -> bool {
    entry.at("/deliveredTo/0").is_some() || entry.at("/pending/0/obsolete").is_some()
}

/// Whether a chat does not get an outbox entry, because it is routine or another message tells it.
pub fn is_not_for_chat(entry: &Value) -> bool {
    let is_routine = entry["kind"] != "report" && entry["content"]["quiet"] == true;
    is_routine || entry.at("/content/omittedFor/0").is_some()
}

/// Whether a node accepts no pods because it is cordoned or not Ready, or because an autoscaler is removing it.
pub fn is_unavailable(node: &Value) -> bool {
    let mut taints = taints(node).iter();
    let is_deletion = |key: &str| matches!(key, "ToBeDeletedByClusterAutoscaler" | "karpenter.sh/disrupted");
    is_cordoned(node) || !object::is_true(node, "Ready") || taints.any(|taint| is_deletion(object::text(taint, "/key")))
}

/// Whether the pod waits for its restart after a crash.
pub fn has_crashed(pod: &Value) -> bool {
    object::text(pod, "/status/containerStatuses/0/state/waiting/reason") == "CrashLoopBackOff"
}

pub fn is_released(pod: &Value) -> bool {
    has_surge_label(pod) && label(pod, crate::cluster::HASH_LABEL).is_none()
}

/// The version of a node's kernel.
pub fn kernel(node: &Value) -> &str {
    object::text(node, "/status/nodeInfo/kernelVersion")
}

/// The owner annotation {maintenance, term}.
pub fn owner(node: &Value) -> Option<(String, i64)> {
    let value: Value = serde_json::from_str(object::annotation(node, OWNER)?).ok()?;
    Some((value.get("maintenance")?.as_str()?.to_owned(), value.get("term")?.as_i64()?))
}

pub fn phase(maintenance: &Value) -> &str {
    match object::text(maintenance, "/status/phase") {
        "" => "Pending",
        phase => phase,
    }
}

pub fn in_flight(maintenance: &Value) -> bool {
    !matches!(phase(maintenance), "Pending" | "Succeeded" | "Failed" | "Cancelled")
}

/// Whether a run is in flight and not Held.
pub fn is_active(maintenance: &Value) -> bool {
    in_flight(maintenance) && phase(maintenance) != "Held"
}

pub fn maintenances(objects: &Objects) -> impl Iterator<Item = &Value> {
    all(objects, "maint.dev", "maintenances").map(|(_, maintenance)| maintenance)
}

/// The node's Maintenance in flight.
pub fn maintenance_of<'a>(objects: &'a Objects, node: &str) -> Option<&'a Value> {
    maintenances(objects)
        .find(|maintenance| in_flight(maintenance) && object::text(maintenance, "/spec/nodeName") == node)
}

pub fn is_eviction(step: &Step) -> bool {
    step.resource == "pods" && step.subresource == "eviction" && step.verb == "create"
}

/// The UID in an eviction's precondition.
pub fn evicted_uid(step: &Step) -> Option<String> {
    step.body.as_ref().and_then(|body| body.at("/deleteOptions/preconditions/uid")?.as_str().map(str::to_owned))
}

/// An irreversible action on a node, with the boot ID that it expects, if any.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeAction {
    pub node: String,
    pub expected: Option<String>,
}

/// The actions of a step: creating an action pod, or giving kured's lock to a node.
pub fn actions(objects: &Objects, step: &Step) -> Vec<NodeAction> {
    let mut found: Vec<NodeAction> = changes(step, "", "pods")
        .filter(|change| change.before.is_none() && change.key.namespace == ACTION_NAMESPACE)
        .filter_map(|change| change.after.as_ref())
        .filter(|pod| object::annotation(pod, ACTION_ANNOTATION) == Some("true"))
        .map(|pod| NodeAction { node: object::text(pod, "/spec/nodeName").to_owned(), expected: expected_boot_id(pod) })
        .collect();
    for change in changes(step, "apps", "daemonsets") {
        let (Some(before), Some(after)) = (&change.before, &change.after) else { continue };
        let held = holders(before);
        for holder in holders(after).into_iter().filter(|holder| !held.contains(holder)) {
            if node(objects, &holder).is_some() {
                found.push(NodeAction { node: holder, expected: None });
            }
        }
    }
    found
}

fn expected_boot_id(pod: &Value) -> Option<String> {
    let containers = pod.at("/spec/containers").and_then(Value::as_array)?;
    let entries = containers.iter().filter_map(|container| container.get("env")?.as_array()).flatten();
    let entry = entries.into_iter().find(|entry| object::text(entry, "/name") == ACTION_BOOT_ID);
    let text = entry
        .map(|entry| object::text(entry, "/value"))
        .or_else(|| object::annotation(pod, "maint.dev/expected-boot-id"));
    text.map(str::to_owned)
}

/// Whether this is a tenant's DaemonSet with a lock that names the node.
pub fn tenant_lock_names(daemon_set: &Value, node: &str) -> bool {
    let text = object::annotation(daemon_set, KURED_LOCK).filter(|_| lock_text(daemon_set).is_none());
    text.and_then(|text| serde_json::from_str::<Value>(text).ok()).is_some_and(|lock| lock["nodeID"] == node)
}

pub fn holders(daemon_set: &Value) -> Vec<String> {
    locks(daemon_set).iter().map(|lock| object::text(lock, "/nodeID").to_owned()).collect()
}

/// Whether a change to a Maintenance starts its run.
pub fn starts_run(change: &Change) -> bool {
    let before = change.before.as_ref().map_or("Pending", |maintenance| phase(maintenance));
    before == "Pending" && change.after.as_ref().is_some_and(|maintenance| in_flight(maintenance))
}

/// Whether a change to a Maintenance moves its run to Failed or Held.
pub fn fails_run(change: &Change) -> bool {
    let (Some(before), Some(after)) = (&change.before, &change.after) else { return false };
    in_flight(before) && phase(before) != phase(after) && matches!(phase(after), "Failed" | "Held")
}

/// The Maintenances whose run a step starts, as it wrote them.
pub fn started(step: &Step) -> impl Iterator<Item = &Value> {
    let starts = changes(step, "maint.dev", "maintenances").filter(|change| starts_run(change));
    starts.filter_map(|change| change.after.as_deref())
}

/// Whether a change to a Maintenance offers its action or extends the offer.
pub fn offers(change: &Change) -> bool {
    let until = |maintenance: &Option<Arc<Value>>| {
        maintenance
            .as_ref()
            .map_or_default(|maintenance| object::text(maintenance, "/status/intent/validUntil").to_owned())
    };
    let after = until(&change.after);
    !after.is_empty() && after != until(&change.before)
}

/// Whether the action of a Maintenance is offered.
pub fn is_offered(maintenance: &Value) -> bool {
    !object::text(maintenance, "/status/intent/validUntil").is_empty()
}

/// Whether a user requested the Maintenance.
pub fn is_manual(maintenance: &Value) -> bool {
    object::text(maintenance, "/spec/trigger") == "manual"
}

/// Whether a user overrode a gate.
pub fn overrides_gate(maintenance: &Value, gate: &str) -> bool {
    let all = maintenance.at("/spec/overrides").and_then(Value::as_array);
    all.into_iter().flatten().any(|entry| object::text(entry, "/gate") == gate)
}

/// The target node, if the change creates an action pod.
pub fn acted_on(change: &Change) -> Option<&str> {
    let pod = change.after.as_ref().filter(|_| change.before.is_none() && change.key.namespace == ACTION_NAMESPACE)?;
    (object::annotation(pod, ACTION_ANNOTATION) == Some("true")).then(|| object::text(pod, "/spec/nodeName"))
}

/// The document of a halt or a hold, unless it has expired. An unreadable one is null, and never expires.
fn unexpired(text: &str, at: Timestamp) -> Option<Value> {
    let document = serde_json::from_str(text).unwrap_or_default();
    object::time(&document, "/until").is_none_or(|until| at < until).then_some(document)
}

fn halt_in(map: &Value, at: Timestamp) -> Option<Value> {
    unexpired(map.at("/data/halt").filter(|halt| !halt.is_null())?.as_str().unwrap_or_default(), at)
}

/// The hold that applies to a node at this time.
pub fn hold(node: &Value, at: Timestamp) -> Option<Value> {
    unexpired(object::annotation(node, HOLD)?, at)
}

/// Whether a node has a hold that leaves its cordon to the user. A skip does not.
pub fn keeps_cordon(node: &Value, at: Timestamp) -> bool {
    hold(node, at).is_some_and(|hold| hold["skip"] != true)
}

/// The halt that applies at this time.
pub fn halt(objects: &Objects, at: Timestamp) -> Option<Value> {
    halt_in(objects.get(&ObjectKey::new("", "configmaps", "maint", "maint-control"))?, at)
}

/// The document of the shutdown, unless a user or the service has ended it.
pub fn shutdown(objects: &Objects) -> Option<Value> {
    let data = |name: &str| Some(&objects.get(&ObjectKey::new("", "configmaps", "maint", name))?["data"]);
    let document: Value = serde_json::from_str(data("maint-control")?["shutdown"].as_str()?).ok()?;
    let is_ended_by_service = data("maint-state").is_some_and(|state| state["shutdown-ended"] == document["since"]);
    (document["hasEnded"] != true && !is_ended_by_service).then_some(document)
}

/// Whether a step halts maintenance.
pub fn halts(step: &Step) -> bool {
    let maps = changes(step, "", "configmaps").filter(|change| change.key.name == "maint-control");
    maps.filter_map(|change| change.after.as_ref()).any(|map| halt_in(map, step.at).is_some())
}

/// Whether a namespace has only pods that maint creates and deletes itself: action pods or canary pods.
pub fn has_own_pods(namespace: &str) -> bool {
    [ACTION_NAMESPACE, maint_core::api::names::CANARY].contains(&namespace)
}

/// Whether the namespace of the canary and the pulls is missing, so that their pods are refused.
pub fn lacks_canary_namespace(objects: &Objects) -> bool {
    !objects.contains_key(&ObjectKey::new("", "namespaces", "", maint_core::api::names::CANARY))
}

/// Whether a user has accepted the hold of a run.
pub fn is_accepted(maintenance: &Value) -> bool {
    ["resume", "cancel"].iter().any(|command| maintenance["spec"][command]["accept"] == true)
}

/// A host path of the pod that is on its node's data disk.
pub(super) fn data_path(pod: &Value) -> Option<&str> {
    let volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
    volumes
        .map(|volume| object::text(volume, "/hostPath/path"))
        .find(|path| path.starts_with(crate::cluster::DATA_DISK))
}
