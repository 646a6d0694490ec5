//! Tests for confirming queries, naming Maintenances and writing the query annotation.

use serde_json::{Value, json};

use super::*;
use crate::facts::FailureKind;
use crate::gates::testing::{ago, node, now, valid};

fn daemon_set() -> Value {
    json!({
        "metadata": {"name": "kured", "namespace": "kube-system"},
        "spec": {"template": {"spec": {"containers": [{"image": "kured:1.23.0"}]}}},
        "status": {"desiredNumberScheduled": 3, "numberReady": 3},
    })
}

fn pod() -> Value {
    json!({
        "metadata": {"name": "kured-x", "namespace": "kube-system", "uid": "u",
            "ownerReferences": [{"kind": "DaemonSet", "name": "kured", "controller": true}]},
        "spec": {"nodeName": "worker2"},
        "status": {"phase": "Running", "podIP": "10.42.1.7", "podIPs": [{"ip": "10.42.1.7"}, {"ip": "fd00::7"}],
            "conditions": [{"type": "Ready", "status": "True"}]},
    })
}

fn decoded(document: &Value) -> Node {
    valid::<Node>(std::slice::from_ref(document)).valid().next().expect("a node").clone()
}

fn facts(pods: &[Value]) -> Facts {
    Facts { daemon_sets: valid(&[daemon_set()]), target_pods: valid(pods), ..Facts::default() }
}

#[test]
fn confirms_a_query_with_a_ready_pod_and_a_second_signal() {
    let mutated = |change: fn(&mut Value)| {
        let mut pod = pod();
        change(&mut pod);
        pod
    };
    let not_ready = mutated(|pod| pod["status"]["conditions"][0]["status"] = json!("False"));
    let ending = mutated(|pod| pod["metadata"]["deletionTimestamp"] = json!("2026-11-30T01:00:00Z"));
    let stranger = mutated(|pod| pod["metadata"]["ownerReferences"][0]["name"] = json!("agent"));
    let elsewhere = mutated(|pod| pod["metadata"]["namespace"] = json!("default"));
    let bare = mutated(|pod| pod["metadata"]["ownerReferences"] = json!([]));
    let (kured, other) = (Some("10.42.1.7"), Some("10.42.1.8"));
    // Pods, address, annotated, metric, source is kured, confirmed.
    let rows: [(&str, &[Value], Option<&str>, bool, Option<bool>, bool, bool); 15] = [
        ("its own address", &[pod()], kured, false, None, true, true),
        ("its second address", &[pod()], Some("fd00::7"), false, None, true, true),
        ("the node's address", &[pod()], Some("10.0.0.1"), false, None, true, true),
        ("another address", &[pod()], other, false, None, false, false),
        ("no address", &[pod()], None, false, None, false, false),
        ("only annotated", &[pod()], other, true, None, false, false),
        ("the metric says so", &[pod()], other, false, Some(true), false, true),
        ("the metric says no", &[pod()], other, false, Some(false), false, false),
        ("its own address, the metric says no", &[pod()], kured, false, Some(false), true, true),
        ("not Ready", &[not_ready], kured, true, Some(true), true, false),
        ("being deleted", &[ending], kured, true, Some(true), true, false),
        ("another DaemonSet's", &[stranger], kured, true, None, false, false),
        ("another namespace's", &[elsewhere], kured, true, None, false, false),
        ("no owner", &[bare], kured, true, None, false, false),
        ("no pod, the node's address", &[], Some("10.0.0.1"), true, Some(true), false, false),
    ];
    for (row, pods, address, annotated, metric, from_kured, confirmed) in rows {
        let mut document = node("worker2");
        if annotated {
            document["metadata"]["annotations"] = json!({"weave.works/kured-reboot-in-progress": ago(600)});
        }
        let (node, facts) = (decoded(&document), facts(pods));
        let pods = kured_pods(&facts).expect(row);
        let source = source_of(address, &node, &pods);
        assert_eq!(source == QueryOrigin::Kured, from_kured, "{row}");
        assert_eq!(is_confirmed(&pods, source, metric == Some(true)), confirmed, "{row}");
    }
}

#[test]
fn fails_when_pods_are_unreadable() {
    let failed = || Observation::Failed { kind: FailureKind::Server, detail: "500".into(), at: now() };
    let rows = [
        (Facts { target_pods: failed(), ..facts(&[]) }, "cannot read the node's pods: 500"),
        (Facts { daemon_sets: Observation::NotQueried, ..facts(&[]) }, "DaemonSets were not read"),
    ];
    for (facts, expected) in rows {
        assert_eq!(kured_pods(&facts), Err(expected.to_owned()));
    }
    let none = Facts { daemon_sets: valid(&[]), ..facts(&[pod()]) };
    assert_eq!(kured_pods(&none), Ok(vec![]));
}

