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

const COUNTING: &[Row] = &[
    when("healthy, exactly two").passes(
        "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on \
             worker1, coredns-b on worker3",
    ),
    when("k3s#1606: a single CoreDNS")
        .cluster(only_one)
        .blocks(FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1"),
    when("k3s#1606, accepted by min_replicas = 1")
        .cluster(only_one)
        .input(|case| case.settings.coredns.min_replicas = 1)
        .passes("1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 1): coredns-a on worker1"),
    when("a terminating pod still serves but does not count").cluster(second_terminates).blocks(
        FEW,
        "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b not counted (terminating)",
    ),
    when("k3s#9274: stuck ContainerCreating after the restart").cluster(second_unready).input(settle).blocks(
        FEW,
        "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b not counted (not ready)",
    ),
    when("an unready endpoint").cluster(second_unready).blocks(
        FEW,
        "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b not counted (not ready)",
    ),
    when("absent conditions mean ready")
        .cluster(|world| slice(world)["endpoints"][1]["conditions"] = json!({}))
        .passes(
            "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on \
             worker1, coredns-b on worker3",
        ),
    when("a dead node's endpoint stays ready: node not Ready")
        .cluster(|world| world.named(Nodes, "worker3")["status"]["conditions"][0]["status"] = json!("Unknown"))
        .blocks(
            FEW,
            "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b not counted (node worker3 is not Ready: Unknown (KubeletReady))",
        ),
    when("a dead node's endpoint stays ready: Lease of 41 s")
        .cluster(|world| world.of(Leases)[2] = node_lease("worker3", 41))
        .blocks(
            FEW,
            "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b not counted (node worker3 last renewed its Lease 41s ago)",
        ),
    when("the boundary: Lease of 40 s").cluster(|world| world.of(Leases)[2] = node_lease("worker3", 40)).passes(
        "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on \
             worker1, coredns-b on worker3",
    ),
    when("no Lease at all").cluster(|world| drop(world.of(Leases).remove(2))).blocks(
        FEW,
        "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b not counted (node worker3 has no Lease)",
    ),
    when("the node is gone").cluster(|world| drop(world.of(Nodes).remove(2))).blocks(
        FEW,
        "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1, \
             coredns-b not counted (node worker3 does not exist)",
    ),
    when("no nodeName").cluster(|world| slice(world)["endpoints"][1]["nodeName"] = Value::Null).is_unknown(
        ObservationMalformed,
        "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2), plus 1 undetermined: \
             coredns-a on worker1, coredns-b not counted (its nodeName is missing or ambiguous)",
    ),
];

const ENDPOINT_DISCOVERY: &[Row] = &[
    when("scaled to zero: endpoints null")
        .cluster(|world| slice(world)["endpoints"] = Value::Null)
        .blocks(CoreDNSNotFound, "no DNS endpoints found behind Service kube-system/kube-dns"),
    when("a Service without slices")
        .cluster(|world| world.of(EndpointSlices).clear())
        .blocks(CoreDNSNotFound, "no DNS endpoints found behind Service kube-system/kube-dns"),
    when("no Service: pods").cluster(without_service).passes(
        "2 ready DNS endpoints behind the pods labelled k8s-app=kube-dns in kube-system (minimum 2): \
             coredns-a on worker1, coredns-b on worker3",
    ),
    when("no Service, one pod not Ready")
        .cluster(|world| {
            without_service(world);
            world.named(DnsPods, "coredns-b")["status"]["conditions"][0]["status"] = json!("False");
        })
        .blocks(
            FEW,
            "1 ready DNS endpoint behind the pods labelled k8s-app=kube-dns in kube-system (minimum 2): \
             coredns-a on worker1, coredns-b not counted (not ready: False)",
        ),
    when("no Service: node-local-dns and the autoscaler are not DNS servers")
        .cluster(|world| {
            without_service(world);
            for (pod, label) in world.of(DnsPods).iter_mut().zip(["node-local-dns", "kube-dns-autoscaler"]) {
                pod["metadata"]["labels"]["k8s-app"] = json!(label);
            }
        })
        .blocks(CoreDNSNotFound, "no DNS endpoints found behind the pods labelled k8s-app=kube-dns in kube-system"),
    when("dual stack: a pod in two slices is one")
        .cluster(dual)
        .blocks(FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1"),
    when("dual stack: a second address without targetRef is in doubt")
        .cluster(|world| {
            dual(world);
            second_family(world).as_object_mut().map(|endpoint| endpoint.remove("targetRef"));
        })
        .is_unknown(
            ObservationMalformed,
            "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2), plus 1 undetermined: \
             coredns-a on worker1, fd00::1 not counted (it has no targetRef and may duplicate another \
             endpoint)",
        ),
    when("dual stack: both families must be ready")
        .cluster(|world| {
            dual(world);
            second_family(world)["conditions"]["ready"] = json!(false);
        })
        .blocks(
            FEW,
            "0 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a not \
             counted (not ready)",
        ),
    when("many endpoints: the union of all slices")
        .cluster(|world| {
            only_one(world);
            let mut second = dns_slice(&[dns_endpoint("coredns-b", "worker3")]);
            second["metadata"]["name"] = json!("kube-dns-second");
            world.of(EndpointSlices).push(second);
        })
        .passes(
            "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on \
             worker1, coredns-b on worker3",
        ),
    when("NodeLocal DNSCache: a second Service over the same pods")
        .cluster(|world| {
            let mut service = dns_service();
            service["metadata"]["name"] = json!("kube-dns-upstream");
            world.of(Services).push(service);
            only_one(world);
            let mut second = dns_slice(&[dns_endpoint("coredns-a", "worker1")]);
            second["metadata"]["name"] = json!("kube-dns-upstream-1");
            second["metadata"]["labels"]["kubernetes.io/service-name"] = json!("kube-dns-upstream");
            world.of(EndpointSlices).push(second);
        })
        .blocks(
            FEW,
            "1 ready DNS endpoint behind Service kube-system/kube-dns and kube-system/kube-dns-upstream \
             (minimum 2): coredns-a on worker1",
        ),
    when("another Service's slice does not count")
        .cluster(|world| {
            only_one(world);
            let mut other = dns_slice(&[dns_endpoint("web-b", "worker3")]);
            other["metadata"]["labels"]["kubernetes.io/service-name"] = json!("web");
            world.of(EndpointSlices).push(other);
        })
        .blocks(FEW, "1 ready DNS endpoint behind Service kube-system/kube-dns (minimum 2): coredns-a on worker1"),
];

const ROLLOUTS: &[Row] = &[
    when("k8s-snap#2646: pods of the old template are left")
        .cluster(|world| {
            world.named(Deployments, "coredns")["status"]["updatedReplicas"] = json!(1);
        })
        .blocks(
            CoreDNSRollingOut,
            "Deployment kube-system/coredns is being rolled out: status.updatedReplicas is 1, expected 2",
        ),
    when("the controller has not seen the new spec")
        .cluster(|world| {
            world.named(Deployments, "coredns")["status"]["observedGeneration"] = json!(2);
        })
        .blocks(
            CoreDNSRollingOut,
            "Deployment kube-system/coredns is being rolled out: status.observedGeneration is 2, \
             expected 3",
        ),
    when("a rollout does not block the hand-over")
        .cluster(|world| {
            world.named(Deployments, "coredns")["status"]["updatedReplicas"] = json!(1);
        })
        .input(handover)
        .passes(
            "2 ready DNS endpoints not on worker2 behind Service kube-system/kube-dns (minimum 2): \
             coredns-a on worker1, coredns-b on worker3",
        ),
    when("k8s-snap#2811: the third pod is Pending, two are ready")
        .cluster(|world| {
            *world.named(Deployments, "coredns") = dns_deployment(3);
        })
        .passes(
            "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on \
             worker1, coredns-b on worker3",
        ),
    when("CoreDNS as a DaemonSet has no Deployment").cluster(|world| world.of(Deployments).clear()).passes(
        "2 ready DNS endpoints behind Service kube-system/kube-dns (minimum 2): coredns-a on \
             worker1, coredns-b on worker3",
    ),
    when("a Deployment without pod labels")
        .cluster(|world| {
            world.named(Deployments, "coredns")["spec"]["template"]["metadata"]["labels"] = Value::Null;
        })
        .is_unknown(ObservationMalformed, "Deployment kube-system/coredns: spec.template.metadata.labels is missing"),
];

const HANDING_OVER: &[Row] = &[
    when("two others are schedulable, one endpoint is still on the target").cluster(on_target).input(handover).blocks(
        FEW,
        "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 2): \
             coredns-a on worker1, coredns-b on worker2",
    ),
    when("one left at hand-over").cluster(only_one).input(handover).blocks(
        FEW,
        "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 2): \
             coredns-a on worker1",
    ),
    when("k8s-snap#2811: one other is cordoned, so one endpoint will do")
        .cluster(|world| {
            only_one(world);
            world.named(Nodes, "worker3")["spec"]["unschedulable"] = json!(true);
        })
        .input(handover)
        .passes(
            "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 1): \
             coredns-a on worker1",
        ),
    when("the third node has a taint").cluster(|world| tainted(world, &json!([]))).input(handover).passes(
        "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 1): \
             coredns-a on worker1",
    ),
    when("the pods tolerate that taint")
        .cluster(|world| tainted(world, &json!([{"key": "gpu", "operator": "Exists"}])))
        .input(handover)
        .blocks(
            FEW,
            "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 2): \
             coredns-a on worker1",
        ),
    when("nothing remains")
        .cluster(|world| {
            slice(world)["endpoints"] = json!([dns_endpoint("coredns-a", "worker2")]);
            world.named(Nodes, "worker3")["spec"]["unschedulable"] = json!(true);
        })
        .input(handover)
        .blocks(
            FEW,
            "0 ready DNS endpoints not on worker2 behind Service kube-system/kube-dns (minimum 1): \
             coredns-a on worker2",
        ),
    when("an ignored node takes none")
        .cluster(|world| {
            only_one(world);
            make_worker(world.named(Nodes, "worker3"));
        })
        .input(|case| {
            handover(case);
            case.settings.limits.ignore_nodes = vec!["worker3".to_owned()];
        })
        .passes(
            "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 1): \
             coredns-a on worker1",
        ),
    when("cordon-only moves no pod: one not on the target").cluster(on_target).input(handover_without_drain).passes(
        "1 ready DNS endpoint not on worker2 behind Service kube-system/kube-dns (minimum 1): \
             coredns-a on worker1, coredns-b on worker2",
    ),
    when("cordon-only, all on the target")
        .cluster(|world| slice(world)["endpoints"] = json!([dns_endpoint("coredns-a", "worker2")]))
        .input(handover_without_drain)
        .blocks(
            FEW,
            "0 ready DNS endpoints not on worker2 behind Service kube-system/kube-dns (minimum 1): \
             coredns-a on worker2",
        ),
    when("min_replicas = 3 does not apply at hand-over")
        .input(|case| {
            handover(case);
            case.settings.coredns.min_replicas = 3;
        })
        .passes(
            "2 ready DNS endpoints not on worker2 behind Service kube-system/kube-dns (minimum 2): \
             coredns-a on worker1, coredns-b on worker3",
        ),
];

const UNREADABLE_SOURCES: &[Row] = &[
    when("absent").input(|case| case.facts.services = Observation::Absent { at: now() }).is_unknown(
        ObservationFailed,
        "the API server reports that services do not exist, although the kind is built in",
    ),
    when("not queried")
        .input(|case| case.facts.services = Observation::NotQueried)
        .is_unknown(NotAsked, "no data for services: not queried"),
    when("malformed slice: no verdict on what it may hold")
        .cluster(|world| slice(world)["endpoints"][1]["conditions"]["ready"] = json!("yes"))
        .is_unknown(
            ObservationMalformed,
            "EndpointSlice kube-system/kube-dns-x4k2p: endpoints[1].conditions.ready is a string, \
             expected true or false",
        ),
    when("malformed node: its endpoint is in doubt")
        .cluster(|world| {
            drop(world.named(Nodes, "worker3")["status"].as_object_mut().and_then(|status| status.remove("nodeInfo")));
        })
        .is_unknown(ObservationMalformed, "Node worker3: status.nodeInfo is missing; and 1 more"),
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

#[test]
fn the_fix_for_one_replica_changes_what_sets_the_count() {
    // The minimum of the autoscaler, if there is one, and the end of the command.
    let patch = r#"patch hpa coredns -p '{"spec":{"maxReplicas":2,"minReplicas":2}}'"#;
    for (minimum, expected) in
        [(None, Some("scale deployment/coredns --replicas=2")), (Some(1), Some(patch)), (Some(2), None)]
    {
        let mut world = World::healthy();
        only_one(&mut world);
        world.set(Deployments, &[dns_deployment(1)]);
        let limits = json!({"spec": {"minReplicas": minimum, "maxReplicas": minimum}});
        json_patch::merge(&mut world.of(HorizontalPodAutoscalers)[0], &limits);
        world.of(HorizontalPodAutoscalers).retain(|_| minimum.is_some());

        let part = &world.case().evaluate(&GATE).problems[0];
        let command = part.fix.as_ref().and_then(|fix| fix.command.line().strip_prefix("kubectl -n kube-system "));
        assert_eq!((command, part.standing().is_lasting()), (expected, expected.is_some()), "{part:?}");
    }
}
