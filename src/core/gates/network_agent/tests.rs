//! Tests for gate `network-agent`.

use jiff::SignedDuration;
use serde_json::{Value, json};

use super::super::RunContext;
use super::super::testing::table::{RowWithWorld as Row, Table, assert_exactly_allowed, failed};
use super::super::testing::{Case, NODES, World, ago, now};
use super::GATE;
use crate::api::{Moment, Reason, SourceId, Status};
use crate::facts::{FailureKind, Observation};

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
    *world.of(SourceId::DaemonSets) = vec![daemon_set("cilium", ("k8s-app", "cilium"))];
    *world.of(SourceId::NetworkAgentPods) = NODES.map(|node| agent("cilium", node)).to_vec();
    *world.of(SourceId::CiliumNodes) =
        NODES.iter().enumerate().map(|(number, node)| cilium_node(node, number)).collect();
    for (number, node) in NODES.iter().enumerate() {
        let spec = &mut world.named(SourceId::Nodes, node)["spec"];
        spec["podCIDR"] = json!(format!("10.42.{number}.0/24"));
        spec["podCIDRs"] = json!([format!("10.42.{number}.0/24")]);
    }
    world
}

/// Like `cilium`, with `worker1` as the only control-plane node.
fn with_workers() -> World {
    let mut world = cilium();
    for node in ["worker2", "worker3"] {
        let labels = &mut world.named(SourceId::Nodes, node)["metadata"]["labels"];
        *labels = json!({"kubernetes.io/hostname": node});
    }
    world
}

fn pod<'a>(world: &'a mut World, node: &str) -> &'a mut Value {
    world.named(SourceId::NetworkAgentPods, &format!("cilium-{node}"))
}

fn set(world: &mut World) -> &mut Value {
    world.named(SourceId::DaemonSets, "cilium")
}

fn not_ready(world: &mut World, node: &str) {
    pod(world, node)["status"]["conditions"][0] =
        json!({"type": "Ready", "status": "False", "lastTransitionTime": ago(120)});
}

fn without(world: &mut World, node: &str) {
    world.of(SourceId::NetworkAgentPods).retain(|pod| pod["spec"]["nodeName"] != node);
}

fn taint(world: &mut World, node: &str) {
    world.named(SourceId::Nodes, node)["spec"]["taints"] =
        json!([{"key": "node.cilium.io/agent-not-ready", "effect": "NoSchedule"}]);
}

fn ready_for(world: &mut World, node: &str, seconds: i64) {
    pod(world, node)["status"]["conditions"][0]["lastTransitionTime"] = json!(ago(seconds));
}

fn start(_: &mut Case) {}
fn unchanged(_: &mut World) {}
fn at(case: &mut Case, moment: Moment) {
    case.moment = moment;
    let returned_at = Some(now() - SignedDuration::from_secs(90));
    case.run = Some(RunContext { returned_at, ..RunContext::default() });
}
fn handover(case: &mut Case) {
    at(case, Moment::Handover);
}
fn verify(case: &mut Case) {
    at(case, Moment::Verify);
}
fn settle(case: &mut Case) {
    at(case, Moment::Settle);
}
fn require_matching_cidrs(case: &mut Case) {
    case.settings.network_agent.pod_cidrs_must_agree = true;
}
fn max_unavailable_two(case: &mut Case) {
    case.settings.limits.max_unavailable = 2;
}

const TABLE: Table = Table(&GATE, cilium);

const PASS: Status = Status::Pass;
const WARN: Status = Status::Warn;
const BLOCK: Status = Status::Block;
const PASSED: Reason = Reason::Passed;

