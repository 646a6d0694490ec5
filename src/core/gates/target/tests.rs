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
    let rows: &[Row] = &[
        when("healthy").passes("node worker2 is Ready and has no other cordon"),
        when("no such node")
            .input(|c| c.target = "worker4".into())
            .blocks(TargetNotFound, "node worker4 not found; known nodes: worker1, worker2, worker3"),
        when("no such node, many others")
            .cluster(|w| {
                let names: Vec<_> = (10..22).map(|number| node(&format!("n{number}"))).collect();
                w.set(Nodes, &names);
            })
            .input(|c| c.target = "worker4".into())
            .blocks(TargetNotFound, "known nodes: n10, n11, n12, n13, n14, n15, n16, n17, n18, n19 and 2 more"),
        when("not Ready")
            .cluster(|w| {
                target(w, mutated(node("worker2"), |n| n["status"]["conditions"][0]["status"] = json!("False")));
            })
            .blocks(TargetNotReady, "node worker2 is not Ready: False (KubeletReady), since 2026-11-29T01:00:00Z"),
        when("Ready is Unknown")
            .cluster(|w| {
                target(w, mutated(node("worker2"), |n| n["status"]["conditions"][0]["status"] = json!("Unknown")));
            })
            .blocks(TargetNotReady, "node worker2 is not Ready: Unknown"),
        when("cordoned by a user")
            .cluster(|w| {
                target(
                    w,
                    mutated(set_by("kubectl-cordon"), |n| {
                        n["metadata"].as_object_mut().expect("an object").remove("annotations");
                    }),
                );
            })
            .blocks(TargetCordonedByOther, "node worker2 is cordoned by kubectl-cordon"),
        when("the same for a manual run")
            .cluster(|w| target(w, mutated(node("worker2"), |n| n["spec"]["unschedulable"] = json!(true))))
            .input(|c| c.trigger = Trigger::Manual)
            .warns(
                TargetCordonedByOther,
                "an unknown client (no entry in managedFields); a manual run continues and leaves this \
                 cordon in place",
            ),
        when("maint's annotation, another manager")
            .cluster(|w| target(w, set_by("kubectl-cordon")))
            .blocks(TargetCordonedByOther, "is cordoned by kubectl-cordon"),
        when("maint's manager, no annotation")
            .cluster(|w| target(w, mutated(cordoned_by_maint(), |n| n["metadata"]["annotations"] = json!({}))))
            .blocks(TargetCordonedByOther, "is cordoned by maint, left by a finished run"),
        when("another maint run")
            .cluster(|w| target(w, cordoned_by_maint()))
            .blocks(TargetCordonedByOther, "is cordoned by maint for a"),
        when("the same run")
            .cluster(|w| target(w, cordoned_by_maint()))
            .input(|c| c.run = Some(run()))
            .passes("no other cordon"),
        when("cordoned by the taint only")
            .cluster(|w| {
                let taint = json!([{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}]);
                target(w, mutated(node("worker2"), |n| n["spec"]["taints"] = taint));
            })
            .blocks(TargetCordonedByOther, "by taint node.kubernetes.io/unschedulable only"),
        when("about to be deleted")
            .cluster(|w| {
                let taint = json!([{"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}]);
                target(w, mutated(node("worker2"), |n| n["spec"]["taints"] = taint));
            })
            .blocks(
                TargetCordonedByOther,
                "node worker2 is about to be deleted (taint ToBeDeletedByClusterAutoscaler)",
            ),
        when("being deleted")
            .cluster(|w| {
                target(
                    w,
                    mutated(node("worker2"), |n| n["metadata"]["deletionTimestamp"] = json!("2026-11-30T00:50:00Z")),
                );
            })
            .blocks(TargetCordonedByOther, "node worker2 is being deleted (since 2026-11-30T00:50:00Z)"),
        when("shutting down")
            .cluster(|w| {
                let taint = json!([{"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}]);
                target(w, mutated(node("worker2"), |n| n["spec"]["taints"] = taint));
            })
            .blocks(TargetCordonedByOther, "node worker2 is shutting down"),
        when("an unreadable owner, cordoned or not")
            .cluster(|w| {
                target(
                    w,
                    mutated(node("worker2"), |n| n["metadata"]["annotations"] = json!({"maint.dev/owner": "me"})),
                );
            })
            .is_unknown(
                ObservationMalformed,
                "Node worker2: metadata.annotations[maint.dev/owner] is not a valid owner document",
            ),
        when("a leftover owner annotation")
            .cluster(|w| target(w, mutated(cordoned_by_maint(), |n| n["spec"] = json!({}))))
            .passes("no other cordon"),
        when("the node exists but is malformed")
            .cluster(|w| target(w, mutated(node("worker2"), |n| n["status"]["nodeInfo"] = json!({}))))
            .is_unknown(ObservationMalformed, "Node worker2: status.nodeInfo.bootID is missing"),
        when("nodes failed")
            .input(|c| {
                c.facts.nodes = Observation::Failed { kind: FailureKind::Partial, detail: "page 2".into(), at: now() }
            })
            .is_unknown(ObservationFailed, "cannot read nodes (partial): page 2"),
        when("stale")
            .input(|c| c.now = now() + jiff::SignedDuration::from_secs(31))
            .is_unknown(ObservationStale, "31s old"),
    ];
    table(&[Start], rows)
}

fn while_cordoned() -> Table {
    let rows: &[Row] = &[
        when("cordoned for this run")
            .cluster(|w| target(w, cordoned_by_maint()))
            .passes("node worker2 is still cordoned for this run"),
        when("uncordoned externally")
            .cluster(|w| target(w, mutated(cordoned_by_maint(), |n| n["spec"] = json!({}))))
            .blocks(CordonRemoved, "node worker2 was uncordoned during this run"),
        when("the taint alone is not a cordon")
            .cluster(|w| {
                let taint = json!([{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}]);
                target(w, mutated(cordoned_by_maint(), |n| n["spec"] = json!({"taints": taint})));
            })
            .blocks(CordonRemoved, "node worker2 was uncordoned"),
        when("the owner annotation is gone")
            .cluster(|w| target(w, mutated(cordoned_by_maint(), |n| n["metadata"]["annotations"] = json!({}))))
            .blocks(CordonRemoved, "no longer for this run: the owner annotation is missing"),
        when("uncordoned and cordoned again by a user")
            .cluster(|w| target(w, set_by("kubectl-cordon")))
            .blocks(CordonRemoved, "maint's cordon on node worker2 was removed and set again by kubectl-cordon"),
        when("cordoned for another run")
            .cluster(|w| target(w, cordoned_by_maint()))
            .input(|c| c.run = Some(RunContext { maintenance_uid: "u-2".into(), ..run() }))
            .blocks(
                CordonRemoved,
                "node worker2 is cordoned, but no longer for this run: the owner annotation is uid u-1",
            ),
        when("a manual run keeps the user's cordon")
            .cluster(|w| target(w, set_by("kubectl-cordon")))
            .input(|c| c.run = Some(RunContext { was_unschedulable: true, ..run() }))
            .passes("still cordoned"),
        when("the user uncordons during a manual run")
            .cluster(|w| target(w, mutated(set_by("kubectl-cordon"), |n| n["spec"] = json!({}))))
            .input(|c| c.run = Some(RunContext { was_unschedulable: true, ..run() }))
            .blocks(CordonRemoved, "node worker2 was uncordoned"),
        when("an unreadable owner")
            .cluster(|w| {
                target(
                    w,
                    mutated(cordoned_by_maint(), |n| n["metadata"]["annotations"]["maint.dev/owner"] = json!("{}")),
                );
            })
            .is_unknown(ObservationMalformed, "is not a valid owner document: missing field `maintenance`"),
        when("no run").input(|c| c.run = None).is_unknown(ObservationFailed, "without a run"),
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
    let rows: &[Row] = &[
        when("back").passes("node worker2 is Ready and its kubelet is reporting, with a new boot ID"),
        when("an externally uncordoned node is still verified").cluster(|w| target(w, node("worker2"))).passes("Ready"),
        when("gone").input(|c| c.target = "worker4".into()).blocks(TargetNotFound, "node worker4 not found"),
        when("not Ready")
            .cluster(|w| {
                target(w, mutated(cordoned_by_maint(), |n| n["status"]["conditions"][0]["status"] = json!("False")));
            })
            .blocks(TargetNotReady, "node worker2 is not Ready: False"),
        when("the same boot")
            .cluster(|w| {
                target(w, mutated(cordoned_by_maint(), |n| n["status"]["nodeInfo"]["bootID"] = json!("boot-before")));
            })
            .blocks(NodeDidNotReboot, "node worker2 did not reboot: its boot ID is unchanged"),
        when("the same boot in a scope without a reboot")
            .cluster(|w| {
                target(w, mutated(cordoned_by_maint(), |n| n["status"]["nodeInfo"]["bootID"] = json!("boot-before")));
            })
            .input(|c| c.scope = Scope::find(&c.settings, "service-restart").expect("built in"))
            .passes("node worker2 is Ready and its kubelet is reporting"),
        when("no boot ID was recorded")
            .input(|c| c.run = Some(RunContext { boot_id_before: None, ..run() }))
            .is_unknown(NodeDidNotReboot, "the previous boot ID was not recorded"),
        when("an empty boot ID was recorded")
            .input(|c| c.run = Some(RunContext { boot_id_before: Some(String::new()), ..run() }))
            .is_unknown(NodeDidNotReboot, "was not recorded"),
        when("an empty boot ID")
            .cluster(|w| target(w, mutated(cordoned_by_maint(), |n| n["status"]["nodeInfo"]["bootID"] = json!(""))))
            .is_unknown(NodeDidNotReboot, "its boot ID is empty"),
        when("no run")
            .input(|c| c.run = None)
            .is_unknown(ObservationFailed, "cannot evaluate moment verify without a run"),
        when("a Lease at its limit").cluster(|w| lease_of_target(w, 40)).passes("Ready"),
        when("a stale Lease means that Ready is outdated")
            .cluster(|w| lease_of_target(w, 41))
            .blocks(TargetNotReady, "not reporting: the Lease of node worker2 was last renewed 41s ago (limit 40s)"),
        when("an old time in a new Lease")
            .cluster(|w| written(w, 1260, 3))
            .blocks(NodeClockBehind, "node worker2 is about 21m"),
        when("a Lease that has just expired").cluster(|w| written(w, 41, 40)).blocks(TargetNotReady, "not reporting"),
        when("a Lease from before the reboot")
            .cluster(|w| written(w, 1260, 1260))
            .input(committed::<600>)
            .blocks(NodeClockBehind, "21m"),
        when("a Lease from after the reboot")
            .cluster(|w| written(w, 90, 90))
            .input(committed::<600>)
            .blocks(TargetNotReady, "not reporting"),
        when("no Lease")
            .cluster(|w| w.set(Leases, &[node_lease("worker1", 5)]))
            .blocks(TargetNotReady, "not reporting: the Lease of node worker2 is missing or was never renewed"),
        when("a Lease renewed in the future").cluster(|w| lease_of_target(w, -41)).is_unknown(
            TargetNotReady,
            "the Lease of node worker2 has a renewal time 41s in the future; check the clocks",
        ),
        when("leases failed")
            .input(|c| {
                c.facts.leases = Observation::Failed { kind: FailureKind::Timeout, detail: "5 s".into(), at: now() }
            })
            .is_unknown(ObservationFailed, "cannot read leases (timeout): 5 s"),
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
