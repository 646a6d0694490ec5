//! Tests for gate `longhorn-system`.

use super::GATE;
use crate::gates::testing::prelude::*;

const ALL_READY: &str = "3 Longhorn nodes Ready; instance managers and disks are healthy";

fn member<'w>(world: &'w mut World, name: &str) -> &'w mut Value {
    world.named(LonghornNodes, name)
}
/// Sets a condition of a Longhorn node.
fn set_node_condition(world: &mut World, node: &str, kind: &str, status: &str, reason: &str) {
    set(&mut member(world, node)["status"]["conditions"], kind, status, reason);
}
/// Sets a condition of the node's default disk.
fn set_disk_condition(world: &mut World, node: &str, kind: &str, status: &str, reason: &str) {
    set(&mut member(world, node)["status"]["diskStatus"]["default"]["conditions"], kind, status, reason);
}
fn set(conditions: &mut Value, kind: &str, status: &str, reason: &str) {
    let list = conditions.as_array_mut().expect("a list");
    let condition = list.iter_mut().find(|other| other["type"] == kind).expect(kind);
    condition["status"] = json!(status);
    condition["reason"] = json!(reason);
}
fn volume<'w>(world: &'w mut World, name: &str) -> &'w mut Value {
    world.named(LonghornVolumes, name)
}

#[test]
fn preexisting_problem_warns_unless_worse() {
    let unhealthy = |moment: Moment, status: &'static str, then: Finding| {
        let mut world = World::healthy().with_longhorn();
        set_node_condition(&mut world, "worker2", "Ready", status, "ManagerPodDown");
        let mut case = world.case();
        case.moment = moment;
        case.run = Some(RunContext { baseline: vec![then], ..RunContext::default() });
        case.evaluate(&GATE)
    };
    let mut world = World::healthy().with_longhorn();
    set_node_condition(&mut world, "worker2", "Ready", "False", "KubernetesNodeNotReady");
    let then = world.case().evaluate(&GATE);
    for moment in [Verify, Settle] {
        let as_then = unhealthy(moment, "False", then.clone());
        assert_eq!(as_then.status, Warn, "{as_then:?}");
        assert!(as_then.message.ends_with("(already failing before the run)"), "{}", as_then.message);
        assert_eq!(unhealthy(moment, "Unknown", then.clone()).status, Block, "a different status");
    }
    // A disk on the target that was full at the start does not block later.
    let mut full = World::healthy().with_longhorn();
    set_disk_condition(&mut full, "worker2", "Schedulable", "False", "DiskPressure");
    let then = full.case().evaluate(&GATE);
    let mut case = full.case();
    case.moment = Settle;
    case.run = Some(RunContext { baseline: vec![then], ..RunContext::default() });
    assert_eq!(case.evaluate(&GATE).status, Warn);
}

/// Quadratic lookups would make this take minutes.
#[test]
fn scales_to_five_thousand_volumes() {
    let mut world = World::healthy().with_longhorn();
    for number in 0..5_000 {
        let name = format!("pvc-{number}");
        let mut more = volume(&mut world, "pvc-a").clone();
        more["metadata"]["name"] = json!(name);
        world.of(LonghornVolumes).push(more);
        world.of(LonghornReplicas).extend(NODES.map(|node| longhorn_replica(&name, node)));
        world.of(LonghornAttachments).push(longhorn_attachment(&name, "csi-attacher", "worker1"));
    }
    assert_eq!(world.case().evaluate(&GATE).message, ALL_READY);
}
