//! Tests for gate `coredns-spread`.

use crate::gates::testing::prelude::*;

const COLOCATED: Reason = CoreDNSReplicasColocated;
const ONLY: Reason = CoreDNSOnlyOnTarget;

fn endpoints(world: &mut World) -> &mut Value {
    &mut world.named(EndpointSlices, "kube-dns-x4k2p")["endpoints"]
}

fn on(world: &mut World, nodes: [&str; 2]) {
    for (endpoint, node) in [0, 1].into_iter().zip(nodes) {
        endpoints(world)[endpoint]["nodeName"] = json!(node);
    }
    for (pod, node) in world.of(DnsPods).iter_mut().zip(nodes) {
        pod["spec"]["nodeName"] = json!(node);
    }
}

/// Puts worker3 under maintenance by another run: cordoned, annotated and with a Maintenance.
fn in_flight(world: &mut World) {
    let node = world.named(Nodes, "worker3");
    node["spec"]["unschedulable"] = json!(true);
    node["metadata"]["annotations"] = json!({"maint.dev/owner": "{}"});
    world.of(Maintenances).push(json!({
        "metadata": {"name": "worker3-1"}, "spec": {"nodeName": "worker3"}, "status": {"phase": "Draining"},
    }));
}

fn one_on_target(world: &mut World) {
    *endpoints(world) = json!([dns_endpoint("coredns-a", "worker2")]);
    *world.of(DnsPods) = vec![dns_pod("coredns-a", "worker2")];
}

