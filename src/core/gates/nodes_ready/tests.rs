//! Tests for gate `nodes-ready`.

use serde_json::{Value, json};

use super::GATE;
use crate::api::{Evidence, Finding, GateId, Moment, Reason, Status};
use crate::facts::{FailureKind, Observation};
use crate::gates::RunContext;
use crate::gates::testing::mutation;
use crate::gates::testing::{Case, ago, good, known, node, node_lease, now};
use crate::testing::make_worker;

/// Sets up three nodes and applies `change` to the one called `name`. The nodes in `workers` are not control-plane
/// nodes.
fn mutate_node(case: &mut Case, name: &str, workers: &[&str], change: impl Fn(&mut Value)) {
    let documents: Vec<Value> = ["worker1", "worker2", "worker3"]
        .into_iter()
        .map(|each| {
            let mut document = node(each);
            if workers.contains(&each) {
                make_worker(&mut document);
            }
            if each == name {
                change(&mut document);
            }
            document
        })
        .collect();
    case.facts.nodes = known(&documents);
}

fn set(kind: &'static str, status: &'static str) -> impl Fn(&mut Value) {
    move |document| {
        let conditions = document["status"]["conditions"].as_array_mut().expect("a list");
        conditions.retain(|condition| condition["type"] != kind);
        conditions.push(json!({"type": kind, "status": status, "reason": "Why", "lastTransitionTime": ago(60)}));
    }
}

fn without(kind: &'static str) -> impl Fn(&mut Value) {
    move |document| {
        let conditions = document["status"]["conditions"].as_array_mut().expect("a list");
        conditions.retain(|condition| condition["type"] != kind);
    }
}

fn leases(case: &mut Case, name: &str, seconds: i64) {
    let all = ["worker1", "worker2", "worker3"];
    case.facts.leases = good(&all.map(|each| node_lease(each, if each == name { seconds } else { 5 })));
}

type Row = (&'static str, fn(&mut Case), Status, Reason, &'static str);

fn check(moments: &[Moment], rows: &[Row]) {
    for moment in moments {
        for (row, mutate, status, reason, message) in rows {
            let mut case = Case { moment: *moment, run: Some(RunContext::default()), ..Case::default() };
            mutate(&mut case);
            let finding = case.evaluate(&GATE);
            assert_eq!((finding.status, finding.reason), (*status, *reason), "{row} at {moment}: {finding:?}");
            assert!(finding.message.contains(message), "{row} at {moment}: {}", finding.message);
        }
    }
}

const BEFORE: [Moment; 3] = [Moment::Start, Moment::Cordoned, Moment::Handover];

#[test]
fn checks_other_nodes_before_the_action() {
    use Reason::{NodeLeaseStale, NodeNetworkUnavailable, NodeNotReady, NodeUnderPressure};
    use Status::{Block, Pass, Unknown};
    let rows: [Row; 17] = [
        ("healthy", |_| {}, Pass, Reason::Passed, "2 other nodes are Ready and healthy (Lease, pressure, network)"),
        (
            "not Ready",
            |c| mutate_node(c, "worker3", &[], set("Ready", "False")),
            Block,
            NodeNotReady,
            "node worker3 is not Ready: False (Why), since 2026-11-30T00:59:00Z",
        ),
        (
            "all conditions Unknown is one problem",
            |c| {
                mutate_node(c, "worker3", &[], |document| {
                    for condition in document["status"]["conditions"].as_array_mut().expect("a list") {
                        condition["status"] = json!("Unknown");
                    }
                });
            },
            Block,
            NodeNotReady,
            "node worker3 is not Ready: Unknown (KubeletReady), since 2026-11-29T01:00:00Z",
        ),
        (
            "no Ready at all",
            |c| mutate_node(c, "worker3", &[], without("Ready")),
            Block,
            NodeNotReady,
            "is not Ready: missing",
        ),
        (
            "another gate checks the target",
            |c| mutate_node(c, "worker2", &[], set("Ready", "False")),
            Pass,
            Reason::Passed,
            "2",
        ),
        ("a Lease at its limit", |c| leases(c, "worker1", 40), Pass, Reason::Passed, "2"),
        (
            "an old Lease",
            |c| leases(c, "worker1", 41),
            Block,
            NodeLeaseStale,
            "the Lease of node worker1 was last renewed 41s ago (limit 40s)",
        ),
        (
            "no Lease",
            |c| c.facts.leases = good(&[node_lease("worker1", 5)]),
            Block,
            NodeLeaseStale,
            "the Lease of node worker3 is missing or was never renewed",
        ),
        (
            "a Lease of the same name elsewhere",
            |c| {
                let mut other = node_lease("worker3", 5);
                other["metadata"]["namespace"] = json!("kube-system");
                c.facts.leases = good(&[node_lease("worker1", 5), other]);
            },
            Block,
            NodeLeaseStale,
            "the Lease of node worker3 is missing or was never renewed",
        ),
        (
            "a Lease renewed in the future",
            |c| leases(c, "worker1", -41),
            Unknown,
            NodeLeaseStale,
            "has a renewal time 41s in the future; check the clocks",
        ),
        (
            "memory",
            |c| mutate_node(c, "worker3", &[], set("MemoryPressure", "True")),
            Block,
            NodeUnderPressure,
            "node worker3 has MemoryPressure (Why), since 2026-11-30T00:59:00Z",
        ),
        (
            "disk",
            |c| mutate_node(c, "worker3", &[], set("DiskPressure", "True")),
            Block,
            NodeUnderPressure,
            "has DiskPressure",
        ),
        (
            "process ids, unknown",
            |c| mutate_node(c, "worker3", &[], set("PIDPressure", "Unknown")),
            Unknown,
            NodeUnderPressure,
            "condition PIDPressure of node worker3 is Unknown (Why)",
        ),
        (
            "a missing pressure condition",
            |c| mutate_node(c, "worker3", &[], without("DiskPressure")),
            Unknown,
            Reason::ObservationMalformed,
            "node worker3 is missing the required DiskPressure condition",
        ),
        (
            "no network",
            |c| mutate_node(c, "worker3", &[], set("NetworkUnavailable", "True")),
            Block,
            NodeNetworkUnavailable,
            "node worker3 has NetworkUnavailable",
        ),
        (
            "a network",
            |c| mutate_node(c, "worker3", &[], set("NetworkUnavailable", "False")),
            Pass,
            Reason::Passed,
            "2",
        ),
        (
            "the network is unknown",
            |c| mutate_node(c, "worker3", &[], set("NetworkUnavailable", "Unknown")),
            Unknown,
            NodeNetworkUnavailable,
            "condition NetworkUnavailable of node worker3 is Unknown",
        ),
    ];
    check(&BEFORE, &rows);
}

