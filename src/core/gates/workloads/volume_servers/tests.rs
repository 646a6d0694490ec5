//! Tests for pods that serve a volume.

use crate::gates::follow_up::selections;
use crate::gates::testing::prelude::*;

/// Pod `web-a` mounts a volume from the Service of pod `nfs-a`.
fn world() -> World {
    let (mut world, mut server, mut client) = (World::healthy(), pod("nfs-a"), pod("web-a"));
    server["metadata"]["labels"] = json!({"app": "nfs"});
    server["metadata"]["ownerReferences"][0]["name"] = json!("nfs-1");
    client["spec"]["volumes"] = json!([{"nfs": {"server": "10.43.0.5"}}]);
    world.set(TargetPods, &[server, client]);
    let spec = json!({"selector": {"app": "nfs"}, "clusterIP": "10.43.0.5"});
    world.set(VolumeServices, &[json!({"metadata": {"name": "nfs", "namespace": "shop"}, "spec": spec})]);
    world
}

/// The client runs on another node.
fn remote(world: &mut World) {
    let mut client = world.of(TargetPods).remove(1);
    client["spec"]["nodeName"] = json!("worker1");
    world.of(OtherPods).push(client);
}

fn pinned(world: &mut World) {
    remote(world);
    world.named(TargetPods, "nfs-a")["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": "worker2"});
}

#[test]
fn names_the_remote_clients_of_a_server_that_does_not_move() {
    fn by_claim(world: &mut World) {
        pinned(world);
        let client = world.named(OtherPods, "web-a");
        client["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": "data"}}]);
        let spec = json!({"nfs": {"server": "nfs"}, "claimRef": {"namespace": "shop", "name": "data"}});
        world.set(PersistentVolumes, &[json!({"metadata": {"name": "pv"}, "spec": spec})]);
    }
    type Variant = (fn(&mut World), fn(&mut Case), bool);
    let rows: [Variant; 4] =
        [(remote, start, false), (remote, cordon_only, true), (pinned, start, true), (by_claim, start, true)];
    for (row, (change, configure, warns)) in rows.into_iter().enumerate() {
        let mut world = world();
        change(&mut world);
        let mut case = world.case();
        configure(&mut case);
        let finding = case.evaluate(&crate::gates::workloads::GATE);
        let named = finding.evidence.iter().any(|found| found.field == "volume clients on other nodes");
        assert_eq!(named, warns, "{row}: {finding:?}");
    }
    let mut world = world();
    by_claim(&mut world);
    let case = world.case();
    for source in [PersistentVolumes, OtherPods, VolumeServices, VolumeEndpoints] {
        assert!(!selections(source, &case.facts, &case.settings).is_empty(), "{source}");
    }
}

#[test]
fn services_are_read_only_for_network_volumes() {
    let is_read = |world: &mut World| {
        let case = world.case();
        !selections(VolumeServices, &case.facts, &case.settings).is_empty()
    };
    let mut world = world();
    assert!(is_read(&mut world));
    world.of(TargetPods).pop();
    assert!(!is_read(&mut world));
    world.set(PersistentVolumes, &[json!({"metadata": {"name": "pv"}, "spec": {"nfs": {"server": "nas"}}})]);
    assert!(is_read(&mut world));
}

/// The target has no pods. Pod `web-a` on another node mounts this volume, inline or through a claim.
fn client_of(mut source: Value, has_claim: bool) -> World {
    let mut world = world();
    remote(&mut world);
    world.of(TargetPods).clear();
    world.named(Nodes, "worker2")["status"]["addresses"] = json!([
        {"type": "InternalIP", "address": "10.0.0.2"},
        {"type": "InternalIP", "address": "fd00::2"},
        {"type": "InternalDNS", "address": "files.home.arpa"},
    ]);

    if has_claim {
        source["claimRef"] = json!({"namespace": "shop", "name": "data"});
        world.set(PersistentVolumes, &[json!({"metadata": {"name": "pv"}, "spec": source})]);
        source = json!({"persistentVolumeClaim": {"claimName": "data"}});
    }
    world.named(OtherPods, "web-a")["spec"]["volumes"] = json!([source]);
    world
}

/// Whether the gate names the client of the node, and whether the plan expects it to be down until the node returns.
fn hangs(case: &Case) -> (bool, bool) {
    use crate::drain::{DownUntil, DrainInput, DrainView, expected_downtime};

    let finding = case.evaluate(&crate::gates::workloads::GATE);
    let input = DrainInput::new("worker2", &case.settings, case.now);
    let downtime = expected_downtime(&DrainView::build(&case.facts, &input).expect("pods"), true, case.scope.reboots);
    (
        finding.message.contains("worker2 itself serves a volume to shop/web-a"),
        downtime.iter().any(|one| one.until == DownUntil::NodeReturns),
    )
}

#[test]
fn a_node_that_exports_a_share_is_known_by_its_addresses_and_names() {
    let own = ["10.0.0.2", "[fd00:0::2]", "worker2", "Worker2.lan.", "files", "files.home.arpa"];
    let others = ["10.0.0.20", "10.0.0.1", "worker20", "files.example.com", "worker2.shop.svc", "10.43.0.5"];
    for server in own.into_iter().chain(others) {
        let driver = json!({"csi": {"driver": "nfs.csi.k8s.io", "volumeAttributes": {"server": server}}});
        for source in [json!({"nfs": {"server": server}}), driver] {
            for has_claim in [false, true] {
                let (case, expected) = (client_of(source.clone(), has_claim).case(), own.contains(&server));
                assert_eq!(hangs(&case), (expected, expected), "{source}, claim {has_claim}");

                let is_read = |source| !selections(source, &case.facts, &case.settings).is_empty();
                assert_eq!((is_read(OtherPods), is_read(PersistentVolumes)), (true, has_claim));
            }
        }
    }
}

#[test]
fn a_client_of_the_node_hangs_wherever_it_runs_during_a_reboot() {
    let mut world = client_of(json!({"nfs": {"server": "10.0.0.2"}}), false);
    let mut restart = world.case();
    restart.scope.reboots = false;
    assert_eq!(hangs(&restart), (false, false));

    let mut client = world.of(OtherPods).remove(0);
    client["spec"]["nodeName"] = json!("worker2");
    world.of(TargetPods).push(client);
    let metadata = json!({"name": "web-1", "namespace": "shop", "uid": "uid-web-1"});
    world.set(ReplicaSets, &[json!({"metadata": metadata, "spec": {"replicas": 1}, "status": {"readyReplicas": 1}})]);
    assert_eq!(hangs(&world.case()), (true, true), "its replacement mounts the share from another node");

    world.named(TargetPods, "web-a")["status"]["phase"] = json!("Succeeded");
    assert!(!hangs(&world.case()).0);
}
