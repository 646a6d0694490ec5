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
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("healthy", same, start, Pass, Passed, "2 other nodes are Ready and healthy (Lease, pressure, network)"),
        ("not Ready", |w| mutate_node(w, "worker3", &[], set("Ready", "False")), start, Block, NodeNotReady, "node worker3 is not Ready: False (Why), since 2026-11-30T00:59:00Z"),
        ("all conditions Unknown is one problem", |w| mutate_node(w, "worker3", &[], |document| { for condition in document["status"]["conditions"].as_array_mut().expect("a list") { condition["status"] = json!("Unknown"); } }), start, Block, NodeNotReady, "node worker3 is not Ready: Unknown (KubeletReady), since 2026-11-29T01:00:00Z"),
        ("no Ready at all", |w| mutate_node(w, "worker3", &[], without("Ready")), start, Block, NodeNotReady, "is not Ready: missing"),
        ("another gate checks the target", |w| mutate_node(w, "worker2", &[], set("Ready", "False")), start, Pass, Passed, "2"),
        ("a Lease at its limit", |w| leases(w, "worker1", 40), start, Pass, Passed, "2"),
        ("an old Lease", |w| leases(w, "worker1", 41), start, Block, NodeLeaseStale, "the Lease of node worker1 was last renewed 41s ago (limit 40s)"),
        ("a clock that is behind", clock_behind, start, Block, NodeClockBehind, "the clock of node worker1 is about 5m behind"),
        ("no Lease", |w| w.set(Leases, &[node_lease("worker1", 5)]), start, Block, NodeLeaseStale, "the Lease of node worker3 is missing or was never renewed"),
        ("a Lease of the same name elsewhere", |w| { let mut other = node_lease("worker3", 5); other["metadata"]["namespace"] = json!("kube-system"); w.set(Leases, &[node_lease("worker1", 5), other]); }, start, Block, NodeLeaseStale, "the Lease of node worker3 is missing or was never renewed"),
        ("a Lease renewed in the future", |w| leases(w, "worker1", -41), start, Unknown, NodeLeaseStale, "has a renewal time 41s in the future; check the clocks"),
        ("memory", |w| mutate_node(w, "worker3", &[], set("MemoryPressure", "True")), start, Block, NodeUnderPressure, "node worker3 has MemoryPressure (Why), since 2026-11-30T00:59:00Z"),
        ("disk", |w| mutate_node(w, "worker3", &[], set("DiskPressure", "True")), start, Block, NodeUnderPressure, "has DiskPressure"),
        ("process ids, unknown", |w| mutate_node(w, "worker3", &[], set("PIDPressure", "Unknown")), start, Unknown, NodeUnderPressure, "condition PIDPressure of node worker3 is Unknown (Why)"),
        ("a missing pressure condition", |w| mutate_node(w, "worker3", &[], without("DiskPressure")), start, Unknown, ObservationMalformed, "node worker3 is missing the required DiskPressure condition"),
        ("no network", |w| mutate_node(w, "worker3", &[], set("NetworkUnavailable", "True")), start, Block, NodeNetworkUnavailable, "node worker3 has NetworkUnavailable"),
        ("a network", |w| mutate_node(w, "worker3", &[], set("NetworkUnavailable", "False")), start, Pass, Passed, "2"),
        ("the network is unknown", |w| mutate_node(w, "worker3", &[], set("NetworkUnavailable", "Unknown")), start, Unknown, NodeNetworkUnavailable, "condition NetworkUnavailable of node worker3 is Unknown"),
    ];
    table(&BEFORE, rows)
}

