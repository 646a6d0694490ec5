//! The Deployment and ReplicaSet controllers, after `pkg/controller/{deployment,replicaset}` of Kubernetes.
//!
//! A Ready pod is available at once.

use std::cmp::Reverse;
use std::time::Duration;

use jiff::Timestamp;
use maint_core::text::{FNV_OFFSET, fnv1a};
use serde_json::{Value, json};

use super::controllers::{from_template, is_active, number, owned, put_status, reference};
use super::{ClusterEvent, State, Write, observe};
use crate::apiserver::object::At as _;
use crate::apiserver::select::Labels;
use crate::apiserver::{ObjectKey, Store, object};
use crate::views::{label, node_of};

/// The label by which the ReplicaSets of a Deployment tell their pods apart.
pub const HASH_LABEL: &str = "pod-template-hash";

fn replicas(workload: &Value) -> i64 {
    workload.at("/spec/replicas").and_then(Value::as_i64).unwrap_or(1)
}

fn key_of(set: &Value) -> ObjectKey {
    ObjectKey::new("apps", "replicasets", object::namespace(set), object::name(set))
}

pub(super) fn pod_key(pod: &Value) -> ObjectKey {
    ObjectKey::pod(object::namespace(pod), object::name(pod))
}

fn recreates(deployment: &Value) -> bool {
    deployment["spec"]["strategy"]["type"] == "Recreate"
}

/// Whether a pod of the ReplicaSet has not ended. One that is terminating counts (`oldPodsRunning`).
fn has_running_pod(store: &Store, set: &Value) -> bool {
    let pods = owned(store, "", "pods", &key_of(set), object::uid(set));
    pods.iter().any(|pod| !matches!(object::text(pod, "/status/phase"), "Succeeded" | "Failed"))
}

/// `maxSurge` and `maxUnavailable` in pods (`ResolveFenceposts`).
fn limits(deployment: &Value) -> (i64, i64) {
    let resolve = |field: &str, rounding: i64| {
        let value = &deployment["spec"]["strategy"]["rollingUpdate"][field];
        let percent = value.as_str().and_then(|text| text.trim_end_matches('%').parse::<i64>().ok()).unwrap_or(25);
        value.as_i64().unwrap_or((replicas(deployment) * percent + rounding) / 100)
    };
    match (resolve("maxSurge", 99), resolve("maxUnavailable", 0)) {
        _ if recreates(deployment) => (0, replicas(deployment)),
        (0, 0) => (0, 1),
        limits => limits,
    }
}

/// The value of [`HASH_LABEL`] for the current template of a Deployment.
pub fn template_hash(deployment: &Value) -> String {
    format!("{:08x}", fnv1a(FNV_OFFSET, deployment["spec"]["template"].to_string().as_bytes()) & 0xFFFF_FFFF)
}

/// Sets the size of a ReplicaSet, and the annotations that record its Deployment's limits.
fn resize(mut set: Value, deployment: &Value, size: i64) -> Value {
    set["spec"]["replicas"] = json!(size);
    let desired = replicas(deployment);
    for (name, value) in [("desired-replicas", desired), ("max-replicas", desired + limits(deployment).0)] {
        object::annotate(&mut set, &format!("deployment.kubernetes.io/{name}"), &value.to_string());
    }
    set
}

fn new_set(deployment: &Value, revision: usize, size: i64) -> Value {
    let hash = template_hash(deployment);
    let [mut template, mut selector] = ["template", "selector"].map(|field| deployment["spec"][field].clone());
    template["metadata"]["labels"][HASH_LABEL] = json!(hash);
    selector["matchLabels"][HASH_LABEL] = json!(hash);
    let set = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet",
        "metadata": {"name": format!("{}-{hash}", object::name(deployment)), "namespace": object::namespace(deployment),
            "labels": template["metadata"]["labels"], "ownerReferences": reference(deployment),
            "annotations": {"deployment.kubernetes.io/revision": revision.to_string()}},
        "spec": {"selector": selector, "template": template}});
    resize(set, deployment, size)
}