const ROWS: &[Row] = &[
    when("healthy, exactly two nodes")
        .passes("ready DNS endpoints on 2 Ready nodes: coredns-a on worker1, coredns-b on worker3"),
    when("one of the two is the target")
        .cluster(|world| on(world, ["worker1", "worker2"]))
        .passes("ready DNS endpoints on 2 Ready nodes: coredns-a on worker1, coredns-b on worker2"),
    when("kops#16982: both on one node").cluster(|world| on(world, ["worker1", "worker1"])).blocks(
        COLOCATED,
        "ready DNS endpoints on 1 Ready node (minimum 2): coredns-a on worker1, coredns-b on worker1",
    ),
    when("homelab#431: both on the target").cluster(|world| on(world, ["worker2", "worker2"])).blocks(
        COLOCATED,
        "ready DNS endpoints on 1 Ready node (minimum 2): coredns-a on worker2, coredns-b on \
             worker2; and 1 more",
    ),
    when("the second node is not Ready")
        .cluster(|world| world.named(Nodes, "worker3")["status"]["conditions"][0]["status"] = json!("False"))
        .blocks(
            COLOCATED,
            "ready DNS endpoints on 1 Ready node (minimum 2): coredns-a on worker1, coredns-b not \
             counted (node worker3 is not Ready: False (KubeletReady))",
        ),
    when("no nodeName: it cannot be placed").cluster(|world| endpoints(world)[1]["nodeName"] = Value::Null).is_unknown(
        ObservationMalformed,
        "ready DNS endpoints on 1 Ready node (minimum 2), plus 1 undetermined: coredns-a on worker1, \
             coredns-b not counted (its nodeName is missing or ambiguous)",
    ),
    when("the other node is in maintenance")
        .cluster(|world| {
            on(world, ["worker2", "worker3"]);
            in_flight(world);
        })
        .blocks(
            ONLY,
            "no ready DNS endpoint remains while worker2 is down: coredns-a on worker2, coredns-b on \
             worker3",
        ),
    when("a finished Maintenance is ignored")
        .cluster(|world| {
            on(world, ["worker2", "worker3"]);
            world.of(Maintenances).push(
                json!({"metadata": {"name": "a"}, "spec": {"nodeName": "worker3"}, "status": {"phase": "Succeeded"}}),
            );
        })
        .passes("ready DNS endpoints on 2 Ready nodes: coredns-a on worker2, coredns-b on worker3"),
    when("k3s#1606: one endpoint on the target, one node accepted")
        .cluster(one_on_target)
        .input(|case| case.settings.coredns.min_nodes = 1)
        .warns(
            ONLY,
            "no ready DNS endpoint remains while worker2 is down, so DNS fails until its pod has moved: \
             coredns-a on worker2",
        ),
    when("k3s#1606: the same without a drain, nothing moves")
        .cluster(one_on_target)
        .input(|case| {
            case.settings.coredns.min_nodes = 1;
            case.strategy = Strategy::CordonOnly;
        })
        .blocks(ONLY, "no ready DNS endpoint remains while worker2 is down: coredns-a on worker2"),
    when("a restart of k3s leaves the accepted endpoint running")
        .cluster(one_on_target)
        .input(|case| {
            handover(case);
            case.settings.coredns.min_nodes = 1;
            (case.strategy, case.scope.reboots) = (Strategy::CordonOnly, false);
        })
        .passes("ready DNS endpoints on 1 Ready node: coredns-a on worker2"),
    when("k8s-snap#2811: one node will do at hand-over")
        .cluster(|world| on(world, ["worker1", "worker1"]))
        .input(handover)
        .passes("ready DNS endpoints on 1 Ready node: coredns-a on worker1, coredns-b on worker1"),
    when("all still on the target at hand-over")
        .cluster(|world| on(world, ["worker2", "worker2"]))
        .input(handover)
        .blocks(
            ONLY,
            "no ready DNS endpoint remains while worker2 is down: coredns-a on worker2, coredns-b on \
             worker2",
        ),
    when("all still on the target at hand-over, one node accepted")
        .cluster(|world| on(world, ["worker2", "worker2"]))
        .input(|case| {
            handover(case);
            case.settings.coredns.min_nodes = 1;
        })
        .blocks(
            ONLY,
            "no ready DNS endpoint remains while worker2 is down: coredns-a on worker2, coredns-b on \
             worker2",
        ),
    when("k3s#9274: one node after the return")
        .cluster(|world| {
            endpoints(world)[1]["conditions"]["ready"] = json!(false);
            world.named(DnsPods, "coredns-b")["status"]["conditions"][0]["status"] = json!("False");
        })
        .input(settle)
        .blocks(
            COLOCATED,
            "ready DNS endpoints on 1 Ready node (minimum 2): coredns-a on worker1, coredns-b not \
             counted (not ready)",
        ),
    when("the drain left both on one node").cluster(|world| on(world, ["worker1", "worker1"])).input(settle).warns(
        COLOCATED,
        "ready DNS endpoints on 1 Ready node (minimum 2): coredns-a on worker1, coredns-b on worker1",
    ),
    when("settled with one of them on the target")
        .cluster(|world| {
            on(world, ["worker2", "worker3"]);
            in_flight(world);
        })
        .input(settle)
        .passes("ready DNS endpoints on 2 Ready nodes: coredns-a on worker2, coredns-b on worker3"),
    when("no endpoints")
        .cluster(|world| {
            *endpoints(world) = Value::Null;
            world.of(DnsPods).clear();
        })
        .blocks(CoreDNSNotFound, "no DNS endpoints found behind Service kube-system/kube-dns"),
    when("maint's kinds are absent")
        .cluster(|world| drop(world.0.remove(&Maintenances)))
        .passes("ready DNS endpoints on 2 Ready nodes: coredns-a on worker1, coredns-b on worker3"),
    when("a dump without Maintenances")
        .input(|case| case.facts.maintenances = Observation::NotQueried)
        .passes("ready DNS endpoints on 2 Ready nodes: coredns-a on worker1, coredns-b on worker3"),
    when("a run that did not query Maintenances")
        .input(|case| {
            handover(case);
            case.facts.maintenances = Observation::NotQueried;
        })
        .is_unknown(NotAsked, "no data for maintenances: not queried"),
    when("Maintenances failed")
        .input(|case| {
            case.facts.maintenances =
                Observation::Failed { kind: FailureKind::Timeout, detail: "5 s".to_owned(), at: now() }
        })
        .is_unknown(ObservationFailed, "cannot read maintenances (timeout): 5 s"),
    when("Maintenances stale")
        .input(|case| {
            if let Observation::Known { at, .. } = &mut case.facts.maintenances {
                *at = now() - jiff::SignedDuration::from_secs(31);
            }
        })
        .is_unknown(ObservationStale, "data for maintenances is stale: 31s old (limit 30s)"),
    when("a malformed Maintenance")
        .cluster(|world| world.of(Maintenances).push(json!({"metadata": {"name": "a"}, "spec": {}})))
        .is_unknown(ObservationMalformed, "Maintenance a: spec.nodeName is missing"),
];

