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
    let rows: &[Row] = &[
        when("both run").cluster(|w| _ = scheduler(w, 2)).passes(""),
        when("no Leases: a managed control plane").cluster(|w| _ = w.of(Leases).pop()).passes(""),
        when("a failover").cluster(|w| _ = scheduler(w, 45)).passes(""),
        when("a long Lease").cluster(|w| scheduler(w, 100)["spec"]["leaseDurationSeconds"] = json!(137)).passes(""),
        when("a leftover on k3s with SQLite")
            .cluster(|w| {
                lone_k3s_server(w);
                scheduler(w, 18_000);
            })
            .passes(""),
        when("no scheduler").cluster(|w| _ = scheduler(w, 46)).blocks(ControlLoopDown, "no kube-scheduler is running"),
        when("released")
            .cluster(|w| scheduler(w, 2)["spec"]["holderIdentity"] = json!(""))
            .blocks(ControlLoopDown, "released"),
        when("no controller manager")
            .cluster(|w| w.of(Leases)[3] = controller_manager_lease(99))
            .blocks(ControlLoopDown, "not recreated"),
        when("during the drain")
            .cluster(|w| _ = scheduler(w, 99))
            .input(|c| c.moment = Cordoned)
            .blocks(ControlLoopDown, ""),
        when("post-check").cluster(|w| _ = scheduler(w, 99)).input(post_check).blocks(ControlLoopDown, ""),
        when("overridden at the start")
            .cluster(|w| _ = scheduler(w, 99))
            .input(settle)
            .warns(ControlLoopDown, "before the run"),
        when("cordon-only")
            .cluster(|w| _ = scheduler(w, 99))
            .input(|c| c.strategy = Strategy::CordonOnly)
            .does_not_apply(Passed, ""),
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
    let rows: &[Row] = &[
        when("validating").blocks(WebhookUnavailable, "pod shop/web-a could not be replaced"),
        when("mutating")
            .cluster(|w| *w.of(MutatingWebhooks) = w.of(ValidatingWebhooks).split_off(0))
            .blocks(WebhookUnavailable, ""),
        when("its Service was deleted").cluster(|w| w.of(WebhookEndpoints).clear()).blocks(WebhookUnavailable, ""),
        when("wildcards")
            .cluster(|w| {
                hook(w)["rules"] =
                    json!([{"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["*"], "resources": ["*/*"]}]);
            })
            .blocks(WebhookUnavailable, ""),
        when("bindings")
            .cluster(|w| hook(w)["rules"][0]["resources"] = json!(["pods/binding"]))
            .blocks(WebhookUnavailable, ""),
        when("deletions")
            .cluster(|w| hook(w)["rules"][0]["operations"] = json!(["DELETE"]))
            .blocks(WebhookUnavailable, "shop/web-a"),
        when("status updates").cluster(|w| on_update(w, "pods/status")).blocks(WebhookUnavailable, "shop/web-a"),
        when("the cordon")
            .cluster(|w| on_update(w, "nodes"))
            .blocks(WebhookUnavailable, "worker2 could not be cordoned"),
        when("the cordon, in a post-check")
            .cluster(|w| on_update(w, "nodes"))
            .input(post_check)
            .warns(WebhookUnavailable, ""),
        when("an ExternalName Service").cluster(|w| service(w, "ExternalName")).passes(""),
        when("a ClusterIP Service").cluster(|w| service(w, "ClusterIP")).blocks(WebhookUnavailable, ""),
        when("ready")
            .cluster(|w| w.of(WebhookEndpoints)[0]["endpoints"][0]["conditions"]["ready"] = json!(true))
            .passes(""),
        when("fails open").cluster(|w| hook(w)["failurePolicy"] = json!("Ignore")).passes(""),
        when("exec only").cluster(|w| hook(w)["rules"][0]["resources"] = json!(["pods/exec"])).passes(""),
        when("updates only").cluster(|w| hook(w)["rules"][0]["operations"] = json!(["UPDATE"])).passes(""),
        when("another group").cluster(|w| hook(w)["rules"][0]["apiGroups"] = json!(["metrics.k8s.io"])).passes(""),
        when("cluster scope").cluster(|w| hook(w)["rules"][0]["scope"] = json!("Cluster")).passes(""),
        when("other pods")
            .cluster(|w| hook(w)["objectSelector"] = json!({"matchLabels": {"app": "db"}}))
            .warns(WebhookUnavailable, ""),
        when("other namespaces")
            .cluster(|w| hook(w)["namespaceSelector"] = except("shop"))
            .warns(WebhookUnavailable, ""),
        when("a labeled namespace").cluster(|w| by_label(w, json!({"inject": "yes"}))).blocks(WebhookUnavailable, ""),
        when("an unlabeled namespace").cluster(|w| by_label(w, json!({}))).warns(WebhookUnavailable, ""),
        when("unreadable Namespaces")
            .cluster(|w| by_label(w, json!({})))
            .input(|c| c.facts.namespaces = failed(FailureKind::Forbidden))
            .is_unknown(ObservationFailed, ""),
        when("a dump without Namespaces")
            .cluster(|w| by_label(w, json!({})))
            .input(|c| c.facts.namespaces = Observation::NotQueried)
            .warns(WebhookUnavailable, NotAsked.as_str()),
        when("post-check").input(post_check).blocks(WebhookUnavailable, "rejects new pods"),
        when("post-check, no namespace opted in")
            .cluster(|w| by_label(w, json!({})))
            .input(post_check)
            .warns(WebhookUnavailable, ""),
        when("already at the start")
            .cluster(|w| hook(w)["namespaceSelector"] = except("shop"))
            .input(settle)
            .warns(WebhookUnavailable, "before the run"),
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
    let rows: &[Row] = &[
        when("it intercepts its own pod").blocks(WebhookOnlyOnTarget, "pod guard/guard could not be replaced"),
        when("Services only").cluster(|w| hook(w)["rules"][0]["resources"] = json!(["services"])).passes(""),
        when("it excludes its namespace").cluster(excludes_itself).passes(""),
        when("the same by a condition")
            .cluster(|w| hook(w)["matchConditions"] = json!([{"expression": "request.namespace != 'guard'"}]))
            .passes(""),
        when("a second backend")
            .cluster(|w| {
                w.of(WebhookEndpoints)[0]["endpoints"] =
                    json!([dns_endpoint("guard", "worker2"), dns_endpoint("b", "worker1")]);
            })
            .passes(""),
        when("a budget keeps one backend").cluster(with_budget).passes(""),
        when("the backend stays")
            .cluster(|w| w.named(TargetPods, "guard")["metadata"]["labels"]["cluster.x-k8s.io/drain"] = json!("skip"))
            .passes(""),
        when("the backend is pinned")
            .cluster(|w| {
                excludes_itself(w);
                w.named(TargetPods, "guard")["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": "worker2"});
            })
            .blocks(WebhookOnlyOnTarget, "shop/web-a"),
        when("no other node admits the backend")
            .cluster(|w| {
                excludes_itself(w);
                w.named(TargetPods, "guard")["spec"]["nodeSelector"] = json!({"gpu": "yes"});
            })
            .blocks(WebhookOnlyOnTarget, ""),
        when("the only node without a taint")
            .cluster(|w| {
                excludes_itself(w);
                for name in ["worker1", "worker3"] {
                    w.named(Nodes, name)["spec"]["taints"] = json!([{"key": "dedicated", "effect": "NoSchedule"}]);
                }
            })
            .passes(""),
        when("the only node").cluster(alone).passes(""),
        when("the only node, with maint on it")
            .cluster(with_maint)
            .blocks(WebhookOnlyOnTarget, "maint's pod could not be replaced"),
        when("the only node, with an action pod")
            .cluster(alone)
            .input(by_pod)
            .blocks(WebhookOnlyOnTarget, "the action pod could not be created"),
        when("the only node, and its cordon")
            .cluster(|w| {
                alone(w);
                on_update(w, "nodes");
            })
            .blocks(WebhookOnlyOnTarget, "could not be uncordoned"),
        when("two intercept each other").cluster(two_webhooks).blocks(WebhookOnlyOnTarget, ""),
        when("one waits for the other")
            .cluster(|w| {
                two_webhooks(w);
                hook(w)["objectSelector"] = json!({"matchLabels": {"a": "b"}});
            })
            .passes(""),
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
    let rows: &[Row] = &[
        when("the volume's plugin")
            .cluster(broken_plugin)
            .blocks(NodeServiceNotReady, "longhorn-csi-plugin is not Ready on node worker3"),
        when("found by its socket").cluster(by_socket).blocks(NodeServiceNotReady, "pod shop/web-a"),
        when("its pod is missing")
            .cluster(|w| {
                broken_plugin(w);
                w.of(DaemonPods).pop();
            })
            .blocks(NodeServiceNotReady, "no pod"),
        when("the volume's engine image")
            .cluster(|w| engine_image(w, "agent:1"))
            .blocks(NodeServiceNotReady, "engine-image-ei-1 is not Ready on node worker3"),
        when("another engine image").cluster(|w| engine_image(w, "agent:2")).passes(""),
        when("the DNS cache").cluster(|w| broken(w, "node-local-dns", "worker1")).blocks(NodeServiceNotReady, ""),
        when("kube-proxy").cluster(|w| broken(w, "kube-proxy", "worker1")).blocks(NodeServiceNotReady, ""),
        when("an exporter").cluster(|w| broken(w, "disk-exporter", "worker3")).passes(""),
        when("an iSCSI installer").cluster(|w| broken(w, "longhorn-iscsi-installation", "worker3")).passes(""),
        when("an unused plugin").cluster(|w| broken(w, "csi-nfs-node", "worker3")).input(post_check).passes(""),
        when("a similar plugin").cluster(|w| ceph(w, "csi-nfs-ceph", "ceph-csi-rbdplugin")).passes(""),
        when("the closest plugin")
            .cluster(|w| ceph(w, "ceph-csi-rbdplugin", "csi-nfs-ceph"))
            .blocks(NodeServiceNotReady, ""),
        when("no volume moves")
            .cluster(|w| {
                broken_plugin(w);
                w.of(TargetPods)[0] = pod("web-a");
            })
            .warns(NodeServiceNotReady, ""),
        when("only on the target")
            .cluster(|w| broken(w, "longhorn-csi-plugin", "worker2"))
            .warns(NodeServiceNotReady, ""),
        when("the pod cannot go there")
            .cluster(|w| {
                broken_plugin(w);
                w.of(Nodes)[2]["spec"]["taints"] = json!([{"key": "gpu", "effect": "NoSchedule"}]);
            })
            .warns(NodeServiceNotReady, ""),
        when("below max_unavailable")
            .cluster(broken_plugin)
            .input(|c| c.settings.limits.max_unavailable = 2)
            .warns(NodeServiceNotReady, ""),
        when("post-check").cluster(broken_plugin).input(post_check).blocks(NodeServiceNotReady, ""),
        when("already at the start").cluster(broken_plugin).input(settle).warns(NodeServiceNotReady, "before the run"),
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
    let rows: &[Row] = &[
        when("Pod Security")
            .cluster(|w| rejected(w, 2, "violates PodSecurity"))
            .blocks(PodCreationRejected, "violates PodSecurity"),
        when("another ReplicaSet")
            .cluster(|w| {
                rejected(w, 2, "forbidden");
                w.of(ReplicaSets)[0]["metadata"]["name"] = json!("web-2");
            })
            .passes(""),
        when("a quota that the eviction frees").cluster(|w| rejected(w, 2, "exceeded quota: pods")).passes(""),
        when("a quota and the last replica")
            .cluster(|w| rejected(w, 1, "exceeded quota: pods"))
            .blocks(PodCreationRejected, ""),
        when("unreadable ReplicaSets")
            .input(|c| c.facts.replica_sets = failed(FailureKind::Timeout))
            .is_unknown(ObservationFailed, ""),
        when("no attacher")
            .cluster(|w| attacher(w, "False"))
            .blocks(ControlLoopDown, "the volume of pod shop/web-a could not move"),
        when("one of two attachers")
            .cluster(|w| {
                attacher(w, "False");
                attacher(w, "True");
            })
            .passes(""),
        when("another driver")
            .cluster(|w| {
                attacher(w, "False");
                w.of(PersistentVolumes)[0]["spec"]["csi"]["driver"] = json!("nfs");
            })
            .passes(""),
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

#[test]
fn the_last_ready_pod_that_announces_addresses_warns() {
    let rows = [
        ("ghcr.io/kube-vip/kube-vip:v0.8.9", 1, "True", Warn),
        ("quay.io/metallb/speaker:v0.15.2", 1, "True", Warn),
        ("ghcr.io/kube-vip/kube-vip:v0.8.9", 2, "True", Pass),
        ("ghcr.io/kube-vip/kube-vip:v0.8.9", 1, "False", Pass),
        ("example.com/exporter:1", 1, "True", Pass),
    ];
    for (image, ready, is_ready_here, expected) in rows {
        let mut world = world();
        world.of(DaemonSets).push(json!({
            "metadata": {"name": "vip", "namespace": "kube-system", "uid": "vip"},
            "spec": {"template": {"spec": {"containers": [{"name": "vip", "image": image}]}}},
            "status": {"desiredNumberScheduled": 3, "numberReady": ready},
        }));
        let owner = json!({"kind": "DaemonSet", "name": "vip", "uid": "vip", "controller": true});
        world.of(TargetPods).push(json!({
            "metadata": {"name": "vip-a", "namespace": "kube-system", "ownerReferences": [owner]},
            "spec": {"nodeName": "worker2"},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": is_ready_here}]},
        }));
        let finding = world.case().evaluate(&GATE);
        assert_eq!(finding.status, expected, "{image} {ready} {is_ready_here}: {}", finding.message);
    }
}

#[test]
fn a_scheduler_that_renews_its_lease_and_examines_no_pod_blocks() {
    use crate::api::{SourceId, Status};
    use crate::testing::{ago, pod};

    let waiting = |age: i64, spec: serde_json::Value| {
        json!({"metadata": {"name": "new", "namespace": "shop", "creationTimestamp": ago(age)}, "spec": spec,
            "status": {"phase": "Pending"}})
    };
    let mut placed = pod("placed");
    placed["metadata"]["creationTimestamp"] = json!(ago(60));
    placed["status"]["conditions"] = json!([{"type": "PodScheduled", "status": "True"}]);

    let rows = [
        ("for four hours", vec![waiting(14_400, json!({}))], Status::Block),
        ("for a minute", vec![waiting(60, json!({}))], Status::Pass),
        ("it has another scheduler", vec![waiting(14_400, json!({"schedulerName": "batch"}))], Status::Pass),
        ("a later pod was placed", vec![waiting(14_400, json!({})), placed], Status::Pass),
    ];
    for (row, pods, expected) in rows {
        let mut world = World::healthy();
        world.set(SourceId::OtherPods, &pods);
        assert_eq!(world.case().evaluate(&super::GATE).status, expected, "{row}");
    }
}