/// A Maintenance of `worker2`, created `seconds` ago.
fn attempt(name: &str, boot: Option<&str>, phase: &str, seconds: i64) -> Maintenance {
    let maintenance = json!({
        "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance",
        "metadata": {"name": name, "creationTimestamp": ago(seconds)},
        "spec": {"nodeName": "worker2", "scope": "reboot", "action": "kured", "trigger": "unattended", "bootID": boot},
        "status": {"phase": phase, "node": {"bootIdBefore": "0F3C-9a1bcd"}},
    });
    serde_json::from_value(maintenance).expect("a record")
}

#[test]
fn name_depends_on_node_boot_and_attempt() {
    let (day, boot) = (86_400, Some("0F3C-9a1bcd"));
    let rows: Vec<(&str, Vec<Maintenance>, &str, Option<&str>)> = vec![
        ("the first", vec![], "0F3C-9a1bcd", Some("worker2-0f3c9a1b-1")),
        ("no boot", vec![], "", None),
        ("a boot ID without alphanumerics", vec![], "---", None),
        ("active", vec![attempt("x", boot, "Pending", day)], "0F3C-9a1bcd", None),
        ("held", vec![attempt("x", boot, "Held", day)], "0F3C-9a1bcd", None),
        ("one ended", vec![attempt("x", boot, "Failed", day)], "0F3C-9a1bcd", Some("worker2-0f3c9a1b-2")),
        (
            "one ended, boot by its status",
            vec![attempt("x", None, "Failed", day)],
            "0F3C-9a1bcd",
            Some("worker2-0f3c9a1b-2"),
        ),
        (
            "ended in another boot",
            vec![attempt("x", Some("old"), "Failed", 1)],
            "0F3C-9a1bcd",
            Some("worker2-0f3c9a1b-1"),
        ),
        (
            "the first was deleted",
            vec![attempt("worker2-0f3c9a1b-2", boot, "Failed", day)],
            "0F3C-9a1bcd",
            Some("worker2-0f3c9a1b-3"),
        ),
        ("a moment ago", vec![attempt("x", boot, "Failed", 599)], "0F3C-9a1bcd", None),
        ("ten minutes ago", vec![attempt("x", boot, "Failed", 600)], "0F3C-9a1bcd", Some("worker2-0f3c9a1b-2")),
        (
            "longer after each",
            vec![attempt("x", boot, "Failed", day), attempt("y", boot, "Cancelled", 1_199)],
            "0F3C-9a1bcd",
            None,
        ),
        (
            "never longer than two hours",
            (0..40).map(|n| attempt(&format!("x{n}"), boot, "Failed", 7_200)).collect(),
            "0F3C-9a1bcd",
            Some("worker2-0f3c9a1b-41"),
        ),
    ];
    for (row, maintenances, boot, expected) in rows {
        let mut document = node("worker2");
        document["status"]["nodeInfo"]["bootID"] = json!(boot);
        let found = maintenance_for_kured(&decoded(&document), &maintenances, now());
        assert_eq!(found.and_then(|maintenance| maintenance.metadata.name).as_deref(), expected, "{row}");
    }
    let mut document = node(&format!("{}.example", "n".repeat(245)));
    document["metadata"]["annotations"] = json!({"weave.works/kured-reboot-in-progress": "2026-11-30T00:00:00Z"});
    let maintenance = maintenance_for_kured(&decoded(&document), &[], now()).expect("a reboot request");
    assert!(maintenance.metadata.name.is_some_and(|name| name.len() < 247));
    let spec = maintenance.spec;
    assert_eq!((spec.action.as_str(), spec.trigger.as_str(), spec.scope.as_str()), ("kured", "unattended", "reboot"));
    assert_eq!(
        (spec.requested_by.as_str(), spec.reason.as_str()),
        ("kured", "kured reports that a reboot is required since 2026-11-30T00:00:00Z")
    );
    assert_eq!(spec.boot_id, Some(format!("boot-{}", document["metadata"]["name"].as_str().expect("a name"))));
}

#[test]
fn only_attempts_to_reboot_delay_the_next_request() {
    let rows: [(fn(&mut Maintenance), bool); 3] = [
        (|_| {}, false),
        (|maintenance| maintenance.spec.scope = "drain-only".into(), true),
        (|maintenance| maintenance.status.as_mut().expect("one").outcome = "Superseded".into(), true),
    ];
    for (change, requested) in rows {
        let mut maintenance = attempt("x", Some("boot-worker2"), "Cancelled", 60);
        change(&mut maintenance);
        assert_eq!(maintenance_for_kured(&decoded(&node("worker2")), &[maintenance], now()).is_some(), requested);
    }
}