const HEALTHY: &[Row] = &[
    ("Cilium", cilium, unchanged, start, PASS, PASSED, "the Cilium agents are Ready on all nodes"),
    ("Cilium at handover", cilium, unchanged, handover, PASS, PASSED, "the Cilium agents are Ready on all other nodes"),
    ("Cilium at verify", cilium, unchanged, verify, PASS, PASSED, "the Cilium agent on worker2 is Ready"),
    ("Cilium at settle", cilium, unchanged, settle, PASS, PASSED, "on all nodes"),
    (
        "flannel embedded in k3s",
        World::healthy,
        unchanged,
        start,
        Status::NotApplicable,
        Reason::NotInstalled,
        "the flannel embedded in k3s has none",
    ),
    (
        "RKE2's Canal, with a different selector",
        cilium,
        |w| {
            *w.of(SourceId::DaemonSets) = vec![daemon_set("rke2-canal", ("k8s-app", "canal"))];
            *w.of(SourceId::NetworkAgentPods) = NODES.map(|node| agent("rke2-canal", node)).to_vec();
        },
        start,
        PASS,
        PASSED,
        "the Canal agents",
    ),
    (
        "Cilium's separate Envoy DaemonSet restarts",
        cilium,
        |w| {
            let mut envoy = daemon_set("cilium-envoy", ("k8s-app", "cilium-envoy"));
            envoy["status"]["updatedNumberScheduled"] = json!(1);
            w.of(SourceId::DaemonSets).push(envoy);
        },
        start,
        PASS,
        PASSED,
        "the Cilium agents",
    ),
    (
        "a node that the DaemonSet does not select",
        cilium,
        |w| {
            without(w, "worker3");
            set(w)["status"]["desiredNumberScheduled"] = json!(2);
            set(w)["status"]["updatedNumberScheduled"] = json!(2);
        },
        start,
        PASS,
        PASSED,
        "on all nodes",
    ),
    (
        "another node is not Ready, which nodes-ready reports",
        cilium,
        |w| {
            not_ready(w, "worker3");
            w.named(SourceId::Nodes, "worker3")["status"]["conditions"][0]["status"] = json!("Unknown");
        },
        start,
        PASS,
        PASSED,
        "on all nodes",
    ),
    (
        "OnDelete with one outdated pod",
        cilium,
        |w| {
            set(w)["spec"]["updateStrategy"]["type"] = json!("OnDelete");
            set(w)["status"]["updatedNumberScheduled"] = json!(2);
        },
        start,
        PASS,
        PASSED,
        "on all nodes",
    ),
    (
        "a finished pod of an earlier boot beside the Ready one",
        cilium,
        |w| {
            let mut old = agent("cilium", "worker2");
            old["metadata"]["name"] = json!("cilium-old");
            old["status"] = json!({"phase": "Failed", "conditions": [{"type": "Ready", "status": "False"}]});
            w.of(SourceId::NetworkAgentPods).insert(0, old);
        },
        start,
        PASS,
        PASSED,
        "on all nodes",
    ),
    (
        "the target's agent is not Ready at handover",
        cilium,
        |w| not_ready(w, "worker2"),
        handover,
        PASS,
        PASSED,
        "on all other nodes",
    ),
    (
        "verify of a worker: another node's agent is not Ready",
        with_workers,
        |w| not_ready(w, "worker3"),
        verify,
        PASS,
        PASSED,
        "on worker2 is Ready",
    ),
    ("Ready for exactly 30s", cilium, |w| ready_for(w, "worker2", 30), verify, PASS, PASSED, "is Ready"),
    (
        "cluster-pool mode allows different pod CIDRs",
        cilium,
        |w| w.named(SourceId::CiliumNodes, "worker2")["spec"]["ipam"]["podCIDRs"] = json!(["10.0.7.0/24"]),
        start,
        PASS,
        PASSED,
        "on all nodes",
    ),
    ("IPAM mode kubernetes", cilium, unchanged, require_matching_cidrs, PASS, PASSED, "on all nodes"),
    (
        "dual stack, in another order",
        cilium,
        |w| {
            w.named(SourceId::Nodes, "worker1")["spec"]["podCIDRs"] = json!(["10.42.0.0/24", "fd00::/120"]);
            w.named(SourceId::CiliumNodes, "worker1")["spec"]["ipam"]["podCIDRs"] =
                json!(["fd00::/120", "10.42.0.0/24"]);
        },
        require_matching_cidrs,
        PASS,
        PASSED,
        "on all nodes",
    ),
    (
        "an unrelated taint",
        cilium,
        |w| {
            w.named(SourceId::Nodes, "worker1")["spec"]["taints"] =
                json!([{"key": "dedicated", "effect": "NoSchedule"}]);
        },
        start,
        PASS,
        PASSED,
        "on all nodes",
    ),
    (
        "one of two workers may fail",
        with_workers,
        |w| not_ready(w, "worker3"),
        max_unavailable_two,
        WARN,
        Reason::NetworkAgentNotReady,
        "fewer than 2 workers are failing (max_unavailable)",
    ),
    (
        "agents use the target's address for the API server",
        cilium,
        |w| set(w)["spec"]["template"]["spec"]["containers"][0]["env"][0]["value"] = json!("10.0.0.2"),
        start,
        WARN,
        Reason::NetworkAgentPinnedToTarget,
        "the Cilium agents reach the API server only at 10.0.0.2 (node worker2)",
    ),
    (
        "agents use another node's address for the API server",
        cilium,
        |w| set(w)["spec"]["template"]["spec"]["containers"][0]["env"][0]["value"] = json!("10.0.0.1"),
        start,
        PASS,
        PASSED,
        "on all nodes",
    ),
];

