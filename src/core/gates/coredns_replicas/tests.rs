//! Tests for gate `coredns-replicas`.

use serde_json::{Value, json};

use super::super::testing::*;
use super::*;
use crate::facts::{FailureKind, Observation};
use crate::testing::make_worker;

/// Mutates the cluster of a row.
type Mutation = fn(&mut World);
/// Configures the case of a row.
type Configure = fn(&mut Case);

type Row = (&'static str, Mutation, Configure, Status, Reason, &'static str);

fn slice(world: &mut World) -> &mut Value {
    world.named(SourceId::EndpointSlices, "kube-dns-x4k2p")
}

fn only_one(world: &mut World) {
    slice(world)["endpoints"] = json!([dns_endpoint("coredns-a", "worker1")]);
}

/// One pod with an address of each family.
fn dual(world: &mut World) {
    only_one(world);
    world.of(SourceId::DnsPods).truncate(1);
    let mut second = dns_slice(&[dns_endpoint("coredns-a", "worker1")]);
    second["metadata"]["name"] = json!("kube-dns-v6");
    second["addressType"] = json!("IPv6");
    second["endpoints"][0]["addresses"] = json!(["fd00::1"]);
    world.of(SourceId::EndpointSlices).push(second);
}

fn second_family(world: &mut World) -> &mut Value {
    &mut world.named(SourceId::EndpointSlices, "kube-dns-v6")["endpoints"][0]
}

fn second_terminates(world: &mut World) {
    slice(world)["endpoints"][1]["conditions"] = json!({"ready": false, "serving": true, "terminating": true});
}

fn tainted(world: &mut World, tolerations: &Value) {
    only_one(world);
    world.of(SourceId::DnsPods).truncate(1);
    world.named(SourceId::DnsPods, "coredns-a")["spec"]["tolerations"] = tolerations.clone();
    world.named(SourceId::Nodes, "worker3")["spec"]["taints"] = json!([{"key": "gpu", "effect": "NoSchedule"}]);
}

fn without_service(world: &mut World) {
    world.of(SourceId::Services).clear();
}

fn same(_: &mut World) {}
fn start(_: &mut Case) {}
fn settle(case: &mut Case) {
    case.moment = Moment::Settle;
}
fn handover(case: &mut Case) {
    case.moment = Moment::Handover;
}
fn cordon_only(case: &mut Case) {
    case.moment = Moment::Handover;
    case.strategy = Strategy::CordonOnly;
}

fn check_all(rows: Vec<Row>) {
    for (name, mutate, configure, status, reason, message) in rows {
        let mut world = World::healthy();
        mutate(&mut world);
        let mut case = world.case();
        configure(&mut case);
        let finding = case.evaluate(&GATE);
        assert_eq!((finding.status, finding.reason, finding.message.as_str()), (status, reason, message), "{name}");
    }
}

const BLOCK: Status = Status::Block;
const PASS: Status = Status::Pass;
const UNKNOWN: Status = Status::Unknown;
const FEW: Reason = Reason::CoreDNSReplicasInsufficient;

