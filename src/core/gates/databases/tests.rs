//! Tests for gate `databases`.

mod replication;

use super::GATE;
use crate::gates::testing::prelude::*;

/// A healthy cluster whose primary is `<name>-1`.
fn cluster(name: &str, instances: i64) -> Value {
    json!({
        "apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster",
        "metadata": {"name": name, "namespace": "db", "annotations": {}},
        "spec": {"instances": instances, "enablePDB": true},
        "status": {
            "readyInstances": instances, "phase": "Cluster in healthy state",
            "currentPrimary": format!("{name}-1"), "targetPrimary": format!("{name}-1"),
            "conditions": [{"type": "Ready", "status": "True", "reason": "ClusterIsReady"}],
        },
    })
}

/// A Ready instance.
fn instance(of: &str, number: usize, node: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": format!("{of}-{number}"), "namespace": "db", "uid": format!("uid-{of}-{number}"),
            "labels": {"cnpg.io/cluster": of, "cnpg.io/instanceName": format!("{of}-{number}"), "cnpg.io/podRole": "instance"},
        },
        "spec": {"nodeName": node},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    })
}

/// Cluster `pg` with an instance on each of these nodes. The primary is on the first.
fn spread(nodes: &[&str]) -> World {
    let mut world = World::healthy();
    *world.of(CnpgClusters) = vec![cluster("pg", i64::try_from(nodes.len()).expect("few"))];
    *world.of(CnpgPods) = nodes.iter().zip(1..).map(|(node, number)| instance("pg", number, node)).collect();
    world
}

/// Three instances, the primary on the target.
fn three() -> World {
    spread(&["worker2", "worker1", "worker3"])
}

fn pg(world: &mut World) -> &mut Value {
    world.named(CnpgClusters, "pg")
}

fn pod<'a>(world: &'a mut World, name: &str) -> &'a mut Value {
    world.named(CnpgPods, name)
}

fn not_ready(world: &mut World, name: &str) {
    pod(world, name)["status"]["conditions"][0]["status"] = json!("False");
}

fn cordon(world: &mut World, node: &str) {
    world.named(Nodes, node)["spec"]["unschedulable"] = json!(true);
}

/// The primary has moved to `pg-2`, and the instance on the target is gone.
fn drained(world: &mut World) {
    pg(world)["status"]["currentPrimary"] = json!("pg-2");
    pg(world)["status"]["targetPrimary"] = json!("pg-2");
    pg(world)["status"]["readyInstances"] = json!(2);
    pg(world)["status"]["conditions"][0]["status"] = json!("False");
    world.of(CnpgPods).remove(0);
}

