//! The taints and released pods that maint has left: `doctor` names them, and the pre-delete hook removes them.
//! After a removal, `status` names them too.

use serde_json::{Value, json};

use crate::api::{Api, MAINTENANCES, config_map};
use crate::installation::binding;

const PODS: &str = "/api/v1/namespaces/shop/pods";
const HOOK: [&str; 3] = ["pre-delete", "--timeout-seconds", "0"];

fn released_pod(app: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": format!("{app}-5d8f-x"), "generateName": format!("{app}-5d8f-"), "namespace": "shop",
            "labels": {"app": app, "maint.dev/pod-template-hash": "5d8f"}},
        "spec": {"nodeName": "worker1", "containers": [{"name": "main", "image": "test"}]},
        "status": {"phase": "Running"},
    })
}

/// A halted cluster without a leader. Only the pod of `web` still has its ReplicaSet.
fn cluster() -> Api {
    let at = "2026-11-30T01:00:00Z";
    let mut node = maint_sim::cluster::fixture::node("worker1", "127.0.0.1", false, "b1", at.parse().expect("a time"));
    node["spec"]["taints"] = json!([
        {"key": "maint.dev/reboot-pending", "effect": "PreferNoSchedule"}, {"key": "gpu", "effect": "NoSchedule"},
    ]);
    let replica_set = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet",
        "metadata": {"name": "web-5d8f", "namespace": "shop"}, "spec": {"replicas": 1}, "status": {}});
    let mut orphan = released_pod("old");
    orphan["metadata"]["labels"]["maint.dev/pod-template-hash"] = json!("77c4");
    let halt = json!({"halt": json!({"by": "anna", "reason": "removal", "since": at}).to_string()});
    Api::new().with_objects([
        node,
        replica_set,
        released_pod("web"),
        orphan,
        config_map("maint", "maint-control", halt),
    ])
}

/// The writes to nodes and pods.
fn writes(api: &Api) -> Vec<(String, Value)> {
    api.writes().into_iter().filter(|(line, _)| line.contains(" /api/v1/")).collect()
}

#[test]
fn doctor_names_each_leftover_with_its_command() {
    let run = cluster().maint(&["doctor"]);
    for command in [
        "kubectl taint node worker1 maint.dev/reboot-pending:PreferNoSchedule-",
        "kubectl -n shop label pod web-5d8f-x pod-template-hash=5d8f maint.dev/pod-template-hash-",
        "kubectl -n shop delete pod old-5d8f-x",
    ] {
        assert!(run.stdout.contains(command), "{command}: {run}");
    }
}

#[test]
fn status_names_the_leftovers_only_after_a_removal() {
    let without_crd = cluster().with_response(&format!("GET {MAINTENANCES}"), 404, json!("404 page not found"));
    for api in [cluster(), without_crd] {
        let run = api.maint(&["status"]);
        let commands = "  To clean up:\n    kubectl taint node worker1 maint.dev/reboot-pending:PreferNoSchedule- &&\n    \
            kubectl -n shop delete pod old-5d8f-x &&\n";
        assert!(run.code == 3 && run.stdout.contains(commands) && !run.stdout.contains("NO LEADER"), "{run}");
    }
    let unreadable = cluster().refuse("GET /apis/apps/v1/deployments", 403, "no");
    for api in [cluster().with_objects([binding("maint")]), unreadable] {
        let run = api.maint(&["status"]);
        assert!(run.stdout.contains("NO LEADER") && !run.stdout.contains("REMOVED"), "{run}");
    }
}

