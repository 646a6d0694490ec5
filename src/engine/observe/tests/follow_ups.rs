//! Tests of the lists that depend on other lists.

use super::*;

fn pod(node: &str, volumes: &Value) -> Value {
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "u", "controller": true});
    json!({
        "metadata": {"name": "web", "namespace": "shop", "ownerReferences": [owner]},
        "spec": {"nodeName": node, "volumes": volumes},
        "status": {"phase": "Running"},
    })
}

fn two_nodes() -> ScriptedResponse {
    page(&[node("w1", None), node("w2", None)], None)
}

#[tokio::test(start_paused = true)]
async fn volumes_are_read_once_if_a_pod_on_any_node_has_a_claim() {
    let client = [pod("w2", &json!([{"persistentVolumeClaim": {"claimName": "data"}}]))];
    let none: &[Value] = &[];
    for (on_target, all, expected) in [(none, none, 0), (none, &client[..], 1), (&client[..], &client[..], 1)] {
        let script =
            Script::default().with("nodes -", [two_nodes()]).with("pods -", [page(on_target, None), page(all, None)]);
        let (env, _owner) = env();
        let observer = observer(script, FakeServers::default(), env.clock.clone());

        let sources = [SourceId::Nodes, SourceId::TargetPods, SourceId::OtherPods, SourceId::PersistentVolumes];
        observer.observe(&wanted(&sources)).await;
        assert_eq!(observer.reader.request_count("persistentvolumes "), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn metrics_that_hang_cost_two_seconds() {
    // The metrics have the same resource names, and are listed second.
    let script = Script::default()
        .with("nodes -", [two_nodes(), None])
        .with("pods -", [page(&[pod("w1", &json!([]))], None), None]);
    let (env, _owner) = env();
    let observer = observer(script, FakeServers::default(), env.clock.clone());

    let started = env.clock.instant();
    let sources = [SourceId::Nodes, SourceId::TargetPods, SourceId::NodeMetrics, SourceId::PodMetrics];
    let facts = observer.observe(&wanted(&sources)).await;
    assert_eq!(env.clock.instant().duration_since(started).as_secs(), 2);
    assert_eq!([failed(&facts.node_metrics).0, failed(&facts.pod_metrics).0], [FailureKind::Timeout; 2]);
}
