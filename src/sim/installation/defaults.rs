//! The healthy cluster that simulations start with, and maint's settings for them.

use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::names::ANNOTATION_PROVEN;
use maint_core::config::Settings;
use serde_json::{Value, json};

use crate::apiserver::http::Inner;
use crate::apiserver::{ObjectKey, object};
use crate::cluster::{self, STUCK_ANNOTATION, fixture};

/// Creates three k3s servers, Longhorn with two volumes, a CoreDNS autoscaler, applications with and without budgets,
/// one DaemonSet, and a free Lease.
pub fn healthy(inner: &mut Inner, seed: u64, now: Timestamp) {
    fixture::three_servers(inner, seed, now);
    fixture::register_longhorn(&mut inner.store, now);
    let mut objects: Vec<Value> = Vec::new();
    objects.extend(fixture::volume("data", &["n2", "n1"], now));
    objects.extend(fixture::volume("logs", &["n3", "n2"], now));
    let attached: [(&str, &[&str]); 3] = [("n1", &[]), ("n2", &["data-e-0"]), ("n3", &["logs-e-0"])];
    for (node, engines) in attached {
        objects.extend(fixture::longhorn_node(node, engines, now));
    }
    objects.extend([fixture::longhorn_attachment("data", "n2"), fixture::longhorn_attachment("logs", "n3")]);
    objects.push(
        json!({"apiVersion": "longhorn.io/v1beta2", "kind": "Setting", "value": "block-if-contains-last-replica",
        "metadata": {"name": "node-drain-policy", "namespace": fixture::LONGHORN_NAMESPACE}}),
    );
    objects.extend(controllers(now));
    // This application has no budget, but its pods on the target are still evicted.
    objects.extend(fixture::application("default", "free", &json!({"app": "free"}), 4).into_iter().take(1));
    for object in objects {
        inner.store.seed(object, now);
    }
}

/// Marks the current boots of these nodes as verified, as if maint had already been running.
pub fn mark_verified(inner: &mut Inner, nodes: &[&str], now: Timestamp) {
    for name in nodes {
        inner.store.edit(&ObjectKey::node(name), |node| {
            let marker = json!({"bootID": node["status"]["nodeInfo"]["bootID"], "at": object::seconds(now)});
            object::annotate(node, ANNOTATION_PROVEN, &marker.to_string());
        });
    }
}

/// The CoreDNS autoscaler and the Leases of the controller manager and maint.
pub fn controllers(now: Timestamp) -> [Value; 3] {
    [
        fixture::autoscaler(now),
        fixture::lease("kube-system", "kube-controller-manager", Some("n2"), now),
        fixture::lease("maint", "maint", None, now),
    ]
}

/// The cluster's timing, with fast reboots.
pub fn timing() -> cluster::Settings {
    cluster::Settings { reboot: Duration::from_secs(20), ..cluster::Settings::default() }
}

/// Shortens the waits that only cost time.
pub const fn quick(mut settings: Settings) -> Settings {
    settings.run.drain_timeout_seconds = 90;
    settings.run.verify_timeout_seconds = 90;
    settings.run.sweeps = 2;
    settings.run.sweep_interval_seconds = 10;
    settings.run.settle_for_seconds = 10;
    settings
}

/// Adds a pod on n1 that the kubelet does not terminate.
pub fn add_stuck_pod(inner: &mut Inner, now: Timestamp) {
    let template = json!({
        "metadata": {"labels": {"app": "stuck"}, "annotations": {STUCK_ANNOTATION: "true"}, "finalizers": []},
        "spec": {"terminationGracePeriodSeconds": 30, "containers": [{"name": "main", "image": "stuck"}],
            "nodeSelector": {"kubernetes.io/hostname": "n1"}}});
    let set = json!({"apiVersion": "apps/v1", "kind": "StatefulSet",
        "metadata": {"name": "stuck", "namespace": "default"},
        "spec": {"replicas": 1, "selector": {"matchLabels": {"app": "stuck"}}, "template": template}});
    inner.store.seed(set, now);
}
