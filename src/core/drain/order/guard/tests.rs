//! Tests of the last-replica guard.

use serde_json::{Value, json};

use crate::drain::testing::{
    Cluster, budget_document, merge, now, pod_document, settings, status, with_view, workload,
};
use crate::drain::{DrainPlan, EvictionHistory, WaitReason, next_step};
use crate::facts::{Facts, Listed, Observation, PersistentVolume, Source};

const HELD: &str = "[] b is the last Ready replica of web";

fn known<S: Source>(documents: &[Value]) -> Listed<S> {
    Observation::Known { value: documents.iter().map(S::item).collect(), at: now() }
}

/// The facts for two desired replicas, with these pods on the node and on other nodes.
fn facts(pods: Vec<Value>, others: &[Value]) -> Facts {
    let cluster = Cluster { pods, replica_sets: vec![workload("web", 2, 2)], ..Cluster::default() };
    Facts { replica_pods: known(others), ..cluster.facts(now()) }
}

fn decide(facts: &Facts, rules: &str, preceding_node: Option<&'static str>) -> String {
    with_view(facts, &settings(rules), now(), |view| {
        let mut view = view.clone();
        view.preceding_nodes.extend(preceding_node);
        let step = next_step(&view, &EvictionHistory::default(), now());
        let sent: Vec<&str> = step.send.iter().map(|eviction| eviction.name.as_str()).collect();
        let waiting = step.waiting.iter().filter(|pod| !pod.why.is_leaving());
        let is_held = step.waiting.iter().any(|pod| matches!(pod.why, WaitReason::LastReplica { .. }));
        assert_eq!(step.triggers.last_replica, is_held);
        let waiting: Vec<String> = waiting.map(|pod| format!("{} {}", pod.name, pod.why)).collect();
        format!("[{}] {}", sent.join(" "), waiting.concat())
    })
}

fn preview(facts: &Facts) -> String {
    with_view(facts, &settings(""), now(), |view| DrainPlan::from_view(view, 1800).to_string())
}

fn web(name: &str) -> Value {
    pod_document(name, json!({}))
}

fn replacement(over: Value) -> Value {
    let mut pod = pod_document("c", json!({"spec": {"nodeName": "n2"}}));
    merge(&mut pod, over);
    pod
}

