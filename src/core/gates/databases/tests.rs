//! Tests for gate `databases`.

use serde_json::{Value, json};

use super::super::RunContext;
use super::super::testing::table::{RowWithWorld as Row, Table, assert_allowed, failed};
use super::super::testing::{Case, World};
use super::GATE;
use crate::api::{Moment, Reason, SourceId, Status, Strategy};
use crate::facts::{FailureKind, Observation};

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
    *world.of(SourceId::CnpgClusters) = vec![cluster("pg", i64::try_from(nodes.len()).expect("few"))];
    *world.of(SourceId::CnpgPods) = nodes.iter().zip(1..).map(|(node, number)| instance("pg", number, node)).collect();
    world
}

/// Three instances, the primary on the target.
fn three() -> World {
    spread(&["worker2", "worker1", "worker3"])
}

fn pg(world: &mut World) -> &mut Value {
    world.named(SourceId::CnpgClusters, "pg")
}

fn pod<'a>(world: &'a mut World, name: &str) -> &'a mut Value {
    world.named(SourceId::CnpgPods, name)
}

fn not_ready(world: &mut World, name: &str) {
    pod(world, name)["status"]["conditions"][0]["status"] = json!("False");
}

fn cordon(world: &mut World, node: &str) {
    world.named(SourceId::Nodes, node)["spec"]["unschedulable"] = json!(true);
}

/// The primary has moved to `pg-2`, and the instance on the target is gone.
fn drained(world: &mut World) {
    pg(world)["status"]["currentPrimary"] = json!("pg-2");
    pg(world)["status"]["targetPrimary"] = json!("pg-2");
    pg(world)["status"]["readyInstances"] = json!(2);
    pg(world)["status"]["conditions"][0]["status"] = json!("False");
    world.of(SourceId::CnpgPods).remove(0);
}

fn start(_: &mut Case) {}
fn same(_: &mut World) {}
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
fn settle(case: &mut Case) {
    at(case, Moment::Settle);
}

const TABLE: Table = Table(&GATE, three);

const HEALTHY: &[Row] = &[
    (
        "three instances",
        three,
        same,
        start,
        Status::Pass,
        Reason::Passed,
        "1 PostgreSQL cluster can tolerate losing worker2",
    ),
    (
        "a replica on the target",
        || spread(&["worker1", "worker2", "worker3"]),
        same,
        start,
        Status::Pass,
        Reason::Passed,
        "can tolerate losing",
    ),
    (
        "two instances",
        || spread(&["worker2", "worker1"]),
        same,
        start,
        Status::Pass,
        Reason::Passed,
        "can tolerate losing",
    ),
    (
        "nothing on the target",
        || spread(&["worker1", "worker3"]),
        same,
        start,
        Status::Pass,
        Reason::Passed,
        "can tolerate losing",
    ),
    (
        "one instance elsewhere",
        || spread(&["worker1"]),
        same,
        start,
        Status::Pass,
        Reason::Passed,
        "can tolerate losing",
    ),
    (
        "no cluster at all",
        || spread(&[]),
        |w| w.of(SourceId::CnpgClusters).clear(),
        start,
        Status::Pass,
        Reason::Passed,
        "there are no PostgreSQL clusters",
    ),
    ("not installed", World::healthy, same, start, Status::NotApplicable, Reason::NotInstalled, "not installed"),
    (
        "hibernated, without pods",
        three,
        |w| {
            pg(w)["metadata"]["annotations"]["cnpg.io/hibernation"] = json!("on");
            pg(w)["status"] = json!({"phase": "Cluster in hibernation"});
            w.of(SourceId::CnpgPods).clear();
        },
        start,
        Status::Pass,
        Reason::Passed,
        "can tolerate losing",
    ),
    (
        "being deleted",
        three,
        |w| {
            pg(w)["metadata"]["deletionTimestamp"] = json!("2026-11-30T00:59:00Z");
            pg(w)["status"]["readyInstances"] = json!(0);
        },
        start,
        Status::Pass,
        Reason::Passed,
        "can tolerate losing",
    ),
    (
        "fencing lifted",
        three,
        |w| pg(w)["metadata"]["annotations"]["cnpg.io/fencedInstances"] = json!("[]"),
        start,
        Status::Pass,
        Reason::Passed,
        "can tolerate losing",
    ),
    (
        "a pooler and a finished job on the target",
        || spread(&["worker1", "worker3"]),
        |w| {
            let mut pooler = instance("pg", 8, "worker2");
            pooler["metadata"]["labels"]["cnpg.io/poolerName"] = json!("pooler");
            let mut job = instance("pg", 9, "worker2");
            job["metadata"]["labels"]["cnpg.io/jobRole"] = json!("join");
            w.of(SourceId::CnpgPods).extend([pooler, job]);
        },
        start,
        Status::Pass,
        Reason::Passed,
        "can tolerate losing",
    ),
    (
        "two on the target, one elsewhere",
        || spread(&["worker2", "worker2", "worker3"]),
        same,
        start,
        Status::Pass,
        Reason::Passed,
        "can tolerate losing",
    ),
    (
        "cloudnative-pg#8108: a replica cluster is switched over too",
        three,
        |w| pg(w)["spec"]["replica"] = json!({"enabled": true, "source": "other"}),
        start,
        Status::Pass,
        Reason::Passed,
        "can tolerate losing",
    ),
    (
        "drained",
        three,
        drained,
        handover,
        Status::Pass,
        Reason::Passed,
        "no primary is on worker2 (1 PostgreSQL cluster checked)",
    ),
    (
        "a replica stays (bound to the node), cordon-only",
        three,
        same,
        |c| {
            handover(c);
            cordon_only(c);
        },
        Status::Pass,
        Reason::Passed,
        "no primary",
    ),
    (
        "one instance without a budget, at handover",
        || spread(&["worker2"]),
        |w| pg(w)["spec"]["enablePDB"] = json!(false),
        handover,
        Status::Pass,
        Reason::Passed,
        "no primary",
    ),
    ("healthy again", three, same, settle, Status::Pass, Reason::Passed, "1 PostgreSQL cluster is healthy"),
];

