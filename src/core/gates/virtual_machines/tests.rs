//! Tests for gate `virtual-machines`.

use crate::gates::testing::prelude::*;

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
        world.named(Nodes, node)["metadata"]["labels"]["kubevirt.io/schedulable"] = json!("true");
    }
    *world.of(VirtualMachineInstances) = vec![machine("web", "worker2"), machine("db", "worker1")];
    *world.of(VirtualMachineMigrations) = vec![migration("old", "web", "Succeeded")];
    *world.of(KubeVirts) = vec![object("KubeVirt", "kubevirt", &json!({"configuration": {}}), &json!({}))];
    world
}

fn migration(name: &str, of: &str, phase: &str) -> Value {
    object("VirtualMachineInstanceMigration", name, &json!({"vmiName": of}), &json!({"phase": phase}))
}

fn web(world: &mut World) -> &mut Value {
    world.named(VirtualMachineInstances, "web")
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
    world.named(KubeVirts, "kubevirt")["spec"]["configuration"]["evictionStrategy"] = json!(strategy);
}
fn moving(world: &mut World, to: &str) {
    web(world)["status"]["migrationState"] =
        json!({"startTimestamp": ago(30), "sourceNode": "worker2", "targetNode": to});
}
fn label(world: &mut World, node: &str, value: &str) {
    world.named(Nodes, node)["metadata"]["labels"]["kubevirt.io/schedulable"] = json!(value);
}

const CAN_MIGRATE: &str = "1 virtual machine on worker2 can migrate";

const HEALTHY: &[Row] = &[
    ("it can move", same, start, Pass, Passed, CAN_MIGRATE),
    (
        "it was moved before",
        |w| {
            moving(w, "worker2");
            web(w)["status"]["migrationState"]["endTimestamp"] = json!(ago(10));
            web(w)["status"]["migrationState"]["completed"] = json!(true);
        },
        start,
        Pass,
        Passed,
        CAN_MIGRATE,
    ),
    (
        "a migration failed before",
        |w| {
            moving(w, "worker3");
            web(w)["status"]["migrationState"]["failed"] = json!(true);
            w.of(VirtualMachineMigrations).push(migration("tried", "web", "Failed"));
        },
        start,
        Pass,
        Passed,
        CAN_MIGRATE,
    ),
    (
        "another machine is being moved elsewhere",
        |w| {
            w.of(VirtualMachineMigrations).push(migration("other", "db", "Running"));
        },
        start,
        Pass,
        Passed,
        CAN_MIGRATE,
    ),
    (
        "LiveMigrateIfPossible and migratable",
        |w| strategy(w, "LiveMigrateIfPossible"),
        start,
        Pass,
        Passed,
        CAN_MIGRATE,
    ),
    ("the cluster default is LiveMigrate", |w| default_strategy(w, "LiveMigrate"), start, Pass, Passed, CAN_MIGRATE),
    ("one node is enough to take it", |w| label(w, "worker1", "false"), start, Pass, Passed, CAN_MIGRATE),
    (
        "none on the target",
        |w| web(w)["status"]["nodeName"] = json!("worker3"),
        start,
        Pass,
        Passed,
        "no virtual machine is on worker2",
    ),
    (
        "it waits for a node",
        |w| {
            web(w)["status"] = json!({"phase": "Scheduling"});
        },
        start,
        Pass,
        Passed,
        "no virtual machine is on worker2",
    ),
    (
        "it has ended",
        |w| web(w)["status"]["phase"] = json!("Succeeded"),
        start,
        Pass,
        Passed,
        "no virtual machine is on worker2",
    ),
    (
        "no machine at all",
        |w| w.of(VirtualMachineInstances).clear(),
        start,
        Pass,
        Passed,
        "no virtual machine is on worker2",
    ),
    (
        "handover: drained",
        |w| web(w)["status"]["nodeName"] = json!("worker3"),
        handover,
        Pass,
        Passed,
        "no virtual machine is on worker2",
    ),
    (
        "cordon-only",
        cannot_migrate,
        |c| c.strategy = Strategy::CordonOnly,
        NotApplicable,
        Passed,
        "cordon-only evicts no pods, so virtual machines are not moved",
    ),
];