const UNHEALTHY: &[Row] = &[
    (
        "a rollout is in progress",
        cilium,
        |w| set(w)["status"]["updatedNumberScheduled"] = json!(1),
        start,
        BLOCK,
        Reason::NetworkAgentRollingOut,
        "1 of 3 Cilium agents updated (DaemonSet kube-system/cilium)",
    ),
    (
        "a rollout starts before the handover",
        cilium,
        |w| set(w)["metadata"]["generation"] = json!(4),
        handover,
        BLOCK,
        Reason::NetworkAgentRollingOut,
        "a rollout of the Cilium agents is about to start",
    ),
    (
        "an agent is not Ready",
        cilium,
        |w| not_ready(w, "worker3"),
        start,
        BLOCK,
        Reason::NetworkAgentNotReady,
        "the Cilium agent on node worker3 is not Ready (Pod kube-system/cilium-worker3)",
    ),
    (
        "the target's agent is not Ready",
        cilium,
        |w| not_ready(w, "worker2"),
        start,
        BLOCK,
        Reason::NetworkAgentNotReady,
        "on node worker2 is not Ready",
    ),
    (
        "a node has no agent",
        cilium,
        |w| without(w, "worker1"),
        handover,
        BLOCK,
        Reason::NetworkAgentNotReady,
        "node worker1 has no Cilium agent (DaemonSet kube-system/cilium)",
    ),
    (
        "an agent is being deleted",
        cilium,
        |w| pod(w, "worker1")["metadata"]["deletionTimestamp"] = json!(ago(5)),
        start,
        BLOCK,
        Reason::NetworkAgentNotReady,
        "on node worker1 is not Ready",
    ),
    (
        "two workers fail and one is tolerated",
        with_workers,
        |w| {
            not_ready(w, "worker3");
            let mut other = w.named(SourceId::Nodes, "worker3").clone();
            other["metadata"]["name"] = json!("worker4");
            w.of(SourceId::Nodes).push(other);
            set(w)["status"]["desiredNumberScheduled"] = json!(4);
            set(w)["status"]["updatedNumberScheduled"] = json!(4);
        },
        max_unavailable_two,
        BLOCK,
        Reason::NetworkAgentNotReady,
        "on node worker3 is not Ready",
    ),
    (
        "two workers fail in different ways and one is tolerated",
        with_workers,
        |w| {
            not_ready(w, "worker3");
            let mut other = w.named(SourceId::Nodes, "worker3").clone();
            other["metadata"]["name"] = json!("worker4");
            w.of(SourceId::Nodes).push(other);
            w.of(SourceId::NetworkAgentPods).push(agent("cilium", "worker4"));
            taint(w, "worker4");
            set(w)["status"]["desiredNumberScheduled"] = json!(4);
            set(w)["status"]["updatedNumberScheduled"] = json!(4);
        },
        max_unavailable_two,
        BLOCK,
        Reason::NetworkAgentNotReady,
        "on node worker3 is not Ready",
    ),
    (
        "the node is Ready again but its agent is not",
        cilium,
        |w| not_ready(w, "worker2"),
        verify,
        BLOCK,
        Reason::NetworkAgentNotReady,
        "on node worker2 is not Ready",
    ),
    (
        "Ready for only 10s",
        cilium,
        |w| ready_for(w, "worker2", 10),
        verify,
        BLOCK,
        Reason::NetworkAgentJustReady,
        "the Cilium agent on node worker2 has been Ready for only 10s (minimum 30s)",
    ),
    (
        "a Ready time before the reboot counts from the return",
        cilium,
        unchanged,
        |case| {
            verify(case);
            case.run.as_mut().expect("a run").returned_at = Some(now() - SignedDuration::from_secs(4));
        },
        BLOCK,
        Reason::NetworkAgentJustReady,
        "has been Ready for only 4s",
    ),
    (
        "the taint remains",
        cilium,
        |w| taint(w, "worker2"),
        verify,
        BLOCK,
        Reason::NetworkAgentTaint,
        "node worker2 has taint node.cilium.io/agent-not-ready: its network is not ready",
    ),
    (
        "a taint on another node",
        cilium,
        |w| taint(w, "worker1"),
        start,
        BLOCK,
        Reason::NetworkAgentTaint,
        "node worker1 has taint",
    ),
    (
        "settle: another node's agent is not Ready",
        with_workers,
        |w| not_ready(w, "worker3"),
        settle,
        BLOCK,
        Reason::NetworkAgentNotReady,
        "on node worker3 is not Ready",
    ),
    (
        "the pod CIDRs differ",
        cilium,
        |w| w.named(SourceId::CiliumNodes, "worker3")["spec"]["ipam"]["podCIDRs"] = json!(["10.0.7.0/24"]),
        require_matching_cidrs,
        BLOCK,
        Reason::NetworkPodCIDRMismatch,
        "the agent on node worker3 uses pod CIDRs 10.0.7.0/24, but the Node has 10.42.2.0/24",
    ),
    (
        "neither object has pod CIDRs",
        cilium,
        |w| {
            w.named(SourceId::CiliumNodes, "worker3")["spec"]["ipam"] = json!({});
            let spec = w.named(SourceId::Nodes, "worker3")["spec"].as_object_mut().expect("an object");
            spec.clear();
        },
        require_matching_cidrs,
        BLOCK,
        Reason::NetworkPodCIDRMismatch,
        "uses pod CIDRs none, but the Node has none",
    ),
];

