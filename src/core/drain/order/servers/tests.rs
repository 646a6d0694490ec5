//! Tests of the order of volume servers and their clients.

use serde_json::{Value, json};

use crate::drain::testing::{Cluster, TIME, budget_document, merge, now, pod_document, settings, status, with_view};
use crate::drain::{DrainPlan, DrainStep, EvictionHistory, next_step};
use crate::facts::{Facts, FailureKind, Observation, PersistentVolume, Pod, Service, Source as _, fields_read};
use crate::testing::{failed, known};

/// A pod of its own ReplicaSet, with the label `app=NAME`.
fn pod(name: &str, over: Value) -> Value {
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": name, "controller": true});
    let mut pod = pod_document(name, json!({"metadata": {"labels": {"app": name}, "ownerReferences": [owner]}}));
    merge(&mut pod, over);
    pod
}

/// A pod with address `10.42.0.OWN` that mounts NFS volumes from other such addresses.
fn mounting(name: &str, own: u8, servers: &[u8], mut over: Value) -> Value {
    let volumes: Vec<Value> =
        servers.iter().map(|last| json!({"nfs": {"server": format!("10.42.0.{last}")}})).collect();
    merge(&mut over, json!({"spec": {"volumes": volumes}, "status": {"podIP": format!("10.42.0.{own}")}}));
    pod(name, over)
}

fn facts(pods: Vec<Value>) -> Facts {
    Cluster { pods, ..Cluster::default() }.facts(now())
}

fn step(facts: &Facts) -> DrainStep {
    with_view(facts, &settings(""), now(), |view| next_step(view, &EvictionHistory::default(), now()))
}

fn evicted(facts: &Facts) -> String {
    step(facts).send.iter().map(|eviction| eviction.name.as_str()).collect::<Vec<_>>().join(" ")
}

/// Each object passes through a snapshot first.
#[test]
fn finds_the_server_behind_each_kind_of_address() {
    let nfs = |server: &str| json!({"nfs": {"server": server}});
    let csi = |key: &str, value: &str| json!({"csi": {"volumeAttributes": {key: value, "password": "hunter2"}}});
    let rows = [
        (nfs("10.43.0.5"), true),
        (nfs("[fd00:0::5]"), true),
        (nfs("192.0.2.1"), true),
        (nfs("192.0.2.2"), true),
        (nfs("files.example.com"), true),
        (nfs("10.42.0.9"), true),
        (nfs("files"), true),
        (nfs("files.shop"), true),
        (nfs("Files.shop.svc.cluster.local."), true),
        (nfs("server.files.shop.svc"), true),
        (nfs("n1"), true),
        (csi("server", "files.shop.svc"), true),
        (csi("source", "//files.shop.svc.cluster.local/share"), true),
        (csi("portals", r#"["198.51.100.1:3260", "[fd00::5]:3260"]"#), true),
        (json!({"iscsi": {"targetPortal": "10.43.0.5:3260"}}), true),
        (json!({"iscsi": {"targetPortal": "198.51.100.1", "portals": ["10.43.0.5"]}}), true),
        (json!({"iscsi": {"targetPortal": "192.0.2.1:3260"}}), false),
        (json!({"iscsi": {"targetPortal": "n1:3260"}}), false),
        (nfs("198.51.100.1"), false),
        (nfs("files.other.svc"), false),
        (nfs("files.shop.example.com"), false),
        (nfs(""), false),
    ];
    let service = json!({"metadata": {"name": "files", "namespace": "shop"},
        "spec": {"selector": {"app": "server"}, "clusterIP": "10.43.0.5", "clusterIPs": ["10.43.0.5", "fd00::5"],
            "externalIPs": ["192.0.2.1"], "ports": [{"port": 2049}]},
        "status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.2"}, {"hostname": "files.example.com"}]}}});
    let listening = json!({"spec": {"containers": [{"name": "main", "ports": [{"hostPort": 2049}]}]}, "status": {"podIP": "10.42.0.9"}});
    for (source, is_served) in rows {
        let claims =
            [json!({"persistentVolumeClaim": {"claimName": "user-data"}}), json!({"name": "data", "ephemeral": {}})];
        for mount in claims.into_iter().chain([source.clone()]) {
            // With a claim beside it, the pod does not stay for an ephemeral volume.
            let volumes = json!([mount, {"persistentVolumeClaim": {"claimName": "other"}}]);
            let pods = [pod("server", listening.clone()), pod("user", json!({"spec": {"volumes": volumes}}))];
            let mut volume = json!({"metadata": {"name": "pv"}, "spec": source});
            volume["spec"]["claimRef"] = json!({"namespace": "shop", "name": "user-data"});
            let (pods, volume) =
                (pods.map(|pod| fields_read(&Pod::SPEC, &pod)), fields_read(&PersistentVolume::SPEC, &volume));
            assert!(!json!([pods, volume]).to_string().contains("hunter2"));
            let mut facts = facts(pods.into());
            facts.persistent_volumes = known(&[volume]);
            facts.volume_services = known(&[fields_read(&Service::SPEC, &service)]);
            assert_eq!(evicted(&facts), if is_served { "user" } else { "server user" }, "{source} by {mount}");
        }
    }
}