#[test]
fn applies_max_unavailable_to_workers() {
    use Reason::{NodeNotReady, NodeUnderPressure};
    use Status::{Block, Warn};
    const WORKERS: [&str; 2] = ["worker1", "worker3"];
    let rows: [Row; 7] = [
        (
            "one worker of two",
            |c| {
                c.settings.limits.max_unavailable = 2;
                mutate_node(c, "worker3", &WORKERS, set("Ready", "False"));
            },
            Warn,
            NodeNotReady,
            "fewer than 2 workers are failing (max_unavailable)",
        ),
        (
            "a worker with an Unknown condition counts as failing",
            |c| {
                c.settings.limits.max_unavailable = 2;
                mutate_node(c, "worker3", &WORKERS, set("DiskPressure", "Unknown"));
            },
            Warn,
            NodeUnderPressure,
            "fewer than 2 workers are failing",
        ),
        (
            "two workers of two",
            |c| {
                c.settings.limits.max_unavailable = 2;
                mutate_node(c, "worker3", &WORKERS, set("Ready", "False"));
                leases(c, "worker1", 300);
            },
            Block,
            Reason::NodeLeaseStale,
            "the Lease of node worker1 was last renewed 5m ago (limit 40s); and 1 more",
        ),
        (
            "the limit does not apply to a control-plane node",
            |c| {
                c.settings.limits.max_unavailable = 5;
                mutate_node(c, "worker3", &["worker1"], set("Ready", "False"));
            },
            Block,
            NodeNotReady,
            "node worker3 is not Ready",
        ),
        (
            "a worker and a limit of 1",
            |c| mutate_node(c, "worker3", &WORKERS, set("Ready", "False")),
            Block,
            NodeNotReady,
            "node worker3 is not Ready",
        ),
        (
            "an ignored worker",
            |c| {
                c.settings.limits.ignore_nodes = vec!["worker3".into()];
                mutate_node(c, "worker3", &WORKERS, set("Ready", "False"));
            },
            Status::Pass,
            Reason::Passed,
            "1 other node is Ready",
        ),
        (
            "an ignored control-plane node",
            |c| {
                c.settings.limits.ignore_nodes = vec!["worker3".into()];
                mutate_node(c, "worker3", &[], set("Ready", "False"));
            },
            Block,
            NodeNotReady,
            "node worker3 is not Ready",
        ),
    ];
    check(&BEFORE, &rows);
}

