//! Tests for gate `replacements`.

use super::GATE;
use crate::gates::follow_up::selections;
use crate::gates::testing::prelude::*;

/// Pod `shop/web-a` on the target, with a Longhorn volume.
fn world() -> World {
    let mut world = World::healthy();
    let mut web = pod("web-a");
    web["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": "data"}}]);
    world.of(TargetPods).push(web);
    world.of(PersistentVolumes).push(json!({"metadata": {"name": "pv"},
        "spec": {"claimRef": {"namespace": "shop", "name": "data"}, "csi": {"driver": "driver.longhorn.io"}}}));
    world
}

fn post_check(case: &mut Case) {
    case.moment = Settle;
}
/// A run that started in the same state.
fn settle(case: &mut Case) {
    case.run = Some(RunContext { baseline: vec![case.evaluate(&GATE)], ..RunContext::default() });
    case.moment = Settle;
}

fn scheduler(world: &mut World, age: i64) -> &mut Value {
    let mut lease = controller_manager_lease(age);
    lease["metadata"]["name"] = json!("kube-scheduler");
    world.of(Leases).push(lease);
    world.named(Leases, "kube-scheduler")
}

fn lone_k3s_server(world: &mut World) {
    for node in world.of(Nodes) {
        make_worker(node);
        node["status"]["nodeInfo"]["kubeletVersion"] = json!("v1.34.1+k3s1");
    }
    world.of(Nodes)[0]["metadata"]["labels"] = json!({"node-role.kubernetes.io/control-plane": "true"});
}

fn control_loops() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("both run", |w| _ = scheduler(w, 2), start, Pass, Passed, ""),
        ("no Leases: a managed control plane", |w| _ = w.of(Leases).pop(), start, Pass, Passed, ""),
        ("a failover", |w| _ = scheduler(w, 45), start, Pass, Passed, ""),
        ("a long Lease", |w| scheduler(w, 100)["spec"]["leaseDurationSeconds"] = json!(137), start, Pass, Passed, ""),
        ("a leftover on k3s with SQLite", |w| { lone_k3s_server(w); scheduler(w, 18_000); }, start, Pass, Passed, ""),
        ("no scheduler", |w| _ = scheduler(w, 46), start, Block, ControlLoopDown, "no kube-scheduler is running"),
        ("released", |w| scheduler(w, 2)["spec"]["holderIdentity"] = json!(""), start, Block, ControlLoopDown, "released"),
        ("no controller manager", |w| w.of(Leases)[3] = controller_manager_lease(99), start, Block, ControlLoopDown, "not recreated"),
        ("during the drain", |w| _ = scheduler(w, 99), |c| c.moment = Cordoned, Block, ControlLoopDown, ""),
        ("post-check", |w| _ = scheduler(w, 99), post_check, Block, ControlLoopDown, ""),
        ("overridden at the start", |w| _ = scheduler(w, 99), settle, Warn, ControlLoopDown, "before the run"),
        ("cordon-only", |w| _ = scheduler(w, 99), |c| c.strategy = Strategy::CordonOnly, NotApplicable, Passed, ""),
    ];
    Table::new(world, rows)
}

/// Adds a webhook for all pods, served by one pod in its own namespace.
fn add_webhook(world: &mut World, name: &str, node: &str) {
    world.of(ValidatingWebhooks).push(json!({"webhooks": [{"name": name,
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
        "clientConfig": {"service": {"namespace": name, "name": name}}}]}));
    world.of(WebhookEndpoints).push(json!({"endpoints": [dns_endpoint(name, node)],
        "metadata": {"name": name, "namespace": name, "labels": {"kubernetes.io/service-name": name}}}));
    let mut backend = pod(name);
    backend["metadata"]["namespace"] = json!(name);
    backend["spec"]["nodeName"] = json!(node);
    world.of(TargetPods).push(backend);
}

fn hook(world: &mut World) -> &mut Value {
    &mut world.of(ValidatingWebhooks)[0]["webhooks"][0]
}

