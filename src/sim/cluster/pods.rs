//! A minimal scheduler, pod startup and termination, and the action pods that reboot their node.

use std::collections::BTreeMap;

use jiff::Timestamp;
use maint_core::text::{FNV_OFFSET, fnv1a};
use serde_json::{Value, json};

use super::{
    ACTION_ANNOTATION, ACTION_BOOT_ID, ACTION_NAMESPACE, ClusterEvent, NODE_SERVICE, Outage, STUCK_ANNOTATION, State,
    Write, longhorn, nodes, observe,
};
use crate::apiserver::object::At as _;
use crate::apiserver::select::Labels;
use crate::apiserver::{ObjectKey, Store, object};

const CORDON: &str = "node.kubernetes.io/unschedulable";

/// Whether the pod tolerates a taint without a value.
fn tolerates(pod: &Value, key: &str, effect: &str) -> bool {
    pod.at("/spec/tolerations").and_then(Value::as_array).into_iter().flatten().any(|toleration| {
        let field = |pointer: &str| object::text(toleration, pointer);
        (field("/key") == key || (field("/key").is_empty() && field("/operator") == "Exists"))
            && ["", effect].contains(&field("/effect"))
    })
}

/// Whether the node is Ready, and the pod tolerates its cordon and its taints.
fn schedulable(pod: &Value, node: &Value) -> bool {
    let mut taints = node.at("/spec/taints").and_then(Value::as_array).into_iter().flatten();
    let tainted = taints.any(|taint| {
        let effect = object::text(taint, "/effect");
        matches!(effect, "NoSchedule" | "NoExecute") && !tolerates(pod, object::text(taint, "/key"), effect)
    });
    let cordoned = node.at("/spec/unschedulable").and_then(Value::as_bool) == Some(true);
    object::is_true(node, "Ready") && !tainted && (!cordoned || tolerates(pod, CORDON, "NoSchedule"))
}

fn selects(pod: &Value, node: &Value) -> bool {
    let wanted = pod.at("/spec/nodeSelector").and_then(Value::as_object);
    let labels = node.at("/metadata/labels");
    // Of node affinity, only the exclusion of nodes by name is modeled.
    let required = &pod["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    let field = &required["nodeSelectorTerms"][0]["matchFields"][0];
    let is_named = field["values"].as_array().is_some_and(|names| names.contains(&node["metadata"]["name"]));
    !(is_named && field["operator"] == "NotIn")
        && wanted.into_iter().flatten().all(|(key, value)| labels.and_then(|labels| labels.get(key)) == Some(value))
}

/// Checks required anti-affinity by hostname: no pod in the same namespace that matches a term is on the node.
fn satisfies_anti_affinity(pod: &Value, node: &str, placed: &[(&Value, &str)]) -> bool {
    let terms = pod.at("/spec/affinity/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution");
    let terms = terms.and_then(Value::as_array).into_iter().flatten();
    terms.filter_map(|term| Labels::of_object(term.get("labelSelector"))).all(|selector| {
        let mut here = placed.iter().filter(|(_, host)| *host == node);
        !here.any(|(other, _)| object::namespace(other) == object::namespace(pod) && selector.matches(other))
    })
}

/// Checks preferred node affinity, which is modeled only as one term that names one node.
fn prefers(pod: &Value, node: &str) -> bool {
    let terms = pod.at("/spec/affinity/nodeAffinity/preferredDuringSchedulingIgnoredDuringExecution");
    terms.is_some_and(|terms| terms[0]["preference"]["matchFields"][0]["values"][0] == node)
}

/// The node's `PreferNoSchedule` taints that the pod does not tolerate.
fn soft_taints(pod: &Value, node: &Value) -> usize {
    const EFFECT: &str = "PreferNoSchedule";
    let taints = node.at("/spec/taints").and_then(Value::as_array).into_iter().flatten();
    taints.filter(|taint| taint["effect"] == EFFECT && !tolerates(pod, object::text(taint, "/key"), EFFECT)).count()
}

/// Binds every pending pod. Chooses the node with the fewest `PreferNoSchedule` taints, whose score has the highest
/// weight in the real scheduler. Then the node that the pod prefers, the one with the fewest pods of the same owner, the
/// fewest pods, and the first by name.
pub fn schedule(store: &Store, now: Timestamp) -> Vec<Write> {
    let owner = |pod: &Value| {
        let key = ObjectKey::pod(object::namespace(pod), object::name(pod));
        observe::owner(&key, Some(pod))
    };
    let mut total: BTreeMap<String, usize> = BTreeMap::new();
    let mut per_owner: BTreeMap<(String, ObjectKey), usize> = BTreeMap::new();
    let (mut waiting, mut placed) = (Vec::new(), Vec::new());
    for pod in store.all("", "pods") {
        let node = object::text(pod, "/spec/nodeName");
        placed.push((pod.as_ref(), node));
        if node.is_empty() {
            if object::text(pod, "/status/phase") == "Pending" && !object::is_deleting(pod) {
                waiting.push(pod);
            }
        } else if !object::is_deleting(pod) {
            *total.entry(node.to_owned()).or_insert(0) += 1;
            if let Some(owner) = owner(pod) {
                *per_owner.entry((node.to_owned(), owner)).or_insert(0) += 1;
            }
        }
    }
    let nodes: Vec<&Value> = store.all("", "nodes").map(AsRef::as_ref).collect();
    let mut writes = Vec::new();
    for pod in waiting {
        let owner = owner(pod);
        let weight = |node: &&&Value| {
            let name = object::name(node).to_owned();
            let same = owner.clone().and_then(|owner| per_owner.get(&(name.clone(), owner)).copied()).unwrap_or(0);
            (soft_taints(pod, node), !prefers(pod, &name), same, total.get(&name).copied().unwrap_or(0), name)
        };
        let (key, mut new) = (ObjectKey::pod(object::namespace(pod), object::name(pod)), Value::clone(pod));
        let fits = |node: &&&Value| {
            schedulable(pod, node) && selects(pod, node) && satisfies_anti_affinity(pod, object::name(node), &placed)
        };
        let Some(node) = nodes.iter().filter(fits).min_by_key(weight) else {
            object::set_condition(&mut new, "PodScheduled", "False", "Unschedulable", "no node is available", now);
            writes.push(Write::Put(key, new));
            continue;
        };
        placed.push((pod, object::name(node)));
        let name = object::name(node).to_owned();
        object::map(&mut new, "spec").insert("nodeName".to_owned(), json!(name));
        object::set_condition(&mut new, "PodScheduled", "True", "", "", now);
        writes.push(Write::Put(key, new));
        *total.entry(name.clone()).or_insert(0) += 1;
        if let Some(owner) = owner {
            *per_owner.entry((name, owner)).or_insert(0) += 1;
        }
    }
    writes
}

fn same_pod<'a>(store: &'a Store, key: &ObjectKey, uid: &str) -> Option<&'a Value> {
    store.object(key).map(AsRef::as_ref).filter(|pod| object::uid(pod) == uid)
}

