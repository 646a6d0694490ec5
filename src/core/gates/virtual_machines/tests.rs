//! Tests for gate `virtual-machines`.

use serde_json::{Value, json};

use super::super::RunContext;
use super::super::testing::table::{Row, Table, assert_exactly_allowed, failed};
use super::super::testing::{Case, NODES, World, ago, now};
use super::GATE;
use crate::api::{Moment, Reason, SourceId, Status, Strategy};
use crate::facts::{FailureKind, Observation};

fn object(kind: &str, name: &str, spec: &Value, status: &Value) -> Value {
    json!({
        "apiVersion": "kubevirt.io/v1", "kind": kind,
        "metadata": {"name": name, "namespace": "vms", "creationTimestamp": ago(600)}, "spec": spec, "status": status,
    })
}

/// A running machine that can be migrated.
fn machine(name: &str, node: &str) -> Value {
    object(
        "VirtualMachineInstance",
        name,
        &json!({"evictionStrategy": "LiveMigrate"}),
        &json!({
            "phase": "Running", "nodeName": node,
            "conditions": [
                {"type": "Ready", "status": "True"},
                {"type": "LiveMigratable", "status": "True", "lastProbeTime": null},
            ],
        }),
    )
}

/// KubeVirt on every node, with machine `web` on the target and `db` elsewhere.
fn kubevirt() -> World {
    let mut world = World::healthy();
    for node in NODES {
        world.named(SourceId::Nodes, node)["metadata"]["labels"]["kubevirt.io/schedulable"] = json!("true");
    }
    *world.of(SourceId::VirtualMachineInstances) = vec![machine("web", "worker2"), machine("db", "worker1")];
    *world.of(SourceId::VirtualMachineMigrations) = vec![migration("old", "web", "Succeeded")];
    *world.of(SourceId::KubeVirts) = vec![object("KubeVirt", "kubevirt", &json!({"configuration": {}}), &json!({}))];
    world
}

fn migration(name: &str, of: &str, phase: &str) -> Value {
    object("VirtualMachineInstanceMigration", name, &json!({"vmiName": of}), &json!({"phase": phase}))
}

fn web(world: &mut World) -> &mut Value {
    world.named(SourceId::VirtualMachineInstances, "web")
}
fn strategy(world: &mut World, strategy: &str) {
    web(world)["spec"]["evictionStrategy"] = json!(strategy);
}
fn cannot_migrate(world: &mut World) {
    web(world)["status"]["conditions"][1] =
        json!({"type": "LiveMigratable", "status": "False", "reason": "DisksNotLiveMigratable"});
}
fn default_strategy(world: &mut World, strategy: &str) {
    web(world)["spec"] = json!({});
    world.named(SourceId::KubeVirts, "kubevirt")["spec"]["configuration"]["evictionStrategy"] = json!(strategy);
}
fn moving(world: &mut World, to: &str) {
    web(world)["status"]["migrationState"] =
        json!({"startTimestamp": ago(30), "sourceNode": "worker2", "targetNode": to});
}
fn label(world: &mut World, node: &str, value: &str) {
    world.named(SourceId::Nodes, node)["metadata"]["labels"]["kubevirt.io/schedulable"] = json!(value);
}

fn start(_: &mut Case) {}
fn handover(case: &mut Case) {
    case.moment = Moment::Handover;
    case.run = Some(RunContext::default());
}

const TABLE: Table = Table(&GATE, kubevirt);
const PASS: Status = Status::Pass;
const WARN: Status = Status::Warn;
const BLOCK: Status = Status::Block;
const CAN_MIGRATE: &str = "1 virtual machine on worker2 can migrate";

