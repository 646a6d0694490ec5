//! The healthy cluster that simulations start with, and maint's settings for them.

use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::names::ANNOTATION_PROVEN;
use maint_core::config::{PodAction, Settings};
use serde_json::{Value, json};

use super::Scenario;
use crate::apiserver::http::Inner;
use crate::apiserver::{ObjectKey, object};
use crate::cluster::{self, fixture};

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

/// Adds workers. Pods stay on the servers.
#[cfg(test)]
pub(crate) fn add_workers(inner: &mut Inner, workers: &[&str], now: Timestamp) {
    for (name, host) in workers.iter().zip(10..) {
        let mut node = fixture::node(name, &format!("10.0.0.{host}"), false, &format!("boot-of-{name}"), now);
        node["metadata"]["labels"]["topology.kubernetes.io/zone"] = json!(&name[..1]);
        node["spec"]["taints"] = json!([{"key": "dedicated", "effect": "NoSchedule"}]);
        inner.store.seed(node, now);
    }
    mark_verified(inner, workers, now);
}

/// Marks the current boots of these nodes as verified, as if maint had already been running.
pub(super) fn mark_verified(inner: &mut Inner, nodes: &[&str], now: Timestamp) {
    for name in nodes {
        inner.store.edit(&ObjectKey::node(name), |node| {
            let marker = json!({"bootID": node["status"]["nodeInfo"]["bootID"], "at": object::seconds(now)});
            object::annotate(node, ANNOTATION_PROVEN, &marker.to_string());
        });
    }
}

/// The CoreDNS autoscaler and the Leases of the controller manager and maint.
pub(super) fn controllers(now: Timestamp) -> [Value; 3] {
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

/// maint's settings for a scenario: the defaults with shorter waits.
pub fn settings(scenario: &Scenario) -> Settings {
    let mut settings = quick(Settings::default());
    settings.action.pod = pod_action();
    // These scenarios compare the result of one run. The kured and rounds families enable the monitor.
    (settings.monitor.post_check, settings.monitor.sweep_seconds) = (false, 0);
    (scenario.configure)(&mut settings);
    settings
}

/// Shortens the waits that only cost time.
pub(super) const fn quick(mut settings: Settings) -> Settings {
    settings.run.drain_timeout_seconds = 90;
    settings.run.verify_timeout_seconds = 90;
    settings.run.sweeps = 2;
    settings.run.sweep_interval_seconds = 10;
    settings.run.settle_for_seconds = 10;
    settings
}

/// The settings that allow privileged pods.
pub fn pod_action() -> PodAction {
    PodAction { enabled: true, image: "sim@sha256:00".to_owned(), ..PodAction::default() }
}
