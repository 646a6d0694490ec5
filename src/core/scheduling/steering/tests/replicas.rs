//! Tests that the taint joins no replicas. `worker1` drains, and only `worker2` waits.

use super::*;
use crate::api::SourceId::WorkloadPods;

/// A name, a change to the cluster, and whether `worker2` is tainted.
type Row = (&'static str, fn(&mut World), bool);

/// A cluster of so many nodes, and a ReplicaSet with a pod on each of these workers.
fn placed(nodes: usize, workers: &[usize]) -> World {
    let mut world = world("Draining", 5);
    world.of(Nodes).truncate(nodes);
    world.of(Maintenances).truncate(2);
    for node in world.of(Nodes) {
        node["status"]["allocatable"] = json!({"cpu": "8", "memory": "8Gi"});
    }
    world.set(WorkloadPods, &[]);
    for worker in workers {
        add_pod(&mut world, *worker);
    }
    world
}

fn add_pod(world: &mut World, worker: usize) -> &mut Value {
    let index = world.of(WorkloadPods).len();
    let mut pod = crate::testing::pod(&format!("web-{index}"));
    pod["spec"]["nodeName"] = json!(format!("worker{worker}"));
    world.of(WorkloadPods).push(pod);
    &mut world.of(WorkloadPods)[index]
}

fn moving(world: &mut World) -> &mut Value {
    &mut world.of(WorkloadPods)[0]
}

fn terminate(world: &mut World) {
    moving(world)["metadata"]["deletionTimestamp"] = json!(ago(1));
}

fn owned_by(world: &mut World, kind: &str) {
    for pod in world.of(WorkloadPods) {
        pod["metadata"]["ownerReferences"][0]["kind"] = json!(kind);
    }
}

fn term() -> Value {
    json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "web"}}})
}

fn preferred(kind: &str) -> Value {
    json!({kind: {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "podAffinityTerm": term()}]}})
}

fn zones(world: &mut World, zones: [&str; 4]) {
    for (node, zone) in world.of(Nodes).iter_mut().zip(zones) {
        node["metadata"]["labels"]["topology.kubernetes.io/zone"] = json!(zone);
    }
}

fn is_tainted(world: World) -> bool {
    let [added, kept] = outcome(world, &settings(ON));
    assert_eq!(added, kept);
    kept == "2"
}

fn check(original: &World, rows: &[Row]) {
    for (row, change, expected) in rows {
        let mut world = original.clone();
        change(&mut world);
        assert_eq!(is_tainted(world), *expected, "{row}");
    }
}

#[test]
fn a_replica_is_not_steered_to_more_of_its_siblings() {
    let rows: [(usize, &[usize], bool); 10] = [
        (3, &[1], true),
        (3, &[1, 2], true),
        (3, &[1, 3], false),
        (3, &[1, 1], false),
        (3, &[1, 1, 2], true),
        (3, &[1, 2, 3], true),
        (3, &[1, 2, 3, 3], false),
        (4, &[1, 3], true),
        (4, &[1, 1], true),
        (4, &[1, 1, 3], false),
    ];
    for (nodes, workers, expected) in rows {
        assert_eq!(is_tainted(placed(nodes, workers)), expected, "{nodes} nodes, pods on {workers:?}");
    }
}

#[test]
fn a_taint_on_every_destination_favors_none() {
    let mut world = placed(3, &[1, 3]);
    world.of(Maintenances).push(request("worker3"));
    assert_eq!(outcome(world, &settings(ON)), ["23"; 2]);
}

#[test]
fn a_pod_counts_until_its_replacement_has_a_node() {
    fn replaced(world: &mut World) {
        terminate(world);
        add_pod(world, 2);
    }
    fn member_terminates(world: &mut World) {
        terminate(world);
        owned_by(world, "StatefulSet");
    }
    fn required(world: &mut World) {
        moving(world)["spec"]["affinity"] =
            json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term()]}});
    }
    let rows: &[Row] = &[
        ("unscheduled", |w| moving(w)["spec"]["nodeName"] = Value::Null, false),
        ("replaced", replaced, true),
        ("a StatefulSet waits", member_terminates, false),
        ("a DaemonSet", |w| owned_by(w, "DaemonSet"), true),
        ("a Job", |w| owned_by(w, "Job"), true),
        ("pinned", |w| moving(w)["spec"]["nodeSelector"] = json!({"disk": "ssd"}), true),
        ("a required anti-affinity", required, true),
        ("malformed", |w| moving(w)["spec"] = json!(7), false),
    ];
    check(&placed(3, &[1, 3]), rows);
}