#[test]
fn the_hook_removes_leftovers_without_a_leader() {
    let api = cluster();
    let run = api.maint(&["pre-delete", "--timeout-seconds", "30"]);
    assert_eq!(run.code, 0, "{run}");
    let [(node, taints), (evicted, eviction), (restored, labels)] = writes(&api).try_into().expect("three writes");
    assert_eq!(node, "PATCH /api/v1/nodes/worker1");
    assert_eq!(taints["spec"]["taints"], json!([{"key": "gpu", "effect": "NoSchedule"}]));
    assert_eq!(evicted, format!("POST {PODS}/old-5d8f-x/eviction"));
    assert!(eviction["deleteOptions"]["preconditions"]["uid"].is_string(), "{eviction}");
    assert_eq!(restored, format!("PATCH {PODS}/web-5d8f-x"));
    assert_eq!(labels["metadata"]["labels"], json!({"pod-template-hash": "5d8f", "maint.dev/pod-template-hash": null}));
}

#[test]
fn a_restored_pod_only_loses_the_label_of_maint() {
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-5d8f", "controller": true});
    for owners in [json!([]), json!([owner])] {
        let mut pod = released_pod("web");
        pod["metadata"]["name"] = json!("web-5d8f-y");
        pod["metadata"]["labels"]["pod-template-hash"] = json!("5d8f");
        pod["metadata"]["ownerReferences"] = owners;
        let api = cluster().with_objects([pod]);

        let run = api.maint(&["doctor"]);
        assert!(run.stdout.contains("pod shop/web-5d8f-y still has maint's label from a surge"), "{run}");
        assert!(run.stdout.contains("kubectl -n shop label pod web-5d8f-y maint.dev/pod-template-hash-"), "{run}");

        let run = api.maint(&["pre-delete", "--timeout-seconds", "30"]);
        let patches = writes(&api).into_iter().filter(|(request, _)| request.contains("web-5d8f-y"));
        let labels: Vec<Value> = patches.map(|(_, patch)| patch["metadata"]["labels"].clone()).collect();
        assert_eq!((run.code, labels), (0, vec![json!({"maint.dev/pod-template-hash": null})]), "{run}");
    }
}

#[test]
fn the_hook_fails_if_a_leftover_may_remain() {
    // The refused request and its status, then the exit code, the message, and the number of writes.
    let rows = [
        (format!("PATCH {PODS}/web-5d8f-x"), 403, 5, "hint: run `kubectl -n shop label pod web-5d8f-x", 3),
        ("GET /apis/apps/v1/replicasets".to_owned(), 403, 7, "cannot read the ReplicaSet of the released pod", 1),
        ("GET /api/v1/pods".to_owned(), 400, 7, "cannot read the released pods", 1),
        // Without surge, the hook may not list pods. It ends only for lack of time to check the taint.
        ("GET /api/v1/pods".to_owned(), 403, 7, "timed out: checking for other leftovers", 1),
    ];
    for (request, status, code, message, count) in rows {
        let api = cluster().refuse(&request, status, "no");
        let run = api.maint(&HOOK);
        assert_eq!(
            (run.code, run.stderr.contains(message), writes(&api).len()),
            (code, true, count),
            "{request}: {run}"
        );
    }
}

#[test]
fn the_hook_keeps_a_released_pod_that_alone_serves() {
    let mut pod = released_pod("blog");
    pod["status"]["conditions"] = json!([{"type": "Ready", "status": "True"}]);
    let replica_set = |name: &str, replicas: i64| {
        let owner = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "blog", "controller": true});
        json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "spec": {"replicas": replicas}, "status": {},
            "metadata": {"name": name, "namespace": "shop", "ownerReferences": [owner]}})
    };
    let api = cluster().with_objects([pod, replica_set("blog-5d8f", 0), replica_set("blog-9c7b", 1)]);
    let run = api.maint(&HOOK);
    assert_eq!((run.code, run.stderr.contains("only the released pod shop/blog-5d8f-x serves")), (7, true), "{run}");
    assert!(writes(&api).iter().all(|(line, _)| !line.contains("blog")), "{:?}", writes(&api));
    let run = api.maint(&["doctor"]);
    assert!(run.stdout.contains("shop/blog-5d8f-x stays released") && !run.stdout.contains("pod blog-5d8f-x"), "{run}");
}