const HEALTHY: &[Row] = &[
    ("three instances", same, start, Pass, Passed, "1 PostgreSQL cluster can tolerate losing worker2"),
    (
        "a replica on the target",
        |w| *w = spread(&["worker1", "worker2", "worker3"]),
        start,
        Pass,
        Passed,
        "can tolerate losing",
    ),
    ("two instances", |w| *w = spread(&["worker2", "worker1"]), start, Pass, Passed, "can tolerate losing"),
    ("nothing on the target", |w| *w = spread(&["worker1", "worker3"]), start, Pass, Passed, "can tolerate losing"),
    ("one instance elsewhere", |w| *w = spread(&["worker1"]), start, Pass, Passed, "can tolerate losing"),
    (
        "no cluster at all",
        |w| {
            *w = spread(&[]);
            w.of(CnpgClusters).clear();
        },
        start,
        Pass,
        Passed,
        "there are no PostgreSQL clusters",
    ),
    ("not installed", |w| *w = World::healthy(), start, NotApplicable, NotInstalled, "not installed"),
    (
        "hibernated, without pods",
        |w| {
            pg(w)["metadata"]["annotations"]["cnpg.io/hibernation"] = json!("on");
            pg(w)["status"] = json!({"phase": "Cluster in hibernation"});
            w.of(CnpgPods).clear();
        },
        start,
        Pass,
        Passed,
        "can tolerate losing",
    ),
    (
        "being deleted",
        |w| {
            pg(w)["metadata"]["deletionTimestamp"] = json!("2026-11-30T00:59:00Z");
            pg(w)["status"]["readyInstances"] = json!(0);
        },
        start,
        Pass,
        Passed,
        "can tolerate losing",
    ),
    (
        "fencing lifted",
        |w| pg(w)["metadata"]["annotations"]["cnpg.io/fencedInstances"] = json!("[]"),
        start,
        Pass,
        Passed,
        "can tolerate losing",
    ),
    (
        "a pooler and a finished job on the target",
        |w| {
            *w = spread(&["worker1", "worker3"]);
            let mut pooler = instance("pg", 8, "worker2");
            pooler["metadata"]["labels"]["cnpg.io/poolerName"] = json!("pooler");
            let mut job = instance("pg", 9, "worker2");
            job["metadata"]["labels"]["cnpg.io/jobRole"] = json!("join");
            w.of(CnpgPods).extend([pooler, job]);
        },
        start,
        Pass,
        Passed,
        "can tolerate losing",
    ),
    (
        "two on the target, one elsewhere",
        |w| *w = spread(&["worker2", "worker2", "worker3"]),
        start,
        Pass,
        Passed,
        "can tolerate losing",
    ),
    (
        "cloudnative-pg#8108: a replica cluster is switched over too",
        |w| pg(w)["spec"]["replica"] = json!({"enabled": true, "source": "other"}),
        start,
        Pass,
        Passed,
        "can tolerate losing",
    ),
    ("drained", drained, handover, Pass, Passed, "no primary is on worker2 (1 PostgreSQL cluster checked)"),
    (
        "a replica stays (bound to the node), cordon-only",
        same,
        |c| {
            handover(c);
            cordon_only(c);
        },
        Pass,
        Passed,
        "no primary",
    ),
    (
        "one instance without a budget, at handover",
        |w| {
            *w = spread(&["worker2"]);
            pg(w)["spec"]["enablePDB"] = json!(false);
        },
        handover,
        Pass,
        Passed,
        "no primary",
    ),
    ("healthy again", same, settle, Pass, Passed, "1 PostgreSQL cluster is healthy"),
];

