//! Tests for gate `coredns-spread`.

use crate::gates::testing::prelude::*;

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