#[test]
#[rustfmt::skip]
fn counting() {
    check_all(vec![
        ("healthy, exactly two", same, start, PASS, Reason::Passed, "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b on worker3"),
        ("k3s#1606: a single CoreDNS", only_one, start, BLOCK, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1"),
        ("k3s#1606, accepted by min_replicas = 1", only_one, |case| case.settings.coredns.min_replicas = 1, PASS, Reason::Passed, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 1): coredns-a on worker1"),
        ("a terminating pod still serves but does not count", second_terminates, start, BLOCK, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b not counted (terminating)"),
        ("k3s#9274: stuck ContainerCreating after the restart", |world| { slice(world)["endpoints"][1]["conditions"] = json!({"ready": false, "serving": false, "terminating": false}) }, settle, BLOCK, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b not counted (not ready)"),
        ("absent conditions mean ready", |world| slice(world)["endpoints"][1]["conditions"] = json!({}), start, PASS, Reason::Passed, "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b on worker3"),
        ("a dead node's endpoint stays ready: node not Ready", |world| world.named(SourceId::Nodes, "worker3")["status"]["conditions"][0]["status"] = json!("Unknown"), start, BLOCK, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b not counted (node worker3 is not Ready: Unknown (KubeletReady))"),
        ("a dead node's endpoint stays ready: Lease of 41 s", |world| world.of(SourceId::Leases)[2] = node_lease("worker3", 41), start, BLOCK, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b not counted (node worker3 last renewed its Lease 41s ago)"),
        ("the boundary: Lease of 40 s", |world| world.of(SourceId::Leases)[2] = node_lease("worker3", 40), start, PASS, Reason::Passed, "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b on worker3"),
        ("no Lease at all", |world| drop(world.of(SourceId::Leases).remove(2)), start, BLOCK, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b not counted (node worker3 has no Lease)"),
        ("the node is gone", |world| drop(world.of(SourceId::Nodes).remove(2)), start, BLOCK, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b not counted (node worker3 does not exist)"),
        ("no nodeName", |world| slice(world)["endpoints"][1]["nodeName"] = Value::Null, start, UNKNOWN, Reason::ObservationMalformed, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2), plus 1 undetermined: \
             coredns-a on worker1, coredns-b not counted (its nodeName is missing or ambiguous)"),
    ]);
}

#[test]
#[rustfmt::skip]
fn endpoint_discovery() {
    check_all(vec![
        ("scaled to zero: endpoints null", |world| slice(world)["endpoints"] = Value::Null, start, BLOCK, Reason::CoreDNSNotFound, "no DNS endpoints found behind Service kube-system/kube-dns"),
        ("a Service without slices", |world| world.of(SourceId::EndpointSlices).clear(), start, BLOCK, Reason::CoreDNSNotFound, "no DNS endpoints found behind Service kube-system/kube-dns"),
        ("no Service: pods", without_service, start, PASS, Reason::Passed, "2 ready DNS endpoints behind the pods labelled k8s-app=kube-dns in kube-system (minimum 2): \
             coredns-a on worker1, coredns-b on worker3"),
        ("no Service, one pod not Ready", |world| { without_service(world); world.named(SourceId::DnsPods, "coredns-b")["status"]["conditions"][0]["status"] = json!("False"); }, start, BLOCK, FEW, "1 ready DNS endpoint behind the pods labelled k8s-app=kube-dns in kube-system (minimum 2): \
             coredns-a on worker1, coredns-b not counted (not ready: False)"),
        ("no Service: node-local-dns and the autoscaler are not DNS servers", |world| { without_service(world); for (pod, label) in world.of(SourceId::DnsPods).iter_mut().zip(["node-local-dns", "kube-dns-autoscaler"]) { pod["metadata"]["labels"]["k8s-app"] = json!(label); } }, start, BLOCK, Reason::CoreDNSNotFound, "no DNS endpoints found behind the pods labelled k8s-app=kube-dns in kube-system"),
        ("dual stack: a pod in two slices is one", dual, start, BLOCK, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1"),
        ("dual stack: a second address without targetRef is in doubt", |world| { dual(world); second_family(world).as_object_mut().map(|endpoint| endpoint.remove("targetRef")); }, start, UNKNOWN, Reason::ObservationMalformed, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2), plus 1 undetermined: \
             coredns-a on worker1, fd00::1 not counted (it has no targetRef and may duplicate another \
             endpoint)"),
        ("dual stack: both families must be ready", |world| { dual(world); second_family(world)["conditions"]["ready"] = json!(false); }, start, BLOCK, FEW, "0 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a not counted \
             (not ready)"),
        ("many endpoints: the union of all slices", |world| { only_one(world); let mut second = dns_slice(&[dns_endpoint("coredns-b", "worker3")]); second["metadata"]["name"] = json!("kube-dns-second"); world.of(SourceId::EndpointSlices).push(second); }, start, PASS, Reason::Passed, "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b on worker3"),
        ("NodeLocal DNSCache: a second Service over the same pods", |world| { let mut service = dns_service(); service["metadata"]["name"] = json!("kube-dns-upstream"); world.of(SourceId::Services).push(service); only_one(world); let mut second = dns_slice(&[dns_endpoint("coredns-a", "worker1")]); second["metadata"]["name"] = json!("kube-dns-upstream-1"); second["metadata"]["labels"]["kubernetes.io/service-name"] = json!("kube-dns-upstream"); world.of(SourceId::EndpointSlices).push(second); }, start, BLOCK, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns and kube-system/kube-dns-upstream \
             (minimum 2): coredns-a on worker1"),
        ("another Service's slice does not count", |world| { only_one(world); let mut other = dns_slice(&[dns_endpoint("web-b", "worker3")]); other["metadata"]["labels"]["kubernetes.io/service-name"] = json!("web"); world.of(SourceId::EndpointSlices).push(other); }, start, BLOCK, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rollouts() {
    check_all(vec![
        ("k8s-snap#2646: pods of the old template are left", |world| { world.named(SourceId::Deployments, "coredns")["status"]["updatedReplicas"] = json!(1); }, start, BLOCK, Reason::CoreDNSRollingOut, "Deployment kube-system/coredns is being rolled out: status.updatedReplicas is 1, expected 2"),
        ("the controller has not seen the new spec", |world| { world.named(SourceId::Deployments, "coredns")["status"]["observedGeneration"] = json!(2); }, start, BLOCK, Reason::CoreDNSRollingOut, "Deployment kube-system/coredns is being rolled out: status.observedGeneration is 2, expected 3"),
        ("a rollout does not block the hand-over", |world| { world.named(SourceId::Deployments, "coredns")["status"]["updatedReplicas"] = json!(1); }, handover, PASS, Reason::Passed, "2 ready DNS endpoints not on worker2 behind Service kube-system/kube-dns (minimum 2): \
             coredns-a on worker1, coredns-b on worker3"),
        ("k8s-snap#2811: the third pod is Pending, two are ready", |world| { *world.named(SourceId::Deployments, "coredns") = dns_deployment(3); }, start, PASS, Reason::Passed, "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b on worker3"),
        ("CoreDNS as a DaemonSet has no Deployment", |world| world.of(SourceId::Deployments).clear(), start, PASS, Reason::Passed, "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b on worker3"),
        ("a Deployment without pod labels", |world| { world.named(SourceId::Deployments, "coredns")["spec"]["template"]["metadata"]["labels"] = Value::Null; }, start, UNKNOWN, Reason::ObservationMalformed, "Deployment kube-system/coredns: spec.template.metadata.labels is missing"),
    ]);
}

#[test]
#[rustfmt::skip]
fn handing_over() {
    let on_target: Mutation = |world| slice(world)["endpoints"][1]["nodeName"] = json!("worker2");
    check_all(vec![
        ("two others are schedulable, one endpoint is still on the target", on_target, handover, BLOCK, FEW, "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 2): coredns-a \
             on worker1, coredns-b on worker2"),
        ("k8s-snap#2811: one other is cordoned, so one endpoint will do", |world| { only_one(world); world.named(SourceId::Nodes, "worker3")["spec"]["unschedulable"] = json!(true); }, handover, PASS, Reason::Passed, "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 1): coredns-a \
             on worker1"),
        ("the third node has a taint", |world| tainted(world, &json!([])), handover, PASS, Reason::Passed, "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 1): coredns-a on worker1"),
        ("the pods tolerate that taint", |world| tainted(world, &json!([{"key": "gpu", "operator": "Exists"}])), handover, BLOCK, FEW, "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1"),
        ("nothing remains", |world| { slice(world)["endpoints"] = json!([dns_endpoint("coredns-a", "worker2")]); world.named(SourceId::Nodes, "worker3")["spec"]["unschedulable"] = json!(true); }, handover, BLOCK, FEW, "0 ready DNS endpoints not on worker2 behind Service kube-system/kube-dns (minimum 1): \
             coredns-a on worker2"),
        ("an ignored node takes none", |world| { only_one(world); make_worker(world.named(SourceId::Nodes, "worker3")); }, |case| { handover(case); case.settings.limits.ignore_nodes = vec!["worker3".to_owned()]; }, PASS, Reason::Passed, "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 1): coredns-a \
             on worker1"),
        ("cordon-only moves no pod: one not on the target", on_target, cordon_only, PASS, Reason::Passed, "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 1): coredns-a \
             on worker1, coredns-b on worker2"),
        ("cordon-only, all on the target", |world| slice(world)["endpoints"] = json!([dns_endpoint("coredns-a", "worker2")]), cordon_only, BLOCK, FEW, "0 ready DNS endpoints not on worker2 behind Service kube-system/kube-dns (minimum 1): \
             coredns-a on worker2"),
        ("min_replicas = 3 does not apply at hand-over", same, |case| { handover(case); case.settings.coredns.min_replicas = 3; }, PASS, Reason::Passed, "2 ready DNS endpoints not on worker2 behind Service kube-system/kube-dns (minimum 2): \
             coredns-a on worker1, coredns-b on worker3"),
    ]);
}

#[test]
#[rustfmt::skip]
fn unreadable_sources() {
    let failed = "cannot read services (forbidden): no";
    let old = "data for endpoint-slices is stale: 31s old (limit 30s)";
    check_all(vec![
        ("absent", same, |case| case.facts.services = Observation::Absent { at: now() }, UNKNOWN, Reason::ObservationFailed, "the API server reports that services do not exist, although the kind is built in"),
        ("not queried", same, |case| case.facts.services = Observation::NotAsked, UNKNOWN, Reason::NotAsked, "no data for services: not queried"),
        ("failed", same, |case| { case.facts.services = Observation::Failed { kind: FailureKind::Forbidden, detail: "no".to_owned(), at: now() } }, UNKNOWN, Reason::ObservationFailed, failed),
        ("stale", same, |case| { if let Observation::Known { at, .. } = &mut case.facts.endpoint_slices { *at = now() - jiff::SignedDuration::from_secs(31) } }, UNKNOWN, Reason::ObservationStale, old),
        ("malformed slice: no verdict on what it may hold", |world| slice(world)["endpoints"][1]["conditions"]["ready"] = json!("yes"), start, UNKNOWN, Reason::ObservationMalformed, "EndpointSlice kube-system/kube-dns-x4k2p: endpoints[1].conditions.ready is a string, expected true or false"),
        ("malformed node: its endpoint is in doubt", |world| { drop( world.named(SourceId::Nodes, "worker3")["status"] .as_object_mut() .and_then(|status| status.remove("nodeInfo")), ) }, start, UNKNOWN, Reason::ObservationMalformed, "Node worker3: status.nodeInfo is missing; and 1 more"),
    ]);
}

#[test]
fn settle_requires_no_worse_than_the_start() {
    let before = |endpoints: &[Value]| {
        let mut world = World::healthy();
        slice(&mut world)["endpoints"] = json!(endpoints);
        world.case()
    };
    let one = [dns_endpoint("coredns-a", "worker1")];
    let baseline = before(&one).evaluate(&GATE);
    let rows: [(&str, Vec<Value>, Status); 3] = [
        ("the same shortage", one.to_vec(), Status::Warn),
        ("healed", vec![dns_endpoint("coredns-a", "worker1"), dns_endpoint("coredns-b", "worker3")], Status::Pass),
        (
            "all endpoints unready now",
            {
                let mut bad = dns_endpoint("coredns-a", "worker1");
                bad["conditions"]["ready"] = json!(false);
                vec![bad]
            },
            Status::Block,
        ),
    ];
    for (name, endpoints, status) in rows {
        let mut case = before(&endpoints).with_run();
        case.moment = Moment::Settle;
        case.run.as_mut().expect("a run").baseline = vec![baseline.clone()];
        let finding = case.evaluate(&GATE);
        assert_eq!(finding.status, status, "{name}: {}", finding.message);
    }
}

#[test]
fn mutations_do_not_turn_a_block_into_a_pass() {
    // The API defines an absent `ready` as true (EndpointConditions).
    let unready = [
        "endpoint-slices kube-dns-x4k2p: endpoints.1.conditions.ready deleted",
        "endpoint-slices kube-dns-x4k2p: endpoints.1.conditions.ready nulled",
        "endpoint-slices kube-dns-x4k2p: endpoints.1.conditions deleted",
        "endpoint-slices kube-dns-x4k2p: endpoints.1.conditions nulled",
    ];
    // The API defaults an absent `spec.replicas` to 1 (apps/v1).
    let one_replica = ["deployments coredns: spec.replicas deleted", "deployments coredns: spec.replicas nulled"];
    let rows: [(&str, Mutation, Configure, &[&str]); 7] = [
        ("one pod with two addresses", dual, start, &[]),
        (
            "a single endpoint",
            |world| {
                only_one(world);
                world.of(SourceId::DnsPods).truncate(1);
            },
            start,
            &[],
        ),
        (
            "an unready endpoint",
            |world| {
                slice(world)["endpoints"][1]["conditions"] =
                    json!({"ready": false, "serving": false, "terminating": false});
                world.named(SourceId::DnsPods, "coredns-b")["status"]["conditions"][0]["status"] = json!("False");
            },
            start,
            &unready,
        ),
        (
            "a node that is not Ready",
            |world| {
                world.named(SourceId::Nodes, "worker3")["status"]["conditions"][0]["status"] = json!("False");
            },
            start,
            &[],
        ),
        ("a Lease that is old", |world| world.of(SourceId::Leases)[2] = node_lease("worker3", 300), start, &[]),
        (
            "a rollout",
            |world| {
                world.named(SourceId::Deployments, "coredns")["status"]["updatedReplicas"] = json!(1);
            },
            start,
            &one_replica,
        ),
        (
            "one left at hand-over",
            |world| {
                only_one(world);
                world.of(SourceId::DnsPods).truncate(1);
            },
            handover,
            &[],
        ),
    ];
    for (name, mutate, configure, allowed) in rows {
        let mut world = World::healthy();
        mutate(&mut world);
        let left = survivors(&GATE, &world, configure);
        assert_eq!(left, allowed, "{name}");
    }
}
