//! A fake CloudNativePG operator: instances with anti-affinity, their budgets, switchover from a cordoned node, and
//! failover.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{ClusterEvent, START_ANNOTATION, State, Write};
use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, Store, object};
use crate::invariants::views::{is_cordoned, label};

const ROLE: &str = "cnpg.io/instanceRole";

/// Reconciles a cluster. A switchover takes two steps: the new primary is named as the target, then it takes over.
pub fn reconcile(state: &State, store: &Store, key: &ObjectKey, now: Timestamp) -> Vec<Write> {
    let Some(cluster) = store.object(key) else { return Vec::new() };
    let desired = cluster.at("/spec/instances").and_then(Value::as_u64).unwrap_or(1);
    let mut writes = vec![Write::Later(state.settings.operator_period, ClusterEvent::Database(key.clone()))];
    let primary = object::text(cluster, "/status/targetPrimary");
    if primary.is_empty() {
        writes.push(Write::Apply(budget(cluster, "primary", 1)));
        writes.extend((desired >= 3).then(|| Write::Apply(budget(cluster, "replica", desired - 2))));
    }
    let mut ready: Vec<&Value> = Vec::new();
    for number in 1..=desired {
        let location = ObjectKey::pod(&key.namespace, &format!("{}-{number}", key.name));
        let role = if location.name == primary { "primary" } else { "replica" };
        let Some(pod) = store.object(&location) else {
            writes.push(Write::Create(instance(cluster, &location.name, role)));
            continue;
        };
        if label(pod, ROLE) != Some(role) {
            let mut new = Value::clone(pod);
            new["metadata"]["labels"][ROLE] = json!(role);
            writes.push(Write::Put(location, new));
        }
        if object::is_true(pod, "Ready") && !object::is_deleting(pod) {
            ready.push(pod);
        }
    }
    let complete = ready.len() as u64 == desired;
    let target = next_primary(store, primary, &ready, complete);
    let reported = (object::text(cluster, "/status/currentPrimary"), cluster.at("/status/readyInstances"));
    if target != primary || reported != (primary, Some(&json!(ready.len()))) {
        let (is_ready, phase) = match (target == primary, complete) {
            (true, true) => ("True", "Cluster in healthy state"),
            (true, false) => ("False", "Waiting for the instances to become active"),
            (false, _) => ("False", "Switchover in progress"),
        };
        let mut new = Value::clone(cluster);
        new["status"] =
            json!({"readyInstances": ready.len(), "currentPrimary": primary, "targetPrimary": target, "phase": phase});
        object::set_condition(&mut new, "Ready", is_ready, "", "", now);
        writes.push(Write::Put(key.clone(), new));
    }
    writes
}

/// A lost primary is replaced immediately. One on a cordoned node is replaced only while all instances are ready
/// and no other is on its node (`setPrimaryOnSchedulableNode`).
fn next_primary<'a>(store: &Store, primary: &'a str, ready: &[&'a Value], complete: bool) -> &'a str {
    let stays = |pod: &Value| {
        store.object(&ObjectKey::node(object::text(pod, "/spec/nodeName"))).is_some_and(|node| !is_cordoned(node))
    };
    let shares_node =
        |pod: &Value| ready.iter().filter(|other| other["spec"]["nodeName"] == pod["spec"]["nodeName"]).count() > 1;
    match ready.iter().find(|pod| object::name(pod) == primary) {
        Some(pod) if stays(pod) || !complete || shares_node(pod) => primary,
        _ => ready.iter().find(|pod| stays(pod)).map_or(primary, |pod| object::name(pod)),
    }
}

fn metadata(cluster: &Value, name: &str, role: &str) -> Value {
    json!({"name": name, "namespace": object::namespace(cluster),
        "labels": {"cnpg.io/cluster": object::name(cluster), ROLE: role},
        "ownerReferences": [{"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "name": object::name(cluster),
            "uid": object::uid(cluster), "controller": true}]})
}

/// An instance pod. Its anti-affinity is only preferred, unless the cluster requires it.
fn instance(cluster: &Value, name: &str, role: &str) -> Value {
    let apart = json!({"topologyKey": "kubernetes.io/hostname",
        "labelSelector": {"matchLabels": {"cnpg.io/cluster": object::name(cluster)}}});
    let affinity = &cluster["spec"]["affinity"];
    let terms = if affinity["podAntiAffinityType"] == "required" {
        json!({"requiredDuringSchedulingIgnoredDuringExecution": [apart]})
    } else {
        json!({"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "podAffinityTerm": apart}]})
    };
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata(cluster, name, role),
        "spec": {"restartPolicy": "Always", "containers": [{"name": "main", "image": "postgresql"}],
            "affinity": {"podAntiAffinity": terms}}});
    if let Some(selector) = affinity.get("nodeSelector") {
        pod["spec"]["nodeSelector"] = selector.clone();
    }
    object::annotate(&mut pod, START_ANNOTATION, "8");
    pod
}

fn budget(cluster: &Value, role: &str, least: u64) -> Value {
    let suffix = if role == "primary" { "-primary" } else { "" };
    let metadata = metadata(cluster, &format!("{}{suffix}", object::name(cluster)), role);
    json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
        "spec": {"minAvailable": least, "selector": {"matchLabels": metadata["labels"]}}, "metadata": metadata})
}