#[test]
fn follows_the_endpoints_of_a_service_without_a_selector() {
    let rows =
        [("files", "10.42.0.1", "user"), ("files", "192.0.2.9", "server user"), ("other", "10.42.0.1", "server user")];
    for (service, address, expected) in rows {
        let mut facts = facts(vec![mounting("server", 1, &[], json!({})), mounting("user", 2, &[7], json!({}))]);
        facts.volume_services =
            known(&[json!({"metadata": {"name": "files", "namespace": "shop"}, "spec": {"clusterIP": "10.42.0.7"}})]);
        facts.volume_endpoints = known(&[json!({"endpoints": [{"addresses": [address]}],
            "metadata": {"name": "a", "namespace": "shop", "labels": {"kubernetes.io/service-name": service}}})]);
        assert_eq!(evicted(&facts), expected, "{service} {address}");
    }
}

#[test]
fn server_on_the_host_is_no_pod_on_the_host_network() {
    let on_host = |port: u16| json!({"spec": {"hostNetwork": true, "containers": [{"ports": [{"containerPort": port}]}]}, "status": {"podIP": "10.42.0.1"}});
    for (port, expected) in [(8123, "host user"), (2049, "user")] {
        let mut facts = facts(vec![pod("host", on_host(port)), mounting("user", 2, &[1], json!({}))]);
        facts.nodes = known(&[json!({"metadata": {"name": "n1"}, "spec": {},
            "status": {"nodeInfo": {"bootID": "b"}, "addresses": [{"type": "InternalIP", "address": "10.42.0.1"}]}})]);
        assert_eq!(evicted(&facts), expected);
    }
}

