//! Tests for gate `longhorn-system`. Each row makes one change to a healthy Longhorn on three nodes.

mod rows;

use serde_json::{Value, json};

use super::super::RunContext;
use super::super::testing::longhorn::{instance_manager, longhorn_attachment, longhorn_node};
use super::super::testing::table::{Row, Table, assert_allowed};
use super::super::testing::{Case, World, ago, longhorn_replica, longhorn_setting, now};
use super::GATE;
use crate::api::{Finding, Moment, Reason, SourceId, Status, Strategy};
use crate::facts::{FailureKind, Listed, Observation};

/// The name, the cluster mutation, the case mutation and the expected finding.
const TABLE: Table = Table(&GATE, || World::healthy().with_longhorn());

const ALL_READY: &str = "3 Longhorn nodes Ready; instance managers and disks are healthy";

fn same(_: &mut World) {}
fn start(_: &mut Case) {}
fn cordon_only(case: &mut Case) {
    case.strategy = Strategy::CordonOnly;
}
fn at(case: &mut Case, moment: Moment) {
    case.moment = moment;
    case.run = Some(RunContext::default());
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

fn member<'w>(world: &'w mut World, name: &str) -> &'w mut Value {
    world.named(SourceId::LonghornNodes, name)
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
    let one = list.iter_mut().find(|one| one["type"] == kind).expect(kind);
    one["status"] = json!(status);
    one["reason"] = json!(reason);
}
fn disk<'w>(world: &'w mut World, node: &str) -> &'w mut Value {
    &mut member(world, node)["spec"]["disks"]["default"]
}
fn manager<'w>(world: &'w mut World, node: &str) -> &'w mut Value {
    world.named(SourceId::LonghornInstanceManagers, &format!("instance-manager-{node}"))
}
fn volume<'w>(world: &'w mut World, name: &str) -> &'w mut Value {
    world.named(SourceId::LonghornVolumes, name)
}
fn replica<'w>(world: &'w mut World, volume: &str, node: &str) -> &'w mut Value {
    world.named(SourceId::LonghornReplicas, &format!("{volume}-r-{node}"))
}
fn setting(world: &mut World, name: &str, value: &str) {
    let settings = world.of(SourceId::LonghornSettings);
    settings.retain(|one| one["metadata"]["name"] != name);
    settings.push(longhorn_setting(name, value));
}
fn without_budget(world: &mut World, node: &str) {
    let name = format!("instance-manager-{node}");
    world.of(SourceId::PodDisruptionBudgets).retain(|one| one["metadata"]["name"] != name.as_str());
}
fn without_manager(world: &mut World, node: &str) {
    world.of(SourceId::LonghornInstanceManagers).retain(|one| one["spec"]["nodeID"] != node);
}
fn without_replicas(world: &mut World, node: &str) {
    world.of(SourceId::LonghornReplicas).retain(|one| one["spec"]["nodeID"] != node);
}
/// Turns `pvc-b` into a shared volume that is served from the target.
fn share(world: &mut World, state: &str) {
    volume(world, "pvc-b")["spec"]["accessMode"] = json!("rwx");
    volume(world, "pvc-b")["status"]["shareState"] = json!(state);
}

#[test]
fn findings_match_the_table() {
    TABLE.check_exact(&rows::all());
    TABLE.check(rows::PREDICTIONS);
}

#[test]
fn every_reason_of_the_gate_has_a_row() {
    for reason in GATE.reasons {
        assert!(rows::all().iter().chain(rows::PREDICTIONS).any(|row| row.4 == *reason), "{reason}");
    }
}

/// Mutations that legitimately make the gate pass: the suffix of the description, and the reason.
const ALLOWED: &[(&str, &str)] = &[
    ("status.autoEvicting deleted", "Longhorn before 1.6 does not know the field"),
    ("status.autoEvicting nulled", "Longhorn before 1.6 does not know the field"),
    ("spec.attachmentTickets deleted", "the map is nullable, and without it no attachment is requested"),
    ("spec.attachmentTickets nulled", "the map is nullable, and without it no attachment is requested"),
    ("spec.attachmentTickets.longhorn-api-1 deleted", "the user detached the volume"),
    ("status.instanceEngines deleted", "the map is nullable, and without the entry no engine is listed"),
    ("status.instanceEngines nulled", "the map is nullable, and without the entry no engine is listed"),
    ("status.instanceEngines.pvc-c-e-0 deleted", "without the entry the engine is not listed"),
    ("status.instanceEngines.pvc-z-e-0 deleted", "without the entry the engine is not listed"),
    ("status.instanceEngines.pvc-a-e-0 deleted", "without the entry the engine is not listed"),
    ("spec.attachmentTickets.csi-attacher-1 deleted", "without a ticket no attachment is requested"),
    ("status.instanceReplicas deleted", "the map is nullable, and without it no replica is listed"),
    ("status.instanceReplicas nulled", "the map is nullable, and without it no replica is listed"),
    ("status.instanceReplicas.some-r-worker3 deleted", "without the entry the replica is not listed"),
    ("spec.disks deleted", "the map is nullable, and without the disk there is nothing to check"),
    ("spec.disks nulled", "the map is nullable, and without the disk there is nothing to check"),
    ("spec.disks.default deleted", "without the disk there is nothing to check"),
    ("metadata.deletionTimestamp deleted", "it is not being deleted"),
    ("metadata.deletionTimestamp nulled", "it is not being deleted"),
];

