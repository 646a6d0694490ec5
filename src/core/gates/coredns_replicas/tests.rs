//! Tests for gate `coredns-replicas`.

use super::GATE;
use crate::gates::testing::prelude::*;

fn slice(world: &mut World) -> &mut Value {
    world.named(EndpointSlices, "kube-dns-x4k2p")
}

fn only_one(world: &mut World) {
    slice(world)["endpoints"] = json!([dns_endpoint("coredns-a", "worker1")]);
    world.of(DnsPods).truncate(1);
}

/// One pod with an address of each family.
fn dual(world: &mut World) {
    only_one(world);
    let mut second = dns_slice(&[dns_endpoint("coredns-a", "worker1")]);
    second["metadata"]["name"] = json!("kube-dns-v6");
    second["addressType"] = json!("IPv6");
    second["endpoints"][0]["addresses"] = json!(["fd00::1"]);
    world.of(EndpointSlices).push(second);
}

fn second_family(world: &mut World) -> &mut Value {
    &mut world.named(EndpointSlices, "kube-dns-v6")["endpoints"][0]
}

fn second_terminates(world: &mut World) {
    slice(world)["endpoints"][1]["conditions"] = json!({"ready": false, "serving": true, "terminating": true});
}

fn second_unready(world: &mut World) {
    slice(world)["endpoints"][1]["conditions"] = json!({"ready": false, "serving": false, "terminating": false});
    world.named(DnsPods, "coredns-b")["status"]["conditions"][0]["status"] = json!("False");
}

fn tainted(world: &mut World, tolerations: &Value) {
    only_one(world);
    world.named(DnsPods, "coredns-a")["spec"]["tolerations"] = tolerations.clone();
    world.named(Nodes, "worker3")["spec"]["taints"] = json!([{"key": "gpu", "effect": "NoSchedule"}]);
}

fn on_target(world: &mut World) {
    slice(world)["endpoints"][1]["nodeName"] = json!("worker2");
}

fn without_service(world: &mut World) {
    world.of(Services).clear();
}

fn handover_without_drain(case: &mut Case) {
    handover(case);
    cordon_only(case);
}

const FEW: Reason = CoreDNSReplicasInsufficient;

