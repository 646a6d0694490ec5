//! Tests for gate `exclusive`.

use serde_json::{Value, json};

use super::GATE;
use crate::api::{Moment, Reason, Status};
use crate::facts::{FailureKind, Observation};
use crate::gates::testing::mutation;
use crate::gates::testing::{Case, NODES, ago, good, known, node, now};
use crate::testing::make_worker;

fn case() -> Case {
    let mut case = Case::default();
    case.facts.daemon_sets = good(&[kured(None)]);
    case.facts.maintenances = good(&[]);
    case
}

fn kured(lock: Option<&str>) -> Value {
    let mut document = json!({
        "metadata": {"name": "kured", "namespace": "kube-system", "annotations": {}},
        "spec": {"template": {"spec": {"containers": [{"image": "ghcr.io/kubereboot/kured:1.23.0"}]}}},
        "status": {"desiredNumberScheduled": 3, "numberReady": 3},
    });
    if let Some(lock) = lock {
        document["metadata"]["annotations"]["weave.works/kured-node-lock"] = json!(lock);
        if lock.contains("maxOwners") {
            document["spec"]["template"]["spec"]["containers"][0]["args"] = json!(["--concurrency=2"]);
        }
    }
    document
}

fn worker(name: &str) -> Value {
    let mut document = node(name);
    make_worker(&mut document);
    document
}

fn cordoned(mut document: Value) -> Value {
    document["spec"]["unschedulable"] = json!(true);
    document
}

fn not_ready(mut document: Value) -> Value {
    document["status"]["conditions"][0]["status"] = json!("Unknown");
    document["status"]["conditions"][0]["reason"] = json!("NodeStatusUnknown");
    document
}

fn run(node: &str, phase: &str) -> Value {
    json!({"metadata": {"name": format!("{node}-1"), "uid": "u-1"}, "spec": {"nodeName": node}, "status": {"phase": phase}})
}

type Row = (&'static str, fn(&mut Case), Status, Reason, &'static str);

fn check(rows: &[Row]) {
    for (row, mutate, status, reason, message) in rows {
        let mut case = case();
        mutate(&mut case);
        let finding = case.evaluate(&GATE);
        assert_eq!((finding.status, finding.reason), (*status, *reason), "{row}: {finding:?}");
        assert!(finding.message.contains(message), "{row}: {}", finding.message);
    }
}

