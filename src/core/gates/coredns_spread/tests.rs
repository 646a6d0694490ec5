//! Tests for gate `coredns-spread`.

use serde_json::{Value, json};

use super::super::testing::table::{Row, Table};
use super::super::testing::*;
use super::*;
use crate::api::Status;
use crate::facts::{FailureKind, Observation};

const TABLE: Table = Table(&GATE, World::healthy);

const BLOCK: Status = Status::Block;
const PASS: Status = Status::Pass;
const UNKNOWN: Status = Status::Unknown;
const COLOCATED: Reason = Reason::CoreDNSReplicasColocated;
const ONLY: Reason = Reason::CoreDNSOnlyOnTarget;

fn endpoints(world: &mut World) -> &mut Value {
    &mut world.named(SourceId::EndpointSlices, "kube-dns-x4k2p")["endpoints"]
}

fn on(world: &mut World, nodes: [&str; 2]) {
    for (endpoint, node) in [0, 1].into_iter().zip(nodes) {
        endpoints(world)[endpoint]["nodeName"] = json!(node);
    }
    for (pod, node) in world.of(SourceId::DnsPods).iter_mut().zip(nodes) {
        pod["spec"]["nodeName"] = json!(node);
    }
}

/// Puts worker3 under maintenance by another run: cordoned, annotated and with a Maintenance.
fn in_flight(world: &mut World) {
    let node = world.named(SourceId::Nodes, "worker3");
    node["spec"]["unschedulable"] = json!(true);
    node["metadata"]["annotations"] = json!({"maint.dev/owner": "{}"});
    world.of(SourceId::Maintenances).push(json!({
        "metadata": {"name": "worker3-1"}, "spec": {"nodeName": "worker3"}, "status": {"phase": "Draining"},
    }));
}

fn one_on_target(world: &mut World) {
    *endpoints(world) = json!([dns_endpoint("coredns-a", "worker2")]);
    *world.of(SourceId::DnsPods) = vec![dns_pod("coredns-a", "worker2")];
}

fn same(_: &mut World) {}
fn start(_: &mut Case) {}
fn handover(case: &mut Case) {
    case.moment = Moment::Handover;
    *case = std::mem::take(case).with_run();
}
fn settle(case: &mut Case) {
    handover(case);
    case.moment = Moment::Settle;
}