#[rustfmt::skip]
const COUNTING: &[Row] = &[
    ("healthy, exactly two", same, start, Pass, Passed, "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
         coredns-b on worker3"),
    ("k3s#1606: a single CoreDNS", only_one, start, Block, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1"),
    ("k3s#1606, accepted by min_replicas = 1", only_one, |case| case.settings.coredns.min_replicas = 1, Pass, Passed, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 1): coredns-a on worker1"),
    ("a terminating pod still serves but does not count", second_terminates, start, Block, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
         coredns-b not counted (terminating)"),
    ("k3s#9274: stuck ContainerCreating after the restart", second_unready, settle, Block, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
         coredns-b not counted (not ready)"),
    ("an unready endpoint", second_unready, start, Block, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
         coredns-b not counted (not ready)"),
    ("absent conditions mean ready", |world| slice(world)["endpoints"][1]["conditions"] = json!({}), start, Pass, Passed, "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
         coredns-b on worker3"),
    ("a dead node's endpoint stays ready: node not Ready", |world| world.named(Nodes, "worker3")["status"]["conditions"][0]["status"] = json!("Unknown"), start, Block, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
         coredns-b not counted (node worker3 is not Ready: Unknown (KubeletReady))"),
    ("a dead node's endpoint stays ready: Lease of 41 s", |world| world.of(Leases)[2] = node_lease("worker3", 41), start, Block, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
         coredns-b not counted (node worker3 last renewed its Lease 41s ago)"),
    ("the boundary: Lease of 40 s", |world| world.of(Leases)[2] = node_lease("worker3", 40), start, Pass, Passed, "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
         coredns-b on worker3"),
    ("no Lease at all", |world| drop(world.of(Leases).remove(2)), start, Block, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
         coredns-b not counted (node worker3 has no Lease)"),
    ("the node is gone", |world| drop(world.of(Nodes).remove(2)), start, Block, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
         coredns-b not counted (node worker3 does not exist)"),
    ("no nodeName", |world| slice(world)["endpoints"][1]["nodeName"] = Value::Null, start, Unknown, ObservationMalformed, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2), plus 1 undetermined: \
         coredns-a on worker1, coredns-b not counted (its nodeName is missing or ambiguous)"),
];

#[rustfmt::skip]
const ENDPOINT_DISCOVERY: &[Row] = &[
    ("scaled to zero: endpoints null", |world| slice(world)["endpoints"] = Value::Null, start, Block, CoreDNSNotFound, "no DNS endpoints found behind Service kube-system/kube-dns"),
    ("a Service without slices", |world| world.of(EndpointSlices).clear(), start, Block, CoreDNSNotFound, "no DNS endpoints found behind Service kube-system/kube-dns"),
    ("no Service: pods", without_service, start, Pass, Passed, "2 ready DNS endpoints behind the pods labelled k8s-app=kube-dns in kube-system (minimum 2): \
         coredns-a on worker1, coredns-b on worker3"),
    ("no Service, one pod not Ready", |world| { without_service(world); world.named(DnsPods, "coredns-b")["status"]["conditions"][0]["status"] = json!("False"); }, start, Block, FEW, "1 ready DNS endpoint behind the pods labelled k8s-app=kube-dns in kube-system (minimum 2): \
         coredns-a on worker1, coredns-b not counted (not ready: False)"),
    ("no Service: node-local-dns and the autoscaler are not DNS servers", |world| { without_service(world); for (pod, label) in world.of(DnsPods).iter_mut().zip(["node-local-dns", "kube-dns-autoscaler"]) { pod["metadata"]["labels"]["k8s-app"] = json!(label); } }, start, Block, CoreDNSNotFound, "no DNS endpoints found behind the pods labelled k8s-app=kube-dns in kube-system"),
    ("dual stack: a pod in two slices is one", dual, start, Block, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1"),
    ("dual stack: a second address without targetRef is in doubt", |world| { dual(world); second_family(world).as_object_mut().map(|endpoint| endpoint.remove("targetRef")); }, start, Unknown, ObservationMalformed, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2), plus 1 undetermined: \
         coredns-a on worker1, fd00::1 not counted (it has no targetRef and may duplicate another \
         endpoint)"),
    ("dual stack: both families must be ready", |world| { dual(world); second_family(world)["conditions"]["ready"] = json!(false); }, start, Block, FEW, "0 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a not counted \
         (not ready)"),
    ("many endpoints: the union of all slices", |world| { only_one(world); let mut second = dns_slice(&[dns_endpoint("coredns-b", "worker3")]); second["metadata"]["name"] = json!("kube-dns-second"); world.of(EndpointSlices).push(second); }, start, Pass, Passed, "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
         coredns-b on worker3"),
    ("NodeLocal DNSCache: a second Service over the same pods", |world| { let mut service = dns_service(); service["metadata"]["name"] = json!("kube-dns-upstream"); world.of(Services).push(service); only_one(world); let mut second = dns_slice(&[dns_endpoint("coredns-a", "worker1")]); second["metadata"]["name"] = json!("kube-dns-upstream-1"); second["metadata"]["labels"]["kubernetes.io/service-name"] = json!("kube-dns-upstream"); world.of(EndpointSlices).push(second); }, start, Block, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns and kube-system/kube-dns-upstream \
         (minimum 2): coredns-a on worker1"),
    ("another Service's slice does not count", |world| { only_one(world); let mut other = dns_slice(&[dns_endpoint("web-b", "worker3")]); other["metadata"]["labels"]["kubernetes.io/service-name"] = json!("web"); world.of(EndpointSlices).push(other); }, start, Block, FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1"),
];

#[rustfmt::skip]
const ROLLOUTS: &[Row] = &[
    ("k8s-snap#2646: pods of the old template are left", |world| { world.named(Deployments, "coredns")["status"]["updatedReplicas"] = json!(1); }, start, Block, CoreDNSRollingOut, "Deployment kube-system/coredns is being rolled out: status.updatedReplicas is 1, expected 2"),
    ("the controller has not seen the new spec", |world| { world.named(Deployments, "coredns")["status"]["observedGeneration"] = json!(2); }, start, Block, CoreDNSRollingOut, "Deployment kube-system/coredns is being rolled out: status.observedGeneration is 2, expected 3"),
    ("a rollout does not block the hand-over", |world| { world.named(Deployments, "coredns")["status"]["updatedReplicas"] = json!(1); }, handover, Pass, Passed, "2 ready DNS endpoints not on worker2 behind Service kube-system/kube-dns (minimum 2): \
         coredns-a on worker1, coredns-b on worker3"),
    ("k8s-snap#2811: the third pod is Pending, two are ready", |world| { *world.named(Deployments, "coredns") = dns_deployment(3); }, start, Pass, Passed, "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
         coredns-b on worker3"),
    ("CoreDNS as a DaemonSet has no Deployment", |world| world.of(Deployments).clear(), start, Pass, Passed, "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
         coredns-b on worker3"),
    ("a Deployment without pod labels", |world| { world.named(Deployments, "coredns")["spec"]["template"]["metadata"]["labels"] = Value::Null; }, start, Unknown, ObservationMalformed, "Deployment kube-system/coredns: spec.template.metadata.labels is missing"),
];

#[rustfmt::skip]
const HANDING_OVER: &[Row] = &[
    ("two others are schedulable, one endpoint is still on the target", on_target, handover, Block, FEW, "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 2): coredns-a \
         on worker1, coredns-b on worker2"),
    ("one left at hand-over", only_one, handover, Block, FEW, "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1"),
    ("k8s-snap#2811: one other is cordoned, so one endpoint will do", |world| { only_one(world); world.named(Nodes, "worker3")["spec"]["unschedulable"] = json!(true); }, handover, Pass, Passed, "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 1): coredns-a \
         on worker1"),
    ("the third node has a taint", |world| tainted(world, &json!([])), handover, Pass, Passed, "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 1): coredns-a on worker1"),
    ("the pods tolerate that taint", |world| tainted(world, &json!([{"key": "gpu", "operator": "Exists"}])), handover, Block, FEW, "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1"),
    ("nothing remains", |world| { slice(world)["endpoints"] = json!([dns_endpoint("coredns-a", "worker2")]); world.named(Nodes, "worker3")["spec"]["unschedulable"] = json!(true); }, handover, Block, FEW, "0 ready DNS endpoints not on worker2 behind Service kube-system/kube-dns (minimum 1): \
         coredns-a on worker2"),
    ("an ignored node takes none", |world| { only_one(world); make_worker(world.named(Nodes, "worker3")); }, |case| { handover(case); case.settings.limits.ignore_nodes = vec!["worker3".to_owned()]; }, Pass, Passed, "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 1): coredns-a \
         on worker1"),
    ("cordon-only moves no pod: one not on the target", on_target, handover_without_drain, Pass, Passed, "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 1): coredns-a \
         on worker1, coredns-b on worker2"),
    ("cordon-only, all on the target", |world| slice(world)["endpoints"] = json!([dns_endpoint("coredns-a", "worker2")]), handover_without_drain, Block, FEW, "0 ready DNS endpoints not on worker2 behind Service kube-system/kube-dns (minimum 1): \
         coredns-a on worker2"),
    ("min_replicas = 3 does not apply at hand-over", same, |case| { handover(case); case.settings.coredns.min_replicas = 3; }, Pass, Passed, "2 ready DNS endpoints not on worker2 behind Service kube-system/kube-dns (minimum 2): \
         coredns-a on worker1, coredns-b on worker3"),
];

#[rustfmt::skip]
const UNREADABLE_SOURCES: &[Row] = &[
    ("absent", same, |case| case.facts.services = Observation::Absent { at: now() }, Unknown, ObservationFailed, "the API server reports that services do not exist, although the kind is built in"),
    ("not queried", same, |case| case.facts.services = Observation::NotQueried, Unknown, NotAsked, "no data for services: not queried"),
    ("malformed slice: no verdict on what it may hold", |world| slice(world)["endpoints"][1]["conditions"]["ready"] = json!("yes"), start, Unknown, ObservationMalformed, "EndpointSlice kube-system/kube-dns-x4k2p: endpoints[1].conditions.ready is a string, expected true or false"),
    ("malformed node: its endpoint is in doubt", |world| { drop( world.named(Nodes, "worker3")["status"] .as_object_mut() .and_then(|status| status.remove("nodeInfo")), ) }, start, Unknown, ObservationMalformed, "Node worker3: status.nodeInfo is missing; and 1 more"),
];

#[test]
fn settle_requires_no_worse_than_the_start() {
    let before = |endpoints: &[Value]| {
        let mut world = World::healthy();
        slice(&mut world)["endpoints"] = json!(endpoints);
        world.case()
    };
    let single = [dns_endpoint("coredns-a", "worker1")];
    let baseline = before(&single).evaluate(&GATE);
    let rows: [(&str, Vec<Value>, Status); 3] = [
        ("the same shortage", single.to_vec(), Warn),
        ("healed", vec![dns_endpoint("coredns-a", "worker1"), dns_endpoint("coredns-b", "worker3")], Pass),
        (
            "all endpoints unready now",
            {
                let mut malformed = dns_endpoint("coredns-a", "worker1");
                malformed["conditions"]["ready"] = json!(false);
                vec![malformed]
            },
            Block,
        ),
    ];
    for (name, endpoints, status) in rows {
        let mut case = before(&endpoints).with_run();
        case.moment = Settle;
        case.run.as_mut().expect("a run").baseline = vec![baseline.clone()];
        let finding = case.evaluate(&GATE);
        assert_eq!(finding.status, status, "{name}: {}", finding.message);
    }
}

pub(in crate::gates) fn tables() -> Vec<Table> {
    let rows = [COUNTING, ENDPOINT_DISCOVERY, ROLLOUTS, HANDING_OVER, UNREADABLE_SOURCES].concat();
    vec![Table::new(World::healthy, &rows).matching(|finding, message| finding.message == message)]
}
