//! Tests of the plan and of the decisions that the simulator's cluster does not reach.

mod moved;
mod plan;
mod policy;
mod procedure;
mod start;
mod warnings;

use serde_json::{Value, json};

use super::*;
use crate::api::SourceId::{
    ConfigMaps, DaemonSets, LonghornAttachments, MutatingWebhooks, Nodes, PersistentVolumeClaims, ReplicaSets,
    StatefulSets, TargetPods, ValidatingWebhooks, VolumeAttachments, WebhookServices,
};
use crate::api::{Verdict, after};
use crate::facts::{FailureKind, Observation, ShutdownPolicy};
use crate::gates::testing::longhorn::{longhorn_attachment, volume_attachment};
use crate::gates::testing::{Case, World, now};
use crate::testing::{daemon, daemon_set, failed, pod};

fn with(mut pod: Value, change: Value) -> Value {
    json_patch::merge(&mut pod, &change);
    pod
}

fn labeled(name: &str, labels: Value) -> Value {
    with(pod(name), json!({"metadata": {"labels": labels}}))
}

fn instance(name: &str, role: &str) -> Value {
    let owner = json!([{"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "name": "db", "controller": true}]);
    with(
        labeled(name, json!({"cnpg.io/cluster": "db", "cnpg.io/instanceRole": role})),
        json!({"metadata": {"ownerReferences": owner}}),
    )
}

fn with_claim(pod: Value) -> Value {
    with(pod, json!({"spec": {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}}))
}

fn with_host_path(pod: Value, path: &str) -> Value {
    let spec = json!({"volumes": [{"name": "a", "hostPath": {"path": path}}], "containers": [{"volumeMounts": [{"name": "a"}]}]});
    with(pod, json!({"spec": spec}))
}

fn with_image(pod: Value, image: &str) -> Value {
    with(pod, json!({"spec": {"containers": [{"name": "a", "image": image}]}}))
}

fn within(namespace: &str, object: Value) -> Value {
    with(object, json!({"metadata": {"namespace": namespace}}))
}

fn on(node: &str, pod: Value) -> Value {
    with(pod, json!({"spec": {"nodeName": node}}))
}

fn owned_by(kind: &str, owner: &str, pod: Value) -> Value {
    let owners = json!([{"apiVersion": "apps/v1", "kind": kind, "name": owner, "uid": format!("uid-{owner}"), "controller": true}]);
    with(pod, json!({"metadata": {"ownerReferences": owners}}))
}

/// A pod of the Deployment with this name. `suffix` has five characters.
fn app(name: &str, suffix: &str) -> Value {
    let pod = labeled(&format!("{name}-5d8f7c9b6-{suffix}"), json!({"app": name, "pod-template-hash": "5d8f7c9b6"}));
    owned_by("ReplicaSet", &format!("{name}-5d8f7c9b6"), pod)
}

/// A pod with a claim of the StatefulSet with this name.
fn member(set: &str, ordinal: usize) -> Value {
    owned_by("StatefulSet", set, with_claim(pod(&format!("{set}-{ordinal}"))))
}

fn stateful_set(name: &str, replicas: usize, policy: &str) -> Value {
    json!({"metadata": {"name": name, "namespace": "shop", "uid": format!("uid-{name}")},
        "spec": {"replicas": replicas, "podManagementPolicy": policy}, "status": {}})
}

/// Adds a webhook for the creation of a resource. Its Service in `namespace` selects the pods of Deployment `hook`.
fn add_webhook(world: &mut World, source: SourceId, namespace: &str, resource: &str, failure_policy: &str) {
    let rules = json!([{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": [resource]}]);
    let hook = json!({"name": namespace, "rules": rules, "failurePolicy": failure_policy,
        "clientConfig": {"service": {"namespace": namespace, "name": "hook"}}});
    world.of(source).push(json!({"metadata": {"name": namespace}, "webhooks": [hook]}));

    let metadata = json!({"name": "hook", "namespace": namespace});
    world.of(WebhookServices).push(json!({"metadata": metadata, "spec": {"selector": {"app": "hook"}}}));
}

fn bare(name: &str) -> Value {
    with(pod(name), json!({"metadata": {"ownerReferences": null}}))
}

fn world(pods: &[Value]) -> World {
    let mut world = World::healthy();
    world.set(TargetPods, pods);
    world
}

fn plan(case: &Case) -> Plan<'_> {
    Plan::build(&case.facts, &case.settings, Some("shop/command"))
}

/// Each wave as `name: pod pod`.
fn waves(plan: &Plan<'_>) -> Vec<String> {
    let names =
        |wave: &PlannedWave<'_>| wave.pods.iter().map(|pod| pod.metadata.name.as_str()).collect::<Vec<_>>().join(" ");
    plan.waves.iter().map(|wave| format!("{wave}: {}", names(wave))).collect()
}

fn policy_of(since: jiff::Timestamp) -> ShutdownPolicy {
    ShutdownPolicy {
        uid: "uid-policy".to_owned(),
        resource_version: "1".to_owned(),
        since: Some(since),
        has_parameter: true,
    }
}

/// The record of the pods that a shutdown of this cluster stops.
fn record_of(case: &Case) -> crate::api::StoppedPods {
    record::extended(&record::empty(now()), plan(case).pods(), &case.facts)
}

fn pending(pod: Value) -> Value {
    with(pod, json!({"spec": {"nodeName": null}, "status": {"phase": "Pending", "conditions": null}}))
}
