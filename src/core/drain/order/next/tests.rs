//! Tests of which pods are evicted next and what the others wait for.

use jiff::SignedDuration;
use serde_json::{Value, json};

use super::*;
use crate::config::Settings;
use crate::drain::model::eviction::{EvictionResponse, EvictionResult};
use crate::drain::testing::{
    Cluster, budget_document, now, pod_document, settings, stateful_pod, status, with_view, workload,
};

mod concurrent;
mod order;
mod rescheduled;

/// Formats the evicted pods, then what each other pod waits for.
fn describe(found: &DrainStep) -> String {
    let evicted: Vec<&str> = found.send.iter().map(|eviction| eviction.name.as_str()).collect();
    let waits = found
        .waiting
        .iter()
        .filter(|pod| pod.why != WaitReason::Evicting)
        .map(|pod| format!("{} {}", pod.name, pod.why));
    format!("[{}] {}", evicted.join(" "), waits.collect::<Vec<_>>().join("; "))
}

fn decide(cluster: &Cluster, history: &EvictionHistory, seconds: i64) -> DrainStep {
    decide_with(cluster, &settings(""), history, seconds)
}

fn decide_with(cluster: &Cluster, settings: &Settings, history: &EvictionHistory, seconds: i64) -> DrainStep {
    let at = later(seconds);
    with_view(&cluster.facts(at), settings, at, |view| next_step(view, history, at))
}

fn later(seconds: i64) -> Timestamp {
    now() + SignedDuration::from_secs(seconds)
}

fn cluster(pods: Vec<Value>, budgets: Vec<Value>) -> Cluster {
    Cluster { pods, budgets, ..Cluster::default() }
}

fn web(name: &str) -> Value {
    pod_document(name, json!({}))
}

fn labelled(name: &str, labels: Value) -> Value {
    pod_document(name, json!({"metadata": {"labels": labels}}))
}

fn terminating(name: &str, seconds: i64) -> Value {
    pod_document(name, json!({"metadata": {"deletionTimestamp": later(seconds).to_string()}}))
}

fn result_for(found: &DrainStep, name: &str, response: EvictionResponse, seconds: i64) -> EvictionResult {
    let eviction = found.send.iter().find(|eviction| eviction.name == name).expect("an eviction was sent").clone();
    EvictionResult { eviction, response, at: later(seconds) }
}