const UNHEALTHY: &[Row] = &[
    (
        "the only replica is on a cordoned node",
        || spread(&["worker2", "worker1"]),
        |w| cordon(w, "worker1"),
        start,
        Status::Block,
        Reason::DatabasePrimaryCannotMove,
        "pg-1, the primary of PostgreSQL cluster db/pg, cannot leave worker2: no other instance is Ready on another Ready, schedulable node",
    ),
    (
        "the only replica is on a node that is not Ready",
        || spread(&["worker2", "worker1"]),
        |w| w.named(SourceId::Nodes, "worker1")["status"]["conditions"][0]["status"] = json!("Unknown"),
        start,
        Status::Block,
        Reason::DatabasePrimaryCannotMove,
        "no other instance",
    ),
    (
        "both on the target",
        || spread(&["worker2", "worker2"]),
        same,
        start,
        Status::Block,
        Reason::DatabasePrimaryCannotMove,
        "no other instance",
    ),
    (
        "one instance with its budget",
        || spread(&["worker2"]),
        same,
        start,
        Status::Block,
        Reason::DatabasePrimaryCannotMove,
        "it has one instance; to accept the downtime, run: kubectl -n db patch clusters.postgresql.cnpg.io pg \
         --type merge -p '{\"spec\":{\"enablePDB\":false}}'",
    ),
    (
        "one instance without a budget",
        || spread(&["worker2"]),
        |w| pg(w)["spec"]["enablePDB"] = json!(false),
        start,
        Status::Warn,
        Reason::DatabaseGoesDown,
        "PostgreSQL cluster db/pg is unavailable while worker2 is down: it has one instance",
    ),
    (
        "one instance in its maintenance window",
        || spread(&["worker2"]),
        |w| pg(w)["spec"]["nodeMaintenanceWindow"] = json!({"inProgress": true, "reusePVC": true}),
        start,
        Status::Warn,
        Reason::DatabaseGoesDown,
        "it has one instance",
    ),
    (
        "one instance, cordon-only",
        || spread(&["worker2"]),
        same,
        cordon_only,
        Status::Warn,
        Reason::DatabaseGoesDown,
        "one instance",
    ),
    (
        "a replica is being created",
        three,
        |w| {
            pg(w)["status"]["readyInstances"] = json!(2);
            pg(w)["status"]["phase"] = json!("Creating a new replica");
            not_ready(w, "pg-3");
        },
        start,
        Status::Block,
        Reason::DatabaseIncomplete,
        "PostgreSQL cluster db/pg has 2 of 3 instances ready (Creating a new replica)",
    ),
    (
        "nothing ready, which the API leaves out",
        three,
        |w| drop(pg(w)["status"].as_object_mut().expect("an object").remove("readyInstances")),
        start,
        Status::Block,
        Reason::DatabaseIncomplete,
        "has 0 of 3 instances ready",
    ),
    (
        "condition Ready is False",
        three,
        |w| {
            pg(w)["status"]["conditions"][0]["status"] = json!("False");
            pg(w)["status"]["phase"] = json!("Upgrading cluster");
        },
        start,
        Status::Block,
        Reason::DatabaseIncomplete,
        "PostgreSQL cluster db/pg is not Ready: Upgrading cluster (False)",
    ),
    (
        "no condition Ready",
        three,
        |w| pg(w)["status"]["conditions"] = json!([]),
        start,
        Status::Block,
        Reason::DatabaseIncomplete,
        "(missing)",
    ),
    (
        "incomplete without an instance on the target",
        || spread(&["worker1", "worker3"]),
        |w| {
            pg(w)["status"]["readyInstances"] = json!(1);
            not_ready(w, "pg-2");
        },
        start,
        Status::Warn,
        Reason::DatabaseIncomplete,
        "has 1 of 2 instances ready",
    ),
    (
        "switching over",
        three,
        |w| pg(w)["status"]["targetPrimary"] = json!("pg-2"),
        start,
        Status::Block,
        Reason::DatabaseInTransition,
        "PostgreSQL cluster db/pg is switching over from pg-1 to pg-2",
    ),
    (
        "fenced",
        three,
        |w| pg(w)["metadata"]["annotations"]["cnpg.io/fencedInstances"] = json!("[\"pg-2\"]"),
        start,
        Status::Block,
        Reason::DatabaseInTransition,
        "has fenced instances",
    ),
    (
        "going into hibernation",
        three,
        |w| pg(w)["metadata"]["annotations"]["cnpg.io/hibernation"] = json!("on"),
        start,
        Status::Block,
        Reason::DatabaseInTransition,
        "is being hibernated and still has pods",
    ),
    (
        "a Ready primary without a node name may be on the target",
        || spread(&["worker2"]),
        |w| drop(pod(w, "pg-1")["spec"].as_object_mut().expect("an object").remove("nodeName")),
        start,
        Status::Block,
        Reason::DatabasePrimaryCannotMove,
        "it has one instance",
    ),
    (
        "fewer pods than ready instances",
        three,
        |w| drop(w.of(SourceId::CnpgPods).remove(1)),
        start,
        Status::Unknown,
        Reason::ObservationMalformed,
        "PostgreSQL cluster db/pg reports 3 ready instances but has 2 pods",
    ),
    (
        "the primary did not move",
        three,
        same,
        handover,
        Status::Block,
        Reason::DatabasePrimaryOnTarget,
        "pg-1, the primary of PostgreSQL cluster db/pg, is still on worker2",
    ),
    (
        "the drained cluster has its primary only",
        three,
        |w| {
            drained(w);
            pg(w)["status"]["readyInstances"] = json!(1);
            not_ready(w, "pg-3");
        },
        handover,
        Status::Block,
        Reason::DatabaseIncomplete,
        "has 1 of 2 instances ready",
    ),
    (
        "switching over at handover, cordon-only",
        three,
        |w| pg(w)["status"]["targetPrimary"] = json!("pg-2"),
        |c| {
            handover(c);
            cordon_only(c);
        },
        Status::Block,
        Reason::DatabaseInTransition,
        "is switching over",
    ),
    (
        "not healthy again",
        three,
        drained,
        settle,
        Status::Block,
        Reason::DatabaseIncomplete,
        "has 2 of 3 instances ready",
    ),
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
    world.of(SourceId::CnpgOperators).extend(sets);
}

