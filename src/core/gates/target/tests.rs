//! Tests for gate `target`.

use serde_json::{Value, json};

use super::GATE;
use crate::api::{Moment, Reason, Status, Trigger};
use crate::config::Scope;
use crate::facts::{FailureKind, Observation};
use crate::gates::RunContext;
use crate::gates::testing::mutation;
use crate::gates::testing::{Case, NODES, good, known, node, node_lease, now};

fn run() -> RunContext {
    RunContext {
        maintenance_uid: "u-1".into(),
        term: 3,
        boot_id_before: Some("boot-before".into()),
        ..RunContext::default()
    }
}

/// `worker2`, cordoned for run `u-1` by maint.
fn cordoned_by_maint() -> Value {
    let mut document = node("worker2");
    document["spec"]["unschedulable"] = json!(true);
    document["metadata"]["annotations"] = json!({"maint.dev/owner": r#"{"maintenance":"u-1","term":3}"#});
    document["metadata"]["managedFields"] =
        json!([{"manager": "maint", "operation": "Update", "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}]);
    document
}

fn set_by(manager: &str) -> Value {
    let mut document = cordoned_by_maint();
    document["metadata"]["managedFields"][0]["manager"] = json!(manager);
    document
}

/// Replaces `worker2` with this document.
fn target(case: &mut Case, document: Value) {
    case.facts.nodes = known(&[node("worker1"), document, node("worker3")]);
}

fn mutated(mut document: Value, mutate: impl FnOnce(&mut Value)) -> Value {
    mutate(&mut document);
    document
}

type Row = (&'static str, fn(&mut Case), Status, Reason, &'static str);

fn check(moment: Moment, rows: &[Row]) {
    assert!(GATE.moments.contains(&moment));
    for (row, mutate, status, reason, message) in rows {
        let mut case = Case { moment, run: (moment != Moment::Start).then(run), ..Case::default() };
        mutate(&mut case);
        let finding = case.evaluate(&GATE);
        assert_eq!((finding.status, finding.reason), (*status, *reason), "{row}: {finding:?}");
        assert!(finding.message.contains(message), "{row}: {}", finding.message);
    }
}

#[test]
fn start() {
    use Reason::{TargetCordonedByOther, TargetNotFound, TargetNotReady};
    use Status::{Block, Pass, Unknown, Warn};
    let rows: [Row; 20] = [
        ("healthy", |_| {}, Pass, Reason::Passed, "node worker2 is Ready and has no other cordon"),
        (
            "no such node",
            |c| c.target = "worker4".into(),
            Block,
            TargetNotFound,
            "node worker4 not found; known nodes: worker1, worker2, worker3",
        ),
        (
            "no such node, many others",
            |c| {
                c.target = "worker4".into();
                let names: Vec<_> = (10..22).map(|number| node(&format!("n{number}"))).collect();
                c.facts.nodes = good(&names);
            },
            Block,
            TargetNotFound,
            "known nodes: n10, n11, n12, n13, n14, n15, n16, n17, n18, n19 and 2 more",
        ),
        (
            "not Ready",
            |c| target(c, mutated(node("worker2"), |n| n["status"]["conditions"][0]["status"] = json!("False"))),
            Block,
            TargetNotReady,
            "node worker2 is not Ready: False (KubeletReady), since 2026-11-29T01:00:00Z",
        ),
        (
            "Ready is Unknown",
            |c| target(c, mutated(node("worker2"), |n| n["status"]["conditions"][0]["status"] = json!("Unknown"))),
            Block,
            TargetNotReady,
            "node worker2 is not Ready: Unknown",
        ),
        (
            "cordoned by a user",
            |c| {
                target(
                    c,
                    mutated(set_by("kubectl-cordon"), |n| {
                        n["metadata"].as_object_mut().expect("an object").remove("annotations");
                    }),
                );
            },
            Block,
            TargetCordonedByOther,
            "node worker2 was cordoned outside a maint run (set by kubectl-cordon)",
        ),
        (
            "the same for a manual run",
            |c| {
                c.trigger = Trigger::Manual;
                target(c, mutated(node("worker2"), |n| n["spec"]["unschedulable"] = json!(true)));
            },
            Warn,
            TargetCordonedByOther,
            "(set by an unknown field manager); a manual run continues and leaves this cordon in place",
        ),
        (
            "maint's annotation, another manager",
            |c| target(c, set_by("kubectl-cordon")),
            Block,
            TargetCordonedByOther,
            "has maint's owner annotation, but its cordon was set by kubectl-cordon",
        ),
        (
            "maint's manager, no annotation",
            |c| target(c, mutated(cordoned_by_maint(), |n| n["metadata"]["annotations"] = json!({}))),
            Block,
            TargetCordonedByOther,
            "was cordoned outside a maint run (set by maint)",
        ),
        (
            "another maint run",
            |c| target(c, cordoned_by_maint()),
            Block,
            TargetCordonedByOther,
            "cordoned by another maint run (uid u-1)",
        ),
        (
            "the same run",
            |c| {
                c.run = Some(run());
                target(c, cordoned_by_maint());
            },
            Pass,
            Reason::Passed,
            "no other cordon",
        ),
        (
            "cordoned by the taint only",
            |c| {
                let taint = json!([{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}]);
                target(c, mutated(node("worker2"), |n| n["spec"]["taints"] = taint));
            },
            Block,
            TargetCordonedByOther,
            "only by taint node.kubernetes.io/unschedulable",
        ),
        (
            "about to be deleted",
            |c| {
                let taint = json!([{"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}]);
                target(c, mutated(node("worker2"), |n| n["spec"]["taints"] = taint));
            },
            Block,
            TargetCordonedByOther,
            "node worker2 is about to be deleted (taint ToBeDeletedByClusterAutoscaler)",
        ),
        (
            "being deleted",
            |c| {
                target(
                    c,
                    mutated(node("worker2"), |n| n["metadata"]["deletionTimestamp"] = json!("2026-11-30T00:50:00Z")),
                );
            },
            Block,
            TargetCordonedByOther,
            "node worker2 is being deleted (since 2026-11-30T00:50:00Z)",
        ),
        (
            "shutting down",
            |c| {
                let taint = json!([{"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}]);
                target(c, mutated(node("worker2"), |n| n["spec"]["taints"] = taint));
            },
            Block,
            TargetCordonedByOther,
            "node worker2 is shutting down",
        ),
        (
            "an unreadable owner, cordoned or not",
            |c| {
                target(
                    c,
                    mutated(node("worker2"), |n| n["metadata"]["annotations"] = json!({"maint.dev/owner": "me"})),
                );
            },
            Unknown,
            Reason::ObservationMalformed,
            "Node worker2: metadata.annotations[maint.dev/owner] is not a valid owner document",
        ),
        (
            "a leftover owner annotation",
            |c| target(c, mutated(cordoned_by_maint(), |n| n["spec"] = json!({}))),
            Pass,
            Reason::Passed,
            "no other cordon",
        ),
        (
            "the node exists but is malformed",
            |c| target(c, mutated(node("worker2"), |n| n["status"]["nodeInfo"] = json!({}))),
            Unknown,
            Reason::ObservationMalformed,
            "Node worker2: status.nodeInfo.bootID is missing",
        ),
        (
            "nodes failed",
            |c| c.facts.nodes = Observation::Failed { kind: FailureKind::Partial, detail: "page 2".into(), at: now() },
            Unknown,
            Reason::ObservationFailed,
            "cannot read nodes (partial): page 2",
        ),
        (
            "stale",
            |c| c.now = now() + jiff::SignedDuration::from_secs(31),
            Unknown,
            Reason::ObservationStale,
            "31s old",
        ),
    ];
    check(Moment::Start, &rows);
}

#[test]
fn cordoned_and_handover() {
    use {Reason::CordonRemoved, Status::Block, Status::Unknown};
    let rows: [Row; 9] = [
        (
            "cordoned for this run",
            |c| target(c, cordoned_by_maint()),
            Status::Pass,
            Reason::Passed,
            "node worker2 is still cordoned for this run",
        ),
        (
            "uncordoned externally",
            |c| target(c, mutated(cordoned_by_maint(), |n| n["spec"] = json!({}))),
            Block,
            CordonRemoved,
            "node worker2 was uncordoned during this run",
        ),
        (
            "the taint alone is not a cordon",
            |c| {
                let taint = json!([{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}]);
                target(c, mutated(cordoned_by_maint(), |n| n["spec"] = json!({"taints": taint})));
            },
            Block,
            CordonRemoved,
            "node worker2 was uncordoned",
        ),
        (
            "the owner annotation is gone",
            |c| target(c, mutated(cordoned_by_maint(), |n| n["metadata"]["annotations"] = json!({}))),
            Block,
            CordonRemoved,
            "no longer for this run: the owner annotation is missing",
        ),
        (
            "uncordoned and cordoned again by a user",
            |c| target(c, set_by("kubectl-cordon")),
            Block,
            CordonRemoved,
            "maint's cordon on node worker2 was removed and set again by kubectl-cordon",
        ),
        (
            "a manual run keeps the user's cordon",
            |c| {
                c.run = Some(RunContext { was_unschedulable: true, ..run() });
                target(c, set_by("kubectl-cordon"));
            },
            Status::Pass,
            Reason::Passed,
            "still cordoned",
        ),
        (
            "the user uncordons during a manual run",
            |c| {
                c.run = Some(RunContext { was_unschedulable: true, ..run() });
                target(c, mutated(set_by("kubectl-cordon"), |n| n["spec"] = json!({})));
            },
            Block,
            CordonRemoved,
            "node worker2 was uncordoned",
        ),
        (
            "an unreadable owner",
            |c| {
                target(
                    c,
                    mutated(cordoned_by_maint(), |n| n["metadata"]["annotations"]["maint.dev/owner"] = json!("{}")),
                );
            },
            Unknown,
            Reason::ObservationMalformed,
            "is not a valid owner document: missing field `maintenance`",
        ),
        ("no run", |c| c.run = None, Unknown, Reason::ObservationFailed, "without a run"),
    ];
    check(Moment::Cordoned, &rows);
    check(Moment::Handover, &rows);
}

#[test]
fn handover_of_another_run() {
    let mut case = Case { moment: Moment::Handover, run: Some(run()), ..Case::default() };
    case.run = Some(RunContext { maintenance_uid: "u-2".into(), ..run() });
    target(&mut case, cordoned_by_maint());
    let finding = case.evaluate(&GATE);
    assert_eq!((finding.status, finding.reason), (Status::Block, Reason::CordonRemoved));
    assert_eq!(
        finding.message,
        "node worker2 is cordoned, but no longer for this run: the owner annotation is uid u-1"
    );
}

#[test]
fn verify() {
    use Reason::{NodeDidNotReboot, TargetNotFound, TargetNotReady};
    use Status::{Block, Pass, Unknown};
    fn lease_of_target(case: &mut Case, seconds: i64) {
        case.facts.leases = good(&NODES.map(|name| node_lease(name, if name == "worker2" { seconds } else { 5 })));
    }
    let rows: [Row; 15] = [
        (
            "back",
            |_| {},
            Pass,
            Reason::Passed,
            "node worker2 is Ready and its kubelet is reporting, with a new boot ID",
        ),
        (
            "an externally uncordoned node is still verified",
            |c| target(c, node("worker2")),
            Pass,
            Reason::Passed,
            "Ready",
        ),
        ("gone", |c| c.target = "worker4".into(), Block, TargetNotFound, "node worker4 not found"),
        (
            "not Ready",
            |c| target(c, mutated(cordoned_by_maint(), |n| n["status"]["conditions"][0]["status"] = json!("False"))),
            Block,
            TargetNotReady,
            "node worker2 is not Ready: False",
        ),
        (
            "the same boot",
            |c| target(c, mutated(cordoned_by_maint(), |n| n["status"]["nodeInfo"]["bootID"] = json!("boot-before"))),
            Block,
            NodeDidNotReboot,
            "node worker2 did not reboot: its boot ID is still boot-before",
        ),
        (
            "the same boot in a scope without a reboot",
            |c| {
                c.scope = Scope::find(&c.settings, "service-restart").expect("built in");
                target(c, mutated(cordoned_by_maint(), |n| n["status"]["nodeInfo"]["bootID"] = json!("boot-before")));
            },
            Pass,
            Reason::Passed,
            "node worker2 is Ready and its kubelet is reporting",
        ),
        (
            "no boot ID was recorded",
            |c| c.run = Some(RunContext { boot_id_before: None, ..run() }),
            Unknown,
            NodeDidNotReboot,
            "the previous boot ID was not recorded",
        ),
        (
            "an empty boot ID was recorded",
            |c| c.run = Some(RunContext { boot_id_before: Some(String::new()), ..run() }),
            Unknown,
            NodeDidNotReboot,
            "was not recorded",
        ),
        (
            "an empty boot ID",
            |c| target(c, mutated(cordoned_by_maint(), |n| n["status"]["nodeInfo"]["bootID"] = json!(""))),
            Unknown,
            NodeDidNotReboot,
            "its boot ID is empty",
        ),
        ("no run", |c| c.run = None, Unknown, Reason::ObservationFailed, "cannot evaluate moment verify without a run"),
        ("a Lease at its limit", |c| lease_of_target(c, 40), Pass, Reason::Passed, "Ready"),
        (
            "a stale Lease means that Ready is outdated",
            |c| lease_of_target(c, 41),
            Block,
            TargetNotReady,
            "its Lease was last renewed 41s ago (limit 40s)",
        ),
        (
            "no Lease",
            |c| c.facts.leases = good(&[node_lease("worker1", 5)]),
            Block,
            TargetNotReady,
            "its Lease is missing or was never renewed",
        ),
        (
            "a Lease renewed in the future",
            |c| lease_of_target(c, -41),
            Unknown,
            TargetNotReady,
            "the Lease of node worker2 has a renewal time 41s in the future; check the clocks",
        ),
        (
            "leases failed",
            |c| c.facts.leases = Observation::Failed { kind: FailureKind::Timeout, detail: "5 s".into(), at: now() },
            Unknown,
            Reason::ObservationFailed,
            "cannot read leases (timeout): 5 s",
        ),
    ];
    check(Moment::Verify, &rows);
}

#[test]
fn corrupt_fields_never_unblock() {
    let evaluate = |moment: Moment| {
        move |document: &Value| {
            let mut case = Case { moment, run: (moment != Moment::Start).then(run), ..Case::default() };
            target(&mut case, document.clone());
            case.evaluate(&GATE)
        }
    };
    let unready = mutated(node("worker2"), |n| n["status"]["conditions"][0]["status"] = json!("False"));
    mutation::check(&unready, &[], evaluate(Moment::Start));
    mutation::check(&unready, &[], evaluate(Moment::Verify));
    // Kubernetes treats a missing or null field as false, so the node is not cordoned.
    mutation::check(
        &set_by("kubectl-cordon"),
        &["/spec/unschedulable deleted", "/spec/unschedulable nulled"],
        evaluate(Moment::Start),
    );
    mutation::check(&set_by("kubectl-cordon"), &[], evaluate(Moment::Handover));
    let same_boot = mutated(cordoned_by_maint(), |n| n["status"]["nodeInfo"]["bootID"] = json!("boot-before"));
    mutation::check(&same_boot, &[], evaluate(Moment::Verify));
}

#[test]
fn cordon_ownership_requires_every_marker() {
    // This fixture passes. Every mutation of a cordon marker must block the hand-over.
    for (what, document) in mutation::mutations(&cordoned_by_maint()) {
        let mark = ["/spec", "/metadata/annotations", "/metadata/managedFields"].iter().any(|at| what.starts_with(at));
        if !mark || what.contains("/operation") {
            continue;
        }
        let mut case = Case { moment: Moment::Handover, run: Some(run()), ..Case::default() };
        target(&mut case, document);
        let finding = case.evaluate(&GATE);
        assert!(
            finding.blocks() || what.starts_with("/metadata/managedFields/0/fieldsV1/f:spec/f:unschedulable/"),
            "{what}"
        );
    }
}
