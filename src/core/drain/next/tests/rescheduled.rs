//! Tests for pods that return to the node after their eviction.

use super::*;

/// A StatefulSet that tolerates the cordon keeps recreating its pod on the node. Each one is evicted by its own UID.
#[test]
fn rescheduled_pod_is_evicted_with_growing_backoff() {
    let tolerates = json!({"tolerations": [{"operator": "Exists"}]});
    let one = |uid: &str| pod_document("a", json!({"metadata": {"uid": uid}, "spec": tolerates}));
    let mut history = EvictionHistory::default();
    let (mut at, mut uid) = (0, "u0".to_owned());
    for (turn, pause) in [0, 5, 10, 20, 40, 60, 60].into_iter().enumerate() {
        let cluster = cluster(vec![one(&uid), web("b")], vec![]);
        if pause > 0 {
            let found = decide(&cluster, &history, at + pause - 1);
            let count = if turn == 1 { "once".to_owned() } else { format!("{turn} times") };
            let why = "it tolerates the cordon; remove the toleration, scale the workload down, or add a skip rule";
            let expected = format!("[b] a is on the node again after its eviction: evicted {count}, and {why}");
            assert_eq!(describe(&found), expected, "turn {turn}");
            assert_eq!(found.wake_at, Some(later(at + pause)), "turn {turn}");
        }
        at += pause;
        let found = decide(&cluster, &history, at);
        let eviction = found.send.iter().find(|one| one.name == "a").expect("an eviction");
        assert_eq!(eviction.uid, uid, "turn {turn}");
        history.record(result_for(&found, "a", EvictionResponse::Accepted, at));
        uid = format!("u{}", turn + 1);
    }
    let elsewhere = pod_document("a", json!({"metadata": {"namespace": "other"}}));
    assert_eq!(describe(&decide(&cluster(vec![elsewhere], vec![]), &history, at)), "[a] ", "another of that name");
}

/// A Deployment's replacements have new names. The original pods are evicted immediately, and each replacement waits
/// longer.
#[test]
fn backoff_applies_to_replacements_with_new_names() {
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
    let why = "it tolerates the cordon; remove the toleration, scale the workload down, or add a skip rule";
    let mut at = 1;
    for (turn, pause) in [10, 20, 40, 60, 60].into_iter().enumerate() {
        let name = format!("web-{turn}");
        let again = cluster(vec![one(&name, at + 1)], vec![]);
        let early = decide(&again, &history, at + pause - 1);
        let expected =
            format!("[] {name} is on the node again after its eviction: evicted {} times, and {why}", turn + 2);
        assert_eq!(describe(&early), expected, "turn {turn}");
        at += pause;
        let found = decide(&again, &history, at);
        assert_eq!(describe(&found), format!("[{name}] "), "turn {turn}");
        history.record(result_for(&found, &name, EvictionResponse::Accepted, at));
    }
    // A skip rule leaves the pod in place.
    let rule = settings("[[drain.rules]]\nname = \"stays\"\npods = \"app=web\"\nthen = \"skip\"\n");
    let left = decide_with(&cluster(vec![one("web-x", at + 1)], vec![]), &rule, &history, at + 1);
    assert_eq!((describe(&left).as_str(), left.waiting.len()), ("[] ", 0));
    // A pod of another controller is not a replacement.
    let mut other = one("api-a", at + 1);
    other["metadata"]["ownerReferences"][0]["uid"] = json!("uid-api");
    assert_eq!(describe(&decide(&cluster(vec![other], vec![]), &history, at + 1)), "[api-a] ");
}