#[test]
#[rustfmt::skip]
fn instance_on_the_target_needs_the_operator() {
    const DOWN: Reason = Reason::DatabaseOperatorNotReady;
    const ROWS: &[Row] = &[
        ("running", three, |w| operator(w, 2, 1), start, Status::Pass, Reason::Passed, "can tolerate"),
        ("crashing", three, |w| operator(w, 1, 0), start, Status::Block, DOWN, "(Deployment cnpg/manager) has no Ready pod"),
        ("scaled to zero", || spread(&["worker1", "worker2"]), |w| operator(w, 0, 0), start, Status::Block, DOWN, "no Ready pod"),
        ("no drain", three, |w| operator(w, 1, 0), cordon_only, Status::Warn, DOWN, "no Ready pod"),
        ("nothing on the target", || spread(&["worker1", "worker3"]), |w| operator(w, 1, 0), start, Status::Pass, Reason::Passed, "can tolerate"),
    ];
    TABLE.check(ROWS);
}

#[test]
#[rustfmt::skip]
fn at_most_one_instance_may_be_pinned_to_the_target() {
    fn pin(world: &mut World) {
        for pod in world.of(SourceId::CnpgPods) {
            pod["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": pod["spec"]["nodeName"]});
        }
    }
    fn longhorn(world: &mut World, locality: &str) {
        for (name, node) in [("pg-1", "worker2"), ("pg-2", "worker2"), ("pg-3", "worker1")] {
            pod(world, name)["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": name}}]);
            let mut volume = super::super::testing::longhorn_volume(name, 1, node);
            volume["spec"]["dataLocality"] = json!(locality);
            volume["status"]["kubernetesStatus"] = json!({"namespace": "db", "pvcName": name});
            world.of(SourceId::LonghornVolumes).push(volume);
        }
    }
    fn two_here() -> World {
        spread(&["worker2", "worker2", "worker1"])
    }
    const ROWS: &[Row] = &[
        ("two strict-local", two_here, |w| longhorn(w, "strict-local"), start, Status::Block, Reason::DatabaseIncomplete, "2 of the 3 instances"),
        ("two best-effort", two_here, |w| longhorn(w, "best-effort"), start, Status::Pass, Reason::Passed, "can tolerate"),
        ("one", three, pin, start, Status::Pass, Reason::Passed, "can tolerate"),
        ("two", two_here, pin, start, Status::Block, Reason::DatabaseIncomplete, "2 of the 3 instances"),
        ("two that can move", two_here, |_| {}, start, Status::Pass, Reason::Passed, "can tolerate"),
    ];
    TABLE.check(ROWS);
}