const UNHEALTHY: &[Row] = &[
    ("clusters and no pods", same, |c| c.facts.cnpg_pods = Observation::NotQueried, Unknown, ObservationFailed, ""),
    (
        "the only replica is on a cordoned node",
        |w| {
            *w = spread(&["worker2", "worker1"]);
            cordon(w, "worker1");
        },
        start,
        Block,
        DatabasePrimaryCannotMove,
        "pg-1, the primary of PostgreSQL cluster db/pg, cannot leave worker2: no other instance is Ready on another Ready, schedulable node",
    ),
    (
        "the only replica is on a node that is not Ready",
        |w| {
            *w = spread(&["worker2", "worker1"]);
            w.named(Nodes, "worker1")["status"]["conditions"][0]["status"] = json!("Unknown");
        },
        start,
        Block,
        DatabasePrimaryCannotMove,
        "no other instance",
    ),
    (
        "both on the target",
        |w| *w = spread(&["worker2", "worker2"]),
        start,
        Block,
        DatabasePrimaryCannotMove,
        "no other instance",
    ),
    (
        "one instance with its budget",
        |w| *w = spread(&["worker2"]),
        start,
        Block,
        DatabasePrimaryCannotMove,
        "it has one instance; to accept the downtime, and keep open connections from adding 3m to it, run: kubectl -n \
         db patch clusters.postgresql.cnpg.io pg --type merge -p \
         '{\"spec\":{\"enablePDB\":false,\"smartShutdownTimeout\":15}}'",
    ),
    (
        "one instance without a budget",
        |w| {
            *w = spread(&["worker2"]);
            pg(w)["spec"]["enablePDB"] = json!(false);
        },
        start,
        Warn,
        DatabaseGoesDown,
        "PostgreSQL cluster db/pg is down until its primary runs again: it has one instance",
    ),
    (
        "one pinned instance without a budget",
        |w| {
            *w = spread(&["worker2"]);
            pg(w)["spec"]["enablePDB"] = json!(false);
            pod(w, "pg-1")["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": "worker2"});
        },
        start,
        Warn,
        DatabaseGoesDown,
        "PostgreSQL cluster db/pg is unavailable while worker2 is down: it has one instance",
    ),
    (
        "one instance in its maintenance window",
        |w| {
            *w = spread(&["worker2"]);
            pg(w)["spec"]["nodeMaintenanceWindow"] = json!({"inProgress": true, "reusePVC": true});
        },
        start,
        Warn,
        DatabaseGoesDown,
        "it has one instance",
    ),
    (
        "a standby stays on the only server",
        |w| {
            *w = spread(&["worker1", "worker2", "worker3"]);
            for node in ["worker1", "worker3"] {
                w.named(Nodes, node)["metadata"]["labels"] = json!({});
            }
        },
        cordon_only,
        Warn,
        DatabaseGoesDown,
        "its primary stops when it loses both the API and a standby",
    ),
    ("one instance, cordon-only", |w| *w = spread(&["worker2"]), cordon_only, Warn, DatabaseGoesDown, "one instance"),
    (
        "a replica is being created",
        |w| {
            pg(w)["status"]["readyInstances"] = json!(2);
            pg(w)["status"]["phase"] = json!("Creating a new replica");
            not_ready(w, "pg-3");
        },
        start,
        Block,
        DatabaseIncomplete,
        "PostgreSQL cluster db/pg has 2 of 3 instances ready (Creating a new replica)",
    ),
    (
        "nothing ready, which the API leaves out",
        |w| drop(pg(w)["status"].as_object_mut().expect("an object").remove("readyInstances")),
        start,
        Block,
        DatabaseIncomplete,
        "has 0 of 3 instances ready",
    ),
    (
        "condition Ready is False",
        |w| {
            pg(w)["status"]["conditions"][0]["status"] = json!("False");
            pg(w)["status"]["phase"] = json!("Upgrading cluster");
        },
        start,
        Block,
        DatabaseIncomplete,
        "PostgreSQL cluster db/pg is not Ready: Upgrading cluster (False)",
    ),
    (
        "no condition Ready",
        |w| pg(w)["status"]["conditions"] = json!([]),
        start,
        Block,
        DatabaseIncomplete,
        "(missing)",
    ),
    (
        "incomplete without an instance on the target",
        |w| {
            *w = spread(&["worker1", "worker3"]);
            pg(w)["status"]["readyInstances"] = json!(1);
            not_ready(w, "pg-2");
        },
        start,
        Warn,
        DatabaseIncomplete,
        "has 1 of 2 instances ready",
    ),
    (
        "switching over",
        |w| pg(w)["status"]["targetPrimary"] = json!("pg-2"),
        start,
        Block,
        DatabaseInTransition,
        "PostgreSQL cluster db/pg is switching over from pg-1 to pg-2",
    ),
    (
        "fenced",
        |w| pg(w)["metadata"]["annotations"]["cnpg.io/fencedInstances"] = json!("[\"pg-2\"]"),
        start,
        Block,
        DatabaseInTransition,
        "has fenced instances",
    ),
    (
        "fenced by the operator for good",
        |w| {
            pg(w)["metadata"]["annotations"]["cnpg.io/fencedInstances"] = json!("[\"pg-2\"]");
            pg(w)["status"]["divergedInstances"] = json!({"pg-2": {}});
        },
        start,
        Block,
        DatabaseStandbyDiverged,
        "standby pg-2 of PostgreSQL cluster db/pg has diverged",
    ),
    (
        "going into hibernation",
        |w| pg(w)["metadata"]["annotations"]["cnpg.io/hibernation"] = json!("on"),
        start,
        Block,
        DatabaseInTransition,
        "is being hibernated and still has pods",
    ),
    (
        "a Ready primary without a node name may be on the target",
        |w| {
            *w = spread(&["worker2"]);
            drop(pod(w, "pg-1")["spec"].as_object_mut().expect("an object").remove("nodeName"));
        },
        start,
        Block,
        DatabasePrimaryCannotMove,
        "it has one instance",
    ),
    (
        "fewer pods than ready instances",
        |w| drop(w.of(CnpgPods).remove(1)),
        start,
        Unknown,
        ObservationMalformed,
        "PostgreSQL cluster db/pg reports 3 ready instances but has 2 pods",
    ),
    (
        "the primary did not move",
        same,
        handover,
        Block,
        DatabasePrimaryOnTarget,
        "pg-1, the primary of PostgreSQL cluster db/pg, is still on worker2",
    ),
    (
        "the drained cluster has its primary only",
        |w| {
            drained(w);
            pg(w)["status"]["readyInstances"] = json!(1);
            not_ready(w, "pg-3");
        },
        handover,
        Block,
        DatabaseIncomplete,
        "has 1 of 2 instances ready",
    ),
    (
        "switching over at handover, cordon-only",
        |w| pg(w)["status"]["targetPrimary"] = json!("pg-2"),
        |c| {
            handover(c);
            cordon_only(c);
        },
        Block,
        DatabaseInTransition,
        "is switching over",
    ),
    ("not healthy again", drained, settle, Block, DatabaseIncomplete, "has 2 of 3 instances ready"),
];