#[test]
fn selects_evictions_and_wait_reasons() {
    let critical = |name: &str| {
        pod_document(
            name,
            json!({"metadata": {"labels": {"app": "dns"}}, "spec": {"priorityClassName": "system-cluster-critical"}}),
        )
    };
    let own = || {
        pod_document(
            "maint-0",
            json!({"metadata": {"namespace": "maint", "labels": {"app.kubernetes.io/name": "maint"}}}),
        )
    };
    let bare = || pod_document("bare", json!({"metadata": {"ownerReferences": []}}));
    let storage = || labelled("im", json!({"longhorn.io/component": "instance-manager"}));
    let none = || vec![budget_document("web", status(0, 2, 2, 3))];
    let other = |name: &str| labelled(name, json!({"app": "other"}));
    let job = || labelled("job", json!({"cluster.x-k8s.io/drain": "wait-completed"}));
    let skip = || labelled("skip", json!({"cluster.x-k8s.io/drain": "skip"}));
    let daemon = || {
        pod_document(
            "agent",
            json!({"metadata": {"ownerReferences": [{"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "agent", "controller": true}]}}),
        )
    };
    let database = |name: &str, cluster: &str| labelled(name, json!({"cnpg.io/cluster": cluster}));
    let blocked = "is blocked by budget shop/web: it needs 2 healthy pods and has 2";
    let rows: Vec<(&str, Cluster, String)> = vec![
        ("nothing to evict", cluster(vec![daemon(), skip()], vec![]), "[] ".into()),
        ("all at once without a budget", cluster(vec![web("a"), web("b"), web("c")], vec![]), "[a b c] ".into()),
        (
            "as many as the budget allows",
            cluster(vec![web("a"), web("b")], vec![budget_document("web", json!({}))]),
            "[a] b waits for its turn in budget shop/web".into(),
        ),
        ("none that must be refused", cluster(vec![web("a"), other("b")], none()), format!("[b] a {blocked}")),
        (
            "not while the budget is being processed",
            cluster(vec![web("a")], vec![budget_document("web", json!({"metadata": {"generation": 2}}))]),
            "[] a is blocked by budget shop/web: its status is not up to date yet".into(),
        ),
        (
            "a terminating pod",
            cluster(vec![terminating("a", 20), web("b")], vec![]),
            "[b] a is terminating, due 2026-11-30T01:00:20Z".into(),
        ),
        (
            "a pod on another node is ignored",
            cluster(vec![pod_document("a", json!({"spec": {"nodeName": "n2"}})), web("b")], vec![]),
            "[b] ".into(),
        ),
        (
            "critical ones wait for the others",
            cluster(vec![critical("dns"), web("a")], vec![]),
            "[a] dns waits for the pods before it (ordinary)".into(),
        ),
        (
            "also while those are ending",
            cluster(vec![critical("dns"), terminating("a", 20)], vec![]),
            "[] a is terminating, due 2026-11-30T01:00:20Z; dns waits for the pods before it (ordinary)".into(),
        ),
        (
            "but not while only a budget holds them",
            cluster(vec![critical("dns"), web("a")], none()),
            "[dns] a ".to_owned() + blocked,
        ),
        (
            "storage comes after that",
            cluster(vec![storage(), critical("dns")], vec![]),
            "[dns] im waits for the pods before it (critical)".into(),
        ),
        (
            "maint's own pod is last, whatever blocks the others",
            cluster(vec![own(), web("a")], none()),
            format!("[] a {blocked}; maint-0 waits for the pods before it (ordinary)"),
        ),
        ("maint's own pod, alone", cluster(vec![own(), daemon()], vec![]), "[maint-0] ".into()),
        (
            "an unevictable pod does not block its own wave",
            cluster(vec![bare(), web("a")], vec![]),
            "[a] bare is not evicted: it has no controller and would not be recreated".into(),
        ),
        (
            "an unevictable pod blocks later waves",
            cluster(vec![bare(), critical("dns")], vec![]),
            "[] bare is not evicted: it has no controller and would not be recreated; dns waits for the pods \
             before it (ordinary)"
                .into(),
        ),
        (
            "a job that is left to finish",
            cluster(vec![job(), web("a")], vec![]),
            "[a] job is left to run to completion".into(),
        ),
        (
            "lower priorities first",
            cluster(
                vec![pod_document("a", json!({"spec": {"priority": 10}})), web("b")],
                vec![budget_document("web", json!({}))],
            ),
            "[b] a waits for its turn in budget shop/web".into(),
        ),
        (
            "one database cluster at a time",
            cluster(vec![database("x-1", "x"), database("x-2", "x"), database("y-1", "y")], vec![]),
            "[x-1 x-2] y-1 waits for database cluster shop/x".into(),
        ),
        (
            "two budgets",
            cluster(vec![web("a")], vec![budget_document("web", json!({})), budget_document("web2", json!({}))]),
            "[] a is blocked by more than one budget (shop/web, shop/web2): the API server refuses to evict \
             such a pod"
                .into(),
        ),
    ];
    for (row, cluster, expected) in rows {
        assert_eq!(describe(&decide(&cluster, &EvictionHistory::default(), 0)), expected, "{row}");
    }
}

#[test]
fn reports_why_an_overdue_pod_remains() {
    let finalizer = pod_document(
        "a",
        json!({"metadata": {"deletionTimestamp": "2026-11-30T01:00:00Z", "finalizers": ["example.com/x"]}}),
    );
    let rows: Vec<(&str, Value, bool, i64, &str)> = vec![
        ("not yet", terminating("a", 0), true, 59, "a is terminating, due 2026-11-30T01:00:00Z"),
        ("a finalizer, in its time", finalizer.clone(), true, -1, "a is terminating, due 2026-11-30T01:00:00Z"),
        (
            "a finalizer, past its time",
            finalizer.clone(),
            true,
            0,
            "a is terminating, due 2026-11-30T01:00:00Z: waiting for finalizers (example.com/x)",
        ),
        (
            "a minute",
            terminating("a", 0),
            true,
            60,
            "a is stuck terminating, due 2026-11-30T01:00:00Z: its containers have not stopped, or their \
             volumes are still mounted",
        ),
        (
            "a finalizer",
            finalizer.clone(),
            true,
            60,
            "a is stuck terminating, due 2026-11-30T01:00:00Z: waiting for finalizers (example.com/x)",
        ),
        (
            "an unresponsive kubelet",
            terminating("a", 0),
            false,
            60,
            "a is stuck terminating, due 2026-11-30T01:00:00Z: the kubelet is not responding, so the pod might \
             still be running",
        ),
        (
            "both",
            finalizer,
            false,
            60,
            "a is stuck terminating, due 2026-11-30T01:00:00Z: waiting for finalizers (example.com/x); the \
             kubelet is not responding, so the pod might still be running",
        ),
    ];
    for (row, pod, ready, seconds, expected) in rows {
        let cluster = Cluster { pods: vec![pod], node_ready: Some(ready), ..Cluster::default() };
        let found = decide(&cluster, &EvictionHistory::default(), seconds);
        assert_eq!(describe(&found), format!("[] {expected}"), "{row}");
    }
    let found = decide(&cluster(vec![terminating("a", 20)], vec![]), &EvictionHistory::default(), 0);
    assert_eq!(found.wake_at, Some(later(80)), "re-evaluated when it would become stuck");
}

/// A response, and whether the eviction is retried after each number of seconds.
type RetryCase = (EvictionResponse, &'static [(i64, bool)]);

#[test]
fn each_response_has_its_backoff() {
    let message = || "no".to_owned();
    let rows: Vec<(&str, RetryCase)> = vec![
        ("accepted, and the list lags", (EvictionResponse::Accepted, &[(0, false), (4, false), (5, true)])),
        ("gone, and the list lags", (EvictionResponse::Gone, &[(4, false), (5, true)])),
        ("throttled", (EvictionResponse::Throttled { retry_after_seconds: None }, &[(0, false), (1, true)])),
        (
            "throttled for a time",
            (EvictionResponse::Throttled { retry_after_seconds: Some(7) }, &[(6, false), (7, true)]),
        ),
        (
            "throttled for far too long a time",
            (EvictionResponse::Throttled { retry_after_seconds: Some(9_999) }, &[(59, false), (60, true)]),
        ),
        ("conflict", (EvictionResponse::UidConflict, &[(0, false), (1, true)])),
        ("its namespace ends", (EvictionResponse::NamespaceTerminating, &[(0, false), (3_600, false)])),
        (
            "two budgets that are not seen here",
            (EvictionResponse::TwoBudgets { message: message() }, &[(29, false), (30, true)]),
        ),
        ("a webhook", (EvictionResponse::WebhookDenied { message: message() }, &[(9, false), (10, true)])),
        ("transient", (EvictionResponse::Transient { message: message() }, &[(0, false), (1, true)])),
        ("unknown is no success", (EvictionResponse::Unknown { message: message() }, &[(0, false), (1, true)])),
        (
            "a budget that is not seen here",
            (
                EvictionResponse::RefusedByBudget { budget: None, message: message(), retry_after_seconds: None },
                &[(4, false), (5, true)],
            ),
        ),
    ];
    let cluster = cluster(vec![web("a")], vec![]);
    for (row, (response, later_on)) in rows {
        let mut history = EvictionHistory::default();
        history.record(result_for(&decide(&cluster, &history, 0), "a", response, 0));
        for (seconds, again) in later_on {
            let found = decide(&cluster, &history, *seconds);
            assert_eq!(!found.send.is_empty(), *again, "{row} after {seconds} s: {}", describe(&found));
        }
    }
}

#[test]
fn backoff_grows_for_repeated_responses() {
    let rows: Vec<(&str, EvictionResponse, &[i64])> = vec![
        ("webhook", EvictionResponse::WebhookDenied { message: "no".to_owned() }, &[10, 20, 40, 60, 60]),
        ("transient", EvictionResponse::Transient { message: "no".to_owned() }, &[1, 1, 1, 2, 4, 5, 5]),
        (
            "budget",
            EvictionResponse::RefusedByBudget { budget: None, message: "no".to_owned(), retry_after_seconds: None },
            &[5, 10, 20, 30, 30],
        ),
    ];
    let cluster = cluster(vec![web("a")], vec![]);
    for (row, response, waits) in rows {
        let (mut history, mut at) = (EvictionHistory::default(), 0);
        let mut found = decide(&cluster, &history, at);
        for wait in waits {
            history.record(result_for(&found, "a", response.clone(), at));
            let early = decide(&cluster, &history, at + wait - 1);
            assert!(early.send.is_empty() || *wait == 1, "{row}: {wait} s are not over");
            at += wait;
            found = decide(&cluster, &history, at);
            assert_eq!(describe(&found), "[a] ", "{row}: after {wait} s");
        }
        // A different response starts its own backoff.
        history.record(result_for(&found, "a", EvictionResponse::UidConflict, at));
        assert_eq!(describe(&decide(&cluster, &history, at + 1)), "[a] ", "{row}: a different response");
    }
}

#[test]
fn backoff_grows_for_alternating_failures() {
    let (cluster, mut history) = (cluster(vec![web("a")], vec![]), EvictionHistory::default());
    let found = decide(&cluster, &history, 0);
    for _ in 0..6 {
        history.record(result_for(&found, "a", EvictionResponse::UidConflict, 0));
        history.record(result_for(&found, "a", EvictionResponse::Transient { message: "no".to_owned() }, 0));
    }
    assert!(decide(&cluster, &history, 4).send.is_empty());
    assert_eq!(describe(&decide(&cluster, &history, 5)), "[a] ");
}

#[test]
fn refused_queue_waits_until_its_budget_changes() {
    let refused = EvictionResponse::RefusedByBudget {
        budget: Some("web".to_owned()),
        message: "The disruption budget web needs 2 healthy pods and has 2 currently".to_owned(),
        retry_after_seconds: None,
    };
    let mut cluster = cluster(vec![web("a"), web("b")], vec![budget_document("web", status(2, 4, 2, 4))]);
    let mut history = EvictionHistory::default();
    let first = decide(&cluster, &history, 0);
    assert_eq!(describe(&first), "[a b] ");
    history.record(result_for(&first, "a", refused.clone(), 0));
    let held = decide(&cluster, &history, 1);
    let why = "was refused by budget web: The disruption budget web needs 2 healthy pods and has 2 currently";
    assert_eq!(describe(&held), format!("[] a {why}; b {why}"), "the entire queue");
    assert_eq!(held.wake_at, Some(later(5)), "retried even without a change");
    cluster.budgets[0]["metadata"]["resourceVersion"] = json!("2");
    assert_eq!(describe(&decide(&cluster, &history, 1)), "[a b] ", "the budget changed");
    cluster.budgets[0]["metadata"]["resourceVersion"] = json!("1");
    assert_eq!(describe(&decide(&cluster, &history, 5)), "[a b] ", "it did not, and the time is over");
    let processed = EvictionResponse::RefusedByBudget {
        budget: None,
        message: "processed".to_owned(),
        retry_after_seconds: Some(10),
    };
    let mut history = EvictionHistory::default();
    history.record(result_for(&first, "a", processed, 0));
    assert!(decide(&cluster, &history, 9).send.is_empty(), "the server said 10 s");
    assert_eq!(describe(&decide(&cluster, &history, 10)), "[a b] ");
    // Another queue does not wait.
    let mut both = cluster.clone();
    both.pods.push(labelled("c", json!({"app": "other"})));
    let mut history = EvictionHistory::default();
    history.record(result_for(&first, "a", refused, 0));
    assert!(describe(&decide(&both, &history, 1)).starts_with("[c] "));
}

#[test]
fn accepted_and_in_flight_evictions_count_against_the_budget() {
    let cluster = cluster(vec![web("a"), web("b"), web("c")], vec![budget_document("web", status(2, 4, 2, 4))]);
    let mut history = EvictionHistory::default();
    let first = decide(&cluster, &history, 0);
    assert_eq!(describe(&first), "[a b] c waits for its turn in budget shop/web");
    history.sent(&first.send[0]);
    let flying = decide(&cluster, &history, 1);
    assert_eq!(describe(&flying), "[b] a is being evicted; c waits for its turn in budget shop/web");
    // The eviction was accepted after the budget was read, so the budget does not reflect it.
    history.record(result_for(&first, "a", EvictionResponse::Accepted, 1));
    assert_eq!(describe(&decide(&cluster, &history, 1)), "[b] a was evicted; c waits for its turn in budget shop/web");
    // The budget was read again, so its status is current.
    assert_eq!(describe(&decide(&cluster, &history, 2)), "[b c] a was evicted");
    history.sent(&first.send[1]);
    history.not_sent(&first.send[1]);
    assert_eq!(describe(&decide(&cluster, &history, 2)), "[b c] a was evicted", "it was not sent after all");
}

#[test]
fn evicts_stateful_set_pods_one_at_a_time() {
    let set = |replicas: i64, ready: i64, version: &str| {
        let mut set = workload("db", replicas, ready);
        set["metadata"]["resourceVersion"] = json!(version);
        vec![set]
    };
    let with = |pods: Vec<Value>, stateful_sets: Vec<Value>| Cluster { pods, stateful_sets, ..Cluster::default() };
    let both = || vec![stateful_pod("db", 0), stateful_pod("db", 1)];
    let with_status = |status: Value| {
        let mut sets = set(3, 3, "1");
        for (key, value) in status.as_object().expect("a map") {
            sets[0]["status"][key] = value.clone();
        }
        sets
    };
    let leaving_elsewhere = || with_status(json!({"currentReplicas": 2}));
    let rolled_out = || {
        with_status(json!({"currentReplicas": 1, "updatedReplicas": 2, "currentRevision": "a", "updateRevision": "b"}))
    };
    let of_kruise = |set: &str, ordinal: usize| {
        let mut pod = stateful_pod(set, ordinal);
        pod["metadata"]["ownerReferences"][0]["apiVersion"] = json!("apps.kruise.io/v1beta1");
        pod
    };
    let mut first_ends = both();
    first_ends[0]["metadata"]["deletionTimestamp"] = json!("2026-11-30T01:00:30Z");
    let rows: Vec<(&str, Cluster, &str)> = vec![
        (
            "all Ready",
            with(both(), set(3, 3, "1")),
            "[db-0] db-1 waits for StatefulSet db: another of its pods is evicted first",
        ),
        (
            "one ends",
            with(first_ends, set(3, 2, "1")),
            "[] db-0 is terminating, due 2026-11-30T01:00:30Z; db-1 waits for StatefulSet db: another of its pods is \
             evicted first",
        ),
        (
            "the first is not Ready elsewhere yet",
            with(vec![stateful_pod("db", 1)], set(3, 2, "2")),
            "[] db-1 waits for StatefulSet db: 1 of 2 pods on other nodes are Ready",
        ),
        ("it is", with(vec![stateful_pod("db", 1)], set(3, 3, "3")), "[db-1] "),
        (
            "one ends on another node, and is Ready still",
            with(vec![stateful_pod("db", 0)], leaving_elsewhere()),
            "[] db-0 waits for StatefulSet db: 1 of 2 pods on other nodes are Ready",
        ),
        ("it is rolled out", with(vec![stateful_pod("db", 0)], rolled_out()), "[db-0] "),
        (
            "of another API group",
            with(vec![of_kruise("db", 1)], vec![]),
            "[] db-1 waits for StatefulSet db: it could not be read",
        ),
        (
            "it was deleted",
            with(both(), vec![]),
            "[db-0] db-1 waits for StatefulSet db: another of its pods is evicted first",
        ),
    ];
    for (row, cluster, expected) in rows {
        assert_eq!(describe(&decide(&cluster, &EvictionHistory::default(), 0)), expected, "{row}");
    }
    // The status predates the eviction, so it still counts the deleted pod as Ready.
    let mut history = EvictionHistory::default();
    let first = decide(&with(both(), set(3, 3, "1")), &history, 0);
    history.record(result_for(&first, "db-0", EvictionResponse::Accepted, 0));
    let gone = with(vec![stateful_pod("db", 1)], set(3, 3, "1"));
    assert_eq!(
        describe(&decide(&gone, &history, 9)),
        "[] db-1 waits for StatefulSet db: its status is older than the last eviction"
    );
    assert_eq!(describe(&decide(&with(vec![stateful_pod("db", 1)], set(3, 3, "4")), &history, 9)), "[db-1] ");
    // After an inconclusive response, the pod counts as possibly evicted until a newer list shows otherwise.
    let mut history = EvictionHistory::default();
    history.record(result_for(&first, "db-0", EvictionResponse::Transient { message: "reset".to_owned() }, 1));
    assert_eq!(
        describe(&decide(&with(both(), set(3, 3, "1")), &history, 1)),
        "[] db-0 was not evicted: reset; db-1 waits for StatefulSet db: another of its pods is evicted first"
    );
    // A `force` rule evicts the pods together.
    let force = settings("[[drain.rules]]\nname = \"db\"\npods = \"app=db\"\nforce = true\n");
    assert_eq!(
        describe(&decide_with(&with(both(), set(3, 2, "1")), &force, &EvictionHistory::default(), 0)),
        "[db-0 db-1] "
    );
    // If there is a budget, it sets the limit.
    let mut budgeted = with(both(), set(3, 3, "1"));
    budgeted.budgets = vec![budget_document(
        "db",
        json!({"spec": {"selector": {"matchLabels": {"app": "db"}}}, "status": {"disruptionsAllowed": 2}}),
    )];
    assert_eq!(describe(&decide(&budgeted, &EvictionHistory::default(), 0)), "[db-0 db-1] ");
}

#[test]
fn pod_with_a_claim_is_evicted_only_on_a_recent_read_of_the_claims() {
    let pod = pod_document("a", json!({"spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}}));
    let mut facts = cluster(vec![pod, web("b")], vec![]).facts(now());
    let waits = "[b] a is waiting because its claims are unknown";
    let rows = [
        (Observation::Known { value: Vec::new(), at: now() }, "[a b] ".to_owned()),
        (Observation::Known { value: Vec::new(), at: later(-60) }, format!("{waits}: the last response is 1m old")),
        (Observation::NotQueried, format!("{waits}: not requested")),
    ];
    for (claims, expected) in rows {
        facts.persistent_volume_claims = claims;
        let found = with_view(&facts, &settings(""), now(), |view| next_step(view, &EvictionHistory::default(), now()));
        assert_eq!(describe(&found), expected);
        assert!(found.triggers.claims && found.triggers.replicas, "an eviction can fail and be sent again");
    }
}

/// This applies whether a budget or the StatefulSet blocks the next pod.
#[test]
fn reports_an_unschedulable_replacement() {
    let says = "0/3 nodes are available: 1 node(s) were unschedulable, 2 node(s) had volume node affinity conflict.";
    let pending = |name: &str, set: &str, over: Value| {
        let mut pod = stateful_pod(set, 0);
        pod["metadata"]["name"] = json!(name);
        pod["metadata"]["uid"] = json!("uid-of-its-own");
        pod["spec"] = json!({});
        pod["status"] = json!({"phase": "Pending", "conditions": [
            {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": says}]});
        crate::drain::testing::merge(&mut pod, over);
        pod
    };
    let of = |unscheduled: Vec<Value>, budgets: Vec<Value>| Cluster {
        pods: vec![stateful_pod("db", 1)],
        stateful_sets: vec![workload("db", 2, 1)],
        budgets,
        unscheduled,
        ..Cluster::default()
    };
    let budget = || {
        let selects = json!({"spec": {"selector": {"matchLabels": {"app": "db"}}}});
        let mut over = status(0, 1, 1, 2);
        crate::drain::testing::merge(&mut over, selects);
        vec![budget_document("db", over)]
    };
    let why = "its replacement db-0 cannot be scheduled: 0/3 nodes are available: 1 node(s) were unschedulable, 2 node(s) had \
               volume node affinity conflict";
    let plain = "[] db-1 waits for StatefulSet db: 0 of 1 pods on other nodes are Ready";
    let rows: Vec<(&str, Cluster, String)> = vec![
        (
            "its StatefulSet",
            of(vec![pending("db-0", "db", json!({}))], vec![]),
            format!("[] db-1 is blocked by StatefulSet db: {why}"),
        ),
        (
            "its budget",
            of(vec![pending("db-0", "db", json!({}))], budget()),
            format!("[] db-1 is blocked by budget shop/db: {why}"),
        ),
        ("another's", of(vec![pending("api-0", "api", json!({}))], vec![]), plain.to_owned()),
        (
            "not tried yet",
            of(vec![pending("db-0", "db", json!({"status": {"conditions": []}}))], vec![]),
            plain.to_owned(),
        ),
        (
            "it is terminating",
            of(vec![pending("db-0", "db", json!({"metadata": {"deletionTimestamp": "2026-11-30T01:00:00Z"}}))], vec![]),
            plain.to_owned(),
        ),
        (
            "it has a node",
            of(vec![pending("db-0", "db", json!({"spec": {"nodeName": "n2"}}))], vec![]),
            plain.to_owned(),
        ),
    ];
    for (row, cluster, expected) in rows {
        assert_eq!(describe(&decide(&cluster, &EvictionHistory::default(), 0)), expected, "{row}");
    }
    // If unscheduled pods cannot be read, the pod still waits, with the generic reason.
    let mut facts = of(vec![], vec![]).facts(now());
    facts.unscheduled_pods = crate::facts::Observation::NotQueried;
    assert_eq!(
        describe(&with_view(&facts, &settings(""), now(), |view| next_step(view, &EvictionHistory::default(), now()))),
        plain
    );
}

#[test]
fn unreadable_stateful_sets_block_their_pods() {
    let mut facts = Cluster { pods: vec![stateful_pod("db", 0)], ..Cluster::default() }.facts(now());
    facts.stateful_sets = crate::facts::Observation::NotQueried;
    let found = with_view(&facts, &settings(""), now(), |view| next_step(view, &EvictionHistory::default(), now()));
    assert_eq!(describe(&found), "[] db-0 waits for StatefulSet db: it could not be read");
}

#[test]
fn permanent_errors_end_the_drain() {
    let cluster = cluster(vec![web("a"), web("b")], vec![]);
    for (response, expected) in [
        (
            EvictionResponse::Forbidden { message: "forbidden".to_owned() },
            "maint is not permitted to evict pods: forbidden",
        ),
        (
            EvictionResponse::Invalid { message: "odd".to_owned() },
            "the API server rejected the eviction as invalid: odd",
        ),
    ] {
        let mut history = EvictionHistory::default();
        let first = decide(&cluster, &history, 0);
        history.record(result_for(&first, "a", response.clone(), 0));
        let found = decide(&cluster, &history, 60);
        if matches!(response, EvictionResponse::Forbidden { .. }) {
            // An API server that has just started might not have loaded RBAC yet.
            assert_eq!((&found.fatal, describe(&found).as_str()), (&None, "[a b] "));
        }
        history.record(result_for(&first, "a", response, 61));
        let found = decide(&cluster, &history, 120);
        assert_eq!((found.fatal.as_deref(), found.send.len()), (Some(expected), 0));
    }
}

#[test]
fn eviction_carries_grace_period_and_basis() {
    let rule = settings("[[drain.rules]]\nname = \"quick\"\npods = \"app=web\"\ngrace_seconds = 5\n");
    let cluster = cluster(vec![web("a")], vec![budget_document("web", json!({"metadata": {"resourceVersion": "42"}}))]);
    let found = decide_with(&cluster, &rule, &EvictionHistory::default(), 0);
    let eviction = &found.send[0];
    assert_eq!((eviction.grace_seconds, eviction.basis.as_str(), eviction.uid.as_str()), (Some(5), "42", "uid-a"));
    assert_eq!(eviction.queue, EvictionQueue::Budget("uid-budget-web".to_owned()));
}

#[test]
fn history_keeps_one_response_per_pod_up_to_the_limit() {
    let mut history = EvictionHistory::default();
    let eviction = |uid: &str| Eviction {
        namespace: "shop".to_owned(),
        name: uid.to_owned(),
        uid: uid.to_owned(),
        grace_seconds: None,
        queue: EvictionQueue::Pod(uid.to_owned()),
        basis: String::new(),
    };
    let mut note =
        |uid: &str, response| history.record(EvictionResult { eviction: eviction(uid), response, at: now() });
    note("a", EvictionResponse::UidConflict);
    note("b", EvictionResponse::Gone);
    note("a", EvictionResponse::Accepted);
    for index in 0..1_999 {
        note(&index.to_string(), EvictionResponse::Accepted);
    }
    let last = history.last();
    assert_eq!(
        (last.len(), last[0].eviction.uid.as_str(), &last[0].response),
        (2_000, "a", &EvictionResponse::Accepted)
    );
}
