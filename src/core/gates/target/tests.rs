//! Tests for gate `target`.

use super::GATE;
use crate::config::Scope;
use crate::gates::testing::prelude::*;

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
fn target(world: &mut World, document: Value) {
    *world.named(Nodes, "worker2") = document;
}

fn mutated(mut document: Value, mutate: impl FnOnce(&mut Value)) -> Value {
    mutate(&mut document);
    document
}

fn table(moments: &'static [Moment], rows: &[Row]) -> Table {
    Table::new(World::healthy, rows).at(moments).with(|case| case.run = (case.moment != Start).then(run))
}

fn at_start() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("healthy", same, start, Pass, Passed, "node worker2 is Ready and has no other cordon"),
        ("no such node", same, |c| c.target = "worker4".into(), Block, TargetNotFound, "node worker4 not found; known nodes: worker1, worker2, worker3"),
        ("no such node, many others", |w| { let names: Vec<_> = (10..22).map(|number| node(&format!("n{number}"))).collect(); w.set(Nodes, &names); }, |c| c.target = "worker4".into(), Block, TargetNotFound, "known nodes: n10, n11, n12, n13, n14, n15, n16, n17, n18, n19 and 2 more"),
        ("not Ready", |w| target(w, mutated(node("worker2"), |n| n["status"]["conditions"][0]["status"] = json!("False"))), start, Block, TargetNotReady, "node worker2 is not Ready: False (KubeletReady), since 2026-11-29T01:00:00Z"),
        ("Ready is Unknown", |w| target(w, mutated(node("worker2"), |n| n["status"]["conditions"][0]["status"] = json!("Unknown"))), start, Block, TargetNotReady, "node worker2 is not Ready: Unknown"),
        ("cordoned by a user", |w| target(w, mutated(set_by("kubectl-cordon"), |n| { n["metadata"].as_object_mut().expect("an object").remove("annotations"); })), start, Block, TargetCordonedByOther, "node worker2 is cordoned by kubectl-cordon"),
        ("the same for a manual run", |w| target(w, mutated(node("worker2"), |n| n["spec"]["unschedulable"] = json!(true))), |c| c.trigger = Trigger::Manual, Warn, TargetCordonedByOther, "an unknown client (no entry in managedFields); a manual run continues and leaves this cordon in place"),
        ("maint's annotation, another manager", |w| target(w, set_by("kubectl-cordon")), start, Block, TargetCordonedByOther, "is cordoned by kubectl-cordon"),
        ("maint's manager, no annotation", |w| target(w, mutated(cordoned_by_maint(), |n| n["metadata"]["annotations"] = json!({}))), start, Block, TargetCordonedByOther, "is cordoned by maint, left by a finished run"),
        ("another maint run", |w| target(w, cordoned_by_maint()), start, Block, TargetCordonedByOther, "is cordoned by maint for a"),
        ("the same run", |w| target(w, cordoned_by_maint()), |c| c.run = Some(run()), Pass, Passed, "no other cordon"),
        ("cordoned by the taint only", |w| { let taint = json!([{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}]); target(w, mutated(node("worker2"), |n| n["spec"]["taints"] = taint)); }, start, Block, TargetCordonedByOther, "by taint node.kubernetes.io/unschedulable only"),
        ("about to be deleted", |w| { let taint = json!([{"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}]); target(w, mutated(node("worker2"), |n| n["spec"]["taints"] = taint)); }, start, Block, TargetCordonedByOther, "node worker2 is about to be deleted (taint ToBeDeletedByClusterAutoscaler)"),
        ("being deleted", |w| target(w, mutated(node("worker2"), |n| n["metadata"]["deletionTimestamp"] = json!("2026-11-30T00:50:00Z"))), start, Block, TargetCordonedByOther, "node worker2 is being deleted (since 2026-11-30T00:50:00Z)"),
        ("shutting down", |w| { let taint = json!([{"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}]); target(w, mutated(node("worker2"), |n| n["spec"]["taints"] = taint)); }, start, Block, TargetCordonedByOther, "node worker2 is shutting down"),
        ("an unreadable owner, cordoned or not", |w| target(w, mutated(node("worker2"), |n| n["metadata"]["annotations"] = json!({"maint.dev/owner": "me"}))), start, Unknown, ObservationMalformed, "Node worker2: metadata.annotations[maint.dev/owner] is not a valid owner document"),
        ("a leftover owner annotation", |w| target(w, mutated(cordoned_by_maint(), |n| n["spec"] = json!({}))), start, Pass, Passed, "no other cordon"),
        ("the node exists but is malformed", |w| target(w, mutated(node("worker2"), |n| n["status"]["nodeInfo"] = json!({}))), start, Unknown, ObservationMalformed, "Node worker2: status.nodeInfo.bootID is missing"),
        ("nodes failed", same, |c| c.facts.nodes = Observation::Failed { kind: FailureKind::Partial, detail: "page 2".into(), at: now() }, Unknown, ObservationFailed, "cannot read nodes (partial): page 2"),
        ("stale", same, |c| c.now = now() + jiff::SignedDuration::from_secs(31), Unknown, ObservationStale, "31s old"),
    ];
    table(&[Start], rows)
}

fn while_cordoned() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("cordoned for this run", |w| target(w, cordoned_by_maint()), start, Pass, Passed, "node worker2 is still cordoned for this run"),
        ("uncordoned externally", |w| target(w, mutated(cordoned_by_maint(), |n| n["spec"] = json!({}))), start, Block, CordonRemoved, "node worker2 was uncordoned during this run"),
        ("the taint alone is not a cordon", |w| { let taint = json!([{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}]); target(w, mutated(cordoned_by_maint(), |n| n["spec"] = json!({"taints": taint}))); }, start, Block, CordonRemoved, "node worker2 was uncordoned"),
        ("the owner annotation is gone", |w| target(w, mutated(cordoned_by_maint(), |n| n["metadata"]["annotations"] = json!({}))), start, Block, CordonRemoved, "no longer for this run: the owner annotation is missing"),
        ("uncordoned and cordoned again by a user", |w| target(w, set_by("kubectl-cordon")), start, Block, CordonRemoved, "maint's cordon on node worker2 was removed and set again by kubectl-cordon"),
        ("cordoned for another run", |w| target(w, cordoned_by_maint()), |c| c.run = Some(RunContext { maintenance_uid: "u-2".into(), ..run() }), Block, CordonRemoved, "node worker2 is cordoned, but no longer for this run: the owner annotation is uid u-1"),
        ("a manual run keeps the user's cordon", |w| target(w, set_by("kubectl-cordon")), |c| c.run = Some(RunContext { was_unschedulable: true, ..run() }), Pass, Passed, "still cordoned"),
        ("the user uncordons during a manual run", |w| target(w, mutated(set_by("kubectl-cordon"), |n| n["spec"] = json!({}))), |c| c.run = Some(RunContext { was_unschedulable: true, ..run() }), Block, CordonRemoved, "node worker2 was uncordoned"),
        ("an unreadable owner", |w| target(w, mutated(cordoned_by_maint(), |n| n["metadata"]["annotations"]["maint.dev/owner"] = json!("{}"))), start, Unknown, ObservationMalformed, "is not a valid owner document: missing field `maintenance`"),
        ("no run", same, |c| c.run = None, Unknown, ObservationFailed, "without a run"),
    ];
    table(&[Cordoned, Handover], rows)
}

fn at_verify() -> Table {
    fn lease_of_target(world: &mut World, seconds: i64) {
        *world.named(Leases, "worker2") = node_lease("worker2", seconds);
    }
    /// The age of the Lease by the node's clock and by the API server's.
    fn written(world: &mut World, renewed: i64, written: i64) {
        lease_of_target(world, renewed);
        let write = json!({"manager": "kubelet", "operation": "Update", "time": crate::api::after(now(), -written)});
        world.named(Leases, "worker2")["metadata"]["managedFields"] = json!([write]);
    }
    fn committed<const AGE: i64>(case: &mut Case) {
        case.run = Some(RunContext { committed_at: Some(crate::api::after(now(), -AGE)), ..run() });
    }
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("back", same, start, Pass, Passed, "node worker2 is Ready and its kubelet is reporting, with a new boot ID"),
        ("an externally uncordoned node is still verified", |w| target(w, node("worker2")), start, Pass, Passed, "Ready"),
        ("gone", same, |c| c.target = "worker4".into(), Block, TargetNotFound, "node worker4 not found"),
        ("not Ready", |w| target(w, mutated(cordoned_by_maint(), |n| n["status"]["conditions"][0]["status"] = json!("False"))), start, Block, TargetNotReady, "node worker2 is not Ready: False"),
        ("the same boot", |w| target(w, mutated(cordoned_by_maint(), |n| n["status"]["nodeInfo"]["bootID"] = json!("boot-before"))), start, Block, NodeDidNotReboot, "node worker2 did not reboot: its boot ID is still boot-before"),
        ("the same boot in a scope without a reboot", |w| target(w, mutated(cordoned_by_maint(), |n| n["status"]["nodeInfo"]["bootID"] = json!("boot-before"))), |c| c.scope = Scope::find(&c.settings, "service-restart").expect("built in"), Pass, Passed, "node worker2 is Ready and its kubelet is reporting"),
        ("no boot ID was recorded", same, |c| c.run = Some(RunContext { boot_id_before: None, ..run() }), Unknown, NodeDidNotReboot, "the previous boot ID was not recorded"),
        ("an empty boot ID was recorded", same, |c| c.run = Some(RunContext { boot_id_before: Some(String::new()), ..run() }), Unknown, NodeDidNotReboot, "was not recorded"),
        ("an empty boot ID", |w| target(w, mutated(cordoned_by_maint(), |n| n["status"]["nodeInfo"]["bootID"] = json!(""))), start, Unknown, NodeDidNotReboot, "its boot ID is empty"),
        ("no run", same, |c| c.run = None, Unknown, ObservationFailed, "cannot evaluate moment verify without a run"),
        ("a Lease at its limit", |w| lease_of_target(w, 40), start, Pass, Passed, "Ready"),
        ("a stale Lease means that Ready is outdated", |w| lease_of_target(w, 41), start, Block, TargetNotReady,
            "not reporting: the Lease of node worker2 was last renewed 41s ago (limit 40s)"),
        ("an old time in a new Lease", |w| written(w, 1260, 3), start, Block, NodeClockBehind, "node worker2 is about 21m"),
        ("a Lease that has just expired", |w| written(w, 41, 40), start, Block, TargetNotReady, "not reporting"),
        ("a Lease from before the reboot", |w| written(w, 1260, 1260), committed::<600>, Block, NodeClockBehind, "21m"),
        ("a Lease from after the reboot", |w| written(w, 90, 90), committed::<600>, Block, TargetNotReady, "not reporting"),
        ("no Lease", |w| w.set(Leases, &[node_lease("worker1", 5)]), start, Block, TargetNotReady,
            "not reporting: the Lease of node worker2 is missing or was never renewed"),
        ("a Lease renewed in the future", |w| lease_of_target(w, -41), start, Unknown, TargetNotReady, "the Lease of node worker2 has a renewal time 41s in the future; check the clocks"),
        ("leases failed", same, |c| c.facts.leases = Observation::Failed { kind: FailureKind::Timeout, detail: "5 s".into(), at: now() }, Unknown, ObservationFailed, "cannot read leases (timeout): 5 s"),
    ];
    table(&[Verify], rows)
}

#[test]
fn cordon_ownership_requires_every_marker() {
    // This fixture passes. Every mutation of a cordon marker must block the hand-over.
    for (what, document) in mutations(&cordoned_by_maint()) {
        let is_marker =
            ["spec", "metadata.annotations", "metadata.managedFields"].iter().any(|path| what.starts_with(path));
        if is_marker && !what.contains(".operation") && !what.contains(".term") {
            let mut case = Case { moment: Handover, run: Some(run()), ..Case::default() };
            case.facts.nodes = known(&[node("worker1"), document, node("worker3")]);
            assert!(case.evaluate(&GATE).blocks(), "{what}");
        }
    }
}

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![at_start(), while_cordoned(), at_verify()]
}