const UNHEALTHY: &[Row] = &[
    (
        "it must migrate but cannot",
        cannot_migrate,
        start,
        Block,
        VirtualMachineCannotMove,
        "virtual machine vms/web cannot leave worker2: evictionStrategy is LiveMigrate, but LiveMigratable is \
         False (DisksNotLiveMigratable)",
    ),
    (
        "no LiveMigratable condition",
        |w| web(w)["status"]["conditions"] = json!([]),
        start,
        Block,
        VirtualMachineCannotMove,
        "LiveMigratable is missing",
    ),
    (
        "the cluster default is LiveMigrate but it cannot migrate",
        |w| {
            default_strategy(w, "LiveMigrate");
            cannot_migrate(w);
        },
        start,
        Block,
        VirtualMachineCannotMove,
        "LiveMigratable is False",
    ),
    (
        "no other node takes machines",
        |w| {
            label(w, "worker1", "false");
            w.named(Nodes, "worker3")["spec"]["unschedulable"] = json!(true);
        },
        start,
        Block,
        VirtualMachineCannotMove,
        "virtual machine vms/web cannot leave worker2: no other Ready, schedulable node accepts virtual machines",
    ),
    (
        "a migration is pending",
        |w| w.of(VirtualMachineMigrations).push(migration("go", "web", "")),
        start,
        Block,
        VirtualMachineMigrating,
        "virtual machine vms/web is migrating (new); KubeVirt rejects its eviction until the migration ends",
    ),
    (
        "it is being moved",
        |w| moving(w, "worker3"),
        start,
        Block,
        VirtualMachineMigrating,
        "virtual machine vms/web is migrating (worker3)",
    ),
    (
        "it is migrating to the target",
        |w| {
            web(w)["status"]["nodeName"] = json!("worker3");
            moving(w, "worker2");
        },
        start,
        Block,
        VirtualMachineMigrating,
        "virtual machine vms/web is migrating (worker2)",
    ),
    (
        "it starts",
        |w| web(w)["status"]["phase"] = json!("Scheduled"),
        start,
        Block,
        VirtualMachineInTransition,
        "virtual machine vms/web is starting on worker2",
    ),
    (
        "it is terminating",
        |w| web(w)["metadata"]["deletionTimestamp"] = json!(ago(5)),
        start,
        Block,
        VirtualMachineInTransition,
        "virtual machine vms/web is terminating on worker2",
    ),
    (
        "the drain stops it",
        |w| strategy(w, "None"),
        start,
        Warn,
        VirtualMachineStops,
        "virtual machine vms/web will be stopped when worker2 is drained (evictionStrategy is None)",
    ),
    (
        "the drain stops it, by the cluster's default",
        |w| web(w)["spec"] = json!({}),
        start,
        Warn,
        VirtualMachineStops,
        "virtual machine vms/web will be stopped when worker2 is drained (evictionStrategy is None)",
    ),
    (
        "LiveMigrateIfPossible and not migratable",
        |w| {
            strategy(w, "LiveMigrateIfPossible");
            cannot_migrate(w);
        },
        start,
        Warn,
        VirtualMachineStops,
        "will be stopped when worker2 is drained (evictionStrategy is LiveMigrateIfPossible)",
    ),
    (
        "an external controller moves it",
        |w| strategy(w, "External"),
        start,
        Warn,
        VirtualMachineMovedByOthers,
        "virtual machine vms/web must be moved off worker2 by an external controller (evictionStrategy is External)",
    ),
    (
        "a strategy from a newer release",
        |w| strategy(w, "Teleport"),
        start,
        Unknown,
        ObservationMalformed,
        "virtual machine vms/web has unrecognized evictionStrategy `Teleport`",
    ),
    (
        "no KubeVirt object",
        |w| {
            default_strategy(w, "LiveMigrate");
            w.of(KubeVirts).clear();
        },
        start,
        Unknown,
        ObservationMalformed,
        "cannot determine the default eviction strategy: expected 1 KubeVirt object, found 0",
    ),
    (
        "handover: it is still here",
        same,
        handover,
        Block,
        VirtualMachineOnTarget,
        "virtual machine vms/web is still on worker2",
    ),
    (
        "handover: one comes back",
        |w| {
            web(w)["status"]["nodeName"] = json!("worker3");
            moving(w, "worker2");
        },
        handover,
        Block,
        VirtualMachineMigrating,
        "virtual machine vms/web is migrating to worker2",
    ),
];

#[rustfmt::skip]
const SOURCES: &[Row] = &[
    ("not installed", |w| *w = World::healthy(), start, NotApplicable, NotInstalled, ""),
    ("no migrations", same, |c| c.facts.virtual_machine_migrations = absent(), Unknown, ObservationFailed, ""),
    ("no KubeVirts", |w| default_strategy(w, "LiveMigrate"), |c| c.facts.kubevirts = absent(), Unknown, ObservationFailed, ""),
];

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![Table::new(kubevirt, &[HEALTHY, UNHEALTHY, SOURCES].concat())]
}
