//! Tests for gate `replacements`.

use super::GATE;
use crate::gates::follow_up::selections;
use crate::gates::testing::prelude::*;

/// Pod `shop/web-a` on the target, with a Longhorn volume.
fn world() -> World {
    let mut world = World::healthy();
    let mut web = pod("web-a");
    web["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": "data"}}]);
    world.of(TargetPods).push(web);
    world.of(PersistentVolumes).push(json!({"metadata": {"name": "pv"},
        "spec": {"claimRef": {"namespace": "shop", "name": "data"}, "csi": {"driver": "driver.longhorn.io"}}}));
    world
}

/// Adds a webhook for all pods, served by one pod in its own namespace.
fn add_webhook(world: &mut World, name: &str, node: &str) {
    world.of(ValidatingWebhooks).push(json!({"webhooks": [{"name": name,
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
        "clientConfig": {"service": {"namespace": name, "name": name}}}]}));
    world.of(WebhookEndpoints).push(json!({"endpoints": [dns_endpoint(name, node)],
        "metadata": {"name": name, "namespace": name, "labels": {"kubernetes.io/service-name": name}}}));
    let mut backend = pod(name);
    backend["metadata"]["namespace"] = json!(name);
    backend["spec"]["nodeName"] = json!(node);
    world.of(TargetPods).push(backend);
}

fn with_dead_webhook() -> World {
    let mut world = world();
    add_webhook(&mut world, "guard", "worker3");
    world.of(WebhookEndpoints)[0]["endpoints"][0]["conditions"]["ready"] = json!(false);
    world
}

#[test]
fn lists_the_endpoints_of_a_webhook() {
    let case = with_dead_webhook().case();
    let expected = [("guard".to_owned(), "kubernetes.io/service-name=guard".to_owned())];
    assert_eq!(selections(WebhookEndpoints, &case.facts, &case.settings), expected);
}

#[test]
fn the_last_ready_pod_that_announces_addresses_warns() {
    let rows = [
        ("ghcr.io/kube-vip/kube-vip:v0.8.9", 1, "True", Warn),
        ("quay.io/metallb/speaker:v0.15.2", 1, "True", Warn),
        ("ghcr.io/kube-vip/kube-vip:v0.8.9", 2, "True", Pass),
        ("ghcr.io/kube-vip/kube-vip:v0.8.9", 1, "False", Pass),
        ("example.com/exporter:1", 1, "True", Pass),
    ];
    for (image, ready, is_ready_here, expected) in rows {
        let mut world = world();
        world.of(DaemonSets).push(json!({
            "metadata": {"name": "vip", "namespace": "kube-system", "uid": "vip"},
            "spec": {"template": {"spec": {"containers": [{"name": "vip", "image": image}]}}},
            "status": {"desiredNumberScheduled": 3, "numberReady": ready},
        }));
        let owner = json!({"kind": "DaemonSet", "name": "vip", "uid": "vip", "controller": true});
        world.of(TargetPods).push(json!({
            "metadata": {"name": "vip-a", "namespace": "kube-system", "ownerReferences": [owner]},
            "spec": {"nodeName": "worker2"},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": is_ready_here}]},
        }));
        let finding = world.case().evaluate(&GATE);
        assert_eq!(finding.status, expected, "{image} {ready} {is_ready_here}: {}", finding.message);
    }
}

#[test]
fn a_scheduler_that_renews_its_lease_and_examines_no_pod_blocks() {
    use crate::api::{SourceId, Status};
    use crate::testing::{ago, pod};

    let waiting = |age: i64, spec: serde_json::Value| {
        json!({"metadata": {"name": "new", "namespace": "shop", "creationTimestamp": ago(age)}, "spec": spec,
            "status": {"phase": "Pending"}})
    };
    let mut placed = pod("placed");
    placed["metadata"]["creationTimestamp"] = json!(ago(60));
    placed["status"]["conditions"] = json!([{"type": "PodScheduled", "status": "True"}]);

    let rows = [
        ("for four hours", vec![waiting(14_400, json!({}))], Status::Block),
        ("for a minute", vec![waiting(60, json!({}))], Status::Pass),
        ("it has another scheduler", vec![waiting(14_400, json!({"schedulerName": "batch"}))], Status::Pass),
        ("a later pod was placed", vec![waiting(14_400, json!({})), placed], Status::Pass),
    ];
    for (row, pods, expected) in rows {
        let mut world = World::healthy();
        world.set(SourceId::OtherPods, &pods);
        assert_eq!(world.case().evaluate(&super::GATE).status, expected, "{row}");
    }
}