const HEALTHY: &[Row] = &[
    ("it can move", |_| {}, start, PASS, Reason::Passed, CAN_MIGRATE),
    (
        "it was moved before",
        |w| {
            moving(w, "worker2");
            web(w)["status"]["migrationState"]["endTimestamp"] = json!(ago(10));
            web(w)["status"]["migrationState"]["completed"] = json!(true);
        },
        start,
        PASS,
        Reason::Passed,
        CAN_MIGRATE,
    ),
    (
        "a migration failed before",
        |w| {
            moving(w, "worker3");
            web(w)["status"]["migrationState"]["failed"] = json!(true);
            w.of(SourceId::VirtualMachineMigrations).push(migration("tried", "web", "Failed"));
        },
        start,
        PASS,
        Reason::Passed,
        CAN_MIGRATE,
    ),
    (
        "another machine is being moved elsewhere",
        |w| {
            w.of(SourceId::VirtualMachineMigrations).push(migration("other", "db", "Running"));
        },
        start,
        PASS,
        Reason::Passed,
        CAN_MIGRATE,
    ),
    (
        "LiveMigrateIfPossible and migratable",
        |w| strategy(w, "LiveMigrateIfPossible"),
        start,
        PASS,
        Reason::Passed,
        CAN_MIGRATE,
    ),
    (
        "the cluster default is LiveMigrate",
        |w| default_strategy(w, "LiveMigrate"),
        start,
        PASS,
        Reason::Passed,
        CAN_MIGRATE,
    ),
    ("one node is enough to take it", |w| label(w, "worker1", "false"), start, PASS, Reason::Passed, CAN_MIGRATE),
    (
        "none on the target",
        |w| web(w)["status"]["nodeName"] = json!("worker3"),
        start,
        PASS,
        Reason::Passed,
        "no virtual machine is on worker2",
    ),
    (
        "it waits for a node",
        |w| {
            web(w)["status"] = json!({"phase": "Scheduling"});
        },
        start,
        PASS,
        Reason::Passed,
        "no virtual machine is on worker2",
    ),
    (
        "it has ended",
        |w| web(w)["status"]["phase"] = json!("Succeeded"),
        start,
        PASS,
        Reason::Passed,
        "no virtual machine is on worker2",
    ),
    (
        "no machine at all",
        |w| w.of(SourceId::VirtualMachineInstances).clear(),
        start,
        PASS,
        Reason::Passed,
        "no virtual machine is on worker2",
    ),
    (
        "handover: drained",
        |w| web(w)["status"]["nodeName"] = json!("worker3"),
        handover,
        PASS,
        Reason::Passed,
        "no virtual machine is on worker2",
    ),
    (
        "cordon-only",
        cannot_migrate,
        |c| c.strategy = Strategy::CordonOnly,
        Status::NotApplicable,
        Reason::Passed,
        "cordon-only evicts no pods, so virtual machines are not moved",
    ),
];

const UNHEALTHY: &[Row] = &[
    (
        "it must migrate but cannot",
        cannot_migrate,
        start,
        BLOCK,
        Reason::VirtualMachineCannotMove,
        "virtual machine vms/web cannot leave worker2: evictionStrategy is LiveMigrate, but LiveMigratable is \
         False (DisksNotLiveMigratable)",
    ),
    (
        "no LiveMigratable condition",
        |w| web(w)["status"]["conditions"] = json!([]),
        start,
        BLOCK,
        Reason::VirtualMachineCannotMove,
        "LiveMigratable is missing",
    ),
    (
        "the cluster default is LiveMigrate but it cannot migrate",
        |w| {
            default_strategy(w, "LiveMigrate");
            cannot_migrate(w);
        },
        start,
        BLOCK,
        Reason::VirtualMachineCannotMove,
        "LiveMigratable is False",
    ),
    (
        "no other node takes machines",
        |w| {
            label(w, "worker1", "false");
            w.named(SourceId::Nodes, "worker3")["spec"]["unschedulable"] = json!(true);
        },
        start,
        BLOCK,
        Reason::VirtualMachineCannotMove,
        "virtual machine vms/web cannot leave worker2: no other Ready, schedulable node accepts virtual machines",
    ),
    (
        "a migration is pending",
        |w| w.of(SourceId::VirtualMachineMigrations).push(migration("go", "web", "")),
        start,
        BLOCK,
        Reason::VirtualMachineMigrating,
        "virtual machine vms/web is migrating (new); KubeVirt rejects its eviction until the migration ends",
    ),
    (
        "it is being moved",
        |w| moving(w, "worker3"),
        start,
        BLOCK,
        Reason::VirtualMachineMigrating,
        "virtual machine vms/web is migrating (worker3)",
    ),
    (
        "it is migrating to the target",
        |w| {
            web(w)["status"]["nodeName"] = json!("worker3");
            moving(w, "worker2");
        },
        start,
        BLOCK,
        Reason::VirtualMachineMigrating,
        "virtual machine vms/web is migrating (worker2)",
    ),
    (
        "it starts",
        |w| web(w)["status"]["phase"] = json!("Scheduled"),
        start,
        BLOCK,
        Reason::VirtualMachineInTransition,
        "virtual machine vms/web is starting on worker2",
    ),
    (
        "it is terminating",
        |w| web(w)["metadata"]["deletionTimestamp"] = json!(ago(5)),
        start,
        BLOCK,
        Reason::VirtualMachineInTransition,
        "virtual machine vms/web is terminating on worker2",
    ),
    (
        "the drain stops it",
        |w| strategy(w, "None"),
        start,
        WARN,
        Reason::VirtualMachineStops,
        "virtual machine vms/web will be stopped when worker2 is drained (evictionStrategy is None)",
    ),
    (
        "the drain stops it, by the cluster's default",
        |w| web(w)["spec"] = json!({}),
        start,
        WARN,
        Reason::VirtualMachineStops,
        "virtual machine vms/web will be stopped when worker2 is drained (evictionStrategy is None)",
    ),
    (
        "LiveMigrateIfPossible and not migratable",
        |w| {
            strategy(w, "LiveMigrateIfPossible");
            cannot_migrate(w);
        },
        start,
        WARN,
        Reason::VirtualMachineStops,
        "will be stopped when worker2 is drained (evictionStrategy is LiveMigrateIfPossible)",
    ),
    (
        "an external controller moves it",
        |w| strategy(w, "External"),
        start,
        WARN,
        Reason::VirtualMachineMovedByOthers,
        "virtual machine vms/web must be moved off worker2 by an external controller (evictionStrategy is External)",
    ),
    (
        "a strategy from a newer release",
        |w| strategy(w, "Teleport"),
        start,
        Status::Unknown,
        Reason::ObservationMalformed,
        "virtual machine vms/web has unrecognized evictionStrategy `Teleport`",
    ),
    (
        "no KubeVirt object",
        |w| {
            default_strategy(w, "LiveMigrate");
            w.of(SourceId::KubeVirts).clear();
        },
        start,
        Status::Unknown,
        Reason::ObservationMalformed,
        "cannot determine the default eviction strategy: expected 1 KubeVirt object, found 0",
    ),
    (
        "handover: it is still here",
        |_| {},
        handover,
        BLOCK,
        Reason::VirtualMachineOnTarget,
        "virtual machine vms/web is still on worker2",
    ),
    (
        "handover: one comes back",
        |w| {
            web(w)["status"]["nodeName"] = json!("worker3");
            moving(w, "worker2");
        },
        handover,
        BLOCK,
        Reason::VirtualMachineMigrating,
        "virtual machine vms/web is migrating to worker2",
    ),
];

