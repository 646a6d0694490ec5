//! Tests which pods stop, and in which order.

use super::*;

#[test]
fn controllers_stop_first_and_servers_after_their_clients() {
    let client = with(
        instance("db-2", "replica"),
        json!({"spec": {"volumes": [{"name": "a", "nfs": {"server": "10.42.0.9"}}]}}),
    );
    let mut world = world(&[
        with(pod("nfs"), json!({"spec": {"nodeName": "worker1"}, "status": {"podIP": "10.42.0.9"}})),
        client,
        instance("db-1", "primary"),
        labeled("pooler", json!({"cnpg.io/cluster": "db", "cnpg.io/poolerName": "pool"})),
        pod("web"),
        with_claim(daemon("indexer", "indexer")),
        with_host_path(daemon("store", "store"), "/srv"),
        daemon("exporter", "exporter"),
        labeled("operator", json!({"app.kubernetes.io/name": "cloudnative-pg"})),
        labeled("flux", json!({"app": "helm-controller"})),
        within("kube-system", pod("traefik")),
    ]);
    world.set(DaemonSets, &["indexer", "store", "exporter"].map(daemon_set));

    let case = world.case();
    let plan = plan(&case);
    let expected = [
        "controllers: operator flux",
        "applications: pooler web indexer store",
        "databases: db-1",
        "standbys: db-2",
        "volume servers after standbys: nfs",
    ];
    assert_eq!(
        (waves(&plan), plan.verdict(), plan.remaining.len()),
        (expected.map(str::to_owned).to_vec(), Verdict::Clear, 0)
    );
}

#[test]
fn what_cannot_be_stopped_is_named_and_blocks_if_it_holds_data() {
    fn add(world: &mut World, pod: Value) {
        world.of(TargetPods).push(pod);
    }
    fn add_bound_job(world: &mut World, phase: &str, active: i64) {
        let owner = json!([{"kind": "Job", "name": "a", "uid": "uid-job", "controller": true}]);
        add(
            world,
            with(with_claim(pod("a")), json!({"metadata": {"ownerReferences": owner}, "status": {"phase": phase}})),
        );
        world.of(SourceId::Jobs).push(json!({"metadata": {"name": "a", "namespace": "shop", "uid": "uid-job"},
            "spec": {"template": {"spec": {"nodeName": "worker2"}}}, "status": {"active": active}}));
    }
    let rows: [(fn(&mut World), Stays, bool); 14] = [
        (|world| add_bound_job(world, "Running", 1), Stays::Returns, true),
        (|world| add_bound_job(world, "Failed", 0), Stays::Returns, true),
        (|world| add(world, bare("a")), Stays::NoController, false),
        (|world| add(world, with_claim(bare("a"))), Stays::NoController, true),
        (
            |world| {
                add(
                    world,
                    with(bare("a"), json!({"spec": {"volumes": [{"name": "a", "hostPath": {"path": "/srv"}}]}})),
                );
            },
            Stays::NoController,
            true,
        ),
        (
            |world| {
                add(world, with_claim(pod("a")));
                let metadata = json!({"name": "data", "namespace": "shop", "deletionTimestamp": now()});
                world.of(PersistentVolumeClaims).push(json!({"metadata": metadata, "spec": {}, "status": {}}));
            },
            Stays::DestroysVolume,
            true,
        ),
        (
            |world| {
                add(world, with_host_path(pod("a"), "/srv"));
                let metadata =
                    json!({"name": "web-1", "namespace": "shop", "uid": "uid-web-1", "deletionTimestamp": now()});
                world.of(ReplicaSets).push(json!({"metadata": metadata, "spec": {}, "status": {}}));
            },
            Stays::NotReplaced,
            true,
        ),
        (
            |world| {
                add(world, with_claim(app("hook", "aaaaa")));
                add_webhook(world, ValidatingWebhooks, "shop", "pods", "Fail");
            },
            Stays::ServesWebhook,
            true,
        ),
        (
            |world| {
                add(world, with_claim(pod("a")));
                world
                    .of(ReplicaSets)
                    .push(json!({"metadata": {"name": "web-1", "namespace": "shop", "uid": "uid-web-1"},
                    "spec": {"template": {"spec": {"nodeName": "worker2"}}}, "status": {}}));
            },
            Stays::Returns,
            true,
        ),
        (
            |world| {
                add(world, with_claim(pod("a")));
                world.named(Nodes, "worker2")["status"]["conditions"] = json!([{"type": "Ready", "status": "Unknown"}]);
            },
            Stays::NodeNotReady,
            true,
        ),
        (|world| add(world, pod("command")), Stays::RunsCommand, false),
        (|world| add(world, labeled("a", json!({"app": "rook-ceph-osd", "ceph_daemon_id": "1"}))), Stays::Rook, true),
        (
            |world| {
                let owner = json!([{"kind": "VirtualMachineInstance", "name": "a", "controller": true}]);
                add(world, with(pod("a"), json!({"metadata": {"ownerReferences": owner}})));
            },
            Stays::KubeVirt,
            true,
        ),
        (
            |world| world.of(LonghornAttachments).push(longhorn_attachment("a", "longhorn-api", "worker1")),
            Stays::AttachedWithoutPod,
            true,
        ),
    ];
    for (change, reason, holds_data) in rows {
        let mut world = world(&[]);
        change(&mut world);
        let case = world.case();
        let plan = plan(&case);
        let found: Vec<_> = plan.remaining.iter().map(|one| (one.reason, one.holds_data)).collect();
        assert_eq!(
            (found, plan.waves.len(), plan.verdict() == Verdict::Blocked),
            (vec![(reason, holds_data)], 0, holds_data)
        );
    }
}