#[test]
fn verify_warns_and_settle_checks_all_nodes() {
    use Reason::{NodeNotReady, NodeUnderPressure};
    let verify: [Row; 3] = [
        ("healthy", |_| {}, Status::Pass, Reason::Passed, "2 other nodes are Ready"),
        (
            "another node's failure does not keep the target cordoned",
            |c| mutate_node(c, "worker3", &[], set("Ready", "False")),
            Status::Warn,
            NodeNotReady,
            "this does not keep worker2 cordoned, but no other run will start",
        ),
        (
            "another gate checks the target",
            |c| mutate_node(c, "worker2", &[], set("Ready", "False")),
            Status::Pass,
            Reason::Passed,
            "2",
        ),
    ];
    check(&[Moment::Verify], &verify);
    let settle: [Row; 5] = [
        ("healthy", |_| {}, Status::Pass, Reason::Passed, "3 nodes are Ready"),
        (
            "another one",
            |c| mutate_node(c, "worker3", &[], set("Ready", "False")),
            Status::Block,
            NodeNotReady,
            "node worker3 is not Ready",
        ),
        (
            "the target, whatever the limit",
            |c| {
                c.settings.limits.max_unavailable = 5;
                mutate_node(c, "worker2", &["worker2"], set("MemoryPressure", "True"));
            },
            Status::Block,
            NodeUnderPressure,
            "node worker2 has MemoryPressure",
        ),
        (
            "already failing at the start",
            |c| {
                mutate_node(c, "worker3", &[], set("DiskPressure", "True"));
                c.run = Some(RunContext {
                    baseline: vec![baseline("status.conditions[DiskPressure]")],
                    ..RunContext::default()
                });
            },
            Status::Warn,
            NodeUnderPressure,
            "already the case before the run",
        ),
        (
            "a different condition was failing at the start",
            |c| {
                mutate_node(c, "worker3", &[], set("DiskPressure", "True"));
                c.run = Some(RunContext {
                    baseline: vec![baseline("status.conditions[PIDPressure]")],
                    ..RunContext::default()
                });
            },
            Status::Block,
            NodeUnderPressure,
            "node worker3 has DiskPressure",
        ),
    ];
    check(&[Moment::Settle], &settle);
}

fn baseline(field: &str) -> Finding {
    Finding {
        gate: GateId::NodesReady,
        status: Status::Warn,
        reason: Reason::NodeUnderPressure,
        message: "overridden".into(),
        evidence: vec![Evidence::new("Node worker3", field, "True", "False")],
        evidence_left_out: 0,
        parts: Vec::new(),
        outlook: None,
        observed_at: None,
        since: None,
    }
}

#[test]
fn unreadable_source_is_unknown() {
    use {Reason::ObservationFailed, Status::Unknown};
    let rows: [Row; 5] = [
        (
            "nodes failed",
            |c| c.facts.nodes = Observation::Failed { kind: FailureKind::Transport, detail: "reset".into(), at: now() },
            Unknown,
            ObservationFailed,
            "cannot read nodes (transport): reset",
        ),
        (
            "nodes absent",
            |c| c.facts.nodes = Observation::Absent { at: now() },
            Unknown,
            ObservationFailed,
            "although the kind is built in",
        ),
        (
            "leases not requested",
            |c| c.facts.leases = Observation::NotAsked,
            Unknown,
            Reason::NotAsked,
            "no data for leases: not queried",
        ),
        (
            "a malformed condition",
            |c| {
                mutate_node(c, "worker3", &[], |document| {
                    document["status"]["conditions"][0]["status"] = json!("true");
                });
            },
            Unknown,
            Reason::ObservationMalformed,
            "Node worker3: status.conditions[0].status is `true`, expected True, False or Unknown",
        ),
        (
            "stale",
            |c| c.now = now() + jiff::SignedDuration::from_secs(31),
            Unknown,
            Reason::ObservationStale,
            "31s old",
        ),
    ];
    check(&BEFORE, &rows);
    check(&[Moment::Verify, Moment::Settle], &rows);
}

#[test]
fn corrupt_fields_never_unblock() {
    let with_node = |document: &Value| {
        let mut case = Case::default();
        case.facts.nodes = known(&[node("worker1"), node("worker2"), document.clone()]);
        case.evaluate(&GATE)
    };
    let mutated = |change: &dyn Fn(&mut Value)| {
        let mut document = node("worker3");
        change(&mut document);
        document
    };
    mutation::check(&mutated(&set("Ready", "False")), &[], with_node);
    mutation::check(&mutated(&set("MemoryPressure", "True")), &[], with_node);
    // The condition, last in the list, is optional. It is absent if no cloud provider or network plugin reports it.
    mutation::check(&mutated(&set("NetworkUnavailable", "True")), &["/status/conditions/5 deleted"], with_node);

    let with_lease = |document: &Value| {
        let mut case = Case::default();
        case.facts.leases = known(&[node_lease("worker1", 5), node_lease("worker2", 5), document.clone()]);
        case.evaluate(&GATE)
    };
    mutation::check(&node_lease("worker3", 41), &[], with_lease);
}
