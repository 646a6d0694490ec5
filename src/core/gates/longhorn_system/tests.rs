//! Tests for gate `longhorn-system`. Each row makes one change to a healthy Longhorn on three nodes.

mod rows;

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
fn disk<'w>(world: &'w mut World, node: &str) -> &'w mut Value {
    &mut member(world, node)["spec"]["disks"]["default"]
}
fn manager<'w>(world: &'w mut World, node: &str) -> &'w mut Value {
    world.named(LonghornInstanceManagers, &format!("instance-manager-{node}"))
}
fn volume<'w>(world: &'w mut World, name: &str) -> &'w mut Value {
    world.named(LonghornVolumes, name)
}
fn replica<'w>(world: &'w mut World, volume: &str, node: &str) -> &'w mut Value {
    world.named(LonghornReplicas, &format!("{volume}-r-{node}"))
}
fn setting(world: &mut World, name: &str, value: &str) {
    let settings = world.of(LonghornSettings);
    settings.retain(|setting| setting["metadata"]["name"] != name);
    settings.push(longhorn_setting(name, value));
}
fn without_budget(world: &mut World, node: &str) {
    let name = format!("instance-manager-{node}");
    world.of(PodDisruptionBudgets).retain(|budget| budget["metadata"]["name"] != name.as_str());
}
fn without_manager(world: &mut World, node: &str) {
    world.of(LonghornInstanceManagers).retain(|manager| manager["spec"]["nodeID"] != node);
}
fn without_replicas(world: &mut World, node: &str) {
    world.of(LonghornReplicas).retain(|replica| replica["spec"]["nodeID"] != node);
}
/// Turns `pvc-b` into a shared volume that is served from the target.
fn share(world: &mut World, state: &str) {
    volume(world, "pvc-b")["spec"]["accessMode"] = json!("rwx");
    volume(world, "pvc-b")["status"]["shareState"] = json!(state);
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

#[rustfmt::skip]
const SOURCES: &[Row] = &[
    ("not installed", |w| *w = World::healthy(), start, NotApplicable, NotInstalled, ""),
    ("volumes and no nodes", same, |c| c.facts.longhorn_nodes = absent(), Unknown, ObservationFailed, ""),
    ("not queried", same, |c| c.facts.longhorn_nodes = Observation::NotQueried, NotApplicable, NotAsked, ""),
    ("no managers", same, |c| c.facts.longhorn_instance_managers = absent(), Unknown, ObservationFailed, ""),
    ("no attachments before Longhorn 1.5", same, |c| c.facts.longhorn_attachments = absent(), Pass, Passed, ""),
    ("old", same, |c| c.now += jiff::SignedDuration::from_secs(31), Unknown, ObservationStale, ""),
];

pub(in crate::gates) fn tables() -> Vec<Table> {
    let world = || World::healthy().with_longhorn();
    vec![Table::new(world, &rows::all()).exact(), Table::new(world, &[rows::PREDICTIONS, SOURCES].concat())]
}
