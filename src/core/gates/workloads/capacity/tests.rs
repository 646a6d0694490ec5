//! Tests of the warning about measured memory.

use crate::drain::MEMORY_READS;
use crate::gates::testing::prelude::*;
use crate::gates::workloads::GATE;

/// Nodes of 8Gi that use these amounts. The target has two pods without requests, which use 2Gi each.
fn world(used: [&str; 3]) -> World {
    let mut world = World::healthy();
    for (name, memory) in NODES.into_iter().zip(used) {
        world.named(Nodes, name)["status"]["allocatable"] = json!({"cpu": "4", "memory": "8Gi"});
        world.of(NodeMetrics).push(json!({"metadata": {"name": name}, "usage": {"memory": memory}}));
    }
    for name in ["web-a", "web-b"] {
        let containers = json!([{"usage": {"memory": "1Gi"}}, {"usage": {"memory": "1048576Ki"}}]);
        world.of(PodMetrics).push(json!({"metadata": {"name": name, "namespace": "shop"}, "containers": containers}));
        world.of(TargetPods).push(pod(name));
    }
    world
}

#[test]
fn pods_without_requests_need_the_memory_that_they_use() {
    fn daemons(world: &mut World) {
        world.set(TargetPods, &["web-a", "web-b"].map(|name| daemon(name, "agent")));
        world.set(DaemonSets, &[daemon_set("agent")]);
    }
    fn cordon(world: &mut World) {
        world.named(Nodes, "worker1")["spec"]["unschedulable"] = json!(true);
    }
    type Variant = (&'static str, [&'static str; 3], fn(&mut World), usize);
    let rows: &[Variant] = &[
        ("one fits on each", ["6Gi", "7Gi", "6Gi"], same, 0),
        ("only one fits", ["5Gi", "7Gi", "7Gi"], same, 1),
        ("none fits", ["7Gi", "7Gi", "9Gi"], same, 2),
        ("the empty node is cordoned", ["1Gi", "7Gi", "7Gi"], cordon, 2),
        ("they stay", ["7Gi"; 3], daemons, 0),
        ("a node is not measured", ["", "7Gi", "7Gi"], same, 0),
        ("only full nodes are measured", ["7Gi"; 3], |w| w.of(PodMetrics).clear(), 2),
        ("only nodes with room are measured", ["4Gi"; 3], |w| w.of(PodMetrics).clear(), 0),
    ];
    for (row, used, change, expected) in rows {
        let mut world = world(*used);
        change(&mut world);
        let finding = world.case().evaluate(&GATE);
        assert_eq!(finding.evidence.len(), *expected, "{row}: {finding:?}");
        assert_eq!(finding.status, if *expected == 0 { Pass } else { Warn }, "{row}");
    }
}

#[test]
fn nothing_depends_on_metrics() {
    let mut case = world(["7Gi"; 3]).case();
    for kind in FailureKind::ALL {
        (case.facts.node_metrics, case.facts.pod_metrics) = (failed(*kind), failed(*kind));
        assert_eq!(case.evaluate(&GATE).status, Pass, "{kind}");
    }
    for moment in Moment::ALL {
        let of_run = crate::gates::sources_of(*moment, &case.settings);
        assert!(!MEMORY_READS.iter().any(|source| of_run.contains(source)), "{moment}");
    }
}