/// The operator's previous and current ReplicaSets, and an unrelated one.
fn operator(world: &mut World, replicas: i64, ready: i64) {
    let set = |name: &str, replicas: i64, ready: i64| {
        json!({
            "metadata": {"name": format!("{name}-{replicas}"), "namespace": "cnpg", "labels": {"app.kubernetes.io/name": name},
                "ownerReferences": [{"kind": "Deployment", "name": "manager", "controller": true}]},
            "spec": {"replicas": replicas}, "status": {"readyReplicas": ready},
        })
    };
    let sets = [set("cloudnative-pg", 0, 0), set("cloudnative-pg", replicas, ready), set("web", 2, 2)];
    world.of(CnpgOperators).extend(sets);
}

/// The hand-over of a run whose node had pods of these workloads.
fn after_moving(case: &mut Case, workloads: &[(&str, &str, &str)]) {
    handover(case);
    let status = |&(kind, namespace, name): &(&str, &str, &str)| crate::api::v1alpha1::WorkloadStatus {
        kind: kind.to_owned(),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        ..Default::default()
    };
    case.run.get_or_insert_default().workloads = workloads.iter().map(status).collect();
}

/// The drain has ended, and no node takes the pod of the operator.
fn operator_is_pending(world: &mut World) {
    drained(world);
    operator(world, 1, 0);
    let condition = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable"});
    world.of(CnpgOperatorPods).push(json!({"metadata": {"name": "manager-a", "namespace": "cnpg"}, "spec": {},
        "status": {"phase": "Pending", "conditions": [condition]}}));
}

#[rustfmt::skip]
fn operators() -> Table {
    const DOWN: Reason = DatabaseOperatorNotReady;
    const PG: (&str, &str, &str) = ("Cluster", "db", "pg");
    const MANAGER: (&str, &str, &str) = ("Deployment", "cnpg", "manager");
    const ROWS: &[Row] = &[
        ("back after the drain", |w| { drained(w); operator(w, 1, 1); }, |c| after_moving(c, &[PG, MANAGER]), Pass, Passed, "no primary"),
        ("not back", |w| { drained(w); operator(w, 1, 0); w.of(CnpgOperatorPods).clear(); }, |c| after_moving(c, &[PG, MANAGER]), Block, DOWN, "can fail over"),
        ("it waits for the target", operator_is_pending, |c| after_moving(c, &[PG, MANAGER]), Warn, DOWN, "no other node takes"),
        ("it waits for another node", operator_is_pending, |c| after_moving(c, &[PG]), Block, DOWN, "can fail over"),
        ("no instance has moved", |w| { drained(w); operator(w, 1, 0); }, |c| after_moving(c, &[MANAGER]), Pass, Passed, "no primary"),
        ("running", |w| operator(w, 2, 1), start, Pass, Passed, "can tolerate"),
        ("crashing", |w| operator(w, 1, 0), start, Block, DOWN, "(Deployment cnpg/manager) has no Ready pod"),
        ("scaled to zero", |w| { *w = spread(&["worker1", "worker2"]); operator(w, 0, 0); }, start, Block, DOWN, "no Ready pod"),
        ("no drain", |w| operator(w, 1, 0), cordon_only, Warn, DOWN, "no Ready pod"),
        ("nothing on the target", |w| { *w = spread(&["worker1", "worker3"]); operator(w, 1, 0); }, start, Pass, Passed, "can tolerate"),
    ];
    Table::new(three, ROWS)
}