/// Makes a pod Ready if its node is up, its volume is attached there, and the node's services work.
pub fn start(state: &State, store: &Store, key: &ObjectKey, uid: &str, now: Timestamp) -> Vec<Write> {
    let Some(pod) = same_pod(store, key, uid) else { return Vec::new() };
    let node = object::text(pod, "/spec/nodeName");
    let ended = matches!(object::text(pod, "/status/phase"), "Succeeded" | "Failed");
    let node_exists = store.object(&ObjectKey::node(node)).is_some();
    if !node_exists || state.down.contains(node) || object::is_deleting(pod) || ended || object::is_true(pod, "Ready") {
        return Vec::new();
    }
    let volume = state.longhorn.as_ref().and_then(|longhorn| longhorn.volumes.get(longhorn::claim_of(pod)?));
    let lacks_service = matches!(state.settings.outage, Some(Outage::NodeService(broken)) if broken == node)
        && (key.namespace == "default" || key.name.starts_with(NODE_SERVICE));
    let is_broken = state.settings.broken_application.is_some_and(|name| pod["metadata"]["labels"]["app"] == name);
    if lacks_service || is_broken || volume.is_some_and(|volume| volume.attached_to() != Some(node)) {
        return vec![Write::Later(state.settings.start, ClusterEvent::Start(key.clone(), uid.to_owned()))];
    }
    let mut new = pod.clone();
    if key.namespace == ACTION_NAMESPACE && pod["metadata"]["labels"]["maint.dev/action"] == "preflight" {
        object::map(&mut new, "status").insert("phase".to_owned(), json!("Succeeded"));
        return vec![Write::Put(key.clone(), new)];
    }
    for kind in ["Initialized", "PodReadyToStartContainers", "ContainersReady", "Ready"] {
        object::set_condition(&mut new, kind, "True", "", "", now);
    }
    let restarts = pod.at("/status/containerStatuses/0/restartCount").and_then(Value::as_i64).unwrap_or(0);
    let status = object::map(&mut new, "status");
    status.insert("phase".to_owned(), json!("Running"));
    status.entry("startTime").or_insert_with(|| json!(object::seconds(now)));
    let ip = address(uid);
    status.entry("podIP").or_insert_with(|| json!(ip));
    status.entry("podIPs").or_insert_with(|| json!([{"ip": ip}]));
    status.insert(
        "containerStatuses".to_owned(),
        json!([{"name": "main", "ready": true, "started": true, "restartCount": restarts,
            "state": {"running": {"startedAt": object::seconds(now)}}}]),
    );
    let mut writes = vec![Write::Put(key.clone(), new)];
    let acts = object::annotation(pod, ACTION_ANNOTATION) == Some("true") || is_sentinel_pod(pod);
    if key.namespace == ACTION_NAMESPACE && acts {
        writes.push(Write::Later(state.settings.action, ClusterEvent::Act(key.clone(), uid.to_owned())));
    }
    writes
}

