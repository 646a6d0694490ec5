//! Tests for gate `network-agent`.

use super::GATE;
use crate::gates::testing::prelude::*;

/// A fully rolled out agent DaemonSet for three nodes.
fn daemon_set(name: &str, label: (&str, &str)) -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet",
        "metadata": {"name": name, "namespace": "kube-system", "generation": 3},
        "spec": {
            "selector": {"matchLabels": {label.0: label.1}},
            "updateStrategy": {"type": "RollingUpdate"},
            "template": {"spec": {"containers": [{
                "name": "agent", "image": "quay.io/cilium/cilium:v1.18.2",
                "env": [{"name": "KUBERNETES_SERVICE_HOST", "value": "127.0.0.1"}],
            }]}},
        },
        "status": {
            "desiredNumberScheduled": 3, "numberReady": 3, "updatedNumberScheduled": 3, "observedGeneration": 3,
        },
    })
}

/// A Ready agent.
fn agent(of: &str, node: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": format!("{of}-{node}"), "namespace": "kube-system", "uid": format!("uid-{of}-{node}"),
            "labels": {"k8s-app": of},
            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "DaemonSet", "name": of, "controller": true}],
        },
        "spec": {"nodeName": node},
        "status": {
            "phase": "Running",
            "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": ago(86_400)}],
        },
    })
}

fn cilium_node(name: &str, number: usize) -> Value {
    json!({
        "apiVersion": "cilium.io/v2", "kind": "CiliumNode",
        "metadata": {"name": name},
        "spec": {"ipam": {"podCIDRs": [format!("10.42.{number}.0/24")]}},
    })
}

/// Cilium in IPAM mode kubernetes, Ready everywhere.
fn cilium() -> World {
    let mut world = World::healthy();
    *world.of(DaemonSets) = vec![daemon_set("cilium", ("k8s-app", "cilium"))];
    *world.of(NetworkAgentPods) = NODES.map(|node| agent("cilium", node)).to_vec();
    *world.of(CiliumNodes) = NODES.iter().enumerate().map(|(number, node)| cilium_node(node, number)).collect();
    for (number, node) in NODES.iter().enumerate() {
        let spec = &mut world.named(Nodes, node)["spec"];
        spec["podCIDR"] = json!(format!("10.42.{number}.0/24"));
        spec["podCIDRs"] = json!([format!("10.42.{number}.0/24")]);
    }
    world
}

fn pod<'a>(world: &'a mut World, node: &str) -> &'a mut Value {
    world.named(NetworkAgentPods, &format!("cilium-{node}"))
}

fn set(world: &mut World) -> &mut Value {
    world.named(DaemonSets, "cilium")
}

fn not_ready(world: &mut World, node: &str) {
    pod(world, node)["status"]["conditions"][0] =
        json!({"type": "Ready", "status": "False", "lastTransitionTime": ago(120)});
}

#[test]
fn a_reboot_that_does_not_repair_the_overridden_agent_is_not_verified() {
    let mut world = cilium();
    not_ready(&mut world, "worker2");
    let baseline = world.case().evaluate(&GATE);

    let mut case = world.case();
    at(&mut case, Verify);
    case.run.as_mut().expect("a run").baseline = vec![baseline];
    let finding = case.evaluate(&GATE);
    assert_eq!((finding.status, finding.reason), (Block, Reason::NetworkAgentNotReady));
}

#[test]
fn preexisting_failure_only_warns() {
    for moment in [Verify, Settle] {
        let unhealthy = || {
            let mut world = cilium();
            not_ready(&mut world, "worker3");
            world
        };
        let baseline = unhealthy().case().evaluate(&GATE);
        assert_eq!(baseline.status, Block);
        let mut case = unhealthy().case();
        at(&mut case, moment);
        case.run.as_mut().expect("a run").baseline = vec![baseline.clone()];
        let finding = case.evaluate(&GATE);
        assert_eq!(finding.status, Warn, "{moment}: {finding:?}");
        assert!(finding.message.contains("already the case before the run"), "{}", finding.message);
        // An additional failure blocks.
        let mut world = unhealthy();
        not_ready(&mut world, "worker2");
        let mut case = world.case();
        at(&mut case, moment);
        case.run.as_mut().expect("a run").baseline = vec![baseline];
        assert_eq!(case.evaluate(&GATE).status, Block, "{moment}");
    }
}

#[test]
fn a_rollout_that_waits_only_for_an_ignored_node_that_is_down_warns() {
    let mut world = cilium();
    world.switch_off_worker("worker3");
    for (pod, (revision, age)) in world.of(NetworkAgentPods).iter_mut().zip([("new", 60), ("new", 90), ("old", 900)]) {
        pod["metadata"]["labels"]["controller-revision-hash"] = json!(revision);
        pod["metadata"]["creationTimestamp"] = json!(ago(age));
    }
    set(&mut world)["status"]["updatedNumberScheduled"] = json!(2);
    let mut case = world.case();
    assert_eq!(case.evaluate(&GATE).status, Block);
    case.settings.limits.ignore_nodes = vec!["worker3".to_owned()];
    let finding = case.evaluate(&GATE);
    assert_eq!((finding.status, finding.reason), (Warn, NetworkAgentRollingOut));
}

#[test]
fn announced_addresses_go_down_with_the_api_server_that_the_agents_use() {
    // Whether the target is the only server, the agents' address, L2 announcements, and the result.
    let rows = [
        (true, "127.0.0.1", "true", Warn),
        (true, "10.0.0.2", "true", Warn),
        (true, "10.0.0.2", "false", Pass),
        (false, "10.0.0.2", "true", Warn),
        (false, "10.0.0.2", "false", Warn),
        (false, "127.0.0.1", "true", Pass),
    ];
    for (is_only_server, host, announces, status) in rows {
        let mut world = cilium();
        if is_only_server {
            for worker in ["worker1", "worker3"] {
                world.named(Nodes, worker)["metadata"]["labels"] = json!({});
            }
        }
        set(&mut world)["spec"]["template"]["spec"]["containers"][0]["env"][0]["value"] = json!(host);
        let metadata = json!({"name": "cilium-config", "namespace": "kube-system"});
        world.of(CiliumConfig).push(json!({"metadata": metadata, "data": {"enable-l2-announcements": announces}}));

        let finding = world.case().evaluate(&GATE);
        let names_addresses = finding.message.contains("addresses that they announce are unreachable");
        assert_eq!((finding.status, names_addresses), (status, status == Warn && announces == "true"), "{finding:?}");
    }
}