fn single_node(world: &mut World) {
    one_on_target(world);
    *world.of(Nodes) = vec![node("worker2")];
}

fn dns_on_one_node() -> Table {
    const ROWS: &[Row] = &[
        ("a single node", single_node, start, Block, COLOCATED, "(minimum 2)"),
        (
            "a single node, accepted",
            single_node,
            |case| case.settings.coredns.min_nodes = 1,
            Warn,
            ONLY,
            "it is the only node",
        ),
        (
            "a single node, drained",
            |world| {
                single_node(world);
                *endpoints(world) = json!([]);
            },
            |case| {
                handover(case);
                case.settings.coredns.min_nodes = 1;
            },
            NotApplicable,
            Passed,
            "the only node",
        ),
        (
            "three nodes, drained",
            |world| *endpoints(world) = json!([]),
            |case| {
                handover(case);
                case.settings.coredns.min_nodes = 1;
            },
            Block,
            CoreDNSNotFound,
            "no DNS endpoints",
        ),
        (
            "the pod cannot move",
            |world| {
                one_on_target(world);
                world.named(DnsPods, "coredns-a")["spec"]["nodeSelector"] = json!({"dns": "yes"});
            },
            |case| case.settings.coredns.min_nodes = 1,
            Block,
            ONLY,
            "no other node accepts",
        ),
    ];
    Table::new(World::healthy, ROWS)
}

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![Table::new(World::healthy, ROWS).exact(), dns_on_one_node()]
}

#[test]
fn warns_if_the_drain_must_join_the_pods() {
    for (nodes, when, expected) in
        [(3, "ScheduleAnyway", Pass), (2, "ScheduleAnyway", Warn), (2, "DoNotSchedule", Pass)]
    {
        let mut world = World::healthy();
        on(&mut world, ["worker1", "worker2"]);
        world.of(Nodes).truncate(nodes);
        let moving = world.named(DnsPods, "coredns-b");
        moving["metadata"]["ownerReferences"] = json!([{"kind": "ReplicaSet", "name": "coredns", "controller": true}]);
        moving["spec"]["topologySpreadConstraints"] = json!([{"maxSkew": 1, "whenUnsatisfiable": when,
            "topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"k8s-app": "kube-dns"}}}]);
        assert_eq!(world.case().evaluate(&super::GATE).status, expected, "{nodes} nodes, {when}");
    }
}

/// The first nodes, with the pods of a Deployment on these two.
fn deployed(nodes: usize, hosts: [&str; 2]) -> World {
    let mut world = World::healthy();
    on(&mut world, hosts);
    world.of(Nodes).truncate(nodes);
    for pod in world.of(DnsPods) {
        pod["metadata"]["labels"]["pod-template-hash"] = json!("7d");
        pod["metadata"]["ownerReferences"] = json!([{"kind": "ReplicaSet", "name": "coredns-7d", "controller": true}]);
    }
    world
}

fn remedy(world: &mut World) -> String {
    let outlook = world.case().evaluate(&super::GATE).outlook.expect("a problem");
    assert_eq!(outlook.heals, crate::api::SelfResolving::No, "{outlook}");
    outlook.needs.split_once(": ").expect("a command").1.to_owned()
}

#[test]
fn the_remedy_keeps_two_nodes_apart_and_moves_a_pod_elsewhere() {
    const DELETE: &str = "kubectl -n kube-system delete pod coredns-a";
    assert_eq!(remedy(&mut deployed(3, ["worker1", "worker1"])), DELETE);
    for (hosts, after_patch) in [(["worker1", "worker2"], None), (["worker1", "worker1"], Some(DELETE))] {
        let mut world = deployed(2, hosts);
        let command = remedy(&mut world);
        let patch = command.strip_prefix("kubectl -n kube-system patch deployment coredns -p '").expect("a patch");
        let patch: Value = serde_json::from_str(patch.trim_end_matches('\'')).expect("JSON");
        for pod in world.of(DnsPods) {
            let field = "topologySpreadConstraints";
            pod["spec"][field] = patch["spec"]["template"]["spec"][field].clone();
        }
        match after_patch {
            Some(next) => assert_eq!(remedy(&mut world), next),
            None => assert_eq!(world.case().evaluate(&super::GATE).status, Pass),
        }
    }
}