#[rustfmt::skip]
fn reconciliation() -> Table {
    const OFF: Reason = DatabaseNotReconciled;
    fn set(world: &mut World, value: &str) {
        pg(world)["metadata"]["annotations"]["cnpg.io/reconciliationLoop"] = json!(value);
    }
    fn disabled(world: &mut World, nodes: &[&str]) {
        *world = spread(nodes);
        set(world, "disabled");
    }
    const ROWS: &[Row] = &[
        ("disabled", |w| set(w, "disabled"), start, Block, OFF, "db/pg is disabled, so its primary cannot leave worker2"),
        ("another value", |w| set(w, "enabled"), start, Pass, Passed, "can tolerate"),
        ("disabled, without a drain", |w| set(w, "disabled"), cordon_only, Warn, OFF, "nothing repairs it"),
        ("disabled, with a replica here", |w| disabled(w, &["worker1", "worker2", "worker3"]), start, Block, OFF, "would not be recreated"),
        ("disabled, with nothing here", |w| disabled(w, &["worker1", "worker3"]), start, Pass, Passed, "can tolerate"),
    ];
    Table::new(three, ROWS)
}

#[rustfmt::skip]
fn pinned_instances() -> Table {
    fn pin(world: &mut World) {
        for pod in world.of(CnpgPods) {
            pod["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": pod["spec"]["nodeName"]});
        }
    }
    fn longhorn(world: &mut World, locality: &str) {
        for (name, node) in [("pg-1", "worker2"), ("pg-2", "worker2"), ("pg-3", "worker1")] {
            pod(world, name)["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": name}}]);
            let mut volume = longhorn_volume(name, 1, node);
            volume["spec"]["dataLocality"] = json!(locality);
            volume["status"]["kubernetesStatus"] = json!({"namespace": "db", "pvcName": name});
            world.of(LonghornVolumes).push(volume);
        }
    }
    fn two_here() -> World {
        spread(&["worker2", "worker2", "worker1"])
    }
    const ROWS: &[Row] = &[
        ("two strict-local", |w| { *w = two_here(); longhorn(w, "strict-local"); }, start, Block, DatabaseIncomplete, "2 of the 3 instances"),
        ("two best-effort", |w| { *w = two_here(); longhorn(w, "best-effort"); }, start, Pass, Passed, "can tolerate"),
        ("one", pin, start, Pass, Passed, "can tolerate"),
        ("two", |w| { *w = two_here(); pin(w); }, start, Block, DatabaseIncomplete, "2 of the 3 instances"),
        ("two that can move", |w| *w = two_here(), start, Pass, Passed, "can tolerate"),
    ];
    Table::new(three, ROWS)
}

#[test]
fn preexisting_problem_warns_unless_worse() {
    let rows = [("as then", 1, Warn), ("better", 2, Warn), ("worse", 0, Block)];
    for moment in [Handover, Settle] {
        for (name, ready, status) in rows {
            let unhealthy = |ready: i64| {
                let mut world = spread(&["worker1", "worker3", "worker3"]);
                pg(&mut world)["status"]["readyInstances"] = json!(ready);
                world
            };
            let then = unhealthy(1).case().evaluate(&GATE);
            assert_eq!(then.status, Warn, "nothing is on the target");
            let mut case = unhealthy(ready).case();
            case.moment = moment;
            case.run = Some(RunContext { baseline: vec![then], ..RunContext::default() });
            let finding = case.evaluate(&GATE);
            let wanted = if moment == Handover && ready == 2 { Pass } else { status };
            assert_eq!(finding.status, wanted, "{name} at {moment}: {finding:?}");
        }
    }
}

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![
        Table::new(three, &[HEALTHY, UNHEALTHY].concat()),
        operators(),
        reconciliation(),
        pinned_instances(),
        replication::table(),
    ]
}