#[test]
fn a_terminating_sibling_does_not_occupy_its_node() {
    let mut world = placed(3, &[2, 1, 3]);
    terminate(&mut world);
    assert!(!is_tainted(world));
}

#[test]
fn no_node_gets_or_loses_the_taint_alone_before_a_replacement_exists() {
    for (workers, added) in [([3].as_slice(), ""), (&[2, 3], "2")] {
        let mut world = placed(3, workers);
        world.of(Maintenances)[0]["status"]["workloads"] =
            json!([{"kind": "ReplicaSet", "namespace": "shop", "name": "web-1", "ready": 2}]);
        assert_eq!(outcome(world, &settings(ON)), [added; 2]);
    }
}

#[test]
fn unchanged_taints_stay_before_a_replacement_exists() {
    let mut world = placed(3, &[3]);
    world.named(Nodes, "worker1")["spec"]["unschedulable"] = json!(true);
    world.of(Maintenances).push(request("worker3"));
    world.of(Maintenances)[0]["status"]["workloads"] =
        json!([{"kind": "ReplicaSet", "namespace": "shop", "name": "web-1", "ready": 2}]);
    assert_eq!(outcome(world, &settings(ON)), ["", "23"]);
}

#[test]
fn pods_of_two_workloads_can_be_peers() {
    fn dns(world: &mut World) {
        for pod in world.of(WorkloadPods) {
            pod["metadata"]["labels"] = json!({"k8s-app": "kube-dns"});
        }
    }
    let mut world = placed(3, &[1, 3]);
    moving(&mut world)["metadata"]["ownerReferences"][0]["name"] = json!("other");
    let rows: &[Row] = &[
        ("unrelated", |_| {}, true),
        ("it avoids the other", |w| moving(w)["spec"]["affinity"] = preferred("podAntiAffinity"), false),
        ("the other avoids it", |w| w.of(WorkloadPods)[1]["spec"]["affinity"] = preferred("podAntiAffinity"), false),
        ("a spread", |w| moving(w)["spec"]["topologySpreadConstraints"] = json!([term()]), false),
        ("DNS", dns, false),
    ];
    check(&world, rows);
}

#[test]
fn a_node_without_siblings_suffices_only_if_nothing_counts_against_it() {
    fn load(world: &mut World, worker: usize, cores: &str) {
        let other = add_pod(world, worker);
        other["metadata"]["namespace"] = json!("other");
        other["spec"]["containers"] = json!([{"resources": {"requests": {"cpu": cores}}}]);
    }
    fn taint(world: &mut World) {
        world.named(Nodes, "worker4")["spec"]["taints"] = json!([{"key": "slow", "effect": "PreferNoSchedule"}]);
    }
    fn zonal_volume(world: &mut World) {
        zones(world, ["a", "a", "a", "b"]);
        moving(world)["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": "data"}}]);
    }
    let rows: &[Row] = &[
        ("half full", |w| load(w, 4, "4"), true),
        ("fuller", |w| load(w, 4, "5"), false),
        ("too small", |w| load(w, 1, "9"), false),
        ("another taint", taint, false),
        ("cordoned", |w| w.named(Nodes, "worker4")["spec"]["unschedulable"] = json!(true), false),
        ("an affinity", |w| moving(w)["spec"]["affinity"] = preferred("podAffinity"), false),
        ("in the sibling's zone", |w| zones(w, ["a", "a", "b", "b"]), false),
        ("in another zone", |w| zones(w, ["a", "a", "b", "c"]), true),
        ("outside the volume's zone", zonal_volume, false),
    ];
    check(&placed(4, &[1, 3]), rows);
}