#[test]
fn checks_depend_on_the_moment() {
    TABLE.check(HEALTHY.iter().chain(UNHEALTHY));
}

/// Mutations that legitimately make the gate pass: the suffix of the description, and the reason.
const ALLOWED: &[(&str, &str)] = &[
    ("spec.unschedulable deleted", "the API leaves false out"),
    ("spec.unschedulable nulled", "the API leaves false out"),
    ("metadata.annotations deleted", "the annotated state has ended"),
    ("metadata.annotations nulled", "the annotated state has ended"),
    ("cnpg.io/fencedInstances deleted", "fencing is lifted by removing the annotation"),
    ("cnpg.io/fencedInstances nulled", "fencing is lifted by removing the annotation"),
    ("cnpg.io/hibernation deleted", "hibernation is ended by removing the annotation"),
    ("cnpg.io/hibernation nulled", "hibernation is ended by removing the annotation"),
];

#[test]
fn mutations_do_not_turn_a_block_into_a_pass() {
    assert_allowed(&TABLE.survivors(UNHEALTHY.iter().filter(|row| row.4 == Status::Block)), ALLOWED);
}

#[test]
fn preexisting_problem_warns_unless_worse() {
    let rows = [("as then", 1, Status::Warn), ("better", 2, Status::Warn), ("worse", 0, Status::Block)];
    for moment in [Moment::Handover, Moment::Settle] {
        for (name, ready, status) in rows {
            let unhealthy = |ready: i64| {
                let mut world = spread(&["worker1", "worker3", "worker3"]);
                pg(&mut world)["status"]["readyInstances"] = json!(ready);
                world
            };
            let then = unhealthy(1).case().evaluate(&GATE);
            assert_eq!(then.status, Status::Warn, "nothing is on the target");
            let mut case = unhealthy(ready).case();
            case.moment = moment;
            case.run = Some(RunContext { baseline: vec![then], ..RunContext::default() });
            let finding = case.evaluate(&GATE);
            let wanted = if moment == Moment::Handover && ready == 2 { Status::Pass } else { status };
            assert_eq!(finding.status, wanted, "{name} at {moment}: {finding:?}");
        }
    }
}

#[test]
fn unreadable_installed_kind_is_unknown() {
    for kind in FailureKind::ALL {
        let mut case = three().case();
        case.facts.cnpg_clusters = failed(*kind);
        assert_eq!(case.evaluate(&GATE).status, Status::Unknown, "{kind}");
        let mut case = three().case();
        case.facts.cnpg_pods = Observation::Failed { kind: *kind, detail: "no".to_owned(), at: case.now };
        assert_eq!(case.evaluate(&GATE).status, Status::Unknown, "{kind}");
    }
    let mut case = three().case();
    case.facts.cnpg_pods = Observation::NotAsked;
    assert_eq!(case.evaluate(&GATE).status, Status::Unknown, "clusters and no pods");
}