/// Reconciles a Deployment: grows the ReplicaSet of its template, or else shrinks the others.
pub fn deployment(store: &Store, key: &ObjectKey, found: &Value) -> Vec<Write> {
    let sets = owned(store, "apps", "replicasets", key, object::uid(found));
    let (desired, (surge, unavailable)) = (replicas(found), limits(found));
    let sum = |pointer: &str| sets.iter().map(|set| number(set, pointer)).sum::<i64>();
    let (total, available) = (sum("/spec/replicas"), sum("/status/availableReplicas"));
    let grown = |size: i64| (size + (desired + surge - total).max(0)).min(desired);
    let hash = template_hash(found);
    let old = || sets.iter().copied().filter(|set| label(set, HASH_LABEL) != Some(hash.as_str()));
    if recreates(found) && old().any(|set| replicas(set) > 0 || has_running_pod(store, set)) {
        let active = old().filter(|set| replicas(set) > 0);
        return active.map(|set| Write::Put(key_of(set), resize(set.clone(), found, 0))).collect();
    }
    let Some(current) = sets.iter().copied().find(|set| label(set, HASH_LABEL) == Some(hash.as_str())) else {
        return vec![Write::Create(new_set(found, sets.len() + 1, grown(0)))];
    };
    let members = [
        ("replicas", sum("/status/replicas")),
        ("updatedReplicas", number(current, "/status/replicas")),
        ("readyReplicas", sum("/status/readyReplicas")),
        ("availableReplicas", available),
        ("unavailableReplicas", (total.max(desired) - available).max(0)),
    ];
    let mut writes = vec![put_status(key, found, &members)];
    let scale = |set: &Value, size: i64| Write::Put(key_of(set), resize(set.clone(), found, size));
    if grown(replicas(current)) != replicas(current) {
        writes.push(scale(current, grown(replicas(current))));
        return writes;
    }
    // Unavailable pods go first, as far as the new ReplicaSet's own unavailable pods leave room.
    let missing = |set: &Value| (replicas(set) - number(set, "/status/availableReplicas")).max(0);
    let least = desired - unavailable;
    let mut room = total - least - missing(current);
    let mut spare = (available - least).max(0);
    for old in sets.iter().copied().filter(|set| object::uid(set) != object::uid(current)) {
        let unhealthy = missing(old).min(room.max(0));
        let healthy = (replicas(old) - unhealthy).min(spare).min((room - unhealthy).max(0));
        (room, spare) = (room - unhealthy - healthy, spare - healthy);
        if unhealthy + healthy > 0 {
            writes.push(scale(old, replicas(old) - unhealthy - healthy));
        }
    }
    writes
}

fn selects(set: &Value, pod: &Value) -> bool {
    object::namespace(set) == object::namespace(pod)
        && Labels::of_object(set.at("/spec/selector")).is_some_and(|selector| selector.matches(pod))
}

/// The UID of an object's controller.
pub fn controller_uid(object: &Value) -> Option<&str> {
    let owners = object.at("/metadata/ownerReferences")?.as_array()?;
    owners.iter().find(|owner| owner["controller"] == true)?["uid"].as_str()
}

/// Wakes the ReplicaSets and DaemonSets that select a pod without a controller.
pub fn offer(store: &Store, key: &ObjectKey) -> Vec<Write> {
    let Some(pod) = store.object(key) else { return Vec::new() };
    let mut writes = Vec::new();
    for resource in ["replicasets", "daemonsets"] {
        for set in store.all("apps", resource).filter(|set| selects(set, pod)) {
            let key = ObjectKey::new("apps", resource, object::namespace(set), object::name(set));
            writes.push(Write::Later(Duration::ZERO, ClusterEvent::Workload(key)));
        }
    }
    writes
}