#[test]
fn share_manager_leaves_after_the_clients_of_its_volume() {
    let manager = |volume: &str| pod(volume, json!({"metadata": {"labels": {"longhorn.io/share-manager": volume}}}));
    let user = pod("user", json!({"spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}}));
    let mut facts = facts(vec![manager("media"), manager("other"), user]);
    facts.persistent_volumes = known(&[json!({"metadata": {"name": "pv"}, "spec": {
        "claimRef": {"namespace": "shop", "name": "data"}, "csi": {"driver": "driver.longhorn.io", "volumeHandle": "media"}}})]);
    assert_eq!(evicted(&facts), "other user");
}

#[test]
fn server_waits_only_for_clients_that_can_leave_first() {
    let labelled = |key: &str, value: &str| json!({"metadata": {"labels": {key: value}}});
    let server = || mounting("server", 1, &[], json!({}));
    let rows = [
        ("terminating", json!({"metadata": {"deletionTimestamp": TIME}}), ""),
        ("in a later wave", json!({"spec": {"priorityClassName": "system-cluster-critical"}}), "user"),
        ("left to complete", labelled("cluster.x-k8s.io/drain", "wait-completed"), ""),
        ("without a controller", json!({"metadata": {"ownerReferences": []}}), ""),
        ("skipped", labelled("cluster.x-k8s.io/drain", "skip"), "server"),
        ("finished", json!({"status": {"phase": "Succeeded"}}), "server"),
        ("returned", json!({"metadata": {"creationTimestamp": TIME}}), "server"),
        ("on another node", json!({"spec": {"nodeName": "n2"}}), "server"),
        ("storage", labelled("app", "rook-ceph-osd"), "server"),
        ("a sibling", json!({"metadata": {"ownerReferences": server()["metadata"]["ownerReferences"]}}), "server user"),
    ];
    for (row, over, expected) in rows {
        assert_eq!(evicted(&facts(vec![server(), mounting("user", 2, &[1], over)])), expected, "{row}");
    }
}

#[test]
fn client_that_a_budget_holds_keeps_its_server_but_no_later_wave() {
    let critical = pod("dns", json!({"spec": {"priorityClassName": "system-cluster-critical"}}));
    let pods = vec![mounting("server", 1, &[], json!({})), mounting("web", 2, &[1], json!({})), critical];
    let cluster = Cluster { pods, budgets: vec![budget_document("web", status(0, 2, 2, 3))], ..Cluster::default() };
    assert_eq!(evicted(&cluster.facts(now())), "dns");
}

#[test]
fn pinned_client_does_not_use_up_the_budget_of_its_server() {
    let pinned = json!({"spec": {"nodeSelector": {"disk": "fast"}}});
    let server = mounting("server", 1, &[], json!({"metadata": {"labels": {"app": "web"}}}));
    let pods = vec![server, mounting("web", 2, &[1], pinned)];
    let cluster = Cluster { pods, budgets: vec![budget_document("web", json!({}))], ..Cluster::default() };
    assert_eq!(evicted(&cluster.facts(now())), "server");
}

#[test]
fn chains_and_cycles_drain_completely() {
    let rows: [([&[u8]; 3], &str); 4] = [
        ([&[], &[0], &[1]], "c; b; a"),
        ([&[1], &[0], &[]], "a c; b"),
        ([&[1], &[2], &[0]], "a; b; c"),
        ([&[0], &[], &[]], "a b c"),
    ];
    for (servers, expected) in rows {
        let named = ["a", "b", "c"].into_iter().zip(0..).zip(servers);
        let mut pods: Vec<Value> =
            named.map(|((name, own), servers)| mounting(name, own, servers, json!({}))).collect();
        let plan = with_view(&facts(pods.clone()), &settings(""), now(), |view| DrainPlan::from_view(view, 1800));
        let mut rounds = Vec::new();
        for wave in &plan.waves {
            rounds.push(evicted(&facts(pods.clone())));
            pods.retain(|pod| wave.pods.iter().all(|planned| pod["metadata"]["name"] != planned.name.as_str()));
        }
        assert_eq!(rounds.join("; "), expected);
    }
}

#[test]
fn preview_and_status_name_the_clients() {
    let facts = facts(vec![mounting("server", 1, &[], json!({})), mounting("user", 2, &[1], json!({}))]);
    let expected = "wave 1 (ordinary): 1 pod, at most 30s\n  shop/user (grace 30s)\nwave 2 (volume servers after ordinary): 1 pod, \
        at most 30s\n  shop/server (grace 30s) waits for the pods that mount its volumes: shop/user\n";
    let plan = with_view(&facts, &settings(""), now(), |view| DrainPlan::from_view(view, 1800).to_string());
    assert!(plan.ends_with(expected), "{plan}");
    let step = step(&facts);
    assert_eq!(step.waiting[1].why.to_string(), "waits for the pods that mount its volumes: shop/user");
    assert_eq!(step.triggers.groups, [std::collections::BTreeSet::from(["uid-user".to_owned()])]);
}

#[test]
fn possible_server_waits_while_volumes_or_services_cannot_be_read() {
    let healthy = facts(vec![pod("server", json!({})), mounting("user", 2, &[7], json!({}))]);
    for kind in [FailureKind::Timeout, FailureKind::Forbidden] {
        assert_eq!(evicted(&Facts { persistent_volumes: failed(kind), ..healthy.clone() }), "user");
        assert_eq!(evicted(&Facts { volume_services: failed(kind), ..healthy.clone() }), "user");
        assert_eq!(evicted(&Facts { volume_endpoints: failed(kind), ..healthy.clone() }), "user");
    }
    assert_eq!(evicted(&Facts { volume_services: Observation::NotQueried, ..healthy }), "server user");
}