#[test]
fn a_query_during_the_backoff_is_recorded_every_ten_minutes() {
    for (age, is_due) in [(None, true), (Some(599), false), (Some(600), true)] {
        let mut runs = ["a", "b"].map(|name| attempt(name, Some("boot-worker2"), "Cancelled", 900));
        let query = age.map(|age| json!({"at": ago(age), "answer": "no", "source": "kured"}).to_string());
        runs[1].metadata.annotations = query.map(|text| [(ANNOTATION_LAST_QUERY.to_owned(), text)].into());
        let (node, decision) = (decoded(&node("worker2")), QueryDecision::deny("a"));
        let written = held_back_query(&node, &runs, &decision, QueryOrigin::Kured, false, now());
        assert_eq!(written.map(|(run, query)| (run.name(), query.at)), is_due.then_some(("b", now())), "{age:?}");
    }
}

#[test]
fn writes_the_annotation_only_when_due() {
    use QueryOrigin::{Elsewhere, Kured};
    let (no, go) = (QueryDecision::deny("a"), QueryDecision::Allow);
    let written = |decision: &str, epoch: i64, source: &str, seconds: i64| {
        Some(json!({"at": ago(seconds), "answer": decision, "epoch": epoch, "source": source}).to_string())
    };
    // Previous annotation, epoch of the Maintenance, decision, source, due.
    let rows = [
        ("the first", None, 0, &no, Kured, true),
        ("again", written("maint: a", 1, "kured", 599), 1, &no, Kured, false),
        ("after ten minutes", written("maint: a", 1, "kured", 600), 1, &no, Kured, true),
        ("a new epoch", written("maint: a", 1, "kured", 1), 2, &no, Kured, true),
        ("a new epoch from elsewhere", written("maint: a", 1, "kured", 1), 2, &no, Elsewhere, true),
        ("kured after another", written("maint: a", 2, "elsewhere", 1), 2, &no, Kured, true),
        ("another after kured", written("maint: a", 2, "kured", 1), 2, &no, Elsewhere, false),
        ("another long after kured", written("maint: a", 2, "kured", 6_000), 2, &no, Elsewhere, false),
        ("elsewhere, after ten minutes", written("maint: a", 2, "elsewhere", 600), 2, &no, Elsewhere, true),
        ("a denial after an allow", written("go", 2, "kured", 1), 2, &no, Kured, true),
        ("a denial to another client after an allow", written("go", 2, "kured", 1), 2, &no, Elsewhere, false),
        ("an allow after a denial", written("maint: a", 2, "kured", 1), 2, &go, Kured, false),
        ("an older view", written("maint: a", 3, "kured", 6_000), 2, &no, Kured, false),
        ("garbage", Some("yes".to_owned()), 2, &no, Kured, true),
    ];
    for (row, before, epoch, decision, source, due) in rows {
        let mut maintenance = attempt("x", None, "Acting", 60);
        if let Some(status) = &mut maintenance.status {
            status.kured = Some(crate::api::v1alpha1::KuredStatus { query_epoch: epoch, ..Default::default() });
        }
        maintenance.metadata.annotations = before.map(|text| [(ANNOTATION_LAST_QUERY.to_owned(), text)].into());
        let expected =
            due.then(|| LastQuery { at: now(), response: decision.message(), epoch, source, reboot_required: false });
        assert_eq!(query_annotation(&maintenance, decision, source, false, now()), expected, "{row}");
    }
    // A finished run whose withdrawn grant kured may still act on.
    let mut maintenance = attempt("x", None, "Failed", 60);
    let closing = crate::api::v1alpha1::WithdrawnGrant { taken_at: None, epoch: 2, pod: String::new(), used: false };
    maintenance.status.as_mut().expect("one").kured =
        Some(crate::api::v1alpha1::KuredStatus { query_epoch: 2, closing: Some(closing), ..Default::default() });
    let recorded = query_annotation(&maintenance, &no, Kured, false, now())
        .map(|last_query| (last_query.epoch, last_query.source));
    assert_eq!(recorded, Some((2, Kured)));
    assert_eq!(query::active(std::slice::from_ref(&maintenance)).count(), 0);
    for (row, change) in [
        (
            "ended",
            (|maintenance| maintenance.status.as_mut().expect("one").phase = "Failed".into()) as fn(&mut Maintenance),
        ),
        ("another action", |maintenance| maintenance.spec.action = "pod".into()),
    ] {
        let mut maintenance = attempt("x", None, "Acting", 60);
        change(&mut maintenance);
        assert_eq!(query_annotation(&maintenance, &no, Kured, false, now()), None, "{row}");
    }
}
