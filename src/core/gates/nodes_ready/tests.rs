//! Tests for gate `nodes-ready`.

use super::GATE;
use crate::api::{Evidence, GateId};
use crate::gates::testing::prelude::*;

/// Applies `change` to the node called `name`. The nodes in `workers` are not control-plane nodes.
fn mutate_node(world: &mut World, name: &str, workers: &[&str], change: impl Fn(&mut Value)) {
    for name in workers {
        *world.named(Nodes, name) = worker(name);
    }
    change(world.named(Nodes, name));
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

fn clock_behind(world: &mut World) {
    leases(world, "worker1", 300);
    world.named(Leases, "worker1")["metadata"]["managedFields"] = json!([{"manager": "kubelet", "time": now()}]);
}

fn leases(world: &mut World, name: &str, seconds: i64) {
    *world.named(Leases, name) = node_lease(name, seconds);
}

fn table(moments: &'static [Moment], rows: &[Row]) -> Table {
    Table::new(World::healthy, rows).at(moments).with(|case| case.run = Some(RunContext::default()))
}

const BEFORE: [Moment; 3] = [Start, Cordoned, Handover];

fn before_the_action() -> Table {
    let rows: &[Row] = &[
        when("healthy").passes("2 other nodes are Ready and healthy (Lease, conditions)"),
        when("not Ready")
            .cluster(|w| mutate_node(w, "worker3", &[], set("Ready", "False")))
            .blocks(NodeNotReady, "node worker3 is not Ready: False (Why), since 2026-11-30T00:59:00Z"),
        when("all conditions Unknown is one problem")
            .cluster(|w| {
                mutate_node(w, "worker3", &[], |document| {
                    for condition in document["status"]["conditions"].as_array_mut().expect("a list") {
                        condition["status"] = json!("Unknown");
                    }
                });
            })
            .blocks(NodeNotReady, "node worker3 is not Ready: Unknown (KubeletReady), since 2026-11-29T01:00:00Z"),
        when("no Ready at all")
            .cluster(|w| mutate_node(w, "worker3", &[], without("Ready")))
            .blocks(NodeNotReady, "is not Ready: missing"),
        when("another gate checks the target")
            .cluster(|w| mutate_node(w, "worker2", &[], set("Ready", "False")))
            .passes("2"),
        when("a Lease at its limit").cluster(|w| leases(w, "worker1", 40)).passes("2"),
        when("an old Lease")
            .cluster(|w| leases(w, "worker1", 41))
            .blocks(NodeLeaseStale, "the Lease of node worker1 was last renewed 41s ago (limit 40s)"),
        when("a clock that is behind")
            .cluster(clock_behind)
            .blocks(NodeClockBehind, "the clock of node worker1 is about 5m behind"),
        when("no Lease")
            .cluster(|w| w.set(Leases, &[node_lease("worker1", 5)]))
            .blocks(NodeLeaseStale, "the Lease of node worker3 is missing or was never renewed"),
        when("a Lease of the same name elsewhere")
            .cluster(|w| {
                let mut other = node_lease("worker3", 5);
                other["metadata"]["namespace"] = json!("kube-system");
                w.set(Leases, &[node_lease("worker1", 5), other]);
            })
            .blocks(NodeLeaseStale, "the Lease of node worker3 is missing or was never renewed"),
        when("a Lease renewed in the future")
            .cluster(|w| leases(w, "worker1", -41))
            .is_unknown(NodeLeaseStale, "has a renewal time 41s in the future; check the clocks"),
        when("memory")
            .cluster(|w| mutate_node(w, "worker3", &[], set("MemoryPressure", "True")))
            .blocks(NodeUnderPressure, "node worker3 has MemoryPressure (Why), since 2026-11-30T00:59:00Z"),
        when("disk")
            .cluster(|w| mutate_node(w, "worker3", &[], set("DiskPressure", "True")))
            .blocks(NodeUnderPressure, "has DiskPressure"),
        when("process ids, unknown")
            .cluster(|w| mutate_node(w, "worker3", &[], set("PIDPressure", "Unknown")))
            .is_unknown(NodeUnderPressure, "condition PIDPressure of node worker3 is Unknown (Why)"),
        when("a missing pressure condition")
            .cluster(|w| mutate_node(w, "worker3", &[], without("DiskPressure")))
            .is_unknown(ObservationMalformed, "node worker3 is missing the required DiskPressure condition"),
        when("no network")
            .cluster(|w| mutate_node(w, "worker3", &[], set("NetworkUnavailable", "True")))
            .blocks(NodeNetworkUnavailable, "node worker3 has NetworkUnavailable"),
        when("a network").cluster(|w| mutate_node(w, "worker3", &[], set("NetworkUnavailable", "False"))).passes("2"),
        when("the network is unknown")
            .cluster(|w| mutate_node(w, "worker3", &[], set("NetworkUnavailable", "Unknown")))
            .is_unknown(NodeNetworkUnavailable, "condition NetworkUnavailable of node worker3 is Unknown"),
    ];
    table(&BEFORE, rows)
}

fn failing_workers() -> Table {
    const WORKERS: [&str; 2] = ["worker1", "worker3"];
    let rows: &[Row] = &[
        when("one worker of two")
            .cluster(|w| mutate_node(w, "worker3", &WORKERS, set("Ready", "False")))
            .input(|c| c.settings.limits.max_unavailable = 2)
            .warns(NodeNotReady, "fewer than 2 workers are failing (max_unavailable)"),
        when("a worker with an Unknown condition counts as failing")
            .cluster(|w| mutate_node(w, "worker3", &WORKERS, set("DiskPressure", "Unknown")))
            .input(|c| c.settings.limits.max_unavailable = 2)
            .warns(NodeUnderPressure, "fewer than 2 workers are failing"),
        when("two workers of two")
            .cluster(|w| {
                mutate_node(w, "worker3", &WORKERS, set("Ready", "False"));
                leases(w, "worker1", 300);
            })
            .input(|c| c.settings.limits.max_unavailable = 2)
            .blocks(NodeLeaseStale, "the Lease of node worker1 was last renewed 5m ago (limit 40s); and 1 more"),
        when("the limit does not apply to a control-plane node")
            .cluster(|w| mutate_node(w, "worker3", &["worker1"], set("Ready", "False")))
            .input(|c| c.settings.limits.max_unavailable = 5)
            .blocks(NodeNotReady, "node worker3 is not Ready"),
        when("a worker and a limit of 1")
            .cluster(|w| mutate_node(w, "worker3", &WORKERS, set("Ready", "False")))
            .blocks(NodeNotReady, "node worker3 is not Ready"),
        when("an ignored worker")
            .cluster(|w| mutate_node(w, "worker3", &WORKERS, set("Ready", "False")))
            .input(|c| c.settings.limits.ignore_nodes = vec!["worker3".into()])
            .passes("1 other node is Ready"),
        when("nor to another etcd member")
            .cluster(|w| mutate_node(w, "worker3", &["worker1", "worker3"], set("Ready", "False")))
            .input(|c| {
                c.settings.limits.max_unavailable = 5;
                c.settings.control_plane.etcd_members = vec!["worker3".into()];
            })
            .blocks(NodeNotReady, "node worker3 is not Ready"),
        when("an ignored control-plane node")
            .cluster(|w| mutate_node(w, "worker3", &[], set("Ready", "False")))
            .input(|c| c.settings.limits.ignore_nodes = vec!["worker3".into()])
            .blocks(NodeNotReady, "node worker3 is not Ready"),
    ];
    table(&BEFORE, rows)
}

fn at_verify() -> Table {
    let rows: &[Row] = &[
        when("healthy").passes("2 other nodes are Ready"),
        when("another node's failure does not keep the target cordoned")
            .cluster(|w| mutate_node(w, "worker3", &[], set("Ready", "False")))
            .warns(NodeNotReady, "this does not keep worker2 cordoned, but no other run will start"),
        when("another gate checks the target")
            .cluster(|w| mutate_node(w, "worker2", &[], set("Ready", "False")))
            .passes("2"),
    ];
    table(&[Verify], rows)
}

fn at_settle() -> Table {
    let rows: &[Row] = &[
        when("healthy").passes("3 nodes are Ready"),
        when("another one")
            .cluster(|w| mutate_node(w, "worker3", &[], set("Ready", "False")))
            .blocks(NodeNotReady, "node worker3 is not Ready"),
        when("the target, whatever the limit")
            .cluster(|w| mutate_node(w, "worker2", &["worker2"], set("MemoryPressure", "True")))
            .input(|c| c.settings.limits.max_unavailable = 5)
            .blocks(NodeUnderPressure, "node worker2 has MemoryPressure"),
        when("already failing at the start")
            .cluster(|w| mutate_node(w, "worker3", &[], set("DiskPressure", "True")))
            .input(|c| {
                c.run = Some(RunContext {
                    baseline: vec![baseline("status.conditions[DiskPressure]")],
                    ..RunContext::default()
                });
            })
            .warns(NodeUnderPressure, "already the case before the run"),
        when("a different condition was failing at the start")
            .cluster(|w| mutate_node(w, "worker3", &[], set("DiskPressure", "True")))
            .input(|c| {
                c.run = Some(RunContext {
                    baseline: vec![baseline("status.conditions[PIDPressure]")],
                    ..RunContext::default()
                });
            })
            .blocks(NodeUnderPressure, "node worker3 has DiskPressure"),
    ];
    table(&[Settle], rows)
}

fn baseline(field: &str) -> Finding {
    finding(GateId::NodesReady, Warn, NodeUnderPressure, vec![Evidence::new("Node worker3", field, "True", "False")])
}

fn unreadable_sources() -> Table {
    let rows: &[Row] = &[
        when("nodes failed")
            .input(|c| {
                c.facts.nodes = Observation::Failed { kind: FailureKind::Transport, detail: "reset".into(), at: now() }
            })
            .is_unknown(ObservationFailed, "cannot read nodes (transport): reset"),
        when("nodes absent")
            .input(|c| c.facts.nodes = Observation::Absent { at: now() })
            .is_unknown(ObservationFailed, "although the kind is built in"),
        when("leases not requested")
            .input(|c| c.facts.leases = Observation::NotQueried)
            .is_unknown(NotAsked, "no data for leases: not queried"),
        when("a malformed condition")
            .cluster(|w| {
                mutate_node(w, "worker3", &[], |document| {
                    document["status"]["conditions"][0]["status"] = json!("true");
                });
            })
            .is_unknown(
                ObservationMalformed,
                "Node worker3: status.conditions[0].status is `true`, expected True, False or Unknown",
            ),
        when("stale")
            .input(|c| c.now = now() + jiff::SignedDuration::from_secs(31))
            .is_unknown(ObservationStale, "31s old"),
    ];
    table(GATE.moments, rows)
}

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![before_the_action(), failing_workers(), at_verify(), at_settle(), unreadable_sources()]
}