const UNKNOWN: &[Row] = &[
    (
        "verify: the agent has no Ready time",
        cilium,
        |w| {
            drop(
                pod(w, "worker2")["status"]["conditions"][0]
                    .as_object_mut()
                    .expect("an object")
                    .remove("lastTransitionTime"),
            );
        },
        verify,
        Status::Unknown,
        Reason::ObservationMalformed,
        "cannot determine when the Cilium agent on worker2 became Ready",
    ),
    (
        "verify: the return time is unknown",
        cilium,
        unchanged,
        |case| {
            verify(case);
            case.run.as_mut().expect("a run").returned_at = None;
        },
        Status::Unknown,
        Reason::ObservationMalformed,
        "cannot determine when",
    ),
    (
        "CIDRs must match and the CiliumNode CRD is missing",
        cilium,
        |w| drop(w.0.remove(&SourceId::CiliumNodes)),
        require_matching_cidrs,
        Status::Unknown,
        Reason::ObservationFailed,
        "cilium-nodes",
    ),
];

#[test]
fn evaluates_agents_at_each_moment() {
    TABLE.check(HEALTHY.iter().chain(UNHEALTHY).chain(UNKNOWN));
}

/// Mutations that may unblock the gate: the suffix of the description, and the justification.
const ALLOWED: &[(&str, &str)] = &[
    ("spec.taints deleted", "the API omits an empty list, so there is no taint"),
    ("spec.taints nulled", "the same"),
    ("spec.taints.0 deleted", "no taint"),
    ("metadata.deletionTimestamp deleted", "the pod is not being deleted"),
    ("metadata.deletionTimestamp nulled", "the same"),
];

/// Whether a mutation makes the node NotReady, which gate `nodes-ready` handles, or makes the DaemonSet match no
/// plugin.
fn is_out_of_scope(survivor: &str) -> bool {
    let node = survivor.starts_with("nodes ") && survivor.contains(": status.conditions");
    let daemon_set = survivor.starts_with("daemon-sets ") && survivor.contains(": spec.selector");
    node || daemon_set
}

#[test]
fn corrupt_fields_never_unblock() {
    let mut survivors = TABLE.survivors(UNHEALTHY);
    survivors.retain(|(_, mutation)| !is_out_of_scope(mutation));
    assert_exactly_allowed(&survivors, ALLOWED);
}