#[test]
fn last_replica_waits_for_a_ready_replacement() {
    let unscheduled = |created: &str| {
        replacement(
            json!({"metadata": {"creationTimestamp": created}, "spec": {"nodeName": null}, "status": {"phase": "Pending",
            "conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]}}),
        )
    };
    let rows = [
        ("none", vec![], format!("{HELD}: no replacement exists yet")),
        ("starting", vec![replacement(json!({"status": {"conditions": []}}))], format!("{HELD}: pod c is not Ready")),
        ("terminating", vec![replacement(json!({"metadata": {"deletionTimestamp": now().to_string()}}))], HELD.into()),
        ("another workload", vec![replacement(json!({"metadata": {"ownerReferences": []}}))], HELD.into()),
        ("just found unschedulable", vec![unscheduled("2026-11-30T00:58:01Z")], HELD.into()),
        ("no place for it", vec![unscheduled("2026-11-30T00:58:00Z")], "[b] ".into()),
        ("Ready", vec![replacement(json!({}))], "[b] ".into()),
    ];
    for (row, others, expected) in rows {
        let found = decide(&facts(vec![web("b")], &others), "", None);
        assert!(found.starts_with(&expected), "{row}: {found}");
    }
}

#[test]
fn guard_applies_only_where_it_can_prevent_an_outage() {
    type Row = (&'static str, fn(&mut Facts), &'static str);
    fn edit(facts: &mut Facts, spec: &Value) {
        facts.target_pods = known(&["a", "b"].map(|name| pod_document(name, json!({"spec": spec}))));
    }
    fn share(facts: &mut Facts, mode: &str) {
        edit(facts, &json!({"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}));
        facts.persistent_volumes = known::<PersistentVolume>(&[json!({"metadata": {"name": "pv"},
            "spec": {"accessModes": [mode], "claimRef": {"namespace": "shop", "name": "data"}}})]);
    }
    let rows: [Row; 9] = [
        ("two replicas", |_| {}, "[a] b is the last"),
        ("scaled to one", |f| f.replica_sets = known(&[workload("web", 1, 1)]), "[a b] "),
        ("pinned", |f| edit(f, &json!({"nodeSelector": {"disk": "fast"}})), "[a b] "),
        ("a volume for one node", |f| share(f, "ReadWriteOnce"), "[a b] "),
        ("a volume for many nodes", |f| share(f, "ReadWriteMany"), "[a] b is the last"),
        (
            "a budget decides",
            |f| f.pod_disruption_budgets = known(&[budget_document("web", status(2, 3, 1, 3))]),
            "[a b] ",
        ),
        (
            "a budget of nothing",
            |f| f.pod_disruption_budgets = known(&[budget_document("web", status(2, 2, 0, 2))]),
            "[a] ",
        ),
        ("unreadable ReplicaSets", |f| f.replica_sets = Observation::NotQueried, "[a] b is the last"),
        ("unreadable pods", |f| f.replica_pods = Observation::NotQueried, "[a] b is the last"),
    ];
    for (row, change, expected) in rows {
        let mut facts = facts(vec![web("a"), web("b")], &[]);
        change(&mut facts);
        let found = decide(&facts, "", None);
        assert!(found.starts_with(expected), "{row}: {found}");
        if !row.starts_with("unreadable") {
            assert_eq!(preview(&facts).contains("last Ready replica"), !found.starts_with("[a b]"), "{row}");
        }
    }
    let off = "[[drain.rules]]\nname = \"off\"\nnamespaces = [\"shop\"]\nkeep_last_replica = false\n";
    assert_eq!(decide(&facts(vec![web("a"), web("b")], &[]), off, None), "[a b] ");
}

#[test]
fn preview_shows_the_wait_for_the_last_replica() {
    let expected = "n1 has 2 pods to evict in 1 wave, at most 1m of grace periods\nwave 1 (ordinary): 2 pods, at most 1m\n  shop/a (grace 30s)\n  \
        shop/b (grace 30s) is the last Ready replica of web, and waits until another is Ready\n";
    assert_eq!(preview(&facts(vec![web("a"), web("b")], &[])), expected);
    let rows = [
        ("the other is Ready and not listed", 2, vec![], false),
        ("the other is starting", 1, vec![replacement(json!({"status": {"conditions": []}}))], true),
        ("the status lags", 1, vec![replacement(json!({}))], false),
    ];
    for (row, ready, others, waits) in rows {
        let mut facts = facts(vec![web("b")], &[]);
        (facts.replica_sets, facts.other_pods) = (known(&[workload("web", 2, ready)]), known(&others));
        assert_eq!(preview(&facts).contains("last Ready replica"), waits, "{row}");
    }
}

#[test]
fn replica_on_a_node_that_is_drained_first_does_not_count() {
    let mut facts = facts(vec![web("b")], &[replacement(json!({}))]);
    facts.nodes = known(&[
        json!({"metadata": {"name": "n2"}, "spec": {"unschedulable": true}, "status": {"nodeInfo": {"bootID": "b"}}}),
    ]);
    assert_eq!(decide(&facts, "", None), "[b] ");
    assert_eq!(decide(&facts, "", Some("n2")), format!("{HELD}: the node of pod c is also being drained"));
}

#[test]
fn dns_pods_leave_one_at_a_time() {
    let dns = |name: &str, mut over: Value| {
        merge(&mut over, json!({"metadata": {"namespace": "kube-system", "labels": {"k8s-app": "kube-dns"}}}));
        pod_document(name, over)
    };
    let others = [dns("c", json!({"spec": {"nodeName": "n2"}}))];
    let ending = json!({"metadata": {"deletionTimestamp": now().to_string()}});
    for (first, sent) in [(json!({}), "a"), (ending, "")] {
        let found = decide(&facts(vec![dns("a", first), dns("b", json!({}))], &others), "", None);
        assert_eq!(found, format!("[{sent}] b waits for another DNS pod to leave"));
    }
}

#[test]
fn wait_is_hopeless_once_all_replacements_have_crashed_for_five_minutes() {
    let rows = [
        ("crashing", "ImagePullBackOff", "2026-11-30T00:55:00Z", 2, true),
        ("not for long", "ImagePullBackOff", "2026-11-30T00:55:01Z", 2, false),
        ("only slow", "ContainerCreating", "2026-11-30T00:00:00Z", 2, false),
        ("another replacement is due", "CrashLoopBackOff", "2026-11-30T00:00:00Z", 3, false),
    ];
    for (row, reason, since, replicas, expected) in rows {
        let other = replacement(json!({"status": {
            "conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": since}],
            "containerStatuses": [{"name": "main", "restartCount": 0, "state": {"waiting": {"reason": reason}}}]}}));
        let mut facts = facts(vec![web("b")], &[other]);
        facts.replica_sets = known(&[workload("web", replicas, 1)]);
        let step = with_view(&facts, &settings(""), now(), |view| next_step(view, &EvictionHistory::default(), now()));
        let why = &step.waiting[0].why;
        assert!(
            matches!(why, WaitReason::LastReplica { is_hopeless, .. } if *is_hopeless == expected),
            "{row}: {why:?}"
        );
    }
}
