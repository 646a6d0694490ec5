//! Tests of the Deployment, ReplicaSet and disruption controllers when a pod's labels change.

use super::*;
use crate::views::node_of;

/// Starts the Deployment `solo` with one replica, a Service and this budget. Returns its pod.
async fn solo(budget: Value) -> (Harness, ObjectKey) {
    let (harness, labels) = (Harness::new(1), json!({"app": "solo"}));
    let mut objects = fixture::application("default", "solo", &labels, 1);
    objects[1]["spec"] = budget;
    objects[1]["spec"]["selector"] = json!({"matchLabels": labels});
    objects.push(json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "solo", "namespace": "default"},
        "spec": {"selector": labels}}));
    for object in objects {
        harness.with(|_, inner, now| inner.store.seed(object, now));
    }
    harness.run_for(60).await;
    let pod = ObjectKey::pod("default", object::name(&harness.pods("solo")[0]));
    (harness, pod)
}

fn edit(harness: &Harness, key: &ObjectKey, change: impl FnOnce(&mut Value)) {
    assert!(harness.with(|_, inner, _| inner.store.edit(key, change)));
}

fn set_hash(harness: &Harness, pod: &ObjectKey, hash: &str) {
    edit(harness, pod, |pod| pod["metadata"]["labels"][HASH_LABEL] = json!(hash));
}

fn get(harness: &Harness, group: &str, resource: &str, name: &str) -> Value {
    let key = ObjectKey::new(group, resource, "default", name);
    Value::clone(harness.cluster.lock().store.object(&key).expect("the object"))
}

fn allowed(harness: &Harness) -> Value {
    get(harness, "policy", "poddisruptionbudgets", "solo")["status"]["disruptionsAllowed"].clone()
}

#[tokio::test(start_paused = true)]
async fn released_pod_serves_and_counts_as_healthy_beside_its_replacement() {
    for budget in [json!({"minAvailable": 1}), json!({"maxUnavailable": 0}), json!({"minAvailable": "100%"})] {
        let (harness, pod) = solo(budget).await;
        let endpoints = || {
            let slice = get(&harness, "discovery.k8s.io", "endpointslices", "solo-sim");
            slice["endpoints"].as_array().expect("a list").iter().filter(|it| it["conditions"]["ready"] == true).count()
        };
        let ready = || get(&harness, "apps", "deployments", "solo")["status"]["readyReplicas"].clone();
        set_hash(&harness, &pod, "other");
        harness.run_for(1).await;
        assert_eq!(controller_uid(&get(&harness, "", "pods", &pod.name)), None);
        assert_eq!((harness.pods("solo").len(), endpoints(), ready(), allowed(&harness)), (2, 1, json!(0), json!(0)));
        harness.run_for(5).await;
        assert_eq!((endpoints(), ready(), allowed(&harness)), (2, json!(1), json!(1)));
    }
}

#[tokio::test(start_paused = true)]
async fn adoption_deletes_the_pod_that_has_served_least() {
    for seconds in [1, 10] {
        let (harness, pod) = solo(json!({"minAvailable": 1})).await;
        set_hash(&harness, &pod, "other");
        harness.run_for(seconds).await;
        set_hash(&harness, &pod, &template_hash(&get(&harness, "apps", "deployments", "solo")));
        harness.run_for(5).await;
        let pods = harness.pods("solo");
        assert_eq!(pods.iter().map(object::name).collect::<Vec<_>>(), [pod.name.as_str()]);
        assert!(controller_uid(&pods[0]).is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn rollout_keeps_the_old_pod_until_the_new_one_is_ready() {
    let (harness, pod) = solo(json!({"maxUnavailable": 0})).await;
    edit(&harness, &ObjectKey::new("apps", "deployments", "default", "solo"), |deployment| {
        deployment["spec"]["template"]["metadata"]["annotations"] = json!({START_ANNOTATION: "20"});
    });
    harness.run_for(10).await;
    assert!(!object::is_deleting(&get(&harness, "", "pods", &pod.name)));
    let status = get(&harness, "apps", "deployments", "solo")["status"].clone();
    assert_eq!([&status["replicas"], &status["updatedReplicas"], &status["readyReplicas"]], [2, 1, 1]);
    assert_eq!(get(&harness, "policy", "poddisruptionbudgets", "solo")["status"]["expectedPods"], 1);
    harness.run_for(20).await;
    assert_eq!((harness.pods(&pod.name).len(), harness.pods("solo").len()), (0, 1));
}

#[tokio::test(start_paused = true)]
async fn scheduler_uses_a_node_with_a_soft_taint_only_as_a_last_resort() {
    let harness = Harness::new(1);
    for node in ["n1", "n2"] {
        edit(&harness, &ObjectKey::node(node), |node| {
            node["spec"]["taints"] = json!([{"key": "soft", "effect": "PreferNoSchedule"}]);
        });
    }
    harness.run_for(5).await;
    assert_eq!(harness.pods("web").iter().map(node_of).collect::<Vec<_>>(), ["n3"; 3]);
    harness.cordon("n3");
    let pod = ObjectKey::pod("default", object::name(&harness.pods("web")[0]));
    harness.with(|_, inner, _| inner.store.remove(&pod));
    harness.run_for(5).await;
    assert_eq!(harness.pods("web").iter().filter(|pod| matches!(node_of(pod), "n1" | "n2")).count(), 1);
}

#[tokio::test(start_paused = true)]
async fn strategy_recreate_wants_no_pod_until_the_old_one_is_gone() {
    let (harness, pod) = solo(json!({"maxUnavailable": 1})).await;
    let old_set = format!("solo-{}", template_hash(&get(&harness, "apps", "deployments", "solo")));
    edit(&harness, &pod, |pod| pod["metadata"]["annotations"] = json!({STOP_ANNOTATION: "20"}));
    edit(&harness, &ObjectKey::new("apps", "deployments", "default", "solo"), |deployment| {
        deployment["spec"]["strategy"] = json!({"type": "Recreate"});
        deployment["spec"]["template"]["metadata"]["annotations"] = json!({"restarted": "now"});
    });

    harness.run_for(10).await;
    let set = get(&harness, "apps", "replicasets", &old_set);
    let desired = object::annotation(&set, "deployment.kubernetes.io/desired-replicas");
    assert_eq!((&set["spec"]["replicas"], desired), (&json!(0), Some("1")));
    assert_eq!(harness.pods("solo").iter().map(object::name).collect::<Vec<_>>(), [pod.name.as_str()]);

    harness.run_for(30).await;
    let pods = harness.pods("solo");
    assert!(pods.len() == 1 && object::name(&pods[0]) != pod.name && object::is_true(&pods[0], "Ready"));
}