fn failing_workers() -> Table {
    const WORKERS: [&str; 2] = ["worker1", "worker3"];
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("one worker of two", |w| mutate_node(w, "worker3", &WORKERS, set("Ready", "False")), |c| c.settings.limits.max_unavailable = 2, Warn, NodeNotReady, "fewer than 2 workers are failing (max_unavailable)"),
        ("a worker with an Unknown condition counts as failing", |w| mutate_node(w, "worker3", &WORKERS, set("DiskPressure", "Unknown")), |c| c.settings.limits.max_unavailable = 2, Warn, NodeUnderPressure, "fewer than 2 workers are failing"),
        ("two workers of two", |w| { mutate_node(w, "worker3", &WORKERS, set("Ready", "False")); leases(w, "worker1", 300); }, |c| c.settings.limits.max_unavailable = 2, Block, NodeLeaseStale, "the Lease of node worker1 was last renewed 5m ago (limit 40s); and 1 more"),
        ("the limit does not apply to a control-plane node", |w| mutate_node(w, "worker3", &["worker1"], set("Ready", "False")), |c| c.settings.limits.max_unavailable = 5, Block, NodeNotReady, "node worker3 is not Ready"),
        ("a worker and a limit of 1", |w| mutate_node(w, "worker3", &WORKERS, set("Ready", "False")), start, Block, NodeNotReady, "node worker3 is not Ready"),
        ("an ignored worker", |w| mutate_node(w, "worker3", &WORKERS, set("Ready", "False")), |c| c.settings.limits.ignore_nodes = vec!["worker3".into()], Pass, Passed, "1 other node is Ready"),
        ("nor to another etcd member", |w| mutate_node(w, "worker3", &["worker1", "worker3"], set("Ready", "False")), |c| { c.settings.limits.max_unavailable = 5; c.settings.control_plane.etcd_members = vec!["worker3".into()]; }, Block, NodeNotReady, "node worker3 is not Ready"),
        ("an ignored control-plane node", |w| mutate_node(w, "worker3", &[], set("Ready", "False")), |c| c.settings.limits.ignore_nodes = vec!["worker3".into()], Block, NodeNotReady, "node worker3 is not Ready"),
    ];
    table(&BEFORE, rows)
}

fn at_verify() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("healthy", same, start, Pass, Passed, "2 other nodes are Ready"),
        ("another node's failure does not keep the target cordoned", |w| mutate_node(w, "worker3", &[], set("Ready", "False")), start, Warn, NodeNotReady, "this does not keep worker2 cordoned, but no other run will start"),
        ("another gate checks the target", |w| mutate_node(w, "worker2", &[], set("Ready", "False")), start, Pass, Passed, "2"),
    ];
    table(&[Verify], rows)
}

fn at_settle() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("healthy", same, start, Pass, Passed, "3 nodes are Ready"),
        ("another one", |w| mutate_node(w, "worker3", &[], set("Ready", "False")), start, Block, NodeNotReady, "node worker3 is not Ready"),
        ("the target, whatever the limit", |w| mutate_node(w, "worker2", &["worker2"], set("MemoryPressure", "True")), |c| c.settings.limits.max_unavailable = 5, Block, NodeUnderPressure, "node worker2 has MemoryPressure"),
        ("already failing at the start", |w| mutate_node(w, "worker3", &[], set("DiskPressure", "True")), |c| c.run = Some(RunContext { baseline: vec![baseline("status.conditions[DiskPressure]")],..RunContext::default() }), Warn, NodeUnderPressure, "already the case before the run"),
        ("a different condition was failing at the start", |w| mutate_node(w, "worker3", &[], set("DiskPressure", "True")), |c| c.run = Some(RunContext { baseline: vec![baseline("status.conditions[PIDPressure]")],..RunContext::default() }), Block, NodeUnderPressure, "node worker3 has DiskPressure"),
    ];
    table(&[Settle], rows)
}

fn baseline(field: &str) -> Finding {
    finding(GateId::NodesReady, Warn, NodeUnderPressure, vec![Evidence::new("Node worker3", field, "True", "False")])
}

fn unreadable_sources() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("nodes failed", same, |c| c.facts.nodes = Observation::Failed { kind: FailureKind::Transport, detail: "reset".into(), at: now() }, Unknown, ObservationFailed, "cannot read nodes (transport): reset"),
        ("nodes absent", same, |c| c.facts.nodes = Observation::Absent { at: now() }, Unknown, ObservationFailed, "although the kind is built in"),
        ("leases not requested", same, |c| c.facts.leases = Observation::NotQueried, Unknown, NotAsked, "no data for leases: not queried"),
        ("a malformed condition", |w| mutate_node(w, "worker3", &[], |document| { document["status"]["conditions"][0]["status"] = json!("true"); }), start, Unknown, ObservationMalformed, "Node worker3: status.conditions[0].status is `true`, expected True, False or Unknown"),
        ("stale", same, |c| c.now = now() + jiff::SignedDuration::from_secs(31), Unknown, ObservationStale, "31s old"),
    ];
    table(GATE.moments, rows)
}

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![before_the_action(), failing_workers(), at_verify(), at_settle(), unreadable_sources()]
}