#[test]
fn an_ordered_set_stops_after_the_applications_from_its_highest_ordinal_down() {
    let mut pods = vec![pod("web"), member("queue", 0), member("queue", 1)];
    pods.extend((0..3).map(|ordinal| member("cache", ordinal)));
    pods.push(owned_by("StatefulSet", "proxy", pod("proxy-0")));
    let mut world = world(&pods);
    world.set(StatefulSets, &[stateful_set("cache", 3, "OrderedReady"), stateful_set("queue", 2, "Parallel")]);

    let expected = [
        "applications: web proxy-0",
        "stateful sets: queue-0 queue-1 cache-2",
        "stateful sets, step 2: cache-1",
        "stateful sets, step 3: cache-0",
    ];
    assert_eq!(waves(&plan(&world.case())), expected);
}

#[test]
fn an_application_with_data_beside_a_component_stops_last() {
    let mut world = world(&[
        within("kube-system", with_claim(pod("traefik"))),
        within("kube-system", pod("metrics")),
        within("nfs", with_host_path(pod("notes"), "/srv/notes")),
        within("nfs", with_host_path(daemon("driver", "csi-nfs-node"), "/srv/state")),
        within("nfs", pod("controller")),
        instance("db-1", "primary"),
    ]);
    world.of(DaemonSets).push(within("nfs", daemon_set("csi-nfs-node")));

    let case = world.case();
    let plan = plan(&case);
    assert_eq!(waves(&plan), ["databases: db-1", "applications in spared namespaces: traefik notes"]);
    assert_eq!(plan.verdict(), Verdict::Clear);
}

#[test]
fn what_the_stop_or_the_start_needs_is_spared_without_its_neighbors() {
    let rows: [(&str, fn(&mut World), bool); 7] = [
        ("a validating webhook", |world| add_webhook(world, ValidatingWebhooks, "shop", "pods", "Fail"), true),
        ("an injector", |world| add_webhook(world, MutatingWebhooks, "shop", "pods", "Ignore"), true),
        ("for ConfigMaps", |world| add_webhook(world, ValidatingWebhooks, "shop", "configmaps", "Fail"), true),
        ("one that only warns", |world| add_webhook(world, ValidatingWebhooks, "shop", "pods", "Ignore"), false),
        ("for another kind", |world| add_webhook(world, ValidatingWebhooks, "shop", "secrets", "Fail"), false),
        ("an attacher", |world| set_image(world, "registry.k8s.io/sig-storage/csi-attacher:v4"), true),
        ("the API's address", |world| set_image(world, "ghcr.io/kube-vip/kube-vip:v1"), true),
    ];
    for (name, change, is_spared) in rows {
        let mut world = world(&[app("hook", "aaaaa"), pod("web")]);
        change(&mut world);

        let case = world.case();
        let expected = if is_spared { "applications: web" } else { "applications: hook-5d8f7c9b6-aaaaa web" };
        assert_eq!(waves(&plan(&case)), [expected], "{name}");
    }
}

fn set_image(world: &mut World, image: &str) {
    world.of(TargetPods)[0]["spec"]["containers"] = json!([{"name": "a", "image": image}]);
}