/// Adopts the active pods that match and have no controller, and releases those that no longer match (`ClaimPods`).
pub(super) fn claim<'a>(store: &'a Store, set: &Value) -> (Vec<&'a Value>, Vec<Write>) {
    let (mut claimed, mut writes) = (Vec::new(), Vec::new());
    for pod in store.all("", "pods").map(AsRef::<Value>::as_ref) {
        let controller = controller_uid(pod);
        if controller.is_some_and(|uid| uid != object::uid(set)) || !is_active(pod) {
            continue;
        }
        let matches = selects(set, pod);
        if matches != controller.is_some() {
            let mut new = pod.clone();
            object::set_meta(&mut new, "ownerReferences", if matches { reference(set) } else { Value::Null });
            writes.push(Write::Put(pod_key(pod), new));
        }
        claimed.extend(matches.then_some(pod));
    }
    (claimed, writes)
}

/// Reconciles a ReplicaSet.
pub fn replica_set(state: &mut State, store: &Store, key: &ObjectKey, found: &Value, now: Timestamp) -> Vec<Write> {
    let (mut pods, mut writes) = claim(store, found);
    let count = |pods: usize| i64::try_from(pods).unwrap_or(0);
    let ready = count(pods.iter().filter(|pod| object::is_true(pod, "Ready")).count());
    let members = [("replicas", count(pods.len())), ("readyReplicas", ready), ("availableReplicas", ready)];
    writes.push(put_status(key, found, &members));
    let desired = usize::try_from(replicas(found)).unwrap_or(0);
    // The end of a terminating pod changes no status, but a Deployment can be waiting for it.
    let owner = observe::owner(key, Some(found)).filter(|owner| store.object(owner).is_some_and(|one| recreates(one)));
    if let Some(owner) = owner.filter(|_| desired == 0 && !has_running_pod(store, found)) {
        writes.push(Write::Later(Duration::ZERO, ClusterEvent::Workload(owner)));
    }
    for _ in pods.len()..desired {
        let mut pod = from_template(found, &format!("{}-{}", key.name, state.random.suffix(5)));
        object::set_meta(&mut pod, "generateName", json!(format!("{}-", key.name)));
        writes.push(Write::Create(pod));
    }
    if pods.len() > desired {
        sort_for_deletion(store, found, &mut pods, now);
        writes.extend(pods.iter().rev().skip(desired).map(|pod| Write::Delete(pod_key(pod))));
    }
    writes
}

/// Puts the pods that are deleted first at the front (`ActivePodsWithRanks`). The random name breaks a tie, as the
/// random UID does in Kubernetes.
fn sort_for_deletion(store: &Store, set: &Value, pods: &mut [&Value], now: Timestamp) {
    let owner = |set: &Value| observe::owner(&key_of(set), Some(set));
    let is_related = |pod: &Value| {
        store
            .all("apps", "replicasets")
            .any(|other| owner(set).is_some() && owner(other) == owner(set) && selects(other, pod))
    };
    let related: Vec<&Value> =
        store.all("", "pods").map(AsRef::<Value>::as_ref).filter(|pod| is_active(pod) && is_related(pod)).collect();
    let age = |since: Option<Timestamp>| since.and_then(|since| now.duration_since(since).as_nanos().checked_ilog2());
    pods.sort_by_cached_key(|pod| {
        let ready = object::condition(pod, "Ready").filter(|ready| ready["status"] == "True");
        let cost = object::annotation(pod, "controller.kubernetes.io/pod-deletion-cost");
        (
            !node_of(pod).is_empty(),
            object::text(pod, "/status/phase") == "Running",
            ready.is_some(),
            cost.and_then(|cost| cost.parse::<i32>().ok()).unwrap_or(0),
            Reverse(related.iter().filter(|other| node_of(other) == node_of(pod)).count()),
            age(ready.and_then(|ready| object::time(ready, "/lastTransitionTime"))),
            Reverse(number(pod, "/status/containerStatuses/0/restartCount")),
            age(object::time(pod, "/metadata/creationTimestamp")),
            Reverse(object::name(pod).to_owned()),
        )
    });
}
