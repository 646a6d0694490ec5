//! Tests for gate `network-agent`.

use jiff::SignedDuration;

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

/// Like `cilium`, with `worker1` as the only control-plane node.
fn with_workers() -> World {
    let mut world = cilium();
    for node in ["worker2", "worker3"] {
        crate::testing::make_worker(world.named(Nodes, node));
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

fn without(world: &mut World, node: &str) {
    world.of(NetworkAgentPods).retain(|pod| pod["spec"]["nodeName"] != node);
}

fn taint(world: &mut World, node: &str) {
    world.named(Nodes, node)["spec"]["taints"] =
        json!([{"key": "node.cilium.io/agent-not-ready", "effect": "NoSchedule"}]);
}

fn ready_for(world: &mut World, node: &str, seconds: i64) {
    pod(world, node)["status"]["conditions"][0]["lastTransitionTime"] = json!(ago(seconds));
}

fn require_matching_cidrs(case: &mut Case) {
    case.settings.network_agent.pod_cidrs_must_agree = true;
}
fn max_unavailable_two(case: &mut Case) {
    case.settings.limits.max_unavailable = 2;
}

const HEALTHY: &[Row] = &[
    ("Cilium", same, start, Pass, Passed, "the Cilium agents are Ready on all nodes"),
    ("Cilium at handover", same, handover, Pass, Passed, "the Cilium agents are Ready on all other nodes"),
    ("Cilium at verify", same, verify, Pass, Passed, "the Cilium agent on worker2 is Ready"),
    ("Cilium at settle", same, settle, Pass, Passed, "on all nodes"),
    (
        "flannel embedded in k3s",
        |w| *w = World::healthy(),
        start,
        NotApplicable,
        NotInstalled,
        "the flannel embedded in k3s has none",
    ),
    (
        "RKE2's Canal, with a different selector",
        |w| {
            *w.of(DaemonSets) = vec![daemon_set("rke2-canal", ("k8s-app", "canal"))];
            *w.of(NetworkAgentPods) = NODES.map(|node| agent("rke2-canal", node)).to_vec();
        },
        start,
        Pass,
        Passed,
        "the Canal agents",
    ),
    (
        "Cilium's separate Envoy DaemonSet restarts",
        |w| {
            let mut envoy = daemon_set("cilium-envoy", ("k8s-app", "cilium-envoy"));
            envoy["status"]["updatedNumberScheduled"] = json!(1);
            w.of(DaemonSets).push(envoy);
        },
        start,
        Pass,
        Passed,
        "the Cilium agents",
    ),
    (
        "a node that the DaemonSet does not select",
        |w| {
            without(w, "worker3");
            set(w)["status"]["desiredNumberScheduled"] = json!(2);
            set(w)["status"]["updatedNumberScheduled"] = json!(2);
        },
        start,
        Pass,
        Passed,
        "on all nodes",
    ),
    (
        "another node is not Ready, which nodes-ready reports",
        |w| {
            not_ready(w, "worker3");
            w.named(Nodes, "worker3")["status"]["conditions"][0]["status"] = json!("Unknown");
        },
        start,
        Pass,
        Passed,
        "on all nodes",
    ),
    (
        "OnDelete with one outdated pod",
        |w| {
            set(w)["spec"]["updateStrategy"]["type"] = json!("OnDelete");
            set(w)["status"]["updatedNumberScheduled"] = json!(2);
        },
        start,
        Pass,
        Passed,
        "on all nodes",
    ),
    (
        "a finished pod of an earlier boot beside the Ready one",
        |w| {
            let mut old = agent("cilium", "worker2");
            old["metadata"]["name"] = json!("cilium-old");
            old["status"] = json!({"phase": "Failed", "conditions": [{"type": "Ready", "status": "False"}]});
            w.of(NetworkAgentPods).insert(0, old);
        },
        start,
        Pass,
        Passed,
        "on all nodes",
    ),
    (
        "the target's agent is not Ready at handover",
        |w| not_ready(w, "worker2"),
        handover,
        Pass,
        Passed,
        "on all other nodes",
    ),
    (
        "verify of a worker: another node's agent is not Ready",
        |w| {
            *w = with_workers();
            not_ready(w, "worker3");
        },
        verify,
        Pass,
        Passed,
        "on worker2 is Ready",
    ),
    ("Ready for exactly 30s", |w| ready_for(w, "worker2", 30), verify, Pass, Passed, "is Ready"),
    (
        "cluster-pool mode allows different pod CIDRs",
        |w| w.named(CiliumNodes, "worker2")["spec"]["ipam"]["podCIDRs"] = json!(["10.0.7.0/24"]),
        start,
        Pass,
        Passed,
        "on all nodes",
    ),
    ("IPAM mode kubernetes", same, require_matching_cidrs, Pass, Passed, "on all nodes"),
    (
        "dual stack, in another order",
        |w| {
            w.named(Nodes, "worker1")["spec"]["podCIDRs"] = json!(["10.42.0.0/24", "fd00::/120"]);
            w.named(CiliumNodes, "worker1")["spec"]["ipam"]["podCIDRs"] = json!(["fd00::/120", "10.42.0.0/24"]);
        },
        require_matching_cidrs,
        Pass,
        Passed,
        "on all nodes",
    ),
    (
        "an unrelated taint",
        |w| {
            w.named(Nodes, "worker1")["spec"]["taints"] = json!([{"key": "dedicated", "effect": "NoSchedule"}]);
        },
        start,
        Pass,
        Passed,
        "on all nodes",
    ),
    (
        "one of two workers may fail",
        |w| {
            *w = with_workers();
            not_ready(w, "worker3");
        },
        max_unavailable_two,
        Warn,
        NetworkAgentNotReady,
        "fewer than 2 workers are failing (max_unavailable)",
    ),
    (
        "agents use the target's address for the API server",
        |w| set(w)["spec"]["template"]["spec"]["containers"][0]["env"][0]["value"] = json!("10.0.0.2"),
        start,
        Warn,
        NetworkAgentPinnedToTarget,
        "the Cilium agents reach the API server only at 10.0.0.2 (node worker2)",
    ),
    (
        "agents use another node's address for the API server",
        |w| set(w)["spec"]["template"]["spec"]["containers"][0]["env"][0]["value"] = json!("10.0.0.1"),
        start,
        Pass,
        Passed,
        "on all nodes",
    ),
];

const UNHEALTHY: &[Row] = &[
    (
        "a rollout is in progress",
        |w| set(w)["status"]["updatedNumberScheduled"] = json!(1),
        start,
        Block,
        NetworkAgentRollingOut,
        "1 of 3 Cilium agents updated (DaemonSet kube-system/cilium)",
    ),
    (
        "a rollout starts before the handover",
        |w| set(w)["metadata"]["generation"] = json!(4),
        handover,
        Block,
        NetworkAgentRollingOut,
        "a rollout of the Cilium agents is about to start",
    ),
    (
        "an agent is not Ready",
        |w| not_ready(w, "worker3"),
        start,
        Block,
        NetworkAgentNotReady,
        "the Cilium agent on node worker3 is not Ready (Pod kube-system/cilium-worker3)",
    ),
    (
        "the target's agent is not Ready",
        |w| not_ready(w, "worker2"),
        start,
        Block,
        NetworkAgentNotReady,
        "on node worker2 is not Ready",
    ),
    (
        "a node has no agent",
        |w| without(w, "worker1"),
        handover,
        Block,
        NetworkAgentNotReady,
        "node worker1 has no Cilium agent (DaemonSet kube-system/cilium)",
    ),
    (
        "an agent is being deleted",
        |w| pod(w, "worker1")["metadata"]["deletionTimestamp"] = json!(ago(5)),
        start,
        Block,
        NetworkAgentNotReady,
        "on node worker1 is not Ready",
    ),
    (
        "two workers fail and one is tolerated",
        |w| {
            *w = with_workers();
            not_ready(w, "worker3");
            let mut other = w.named(Nodes, "worker3").clone();
            other["metadata"]["name"] = json!("worker4");
            w.of(Nodes).push(other);
            set(w)["status"]["desiredNumberScheduled"] = json!(4);
            set(w)["status"]["updatedNumberScheduled"] = json!(4);
        },
        max_unavailable_two,
        Block,
        NetworkAgentNotReady,
        "on node worker3 is not Ready",
    ),
    (
        "two workers fail in different ways and one is tolerated",
        |w| {
            *w = with_workers();
            not_ready(w, "worker3");
            let mut other = w.named(Nodes, "worker3").clone();
            other["metadata"]["name"] = json!("worker4");
            w.of(Nodes).push(other);
            w.of(NetworkAgentPods).push(agent("cilium", "worker4"));
            taint(w, "worker4");
            set(w)["status"]["desiredNumberScheduled"] = json!(4);
            set(w)["status"]["updatedNumberScheduled"] = json!(4);
        },
        max_unavailable_two,
        Block,
        NetworkAgentNotReady,
        "on node worker3 is not Ready",
    ),
    (
        "the node is Ready again but its agent is not",
        |w| not_ready(w, "worker2"),
        verify,
        Block,
        NetworkAgentNotReady,
        "on node worker2 is not Ready",
    ),
    (
        "Ready for only 10s",
        |w| ready_for(w, "worker2", 10),
        verify,
        Block,
        NetworkAgentJustReady,
        "the Cilium agent on node worker2 has been Ready for only 10s (minimum 30s)",
    ),
    (
        "a Ready time before the reboot counts from the return",
        same,
        |case| {
            verify(case);
            case.run.as_mut().expect("a run").returned_at = Some(now() - SignedDuration::from_secs(4));
        },
        Block,
        NetworkAgentJustReady,
        "has been Ready for only 4s",
    ),
    (
        "the taint remains",
        |w| taint(w, "worker2"),
        verify,
        Block,
        NetworkAgentTaint,
        "node worker2 has taint node.cilium.io/agent-not-ready: its network is not ready",
    ),
    ("a taint on another node", |w| taint(w, "worker1"), start, Block, NetworkAgentTaint, "node worker1 has taint"),
    (
        "settle: another node's agent is not Ready",
        |w| {
            *w = with_workers();
            not_ready(w, "worker3");
        },
        settle,
        Block,
        NetworkAgentNotReady,
        "on node worker3 is not Ready",
    ),
    (
        "the pod CIDRs differ",
        |w| w.named(CiliumNodes, "worker3")["spec"]["ipam"]["podCIDRs"] = json!(["10.0.7.0/24"]),
        require_matching_cidrs,
        Block,
        NetworkPodCIDRMismatch,
        "the agent on node worker3 uses pod CIDRs 10.0.7.0/24, but the Node has 10.42.2.0/24",
    ),
    (
        "neither object has pod CIDRs",
        |w| {
            w.named(CiliumNodes, "worker3")["spec"]["ipam"] = json!({});
            let spec = w.named(Nodes, "worker3")["spec"].as_object_mut().expect("an object");
            spec.clear();
        },
        require_matching_cidrs,
        Block,
        NetworkPodCIDRMismatch,
        "uses pod CIDRs none, but the Node has none",
    ),
];

const UNKNOWN: &[Row] = &[
    ("agents and no pods", same, |c| c.facts.network_agent_pods = Observation::NotQueried, Unknown, NotAsked, ""),
    (
        "verify: the agent has no Ready time",
        |w| {
            drop(
                pod(w, "worker2")["status"]["conditions"][0]
                    .as_object_mut()
                    .expect("an object")
                    .remove("lastTransitionTime"),
            );
        },
        verify,
        Unknown,
        ObservationMalformed,
        "cannot determine when the Cilium agent on worker2 became Ready",
    ),
    (
        "verify: the return time is unknown",
        same,
        |case| {
            verify(case);
            case.run.as_mut().expect("a run").returned_at = None;
        },
        Unknown,
        ObservationMalformed,
        "cannot determine when",
    ),
    (
        "CIDRs must match and the CiliumNode CRD is missing",
        |w| drop(w.0.remove(&CiliumNodes)),
        require_matching_cidrs,
        Unknown,
        ObservationFailed,
        "cilium-nodes",
    ),
];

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

fn ipam_modes() -> Table {
    fn in_mode(world: &mut World, mode: &str, cidr: &str) {
        let config = json!({"metadata": {"name": "cilium-config", "namespace": "kube-system"}, "data": {"ipam": mode}});
        world.of(CiliumConfig).push(config);
        world.named(Nodes, "worker3")["spec"]["podCIDRs"] = json!(["10.42.2.0/24", "fd00::/120"]);
        world.named(CiliumNodes, "worker3")["spec"]["ipam"]["podCIDRs"] = json!([cidr]);
    }
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("a foreign CIDR", |w| in_mode(w, "kubernetes", "10.0.7.0/24"), start, Block, NetworkPodCIDRMismatch, "worker3"),
        ("one of two families", |w| in_mode(w, "kubernetes", "10.42.2.0/24"), start, Pass, Passed, ""),
        ("cluster-pool", |w| in_mode(w, "cluster-pool", "10.0.7.0/24"), start, Pass, Passed, ""),
        ("CiliumNodes are not required by default", same, |c| c.facts.cilium_nodes = failed(FailureKind::Forbidden), Pass, Passed, ""),
        ("not in the dump", same, |c| c.facts.cilium_config = Observation::NotQueried, Pass, Passed, "not evaluated"),
        ("forbidden", same, |c| c.facts.cilium_config = failed(FailureKind::Forbidden), Unknown, ObservationFailed, ""),
    ];
    Table::new(cilium, rows)
}

fn agent_of_another_node() -> Table {
    fn stays_cordoned(case: &mut Case) {
        verify(case);
        case.run.as_mut().expect("a run").was_unschedulable = true;
    }
    const FAILING: Reason = NetworkAgentNotReady;
    const ROWS: &[Row] = &[
        ("it blocks at settle", |w| not_ready(w, "worker3"), verify, Warn, FAILING, "no other run starts"),
        ("the run does not settle", |w| not_ready(w, "worker3"), stays_cordoned, Block, FAILING, "worker3"),
    ];
    Table::new(cilium, ROWS)
}

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![Table::new(cilium, &[HEALTHY, UNHEALTHY, UNKNOWN].concat()), ipam_modes(), agent_of_another_node()]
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
