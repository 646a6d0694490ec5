//! Tests for pods that return to the node after their eviction.

use super::*;

const CAUSE: &str = "it tolerates the cordon; remove the toleration, scale the workload down, or add a skip rule";

fn returned(name: &str, detail: &str) -> String {
    format!("[] {name} is on the node again after its eviction: {detail} {CAUSE}")
}

/// A StatefulSet that tolerates the cordon keeps recreating its pod on the node. Each one is evicted by its own UID.
#[test]
fn pod_that_came_back_twice_is_not_evicted_again() {
    let with = |uid: &str| {
        let over = json!({"metadata": {"uid": uid}, "spec": {"tolerations": [{"operator": "Exists"}]}});
        cluster(vec![pod_document("a", over)], vec![])
    };
    let mut history = EvictionHistory::default();
    history.record(result_for(&decide(&with("u0"), &history, 0), "a", EvictionResponse::Accepted, 0));
    let early = decide(&with("u1"), &history, 4);
    assert_eq!((describe(&early), early.wake_at), (returned("a", "evicted once, and"), Some(later(5))));
    let second = decide(&with("u1"), &history, 5);
    assert_eq!(second.send[0].uid, "u1");
    history.record(result_for(&second, "a", EvictionResponse::Accepted, 5));
    let expected = returned("a", "it came back twice and is not evicted again;");
    assert_eq!(describe(&decide(&with("u2"), &history, 900)), expected);
    let elsewhere = pod_document("a", json!({"metadata": {"namespace": "other"}}));
    assert_eq!(describe(&decide(&cluster(vec![elsewhere], vec![]), &history, 6)), "[a] ", "another of that name");
}

/// A Deployment's replacements have new names. The original pods do not count as having come back.
#[test]
fn replacements_with_new_names_count_as_returns() {
    let one = |name: &str, made: i64| {
        pod_document(
            name,
            json!({"metadata": {"creationTimestamp": later(made).to_string()}, "spec": {"tolerations": [{"operator": "Exists"}]}}),
        )
    };
    let mut history = EvictionHistory::default();
    let first = decide(&cluster(vec![one("web-a", -60), one("web-b", -30)], vec![]), &history, 0);
    assert_eq!(describe(&first), "[web-a web-b] ");
    history.record(result_for(&first, "web-a", EvictionResponse::Accepted, 0));
    let second = decide(&cluster(vec![one("web-b", -30)], vec![]), &history, 1);
    assert_eq!(describe(&second), "[web-b] ", "it existed before the first eviction");
    history.record(result_for(&second, "web-b", EvictionResponse::Accepted, 1));
    let once = cluster(vec![one("web-c", 2)], vec![]);
    assert_eq!(describe(&decide(&once, &history, 10)), returned("web-c", "evicted 2 times, and"));
    history.record(result_for(&decide(&once, &history, 11), "web-c", EvictionResponse::Accepted, 11));
    let twice = cluster(vec![one("web-d", 12)], vec![]);
    let expected = returned("web-d", "it came back twice and is not evicted again;");
    assert_eq!(describe(&decide(&twice, &history, 900)), expected);
    // A skip rule leaves the pod in place.
    let rule = settings("[[drain.rules]]\nname = \"stays\"\npods = \"app=web\"\nthen = \"skip\"\n");
    let left = decide_with(&twice, &rule, &history, 12);
    assert_eq!((describe(&left).as_str(), left.waiting.len()), ("[] ", 0));
    // A pod of another controller is not a replacement.
    let mut other = one("api-a", 12);
    other["metadata"]["ownerReferences"][0]["uid"] = json!("uid-api");
    assert_eq!(describe(&decide(&cluster(vec![other], vec![]), &history, 12)), "[api-a] ");
}