#[test]
fn preexisting_failure_only_warns() {
    for moment in [Moment::Verify, Moment::Settle] {
        let unhealthy = || {
            let mut world = cilium();
            not_ready(&mut world, "worker3");
            world
        };
        let baseline = unhealthy().case().evaluate(&GATE);
        assert_eq!(baseline.status, Status::Block);
        let mut case = unhealthy().case();
        at(&mut case, moment);
        case.run.as_mut().expect("a run").baseline = vec![baseline.clone()];
        let finding = case.evaluate(&GATE);
        assert_eq!(finding.status, Status::Warn, "{moment}: {finding:?}");
        assert!(finding.message.contains("already the case before the run"), "{}", finding.message);
        // An additional failure blocks.
        let mut world = unhealthy();
        not_ready(&mut world, "worker2");
        let mut case = world.case();
        at(&mut case, moment);
        case.run.as_mut().expect("a run").baseline = vec![baseline];
        assert_eq!(case.evaluate(&GATE).status, Status::Block, "{moment}");
    }
}

#[test]
fn unreadable_source_is_unknown() {
    for kind in FailureKind::ALL {
        let mut case = cilium().case();
        case.facts.network_agent_pods = failed(*kind);
        assert_eq!(case.evaluate(&GATE).status, Status::Unknown, "pods {kind}");
        let mut case = cilium().case();
        case.facts.daemon_sets = failed(*kind);
        assert_eq!(case.evaluate(&GATE).status, Status::Unknown, "DaemonSets {kind}");
        let mut case = cilium().case();
        case.facts.cilium_nodes = failed(*kind);
        assert_eq!(case.evaluate(&GATE).status, Status::Pass, "CiliumNodes are not required by default");
        require_matching_cidrs(&mut case);
        assert_eq!(case.evaluate(&GATE).status, Status::Unknown, "CiliumNodes {kind}");
    }
    let mut case = cilium().case();
    case.facts.network_agent_pods = Observation::NotAsked;
    assert_eq!(case.evaluate(&GATE).status, Status::Unknown, "agents and no pods");
}

#[test]
fn ipam_mode_comes_from_the_config_map() {
    fn in_mode(world: &mut World, mode: &str, cidr: &str) {
        let config = json!({"metadata": {"name": "cilium-config", "namespace": "kube-system"}, "data": {"ipam": mode}});
        world.of(SourceId::CiliumConfig).push(config);
        world.named(SourceId::Nodes, "worker3")["spec"]["podCIDRs"] = json!(["10.42.2.0/24", "fd00::/120"]);
        world.named(SourceId::CiliumNodes, "worker3")["spec"]["ipam"]["podCIDRs"] = json!([cidr]);
    }
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("a foreign CIDR", cilium, |w| in_mode(w, "kubernetes", "10.0.7.0/24"), start, BLOCK, Reason::NetworkPodCIDRMismatch, "worker3"),
        ("one of two families", cilium, |w| in_mode(w, "kubernetes", "10.42.2.0/24"), start, PASS, PASSED, ""),
        ("cluster-pool", cilium, |w| in_mode(w, "cluster-pool", "10.0.7.0/24"), start, PASS, PASSED, ""),
        ("not in the dump", cilium, unchanged, |c| c.facts.cilium_config = Observation::NotAsked, PASS, PASSED, "not evaluated"),
        ("forbidden", cilium, unchanged, |c| c.facts.cilium_config = failed(FailureKind::Forbidden), Status::Unknown, Reason::ObservationFailed, ""),
    ];
    TABLE.check(rows);
}

#[test]
fn agent_of_another_node_does_not_keep_the_target_cordoned() {
    fn stays_cordoned(case: &mut Case) {
        verify(case);
        case.run.as_mut().expect("a run").was_unschedulable = true;
    }
    const FAILING: Reason = Reason::NetworkAgentNotReady;
    const ROWS: &[Row] = &[
        ("it blocks at settle", cilium, |w| not_ready(w, "worker3"), verify, WARN, FAILING, "no other run starts"),
        ("the run does not settle", cilium, |w| not_ready(w, "worker3"), stays_cordoned, BLOCK, FAILING, "worker3"),
    ];
    TABLE.check(ROWS);
}
