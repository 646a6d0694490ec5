//! Tests what an observation reads about components outside the trusted namespaces.

use super::*;

/// Adds kured in this namespace, and a binding that lets `infra` patch nodes.
pub(super) fn with_kured(script: Script, namespace: &str) -> Script {
    let kured = json!({"metadata": {"name": "kured", "namespace": namespace},
        "spec": {"template": {"spec": {"containers": [{"image": "kured:1.23.0"}]}}},
        "status": {"desiredNumberScheduled": 0, "numberReady": 0}});
    let binding = json!({"metadata": {"name": "kured"}, "roleRef": {"name": "kured"},
        "subjects": [{"kind": "ServiceAccount", "name": "kured", "namespace": "infra"}]});
    let role = json!({"metadata": {"name": "kured"},
        "rules": [{"apiGroups": [""], "resources": ["nodes"], "verbs": ["patch"]}]});
    script
        .with("daemonsets -", [page(&[kured], None)])
        .with("clusterrolebindings -", [page(&[binding], None), fail(ReadError::Timeout("late".to_owned()))])
        .with("clusterroles -", [page(&[role], None)])
}

#[tokio::test(start_paused = true)]
async fn evidence_is_read_rarely_and_outlasts_a_failure() {
    // The namespace, whether kured counts, and the requests for bindings and for roles.
    for (namespace, counts, requests) in [("kured", true, (0, 0)), ("infra", true, (2, 1)), ("shop", false, (2, 0))] {
        let (env, _owner) = env();
        let observer = observer(with_kured(Script::default(), namespace), FakeServers::default(), env.clock.clone());
        for seconds in [0, 5, 3_600] {
            env.clock.sleep(Duration::from_secs(seconds)).await;
            let facts = observer.observe(&wanted(&[SourceId::KuredPods])).await;
            let trusted: Vec<bool> = facts.daemon_sets.valid().map(|set| !set.metadata.is_untrusted).collect();
            assert_eq!(trusted, [counts], "{namespace} after {seconds}s");
        }
        let count = |resource| observer.reader.request_count(resource);
        assert_eq!((count("clusterrolebindings"), count("clusterroles")), requests, "{namespace}");
        assert_eq!(count("pods") > 0, counts, "{namespace}");
    }
}