fn except(namespace: &str) -> Value {
    json!({"matchExpressions": [{"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": [namespace]}]})
}

fn by_label(world: &mut World, labels: Value) {
    hook(world)["namespaceSelector"] = json!({"matchLabels": {"inject": "yes"}});
    world.of(Namespaces).push(json!({"metadata": {"name": "shop", "labels": labels}}));
}

fn on_update(world: &mut World, resource: &str) {
    hook(world)["rules"][0]["operations"] = json!(["UPDATE"]);
    hook(world)["rules"][0]["resources"] = json!([resource]);
}

fn service(world: &mut World, kind: &str) {
    world.of(WebhookEndpoints).clear();
    world
        .of(WebhookServices)
        .push(json!({"metadata": {"name": "guard", "namespace": "guard"}, "spec": {"type": kind}}));
}

fn with_dead_webhook() -> World {
    let mut world = world();
    add_webhook(&mut world, "guard", "worker3");
    world.of(WebhookEndpoints)[0]["endpoints"][0]["conditions"]["ready"] = json!(false);
    world
}

fn webhooks_without_a_backend() -> Table {
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("validating", same, start, Block, WebhookUnavailable, "pod shop/web-a could not be replaced"),
        ("mutating", |w| *w.of(MutatingWebhooks) = w.of(ValidatingWebhooks).split_off(0), start, Block, WebhookUnavailable, ""),
        ("its Service was deleted", |w| w.of(WebhookEndpoints).clear(), start, Block, WebhookUnavailable, ""),
        ("wildcards", |w| hook(w)["rules"] = json!([{"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["*"], "resources": ["*/*"]}]), start, Block, WebhookUnavailable, ""),
        ("bindings", |w| hook(w)["rules"][0]["resources"] = json!(["pods/binding"]), start, Block, WebhookUnavailable, ""),
        ("deletions", |w| hook(w)["rules"][0]["operations"] = json!(["DELETE"]), start, Block, WebhookUnavailable, "shop/web-a"),
        ("status updates", |w| on_update(w, "pods/status"), start, Block, WebhookUnavailable, "shop/web-a"),
        ("the cordon", |w| on_update(w, "nodes"), start, Block, WebhookUnavailable, "worker2 could not be cordoned"),
        ("the cordon, in a post-check", |w| on_update(w, "nodes"), post_check, Warn, WebhookUnavailable, ""),
        ("an ExternalName Service", |w| service(w, "ExternalName"), start, Pass, Passed, ""),
        ("a ClusterIP Service", |w| service(w, "ClusterIP"), start, Block, WebhookUnavailable, ""),
        ("ready", |w| w.of(WebhookEndpoints)[0]["endpoints"][0]["conditions"]["ready"] = json!(true), start, Pass, Passed, ""),
        ("fails open", |w| hook(w)["failurePolicy"] = json!("Ignore"), start, Pass, Passed, ""),
        ("exec only", |w| hook(w)["rules"][0]["resources"] = json!(["pods/exec"]), start, Pass, Passed, ""),
        ("updates only", |w| hook(w)["rules"][0]["operations"] = json!(["UPDATE"]), start, Pass, Passed, ""),
        ("another group", |w| hook(w)["rules"][0]["apiGroups"] = json!(["metrics.k8s.io"]), start, Pass, Passed, ""),
        ("cluster scope", |w| hook(w)["rules"][0]["scope"] = json!("Cluster"), start, Pass, Passed, ""),
        ("other pods", |w| hook(w)["objectSelector"] = json!({"matchLabels": {"app": "db"}}), start, Warn, WebhookUnavailable, ""),
        ("other namespaces", |w| hook(w)["namespaceSelector"] = except("shop"), start, Warn, WebhookUnavailable, ""),
        ("a labeled namespace", |w| by_label(w, json!({"inject": "yes"})), start, Block, WebhookUnavailable, ""),
        ("an unlabeled namespace", |w| by_label(w, json!({})), start, Warn, WebhookUnavailable, ""),
        ("unreadable Namespaces", |w| by_label(w, json!({})), |c| c.facts.namespaces = failed(FailureKind::Forbidden), Unknown, ObservationFailed, ""),
        ("a dump without Namespaces", |w| by_label(w, json!({})), |c| c.facts.namespaces = Observation::NotQueried, Warn, WebhookUnavailable, NotAsked.as_str()),
        ("post-check", same, post_check, Block, WebhookUnavailable, "rejects new pods"),
        ("post-check, no namespace opted in", |w| by_label(w, json!({})), post_check, Warn, WebhookUnavailable, ""),
        ("already at the start", |w| hook(w)["namespaceSelector"] = except("shop"), settle, Warn, WebhookUnavailable, "before the run"),
    ];
    Table::new(with_dead_webhook, rows)
}

#[test]
fn lists_the_endpoints_of_a_webhook() {
    let case = with_dead_webhook().case();
    let expected = [("guard".to_owned(), "kubernetes.io/service-name=guard".to_owned())];
    assert_eq!(selections(WebhookEndpoints, &case.facts, &case.settings), expected);
}

fn webhooks_that_run_only_on_the_target() -> Table {
    fn on_target() -> World {
        let mut world = world();
        add_webhook(&mut world, "guard", "worker2");
        world
    }
    fn excludes_itself(world: &mut World) {
        hook(world)["namespaceSelector"] = except("guard");
    }
    fn two_webhooks(world: &mut World) {
        excludes_itself(world);
        add_webhook(world, "mesh", "worker2");
        world.of(ValidatingWebhooks)[1]["webhooks"][0]["namespaceSelector"] = except("mesh");
    }
    fn alone(world: &mut World) {
        excludes_itself(world);
        world.of(Nodes).retain(|node| node["metadata"]["name"] == "worker2");
    }
    fn with_maint(world: &mut World) {
        alone(world);
        let mut own = pod("maint-a");
        own["metadata"]["namespace"] = json!("maint");
        own["metadata"]["labels"] = json!({"app.kubernetes.io/name": "maint"});
        world.of(TargetPods).push(own);
    }
    fn by_pod(case: &mut Case) {
        case.run = Some(RunContext { action: Some(crate::api::Action::Pod), ..RunContext::default() });
    }
    fn with_budget(world: &mut World) {
        let mut budget = budget("guard", 1, 2, 2);
        budget["metadata"]["namespace"] = json!("guard");
        world.of(PodDisruptionBudgets).push(budget);
    }
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("it intercepts its own pod", same, start, Block, WebhookOnlyOnTarget, "pod guard/guard could not be replaced"),
        ("Services only", |w| hook(w)["rules"][0]["resources"] = json!(["services"]), start, Pass, Passed, ""),
        ("it excludes its namespace", excludes_itself, start, Pass, Passed, ""),
        ("the same by a condition", |w| hook(w)["matchConditions"] = json!([{"expression": "request.namespace != 'guard'"}]), start, Pass, Passed, ""),
        ("a second backend", |w| w.of(WebhookEndpoints)[0]["endpoints"] = json!([dns_endpoint("guard", "worker2"), dns_endpoint("b", "worker1")]), start, Pass, Passed, ""),
        ("a budget keeps one backend", with_budget, start, Pass, Passed, ""),
        ("the backend stays", |w| w.named(TargetPods, "guard")["metadata"]["labels"]["cluster.x-k8s.io/drain"] = json!("skip"), start, Pass, Passed, ""),
        ("the backend is pinned", |w| { excludes_itself(w); w.named(TargetPods, "guard")["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": "worker2"}); }, start, Block, WebhookOnlyOnTarget, "shop/web-a"),
        ("no other node admits the backend", |w| { excludes_itself(w); w.named(TargetPods, "guard")["spec"]["nodeSelector"] = json!({"gpu": "yes"}); }, start, Block, WebhookOnlyOnTarget, ""),
        ("the only node without a taint", |w| { excludes_itself(w); for name in ["worker1", "worker3"] { w.named(Nodes, name)["spec"]["taints"] = json!([{"key": "dedicated", "effect": "NoSchedule"}]); } }, start, Pass, Passed, ""),
        ("the only node", alone, start, Pass, Passed, ""),
        ("the only node, with maint on it", with_maint, start, Block, WebhookOnlyOnTarget, "maint's pod could not be replaced"),
        ("the only node, with an action pod", alone, by_pod, Block, WebhookOnlyOnTarget, "the action pod could not be created"),
        ("the only node, and its cordon", |w| { alone(w); on_update(w, "nodes"); }, start, Block, WebhookOnlyOnTarget, "could not be uncordoned"),
        ("two intercept each other", two_webhooks, start, Block, WebhookOnlyOnTarget, ""),
        ("one waits for the other", |w| { two_webhooks(w); hook(w)["objectSelector"] = json!({"matchLabels": {"a": "b"}}); }, start, Pass, Passed, ""),
    ];
    Table::new(on_target, rows)
}

/// Adds a DaemonSet whose pod is not Ready on one node.
fn broken(world: &mut World, name: &str, node: &str) {
    let mut set = daemon_set(name);
    set["status"]["numberReady"] = json!(2);
    world.of(DaemonSets).push(set);
    for other in NODES {
        let mut pod = daemon(&format!("{name}-{other}"), name);
        pod["spec"]["nodeName"] = json!(other);
        pod["status"]["conditions"][0]["status"] = json!(if other == node { "False" } else { "True" });
        world.of(DaemonPods).push(pod);
    }
}

fn broken_plugin(world: &mut World) {
    broken(world, "longhorn-csi-plugin", "worker3");
}

fn node_services() -> Table {
    fn by_socket(world: &mut World) {
        broken(world, "agent", "worker3");
        world.of(DaemonSets)[0]["spec"]["template"]["spec"]["containers"][0]["args"] =
            json!(["--kubelet-registration-path=/var/lib/kubelet/plugins/driver.longhorn.io/csi.sock"]);
    }
    fn engine_image(world: &mut World, image: &str) {
        broken(world, "engine-image-ei-1", "worker3");
        let mut volume = longhorn_volume("pv", 3, "worker2");
        volume["spec"]["image"] = json!(image);
        world.of(LonghornVolumes).push(volume);
    }
    fn ceph(world: &mut World, broken_one: &str, healthy: &str) {
        broken(world, broken_one, "worker3");
        world.of(DaemonSets).push(daemon_set(healthy));
        world.of(PersistentVolumes)[0]["spec"]["csi"]["driver"] = json!("rook-ceph.rbd.csi.ceph.com");
    }
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("the volume's plugin", broken_plugin, start, Block, NodeServiceNotReady, "longhorn-csi-plugin is not Ready on node worker3"),
        ("found by its socket", by_socket, start, Block, NodeServiceNotReady, "pod shop/web-a"),
        ("its pod is missing", |w| { broken_plugin(w); w.of(DaemonPods).pop(); }, start, Block, NodeServiceNotReady, "no pod"),
        ("the volume's engine image", |w| engine_image(w, "agent:1"), start, Block, NodeServiceNotReady, "engine-image-ei-1 is not Ready on node worker3"),
        ("another engine image", |w| engine_image(w, "agent:2"), start, Pass, Passed, ""),
        ("the DNS cache", |w| broken(w, "node-local-dns", "worker1"), start, Block, NodeServiceNotReady, ""),
        ("kube-proxy", |w| broken(w, "kube-proxy", "worker1"), start, Block, NodeServiceNotReady, ""),
        ("an exporter", |w| broken(w, "disk-exporter", "worker3"), start, Pass, Passed, ""),
        ("an iSCSI installer", |w| broken(w, "longhorn-iscsi-installation", "worker3"), start, Pass, Passed, ""),
        ("an unused plugin", |w| broken(w, "csi-nfs-node", "worker3"), post_check, Pass, Passed, ""),
        ("a similar plugin", |w| ceph(w, "csi-nfs-ceph", "ceph-csi-rbdplugin"), start, Pass, Passed, ""),
        ("the closest plugin", |w| ceph(w, "ceph-csi-rbdplugin", "csi-nfs-ceph"), start, Block, NodeServiceNotReady, ""),
        ("no volume moves", |w| { broken_plugin(w); w.of(TargetPods)[0] = pod("web-a"); }, start, Warn, NodeServiceNotReady, ""),
        ("only on the target", |w| broken(w, "longhorn-csi-plugin", "worker2"), start, Warn, NodeServiceNotReady, ""),
        ("the pod cannot go there", |w| { broken_plugin(w); w.of(Nodes)[2]["spec"]["taints"] = json!([{"key": "gpu", "effect": "NoSchedule"}]); }, start, Warn, NodeServiceNotReady, ""),
        ("below max_unavailable", broken_plugin, |c| c.settings.limits.max_unavailable = 2, Warn, NodeServiceNotReady, ""),
        ("post-check", broken_plugin, post_check, Block, NodeServiceNotReady, ""),
        ("already at the start", broken_plugin, settle, Warn, NodeServiceNotReady, "before the run"),
    ];
    Table::new(world, rows)
}

fn controllers_of_single_pods() -> Table {
    fn rejected(world: &mut World, ready: i64, message: &str) {
        world.of(ReplicaSets).push(json!({"metadata": {"name": "web-1", "namespace": "shop"}, "spec": {"replicas": 3},
            "status": {"readyReplicas": ready, "conditions": [{"type": "ReplicaFailure", "status": "True", "message": message}]}}));
    }
    fn attacher(world: &mut World, ready: &str) {
        let mut manager = daemon_set("longhorn-manager");
        manager["metadata"]["namespace"] = json!("longhorn-system");
        world.set(DaemonSets, &[manager]);
        let mut pod = pod(&format!("attacher-{ready}"));
        pod["metadata"]["namespace"] = json!("longhorn-system");
        pod["metadata"]["labels"] = json!({"app": "csi-attacher"});
        pod["status"]["conditions"][0]["status"] = json!(ready);
        world.of(OtherPods).push(pod);
    }
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("Pod Security", |w| rejected(w, 2, "violates PodSecurity"), start, Block, PodCreationRejected, "violates PodSecurity"),
        ("another ReplicaSet", |w| { rejected(w, 2, "forbidden"); w.of(ReplicaSets)[0]["metadata"]["name"] = json!("web-2"); }, start, Pass, Passed, ""),
        ("a quota that the eviction frees", |w| rejected(w, 2, "exceeded quota: pods"), start, Pass, Passed, ""),
        ("a quota and the last replica", |w| rejected(w, 1, "exceeded quota: pods"), start, Block, PodCreationRejected, ""),
        ("unreadable ReplicaSets", same, |c| c.facts.replica_sets = failed(FailureKind::Timeout), Unknown, ObservationFailed, ""),
        ("no attacher", |w| attacher(w, "False"), start, Block, ControlLoopDown, "the volume of pod shop/web-a could not move"),
        ("one of two attachers", |w| { attacher(w, "False"); attacher(w, "True"); }, start, Pass, Passed, ""),
        ("another driver", |w| { attacher(w, "False"); w.of(PersistentVolumes)[0]["spec"]["csi"]["driver"] = json!("nfs"); }, start, Pass, Passed, ""),
    ];
    Table::new(world, rows)
}

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![
        control_loops(),
        webhooks_without_a_backend(),
        webhooks_that_run_only_on_the_target(),
        node_services(),
        controllers_of_single_pods(),
    ]
}