#[rustfmt::skip]
const ROWS: &[Row] = &[
    ("healthy, exactly two nodes", same, start, PASS, Reason::Passed, "ready DNS endpoints on 2 Ready nodes: coredns-a on worker1, coredns-b on worker3"),
    ("one of the two is the target", |world| on(world, ["worker1", "worker2"]), start, PASS, Reason::Passed, "ready DNS endpoints on 2 Ready nodes: coredns-a on worker1, coredns-b on worker2"),
    ("kops#16982: both on one node", |world| on(world, ["worker1", "worker1"]), start, BLOCK, COLOCATED, "ready DNS endpoints on 1 Ready node (minimum 2): coredns-a on worker1, coredns-b on worker1"),
    ("homelab#431: both on the target", |world| on(world, ["worker2", "worker2"]), start, BLOCK, COLOCATED, "ready DNS endpoints on 1 Ready node (minimum 2): coredns-a on worker2, coredns-b on worker2; and 1 \
         more"),
    ("the second node is not Ready", |world| world.named(SourceId::Nodes, "worker3")["status"]["conditions"][0]["status"] = json!("False"), start, BLOCK, COLOCATED, "ready DNS endpoints on 1 Ready node (minimum 2): coredns-a on worker1, coredns-b not counted (node \
         worker3 is not Ready: False (KubeletReady))"),
    ("no nodeName: it cannot be placed", |world| endpoints(world)[1]["nodeName"] = Value::Null, start, UNKNOWN, Reason::ObservationMalformed, "ready DNS endpoints on 1 Ready node (minimum 2), plus 1 undetermined: coredns-a on worker1, \
         coredns-b not counted (its nodeName is missing or ambiguous)"),
    ("the other node is in maintenance", |world| { on(world, ["worker2", "worker3"]); in_flight(world); }, start, BLOCK, ONLY, "no ready DNS endpoint remains while worker2 is down: coredns-a on worker2, coredns-b on worker3"),
    ("a finished Maintenance is ignored", |world| { on(world, ["worker2", "worker3"]); world.of(SourceId::Maintenances).push(json!({"metadata": {"name": "a"}, "spec": {"nodeName": "worker3"}, "status": {"phase": "Succeeded"}})); }, start, PASS, Reason::Passed, "ready DNS endpoints on 2 Ready nodes: coredns-a on worker2, coredns-b on worker3"),
    ("k3s#1606: one endpoint on the target, one node accepted", one_on_target, |case| case.settings.coredns.min_nodes = 1, Status::Warn, ONLY, "no ready DNS endpoint remains while worker2 is down, so DNS fails until its pod has moved: \
         coredns-a on worker2"),
    ("k3s#1606: the same without a drain, nothing moves", one_on_target, |case| { case.settings.coredns.min_nodes = 1; case.strategy = Strategy::CordonOnly; }, BLOCK, ONLY, "no ready DNS endpoint remains while worker2 is down: coredns-a on worker2"),
    ("k8s-snap#2811: one node will do at hand-over", |world| on(world, ["worker1", "worker1"]), handover, PASS, Reason::Passed, "ready DNS endpoints on 1 Ready node: coredns-a on worker1, coredns-b on worker1"),
    ("all still on the target at hand-over", |world| on(world, ["worker2", "worker2"]), handover, BLOCK, ONLY, "no ready DNS endpoint remains while worker2 is down: coredns-a on worker2, coredns-b on worker2"),
    ("all still on the target at hand-over, one node accepted", |world| on(world, ["worker2", "worker2"]), |case| { handover(case); case.settings.coredns.min_nodes = 1; }, BLOCK, ONLY, "no ready DNS endpoint remains while worker2 is down: coredns-a on worker2, coredns-b on worker2"),
    ("k3s#9274: one node after the return", |world| { endpoints(world)[1]["conditions"]["ready"] = json!(false); world.named(SourceId::DnsPods, "coredns-b")["status"]["conditions"][0]["status"] = json!("False"); }, settle, BLOCK, COLOCATED, "ready DNS endpoints on 1 Ready node (minimum 2): coredns-a on worker1, coredns-b not counted (not \
         ready)"),
    ("the drain left both on one node", |world| on(world, ["worker1", "worker1"]), settle, Status::Warn, COLOCATED, "ready DNS endpoints on 1 Ready node (minimum 2): coredns-a on worker1, coredns-b on worker1"),
    ("settled with one of them on the target", |world| { on(world, ["worker2", "worker3"]); in_flight(world); }, settle, PASS, Reason::Passed, "ready DNS endpoints on 2 Ready nodes: coredns-a on worker2, coredns-b on worker3"),
    ("no endpoints", |world| { *endpoints(world) = Value::Null; world.of(SourceId::DnsPods).clear(); }, start, BLOCK, Reason::CoreDNSNotFound, "no DNS endpoints found behind Service kube-system/kube-dns"),
    ("maint's kinds are absent", |world| drop(world.0.remove(&SourceId::Maintenances)), start, PASS, Reason::Passed, "ready DNS endpoints on 2 Ready nodes: coredns-a on worker1, coredns-b on worker3"),
    ("a dump without Maintenances", same, |case| case.facts.maintenances = Observation::NotAsked, PASS, Reason::Passed, "ready DNS endpoints on 2 Ready nodes: coredns-a on worker1, coredns-b on worker3"),
    ("a run that did not query Maintenances", same, |case| { handover(case); case.facts.maintenances = Observation::NotAsked; }, UNKNOWN, Reason::NotAsked, "no data for maintenances: not queried"),
    ("Maintenances failed", same, |case| case.facts.maintenances = Observation::Failed { kind: FailureKind::Timeout, detail: "5 s".to_owned(), at: now() }, UNKNOWN, Reason::ObservationFailed, "cannot read maintenances (timeout): 5 s"),
    ("Maintenances stale", same, |case| if let Observation::Known { at, .. } = &mut case.facts.maintenances { *at = now() - jiff::SignedDuration::from_secs(31) }, UNKNOWN, Reason::ObservationStale, "data for maintenances is stale: 31s old (limit 30s)"),
    ("a malformed Maintenance", |world| world.of(SourceId::Maintenances).push(json!({"metadata": {"name": "a"}, "spec": {}})), start, UNKNOWN, Reason::ObservationMalformed, "Maintenance a: spec.nodeName is missing"),
];

fn single_node(world: &mut World) {
    one_on_target(world);
    *world.of(SourceId::Nodes) = vec![node("worker2")];
}

#[test]
#[rustfmt::skip]
fn dns_on_one_node() {
    const ROWS: &[Row] = &[
        ("a single node", single_node, start, BLOCK, COLOCATED, "(minimum 2)"),
        ("a single node, accepted", single_node, |case| case.settings.coredns.min_nodes = 1, Status::Warn, ONLY, "it is the only node"),
        ("a single node, drained", |world| { single_node(world); *endpoints(world) = json!([]); }, |case| { handover(case); case.settings.coredns.min_nodes = 1; }, Status::NotApplicable, Reason::Passed, "the only node"),
        ("three nodes, drained", |world| *endpoints(world) = json!([]), |case| { handover(case); case.settings.coredns.min_nodes = 1; }, BLOCK, Reason::CoreDNSNotFound, "no DNS endpoints"),
        ("the pod cannot move", |world| { one_on_target(world); world.named(SourceId::DnsPods, "coredns-a")["spec"]["nodeSelector"] = json!({"dns": "yes"}); }, |case| case.settings.coredns.min_nodes = 1, BLOCK, ONLY, "no other node accepts"),
    ];
    TABLE.check(ROWS);
}

#[test]
fn spread() {
    TABLE.check_exact(ROWS);
}

#[test]
fn mutations_do_not_turn_a_block_into_a_pass() {
    for (name, mutate, configure, status, ..) in ROWS {
        // This mutation is allowed, because an absent `ready` means true (EndpointConditions).
        let allowed = |left: &String| left.contains("endpoints.1.conditions");
        if *status != BLOCK {
            continue;
        }
        let mut world = World::healthy();
        mutate(&mut world);
        let left = survivors(&GATE, &world, configure);
        let left: Vec<String> = left.into_iter().filter(|left| !allowed(left)).collect();
        assert_eq!(left, Vec::<String>::new(), "{name}");
    }
}
