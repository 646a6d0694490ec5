//! Pod startup and termination, and the action pods that reboot their node.

use std::time::Duration;

use jiff::Timestamp;
use maint_core::text::{FNV_OFFSET, fnv1a};
use serde_json::{Value, json};

use super::{
    ACTION_ANNOTATION, ACTION_BOOT_ID, ACTION_NAMESPACE, ClusterEvent, NODE_SERVICE, Outage, STUCK_ANNOTATION, State,
    Write, crashes, images, longhorn, nodes,
};
use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, Store, object};

pub(super) fn same_pod<'a>(store: &'a Store, key: &ObjectKey, uid: &str) -> Option<&'a Value> {
    store.object(key).map(AsRef::as_ref).filter(|pod| object::uid(pod) == uid)
}

/// Makes a pod Ready if its node is up, its volume is attached there, and the node's services work.
pub fn start(state: &mut State, store: &Store, key: &ObjectKey, uid: &str, now: Timestamp) -> Vec<Write> {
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
    let is_held_up = lacks_service || lacks_network(store, pod, node) || is_broken || state.lagging.contains(node);
    if is_held_up || volume.is_some_and(|volume| volume.attached_to() != Some(node)) {
        return vec![Write::Later(state.settings.start, ClusterEvent::Start(key.clone(), uid.to_owned()))];
    }
    if let Some(writes) = images::pull(state, store, key, pod, now) {
        return writes;
    }

    let (mut new, now) = (pod.clone(), state.clock_of(node, now));
    if key.namespace == maint_core::api::names::CANARY {
        new["status"] = images::failed_to_start(pod).unwrap_or_else(|| super::canary::finished(store, node));
        return vec![Write::Put(key.clone(), new)];
    }
    if key.namespace == ACTION_NAMESPACE && pod["metadata"]["labels"]["maint.dev/action"] == "preflight" {
        object::map(&mut new, "status").insert("phase".to_owned(), json!("Succeeded"));
        if let Some((phase, statuses)) = super::hosts::examined_by(store, pod) {
            new["status"]["phase"] = json!(phase);
            new["status"]["containerStatuses"] = statuses;
        }
        return vec![Write::Put(key.clone(), new)];
    }
    let (started, until_probe) = first_probe(pod, now);
    let is_ready = until_probe.is_zero();
    let ready = if is_ready { "True" } else { "False" };
    for (kind, status) in
        [("Initialized", "True"), ("PodReadyToStartContainers", "True"), ("ContainersReady", ready), ("Ready", ready)]
    {
        object::set_condition(&mut new, kind, status, "", "", now);
    }
    let restarts = pod.at("/status/containerStatuses/0/restartCount").and_then(Value::as_i64).unwrap_or(0);
    let has_crashed = object::text(pod, "/status/containerStatuses/0/state/waiting/reason") == "CrashLoopBackOff";
    let restarts = restarts + i64::from(has_crashed);
    let status = object::map(&mut new, "status");
    status.insert("phase".to_owned(), json!("Running"));
    status.entry("startTime").or_insert_with(|| json!(object::seconds(now)));
    let ip = address(uid);
    status.entry("podIP").or_insert_with(|| json!(ip));
    status.entry("podIPs").or_insert_with(|| json!([{"ip": ip}]));
    status.insert(
        "containerStatuses".to_owned(),
        json!([{"name": "main", "ready": is_ready, "started": true, "restartCount": restarts,
            "state": {"running": {"startedAt": object::seconds(started)}}}]),
    );
    if has_crashed || object::text(pod, "/status/containerStatuses/0/lastState/terminated/reason") == "Unknown" {
        new["status"]["containerStatuses"][0]["lastState"] = pod["status"]["containerStatuses"][0]["lastState"].clone();
    }

    super::hosts::note_start(store, &mut new);

    let mut writes = vec![Write::Put(key.clone(), new)];
    if !is_ready {
        writes.push(Write::Later(until_probe, ClusterEvent::Start(key.clone(), uid.to_owned())));
        return writes;
    }
    let crash = |lifetime| Write::Later(lifetime, ClusterEvent::Crash(key.clone(), uid.to_owned()));
    writes.extend(crashes::lifetime(state, store, pod).map(crash));
    let acts = object::annotation(pod, ACTION_ANNOTATION) == Some("true") || is_sentinel_pod(pod);
    if key.namespace == ACTION_NAMESPACE && acts {
        writes.push(Write::Later(state.settings.action, ClusterEvent::Act(key.clone(), uid.to_owned())));
    }
    writes
}

/// Whether the pod needs the network plugin, and Cilium's agent on its node is not Ready.
fn lacks_network(store: &Store, pod: &Value, node: &str) -> bool {
    !has_host_network(pod) && nodes::pods_on(store, node).any(is_failing_agent)
}

fn is_failing_agent(pod: &Value) -> bool {
    has_host_network(pod) && pod["metadata"]["labels"]["k8s-app"] == "cilium" && !object::is_true(pod, "Ready")
}

fn has_host_network(pod: &Value) -> bool {
    pod["spec"]["hostNetwork"] == true
}

/// When the pod's container starts or has started, and how much is left of its readiness probe's initial delay.
fn first_probe(pod: &Value, now: Timestamp) -> (Timestamp, Duration) {
    let delay = pod.at("/spec/containers/0/readinessProbe/initialDelaySeconds").and_then(Value::as_u64);
    let Some(delay) = delay.map(Duration::from_secs) else { return (now, Duration::ZERO) };
    let started = object::time(pod, "/status/containerStatuses/0/state/running/startedAt").unwrap_or(now);
    // The kubelet's timer runs on even if the clock is set back.
    let waited = Duration::try_from(now.duration_since(started)).unwrap_or(delay);
    (started, delay.saturating_sub(waited))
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