#[test]
fn a_standby_beside_the_primary_suffices_if_the_drain_moves_it() {
    fn local_volume(world: &mut World) {
        let term = json!({"matchExpressions": [{"key": "disk", "operator": "Exists"}]});
        world.of(PersistentVolumes)[0]["spec"]["nodeAffinity"] = json!({"required": {"nodeSelectorTerms": [term]}});
    }
    fn too_large(world: &mut World) {
        pod(world, "pg-2")["spec"]["containers"] = json!([{"resources": {"requests": {"cpu": "9"}}}]);
    }
    let rows: [(fn(&mut World), Reason); 9] = [
        (same, Passed),
        (local_volume, DatabasePrimaryCannotMove),
        (too_large, DatabasePrimaryCannotMove),
        (|w| w.of(PersistentVolumes).clear(), DatabasePrimaryCannotMove),
        (|w| cordon(w, "worker1"), DatabasePrimaryCannotMove),
        (|w| pod(w, "pg-2")["spec"]["tolerations"] = json!([{"operator": "Exists"}]), DatabasePrimaryCannotMove),
        (|w| pod(w, "pg-2")["metadata"]["labels"]["cluster.x-k8s.io/drain"] = json!("skip"), DatabasePrimaryCannotMove),
        (|w| pg(w)["spec"]["enablePDB"] = json!(false), Passed),
        (
            |w| {
                pg(w)["spec"]["enablePDB"] = json!(false);
                local_volume(w);
            },
            DatabaseGoesDown,
        ),
    ];
    for (row, (change, expected)) in rows.into_iter().enumerate() {
        let mut world = spread(&["worker2", "worker2"]);
        world.of(Nodes).truncate(2);
        world.named(Nodes, "worker1")["status"]["allocatable"] = json!({"cpu": "8"});
        let standby = pod(&mut world, "pg-2");
        standby["metadata"]["ownerReferences"] = json!([{"kind": "Cluster", "name": "pg", "controller": true}]);
        standby["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": "pg-2"}}]);
        let claim = json!({"namespace": "db", "name": "pg-2"});
        world.set(PersistentVolumes, &[json!({"metadata": {"name": "pv"}, "spec": {"claimRef": claim}})]);
        change(&mut world);
        assert_eq!(world.case().evaluate(&GATE).reason, expected, "row {row}");
    }
}

#[test]
fn the_advice_for_a_single_instance_names_git_under_flux() {
    let mut world = spread(&["worker2"]);
    pg(&mut world)["metadata"]["labels"] = json!({"kustomize.toolkit.fluxcd.io/name": "apps"});
    pg(&mut world)["spec"]["smartShutdownTimeout"] = json!(5);
    let finding = world.case().evaluate(&GATE);
    assert!(finding.message.ends_with(r#"in Git, because Flux applies it: {"enablePDB":false}"#), "{finding:?}");
    assert_eq!(finding.outlook.map(|outlook| outlook.heals), Some(crate::api::SelfResolving::No));
}

#[test]
fn a_cluster_is_in_transition_until_a_primary_has_its_role() {
    let rows: [(fn(&mut World), &str); 3] = [
        (|w| pg(w)["status"] = json!({}), "has no primary yet"),
        (|w| pg(w)["status"]["targetPrimary"] = json!("pending"), "is failing over from pg-1"),
        (|w| pod(w, "pg-1")["metadata"]["labels"]["cnpg.io/instanceRole"] = json!("unhealthy"), "accepts no writes"),
    ];
    for (change, expected) in rows {
        let mut world = three();
        change(&mut world);
        let finding = world.case().evaluate(&GATE);
        assert!(finding.reason == DatabaseInTransition && finding.message.contains(expected), "{finding:?}");
    }
}