/// A pod IP derived from the UID.
fn address(uid: &str) -> String {
    let hash = fnv1a(FNV_OFFSET, uid.as_bytes());
    format!("10.42.{}.{}", (hash >> 8) & 0xFF, hash & 0xFF)
}

/// Terminates a deleted pod if its node is up; a finalizer keeps the object. On a node that is down, this happens after
/// it returns.
pub fn stop(state: &State, store: &Store, key: &ObjectKey, uid: &str) -> Vec<Write> {
    match same_pod(store, key, uid) {
        Some(pod)
            if object::is_deleting(pod)
                && !state.down.contains(object::text(pod, "/spec/nodeName"))
                && object::annotation(pod, STUCK_ANNOTATION).is_none() =>
        {
            vec![Write::End(key.clone())]
        }
        _ => Vec::new(),
    }
}

/// Removes the finalizers of a terminating pod, and the pod itself if its containers have stopped.
pub fn remove_finalizers(store: &Store, key: &ObjectKey, uid: &str) -> Vec<Write> {
    let Some(pod) = same_pod(store, key, uid).filter(|pod| object::has_finalizers(pod)) else { return Vec::new() };
    let mut new = pod.clone();
    object::set_meta(&mut new, "finalizers", Value::Null);
    let ended = pod.at("/metadata/deletionGracePeriodSeconds").and_then(Value::as_i64) == Some(0);
    let mut writes = vec![Write::Put(key.clone(), new)];
    writes.extend(ended.then(|| Write::End(key.clone())));
    writes
}

/// Runs an action pod, which reboots its node if the boot ID matches. A different boot ID means that the reboot already
/// happened. A sentinel pod creates or removes its file instead.
pub fn run_action(state: &mut State, store: &Store, key: &ObjectKey, uid: &str) -> Vec<Write> {
    let Some(pod) = same_pod(store, key, uid) else { return Vec::new() };
    let node = object::text(pod, "/spec/nodeName");
    if state.down.contains(node) || object::is_deleting(pod) || object::text(pod, "/status/phase") != "Running" {
        return Vec::new();
    }
    let found = store.object(&ObjectKey::node(node)).map_or("", |node| object::text(node, "/status/nodeInfo/bootID"));
    if is_sentinel_pod(pod) {
        let mark = variable(pod, "MARK").unwrap_or_default();
        match expected_boot_id(pod).unwrap_or_default() {
            "" => state.sentinels.retain(|name, content| name != node || content != mark),
            boot if boot == found => {
                state.sentinels.entry(node.to_owned()).or_insert_with(|| mark.to_owned());
            }
            _ => {}
        }
    }
    if is_sentinel_pod(pod) || expected_boot_id(pod) != Some(found) || state.settings.reboot_does_nothing {
        let mut new = pod.clone();
        object::map(&mut new, "status").insert("phase".to_owned(), json!("Succeeded"));
        return vec![Write::Put(key.clone(), new)];
    }
    state.acting.insert(node.to_owned(), key.clone());
    let leave = state.settings.server_leave;
    let mut writes = nodes::power_off(state, node, leave);
    writes.push(Write::Later(state.settings.reboot, ClusterEvent::Boot(node.to_owned())));
    writes
}

/// The boot ID that an action pod expects, from its environment or the `maint.dev/expected-boot-id` annotation.
fn expected_boot_id(pod: &Value) -> Option<&str> {
    variable(pod, ACTION_BOOT_ID).or_else(|| object::annotation(pod, "maint.dev/expected-boot-id"))
}

fn variable<'a>(pod: &'a Value, name: &str) -> Option<&'a str> {
    let containers = pod.at("/spec/containers").and_then(Value::as_array);
    containers
        .into_iter()
        .flatten()
        .filter_map(|container| container.get("env")?.as_array())
        .flatten()
        .find(|entry| object::text(entry, "/name") == name)
        .and_then(|entry| entry.get("value")?.as_str())
}

fn is_sentinel_pod(pod: &Value) -> bool {
    pod["metadata"]["labels"]["maint.dev/action"] == "sentinel"
}