#[test]
fn counts_other_unavailable_nodes() {
    use {Reason::TooManyUnavailable, Status::Block};
    let rows: [Row; 19] = [
        ("healthy", |_| {}, Status::Pass, Reason::Passed, "0 other nodes are unavailable (limit 1)"),
        (
            "the target itself does not count",
            |c| {
                c.facts.nodes = good(&[node("worker1"), cordoned(not_ready(node("worker2"))), node("worker3")]);
                c.facts.maintenances = good(&[run("worker2", "Draining")]);
            },
            Status::Pass,
            Reason::Passed,
            "0 other nodes",
        ),
        (
            "another one is not Ready",
            |c| c.facts.nodes = good(&[node("worker1"), node("worker2"), not_ready(node("worker3"))]),
            Block,
            TooManyUnavailable,
            "1 other node is unavailable, which reaches the limit of 1 (max_unavailable): worker3 is NotReady",
        ),
        (
            "another one is cordoned by anyone, the lock is free",
            |c| c.facts.nodes = good(&[cordoned(node("worker1")), node("worker2"), node("worker3")]),
            Block,
            TooManyUnavailable,
            "worker1 is cordoned",
        ),
        (
            "names the manager that cordoned it",
            |c| {
                let mut other = cordoned(node("worker1"));
                other["metadata"]["managedFields"] = json!([{
                    "manager": "kubectl-cordon", "fieldsV1": {"f:spec": {"f:unschedulable": {}}},
                }]);
                c.facts.nodes = good(&[other, node("worker2"), node("worker3")]);
            },
            Block,
            TooManyUnavailable,
            "worker1 is cordoned by kubectl-cordon",
        ),
        (
            "cordoned by the taint only",
            |c| {
                let mut other = node("worker1");
                other["spec"]["taints"] = json!([{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}]);
                c.facts.nodes = good(&[other, node("worker2"), node("worker3")]);
            },
            Block,
            TooManyUnavailable,
            "worker1 is cordoned",
        ),
        (
            "about to be deleted by the cluster autoscaler",
            |c| {
                let mut other = node("worker1");
                other["spec"]["taints"] = json!([{"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}]);
                c.facts.nodes = good(&[other, node("worker2"), node("worker3")]);
            },
            Block,
            TooManyUnavailable,
            "worker1 is about to be deleted",
        ),
        (
            "other taints are ignored",
            |c| {
                let mut other = node("worker1");
                other["spec"]["taints"] =
                    json!([{"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}]);
                c.facts.nodes = good(&[other, node("worker2"), node("worker3")]);
            },
            Status::Pass,
            Reason::Passed,
            "0 other nodes",
        ),
        (
            "in flight",
            |c| c.facts.maintenances = good(&[run("worker3", "Settling")]),
            Block,
            TooManyUnavailable,
            "worker3 is under maintenance (Maintenance worker3-1, Settling)",
        ),
        (
            "held is in flight",
            |c| c.facts.maintenances = good(&[run("worker3", "Held")]),
            Block,
            TooManyUnavailable,
            "(Maintenance worker3-1, Held)",
        ),
        (
            "a phase of a later version is in flight",
            |c| c.facts.maintenances = good(&[run("worker3", "Blessing")]),
            Block,
            TooManyUnavailable,
            "(Maintenance worker3-1, Blessing)",
        ),
        (
            "pending and ended ones are not",
            |c| {
                c.facts.maintenances = good(&[
                    json!({"metadata": {"name": "a"}, "spec": {"nodeName": "worker1"}}),
                    run("worker3", "Pending"),
                    run("worker3", "Succeeded"),
                    run("worker3", "Failed"),
                    run("worker1", "Cancelled"),
                ]);
            },
            Status::Pass,
            Reason::Passed,
            "0 other nodes",
        ),
        (
            "in flight on a node that is gone, ignored or not",
            |c| {
                c.settings.limits.ignore_nodes = vec!["gone".into()];
                c.facts.maintenances = good(&[run("gone", "Returning")]);
            },
            Block,
            TooManyUnavailable,
            "gone is under maintenance",
        ),
        (
            "one node counts once",
            |c| {
                c.settings.limits.max_unavailable = 2;
                c.facts.nodes = good(&[worker("worker1"), worker("worker2"), cordoned(not_ready(worker("worker3")))]);
                c.facts.maintenances = good(&[run("worker3", "Draining")]);
                lock(c, r#"{"maxOwners":2,"locks":[]}"#);
            },
            Status::Pass,
            Reason::Passed,
            "1 other node is unavailable (limit 2)",
        ),
        (
            "two of two",
            |c| {
                c.settings.limits.max_unavailable = 2;
                c.facts.nodes = good(&[cordoned(worker("worker1")), worker("worker2"), not_ready(worker("worker3"))]);
            },
            Block,
            TooManyUnavailable,
            "2 other nodes are unavailable, which reaches the limit of 2 (max_unavailable): worker1 is \
             cordoned; worker3 is NotReady",
        ),
        (
            "an ignored worker does not count, for any reason",
            |c| {
                c.settings.limits.ignore_nodes = vec!["worker3".into()];
                c.facts.nodes = good(&[node("worker1"), node("worker2"), cordoned(not_ready(worker("worker3")))]);
                c.facts.maintenances = good(&[run("worker3", "Held")]);
            },
            Status::Pass,
            Reason::Passed,
            "0 other nodes",
        ),
        (
            "an ignored control-plane node counts",
            |c| {
                c.settings.limits.ignore_nodes = vec!["worker3".into()];
                c.facts.nodes = good(&[node("worker1"), node("worker2"), cordoned(node("worker3"))]);
            },
            Block,
            TooManyUnavailable,
            "worker3 is cordoned",
        ),
        (
            "a second server, whatever the limit",
            |c| {
                c.settings.limits.max_unavailable = 5;
                c.facts.nodes = good(&[node("worker1"), node("worker2"), not_ready(node("worker3"))]);
            },
            Block,
            TooManyUnavailable,
            "worker2 is a control-plane node, so all other control-plane nodes must be available: worker3 is \
             NotReady",
        ),
        (
            "a limit of 0",
            |c| c.settings.limits.max_unavailable = 0,
            Block,
            TooManyUnavailable,
            "0 other nodes are unavailable, which reaches the limit of 0 (max_unavailable)",
        ),
    ];
    check(&rows);
}

fn lock(case: &mut Case, text: &str) {
    case.facts.daemon_sets = good(&[kured(Some(text))]);
}

#[test]
fn kureds_lock() {
    use {Reason::KuredLockHeld, Status::Block};
    fn beside(c: &mut Case, text: &str) {
        c.settings.limits.max_unavailable = 2;
        c.facts.nodes = good(&["worker1", "worker2", "worker3"].map(worker));
        c.facts.maintenances = good(&[run("worker3", "Returning")]);
        lock(c, text);
    }
    const RUN_LOCK: &str = r#"{"nodeID":"maint:worker3","maint":{"maintenance":"u-1"}}"#;
    let rows: [Row; 18] = [
        (
            "this run's entry",
            |c| {
                c.run = Some(crate::gates::RunContext { maintenance_uid: "u-1".into(), ..Default::default() });
                lock(c, RUN_LOCK);
            },
            Status::Pass,
            Reason::Passed,
            "no other holder",
        ),
        (
            "the entry of a deleted Maintenance",
            |c| lock(c, RUN_LOCK),
            Block,
            Reason::KuredLockHeldByMaint,
            "a deleted Maintenance holds kured's lock",
        ),
        (
            "single: the entry of a concurrent run",
            |c| beside(c, RUN_LOCK),
            Block,
            Reason::KuredLockHeldByMaint,
            "Maintenance worker3-1 (node worker3, Returning) holds",
        ),
        (
            "multi: the entry of a concurrent run",
            |c| beside(c, &format!(r#"{{"maxOwners":2,"locks":[{RUN_LOCK}]}}"#)),
            Status::Pass,
            Reason::Passed,
            "1 other node",
        ),
        (
            "multi: kured's slot for a concurrent run",
            |c| beside(c, r#"{"maxOwners":2,"locks":[{"nodeID":"worker3"}]}"#),
            Status::Pass,
            Reason::Passed,
            "1 other node is unavailable (limit 2)",
        ),
        (
            "single: it has no second slot",
            |c| beside(c, r#"{"nodeID":"worker3"}"#),
            Block,
            KuredLockHeld,
            "node worker3 holds kured's lock",
        ),
        (
            "held by another node",
            |c| lock(c, &format!(r#"{{"nodeID":"worker1","created":"{}","TTL":0}}"#, ago(600))),
            Block,
            KuredLockHeld,
            "node worker1 holds kured's lock on DaemonSet kube-system/kured, since 2026-11-30T00:50:00Z",
        ),
        (
            "expired, and the node is still there",
            |c| lock(c, &format!(r#"{{"nodeID":"worker1","created":"{}","TTL":1000000000}}"#, ago(600))),
            Block,
            KuredLockHeld,
            "(TTL expired, but the node may still be down)",
        ),
        ("held by the target", |c| lock(c, r#"{"nodeID":"worker2"}"#), Status::Pass, Reason::Passed, "no other holder"),
        (
            "kured#478: held by a node that is gone",
            |c| lock(c, &format!(r#"{{"nodeID":"old","created":"{}","TTL":0}}"#, ago(600))),
            Status::Warn,
            KuredLockHeld,
            "kured's lock on DaemonSet kube-system/kured is held by old, since 2026-11-30T00:50:00Z, but that \
             node does not exist",
        ),
        (
            "held by a node whose object cannot be read: it exists",
            |c| {
                let mut odd = node("worker1");
                odd["status"]["nodeInfo"]["bootID"] = Value::Null;
                c.facts.nodes = known(&[odd, node("worker2"), node("worker3")]);
                lock(c, r#"{"nodeID":"worker1"}"#);
            },
            Block,
            KuredLockHeld,
            "node worker1 holds kured's lock",
        ),
        (
            "held by hand",
            |c| lock(c, r#"{"nodeID":"manual"}"#),
            Block,
            KuredLockHeld,
            "kured's lock on DaemonSet kube-system/kured is held manually (nodeID `manual`), no timestamp",
        ),
        (
            "released, multi",
            |c| lock(c, r#"{"maxOwners":2,"locks":[]}"#),
            Status::Pass,
            Reason::Passed,
            "no other holder",
        ),
        (
            "multi: the target and another one",
            |c| lock(c, r#"{"maxOwners":2,"locks":[{"nodeID":"worker2"},{"nodeID":"worker3"}]}"#),
            Block,
            KuredLockHeld,
            "node worker3 holds kured's lock",
        ),
        (
            "multi: the target twice",
            |c| lock(c, r#"{"maxOwners":2,"locks":[{"nodeID":"worker2"},{"nodeID":"worker2"}]}"#),
            Status::Pass,
            Reason::Passed,
            "no other holder",
        ),
        (
            "garbage",
            |c| lock(c, "held by anna"),
            Status::Unknown,
            Reason::KuredLockUnreadable,
            "kured's lock on DaemonSet kube-system/kured is not valid JSON",
        ),
        (
            "the lock of a second kured",
            |c| {
                let mut second = kured(Some(r#"{"nodeID":"worker3"}"#));
                second["metadata"]["name"] = json!("kured-gpu");
                c.facts.daemon_sets = good(&[kured(None), second]);
            },
            Block,
            KuredLockHeld,
            "node worker3 holds kured's lock on DaemonSet kube-system/kured-gpu",
        ),
        (
            "the annotation alone is only a request",
            |c| {
                let mut other = node("worker1");
                other["metadata"]["annotations"] = json!({"weave.works/kured-reboot-in-progress": ago(60)});
                c.facts.nodes = good(&[other, node("worker2"), node("worker3")]);
            },
            Status::Pass,
            Reason::Passed,
            "no other holder",
        ),
    ];
    check(&rows);
}

#[test]
fn unreadable_sources() {
    use {Reason::ObservationFailed, Status::Unknown};
    let rows: [Row; 11] = [
        (
            "Maintenances not queried, in a dump",
            |c| c.facts.maintenances = Observation::NotAsked,
            Status::Pass,
            Reason::Passed,
            "0 other nodes",
        ),
        (
            "Maintenances not queried in a run",
            |c| {
                c.moment = Moment::Handover;
                c.facts.maintenances = Observation::NotAsked;
            },
            Unknown,
            Reason::NotAsked,
            "no data for maintenances: not queried",
        ),
        (
            "nodes failed",
            |c| c.facts.nodes = Observation::Failed { kind: FailureKind::Timeout, detail: "5 s".into(), at: now() },
            Unknown,
            ObservationFailed,
            "cannot read nodes (timeout): 5 s",
        ),
        (
            "nodes not queried",
            |c| c.facts.nodes = Observation::NotAsked,
            Unknown,
            Reason::NotAsked,
            "no data for nodes: not queried",
        ),
        (
            "DaemonSets failed: the lock is not known",
            |c| {
                c.facts.daemon_sets =
                    Observation::Failed { kind: FailureKind::Forbidden, detail: "403".into(), at: now() }
            },
            Unknown,
            ObservationFailed,
            "cannot read daemon-sets (forbidden): 403",
        ),
        (
            "DaemonSets absent: built in, so the response is invalid",
            |c| c.facts.daemon_sets = Observation::Absent { at: now() },
            Unknown,
            ObservationFailed,
            "the API server reports that daemon-sets do not exist, although the kind is built in",
        ),
        (
            "no CRD, no runs",
            |c| c.facts.maintenances = Observation::Absent { at: now() },
            Status::Pass,
            Reason::Passed,
            "0",
        ),
        (
            "Maintenances failed",
            |c| {
                c.facts.maintenances =
                    Observation::Failed { kind: FailureKind::Server, detail: "500".into(), at: now() }
            },
            Unknown,
            ObservationFailed,
            "cannot read maintenances (server): 500",
        ),
        (
            "a block wins over an unknown",
            |c| {
                c.facts.daemon_sets = Observation::NotAsked;
                c.facts.nodes = good(&[node("worker1"), node("worker2"), cordoned(node("worker3"))]);
            },
            Status::Block,
            Reason::TooManyUnavailable,
            "worker3 is cordoned; and 1 more",
        ),
        (
            "a malformed node",
            |c| {
                let mut odd = node("worker3");
                odd["spec"]["unschedulable"] = json!("false");
                c.facts.nodes = known(&[node("worker1"), node("worker2"), odd]);
            },
            Unknown,
            Reason::ObservationMalformed,
            "Node worker3: spec.unschedulable is a string, expected true or false",
        ),
        (
            "stale",
            |c| c.now = now() + jiff::SignedDuration::from_secs(31),
            Unknown,
            Reason::ObservationStale,
            "data for nodes is stale: 31s old (limit 30s)",
        ),
    ];
    check(&rows);
}

#[test]
fn mutations_do_not_turn_a_block_into_a_pass() {
    let with_other = |other: &Value| {
        let mut case = case();
        case.facts.nodes = known(&[node("worker1"), node("worker2"), other.clone()]);
        case.evaluate(&GATE)
    };
    // Kubernetes treats an absent or null `spec.unschedulable` as false.
    mutation::check(
        &cordoned(node("worker3")),
        &["/spec/unschedulable deleted", "/spec/unschedulable nulled"],
        with_other,
    );
    mutation::check(&not_ready(node("worker3")), &[], with_other);
    // Without the role label the node is a worker, so only the limit applies.
    let second_server = |other: &Value| {
        let mut case = case();
        case.settings.limits.max_unavailable = 2;
        case.facts.nodes = known(&[node("worker1"), node("worker2"), other.clone()]);
        case.evaluate(&GATE)
    };
    mutation::check(
        &not_ready(node("worker3")),
        &[
            "/metadata/labels deleted",
            "/metadata/labels nulled",
            "/metadata/labels/node-role.kubernetes.io~1control-plane deleted",
        ],
        second_server,
    );

    let with_run = |run: &Value| {
        let mut case = case();
        case.facts.maintenances = known(std::slice::from_ref(run));
        case.evaluate(&GATE)
    };
    // A new Maintenance has no status. Without a status or a phase, it is Pending.
    mutation::check(
        &run("worker3", "Draining"),
        &["/status deleted", "/status nulled", "/status/phase deleted", "/status/phase nulled"],
        with_run,
    );

    let with_lock = |lock: &Value| {
        let mut case = case();
        case.facts.daemon_sets = known(&[kured(Some(&lock.to_string()))]);
        case.evaluate(&GATE)
    };
    let entry = json!({"nodeID": "worker3", "metadata": {"unschedulable": false}, "created": ago(9), "TTL": 0});
    mutation::check(&entry, &[], with_lock);
    // Removing an entry from the list releases that lock.
    mutation::check(&json!({"maxOwners": 2, "locks": [entry]}), &["/locks/0 deleted"], with_lock);

    let with_kured = |kured: &Value| {
        let mut case = case();
        case.facts.daemon_sets = known(std::slice::from_ref(kured));
        case.evaluate(&GATE)
    };
    // kured releases a single-owner lock by deleting the annotation.
    mutation::check(
        &kured(Some(r#"{"nodeID":"worker3"}"#)),
        &[
            "/metadata/annotations deleted",
            "/metadata/annotations nulled",
            "/metadata/annotations/weave.works~1kured-node-lock deleted",
        ],
        with_kured,
    );
}

#[test]
fn evidence_has_one_entry_per_node() {
    let mut case = case();
    case.settings.limits.max_unavailable = 2;
    case.facts.nodes =
        good(&NODES.map(|name| if name == "worker2" { node(name) } else { cordoned(not_ready(node(name))) }));
    let finding = case.evaluate(&GATE);
    let shown: Vec<_> = finding.evidence.iter().map(|one| (one.object.as_str(), one.value.as_str())).collect();
    assert_eq!(shown, [("Node worker1", "NotReady, cordoned"), ("Node worker3", "NotReady, cordoned")]);
    assert_eq!(finding.since.map(|since| since.to_string()).as_deref(), Some(ago(86_400).as_str()));
}

#[test]
fn counts_nodes_that_something_else_is_taking() {
    let tainted = |key: &str| ("spec", "taints", json!([{"key": key, "effect": "NoSchedule"}]));
    let rows = [
        (tainted("karpenter.sh/disrupted"), "worker1 is about to be deleted"),
        (("metadata", "deletionTimestamp", json!(ago(40))), "worker1 is being deleted"),
        (tainted("node.kubernetes.io/out-of-service"), "worker1 is shutting down"),
        (tainted("node.cloudprovider.kubernetes.io/shutdown"), "worker1 is shutting down"),
        (tainted("DeletionCandidateOfClusterAutoscaler"), "0 other nodes"),
        (tainted("node.cluster.x-k8s.io/outdated-revision"), "0 other nodes"),
    ];
    for ((part, field, value), message) in rows {
        let (mut case, mut nodes) = (case(), NODES.map(worker));
        nodes[0][part][field] = value;
        case.facts.nodes = good(&nodes);
        let finding = case.evaluate(&GATE);
        assert!(finding.message.contains(message), "{finding:?}");
        assert_eq!(finding.blocks(), message.starts_with("worker1"), "{finding:?}");
    }
}