fn world(mutate: fn(&mut World)) -> World {
    let mut world = kubevirt();
    mutate(&mut world);
    world
}

#[test]
fn evaluates_virtual_machines() {
    TABLE.check(HEALTHY.iter().chain(UNHEALTHY));
    for reason in GATE.reasons {
        assert!(UNHEALTHY.iter().any(|row| row.4 == *reason), "{reason}");
    }
    let absent = World::healthy().case().evaluate(&GATE);
    assert_eq!((absent.status, absent.reason), (Status::NotApplicable, Reason::NotInstalled));
}

/// Mutations that may unblock the gate: the suffix of the description, and the justification.
const ALLOWED: &[(&str, &str)] = &[
    ("spec.evictionStrategy deleted", "unset means the cluster's strategy, and that is None here"),
    ("spec.evictionStrategy nulled", "unset means the cluster's strategy, and that is None here"),
    ("spec.configuration deleted", "unset means None"),
    ("spec.configuration nulled", "unset means None"),
    ("spec.configuration.evictionStrategy deleted", "unset means None"),
    ("spec.configuration.evictionStrategy nulled", "unset means None"),
    ("spec.unschedulable deleted", "the API omits false"),
    ("spec.unschedulable nulled", "the API omits false"),
    ("web: metadata.deletionTimestamp deleted", "it is not being deleted"),
    ("web: metadata.deletionTimestamp nulled", "it is not being deleted"),
    ("status.migrationState deleted", "it was never moved"),
    ("status.migrationState nulled", "it was never moved"),
    ("status.migrationState.targetNode deleted", "the migration has no target node yet"),
    ("status.migrationState.targetNode nulled", "the migration has no target node yet"),
];

#[test]
fn corrupt_fields_never_unblock() {
    assert_exactly_allowed(&TABLE.survivors(UNHEALTHY.iter().filter(|row| row.3 == BLOCK)), ALLOWED);
}

#[test]
fn unreadable_source_is_unknown() {
    type Mutation = fn(&mut Case, FailureKind);
    const ROWS: &[(&str, Mutation)] = &[
        ("machines", |c, kind| c.facts.virtual_machine_instances = failed(kind)),
        ("migrations", |c, kind| c.facts.virtual_machine_migrations = failed(kind)),
        ("kubevirts", |c, kind| c.facts.kubevirts = failed(kind)),
        ("nodes", |c, kind| c.facts.nodes = failed(kind)),
        ("no migrations", |c, _| c.facts.virtual_machine_migrations = Observation::Absent { at: now() }),
        ("no kubevirts", |c, _| c.facts.kubevirts = Observation::Absent { at: now() }),
    ];
    for (name, mutate) in ROWS {
        for kind in FailureKind::ALL {
            let mut case = world(|w| default_strategy(w, "LiveMigrate")).case();
            assert_eq!(case.evaluate(&GATE).status, Status::Pass, "{name}");
            mutate(&mut case, *kind);
            assert_eq!(case.evaluate(&GATE).status, Status::Unknown, "{name} {kind}");
        }
    }
}