#[test]
fn mutations_do_not_turn_a_block_into_a_pass() {
    let rows = rows::all();
    let blocking =
        rows.iter().filter(|row| row.3 == Status::Block).step_by(if crate::testing::IS_FULL { 1 } else { 5 });
    let unused = assert_allowed(&TABLE.survivors(blocking), ALLOWED);
    assert!(unused.is_empty() || !crate::testing::IS_FULL, "allowed, but no such mutation passes: {unused:?}");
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
    for moment in [Moment::Verify, Moment::Settle] {
        let as_then = unhealthy(moment, "False", then.clone());
        assert_eq!(as_then.status, Status::Warn, "{as_then:?}");
        assert!(as_then.message.ends_with("(already failing before the run)"), "{}", as_then.message);
        assert_eq!(unhealthy(moment, "Unknown", then.clone()).status, Status::Block, "a different status");
    }
    // A disk on the target that was full at the start does not block later.
    let mut full = World::healthy().with_longhorn();
    set_disk_condition(&mut full, "worker2", "Schedulable", "False", "DiskPressure");
    let then = full.case().evaluate(&GATE);
    let mut case = full.case();
    case.moment = Moment::Settle;
    case.run = Some(RunContext { baseline: vec![then], ..RunContext::default() });
    assert_eq!(case.evaluate(&GATE).status, Status::Warn);
}

#[test]
fn unreadable_sources() {
    fn absent<T>() -> Listed<T> {
        Observation::Absent { at: now() }
    }
    fn failed<T>() -> Listed<T> {
        Observation::Failed { kind: FailureKind::Forbidden, detail: "no".to_owned(), at: now() }
    }
    const ROWS: &[(&str, fn(&mut Case), Status, Reason)] = &[
        (
            "not installed",
            |c| {
                c.facts.longhorn_nodes = absent();
                c.facts.longhorn_volumes = absent();
            },
            Status::NotApplicable,
            Reason::NotInstalled,
        ),
        ("volumes and no nodes", |c| c.facts.longhorn_nodes = absent(), Status::Unknown, Reason::ObservationFailed),
        ("not queried", |c| c.facts.longhorn_nodes = Observation::NotAsked, Status::NotApplicable, Reason::NotAsked),
        ("nodes", |c| c.facts.longhorn_nodes = failed(), Status::Unknown, Reason::ObservationFailed),
        ("core nodes", |c| c.facts.nodes = failed(), Status::Unknown, Reason::ObservationFailed),
        ("managers", |c| c.facts.longhorn_instance_managers = failed(), Status::Unknown, Reason::ObservationFailed),
        ("no managers", |c| c.facts.longhorn_instance_managers = absent(), Status::Unknown, Reason::ObservationFailed),
        ("attachments", |c| c.facts.longhorn_attachments = failed(), Status::Unknown, Reason::ObservationFailed),
        ("before 1.5 there are none", |c| c.facts.longhorn_attachments = absent(), Status::Pass, Reason::Passed),
        ("replicas", |c| c.facts.longhorn_replicas = failed(), Status::Unknown, Reason::ObservationFailed),
        ("engines", |c| c.facts.longhorn_engines = failed(), Status::Unknown, Reason::ObservationFailed),
        ("volumes", |c| c.facts.longhorn_volumes = failed(), Status::Unknown, Reason::ObservationFailed),
        ("settings", |c| c.facts.longhorn_settings = failed(), Status::Unknown, Reason::ObservationFailed),
        ("budgets", |c| c.facts.pod_disruption_budgets = failed(), Status::Unknown, Reason::ObservationFailed),
        ("pods", |c| c.facts.target_pods = failed(), Status::Unknown, Reason::ObservationFailed),
        ("old", |c| c.now += jiff::SignedDuration::from_secs(31), Status::Unknown, Reason::ObservationStale),
    ];
    for (name, mutate, status, reason) in ROWS {
        let mut case = World::healthy().with_longhorn().case();
        mutate(&mut case);
        let finding = case.evaluate(&GATE);
        assert_eq!((finding.status, finding.reason), (*status, *reason), "{name}: {finding:?}");
    }
}

/// Quadratic lookups would make this take minutes.
#[test]
fn scales_to_five_thousand_volumes() {
    let mut world = World::healthy().with_longhorn();
    for number in 0..5_000 {
        let name = format!("pvc-{number}");
        let mut more = volume(&mut world, "pvc-a").clone();
        more["metadata"]["name"] = json!(name);
        world.of(SourceId::LonghornVolumes).push(more);
        world
            .of(SourceId::LonghornReplicas)
            .extend(super::super::testing::NODES.map(|node| longhorn_replica(&name, node)));
        world.of(SourceId::LonghornAttachments).push(longhorn_attachment(&name, "csi-attacher", "worker1"));
    }
    assert_eq!(world.case().evaluate(&GATE).message, ALL_READY);
}