#[test]
fn a_namespace_is_spared_if_the_parts_of_its_component_are_unknown() {
    let mut world = world(&[]);
    world.of(DaemonSets).push(within("nfs", daemon_set("csi-nfs-node")));
    for (namespace, resource) in [("kyverno", "pods"), ("cert-manager", "certificates")] {
        add_webhook(&mut world, ValidatingWebhooks, namespace, resource, "Fail");
    }
    for service in world.of(WebhookServices) {
        service["spec"] = json!({});
    }
    let mut case = world.case();
    case.settings.shutdown.spare_namespaces = vec!["tunnel".to_owned()];

    let spared = plan(&case).spared.namespaces;
    let found = ["nfs", "kyverno", "tunnel", "maint", "cert-manager", "default"].map(|name| spared.contains_key(name));
    assert_eq!(found, [true, true, true, true, false, false]);
}

#[test]
fn data_in_a_namespace_that_the_settings_spare_prevents_success() {
    let rows = [
        (pod("a"), Verdict::Clear),
        (with_host_path(pod("a"), "/var/log"), Verdict::Clear),
        (with_host_path(pod("a"), "/srv"), Verdict::Blocked),
        (with_claim(pod("a")), Verdict::Blocked),
    ];
    for (pod, verdict) in rows {
        let mut case = world(&[pod]).case();
        case.settings.shutdown.spare_namespaces = vec!["shop".to_owned()];
        let plan = plan(&case);
        assert_eq!((plan.verdict(), plan.waves.len()), (verdict, 0), "{:?}", plan.remaining);
    }
}

#[test]
fn an_ignored_node_that_is_off_blocks_only_with_an_attached_volume() {
    for (attached_to, verdict) in [("worker1", Verdict::Clear), ("worker2", Verdict::Blocked)] {
        let mut world = world(&[with_claim(pod("a"))]);
        world.switch_off_worker("worker2");
        world.of(VolumeAttachments).push(volume_attachment("pv", attached_to));
        let mut case = world.case();
        case.settings.limits.ignore_nodes = vec!["worker2".to_owned()];

        let plan = plan(&case);
        assert_eq!((plan.verdict(), plan.waves.len()), (verdict, 0), "{:?}", plan.remaining);
        assert_eq!((plan.remaining[0].object.as_str(), plan.remaining[0].reason), ("Pod shop/a", Stays::NodeOff));
    }
}

#[test]
fn the_plan_names_an_ignored_node_that_is_on() {
    let mut world = world(&[pod("a")]);
    world.switch_off_worker("worker2");
    world.named(Nodes, "worker2")["status"]["conditions"][0]["status"] = json!("True");
    let mut case = world.case();
    case.settings.limits.ignore_nodes = vec!["worker2".to_owned()];

    let warnings = plan(&case).warnings(&case.facts, &case.settings, 600);
    assert!(warnings.iter().any(|one| one.to_string().contains("ignore_nodes: worker2; switch")), "{warnings:?}");
}

#[test]
fn a_pod_stays_if_its_claims_cannot_be_read() {
    let mut case = world(&[with_claim(pod("a")), pod("web")]).case();
    case.facts.persistent_volume_claims = failed(FailureKind::Timeout);
    let plan = plan(&case);
    assert_eq!((waves(&plan), plan.verdict()), (vec!["applications: web".to_owned()], Verdict::Blocked));
}

#[test]
fn a_pod_whose_only_state_is_an_empty_dir_keeps_running() {
    let own = json!({"name": "db", "emptyDir": {}});
    let brief = json!([{"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute",
        "tolerationSeconds": 30}]);
    let argo = json!({"app.kubernetes.io/name": "argocd-application-controller"});
    let rows = [
        (json!({}), 1, true),
        (json!({}), 2, true),
        (json!({"metadata": {"labels": argo}}), 1, false),
        (json!({"spec": {"tolerations": brief}}), 1, false),
        (json!({"spec": {"volumes": [own, {"name": "a", "nfs": {"server": "nas"}}]}}), 1, true),
        (json!({"spec": {"volumes": [own, {"name": "a", "iscsi": {}}]}}), 1, false),
        (json!({"spec": {"volumes": [own, {"name": "tmp", "ephemeral": {}}]}}), 1, false),
        (json!({"spec": {"volumes": [{"name": "db", "emptyDir": {"medium": "Memory"}}]}}), 1, false),
    ];
    for (change, replicas, keeps_running) in rows {
        let history = with(member("history", 0), json!({"spec": {"volumes": [own]}}));
        let mut world = world(&[with(history, change.clone())]);
        world.of(StatefulSets).push(stateful_set("history", replicas, "Parallel"));

        let case = world.case();
        let plan = plan(&case);
        assert_eq!((plan.waves.is_empty(), plan.verdict()), (keeps_running, Verdict::Clear), "{change} {replicas}");
    }
}
