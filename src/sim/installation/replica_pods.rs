//! The pods of replicas that run in the cluster. A process lives as long as its pod, and a deleted pod is replaced.

use std::time::Duration;

use maint_core::api::names;
use serde_json::{Value, json};

use super::Installation;
use crate::apiserver::{Context, ObjectKey, object};
use crate::clock::sleep;

/// How often a pod is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A maint pod. Without a node, the scheduler picks one.
pub(super) fn pod(name: &str, node: Option<&str>, tolerates_cordon: bool) -> Value {
    let (label, value) = names::LABEL_OWN_PODS;
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "namespace": "maint", "labels": {label: value}, "ownerReferences": [
            {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "maint", "uid": "maint", "controller": true}]},
        "spec": {"terminationGracePeriodSeconds": 30, "containers": [{"name": "main", "image": "maint"}]},
        "status": {"phase": "Pending"}});
    if let Some(node) = node {
        pod["spec"]["nodeName"] = json!(node);
    }
    if tolerates_cordon {
        pod["spec"]["tolerations"] = json!([{"key": "node.kubernetes.io/unschedulable", "operator": "Exists"}]);
    }
    pod
}

fn key(name: &str) -> ObjectKey {
    ObjectKey::pod("maint", name)
}

/// Deletes the pod without a grace period.
pub(super) fn delete(sim: &Installation, name: &str) {
    sim.with(|_, inner, _| inner.store.remove(&key(name)));
}

/// The pod's node, if the pod is running.
fn running_node(sim: &Installation, name: &str) -> Option<String> {
    let pod = sim.object(&key(name))?;
    let node = object::text(&pod, "/spec/nodeName").to_owned();
    let runs = object::text(&pod, "/status/phase") == "Running" && !object::is_deleting(&pod);
    (runs && !sim.with(|world, _, _| world.is_down(&node))).then_some(node)
}

/// Waits until the pod runs, creating it if necessary, and returns its node. Returns `None` immediately if replicas run
/// outside the cluster.
pub(super) async fn wait_until_running(sim: &Installation, name: &str) -> Option<String> {
    if !sim.in_cluster {
        return None;
    }
    loop {
        if let Some(node) = running_node(sim, name) {
            return Some(node);
        }
        if sim.object(&key(name)).is_none() {
            sim.with(|_, inner, now| {
                let pod = pod(name, None, sim.replicas_tolerate_cordon);
                let Some(kind) = inner.store.kinds().of_object(&pod).cloned() else { return };
                let context = Context::new(now, "kube-controller-manager");
                // If the name was taken meanwhile, the next poll finds that pod.
                let _taken = inner.store.create(&kind, "maint", pod, &context);
            });
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Waits until the pod of a process stops running.
pub(super) async fn wait_until_stopped(sim: &Installation, name: &str) {
    if !sim.in_cluster {
        return std::future::pending().await;
    }
    while running_node(sim, name).is_some() {
        sleep(POLL_INTERVAL).await;
    }
}
