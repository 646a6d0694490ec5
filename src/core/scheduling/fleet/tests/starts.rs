//! When gates `exclusive` and `window` let a run on `a1` start beside others.

use super::*;
use crate::api::SourceId::{
    DaemonSets, LonghornReplicas, Maintenances, Nodes, PodDisruptionBudgets, ReplicaSets, StatefulSets, TargetPods,
};
use crate::facts::FailureKind;
use crate::gates::testing::{kured_daemon_set, longhorn_replica};
use crate::testing::failed;
use crate::testing::{budget, pod};

/// A name, the settings, a change, and the expected reason and part of the message.
type Row = (&'static str, &'static str, fn(&mut World), Reason, &'static str);

const NO_POOLS: &str = "limits.max_unavailable = 3";
const CONFLICT: Reason = Reason::ParallelRunConflict;
const PASSED: Reason = Reason::Passed;
const TOO_MANY: Reason = Reason::TooManyUnavailable;

fn check(gate: GateId, moment: Moment, rows: &[Row]) {
    for (row, config, change, reason, message) in rows {
        let mut world = world(&WORKERS);
        change(&mut world);
        let finding = evaluate(&case(&mut world, config, moment), gate);
        assert_eq!((finding.reason, finding.blocks()), (*reason, *reason != PASSED), "{row}: {finding:?}");
        assert!(finding.message.contains(message), "{row}: {}", finding.message);
    }
}

fn runs(world: &mut World, nodes: &[&str]) {
    for node in nodes {
        add_run(world, node, "Returning");
    }
}

fn kured(world: &mut World, concurrency: usize, lock: &[&str]) {
    let mut set = kured_daemon_set();
    set["spec"]["template"]["spec"]["containers"][0]["args"] = json!([format!("--concurrency={concurrency}")]);
    if !lock.is_empty() {
        let entries: Vec<Value> = lock.iter().map(|node| json!({"nodeID": node})).collect();
        let text = json!({"maxOwners": concurrency, "locks": entries}).to_string();
        set["metadata"]["annotations"]["weave.works/kured-node-lock"] = json!(text);
    }
    world.of(DaemonSets).push(set);
}

#[test]
fn limits_and_zones() {
    check(
        GateId::Exclusive,
        Moment::Start,
        &[
            ("below the limit", POOLS, |w| runs(w, &["a2", "a3"]), PASSED, "(limit 3 (50% of 7) in pool workers)"),
            (
                "at the limit",
                POOLS,
                |w| runs(w, &["a2", "a3", "a4"]),
                TOO_MANY,
                "limit of 3 (50% of 7) in pool workers",
            ),
            (
                "a failed node takes a slot",
                POOLS,
                |w| {
                    runs(w, &["a2", "a3"]);
                    power_off(w, "c1");
                },
                TOO_MANY,
                "c1 is NotReady",
            ),
            ("another pool has its own slots", POOLS, |w| runs(w, &["a2", "a3", "g1"]), PASSED, "2 other nodes"),
            (
                "a failed server counts for every pool",
                POOLS,
                |w| {
                    runs(w, &["a2", "a3"]);
                    power_off(w, "worker1");
                },
                TOO_MANY,
                "worker1",
            ),
            ("another zone", POOLS, |w| runs(w, &["b1"]), CONFLICT, "it is in zone b, a1 is in zone a"),
            ("a Held run reserves no zone", POOLS, |w| add_run(w, "b1", "Held"), PASSED, "1 other node"),
            (
                "unless it waits to retry",
                POOLS,
                |w| {
                    add_run(w, "b1", "Held");
                    w.of(Maintenances)[0]["status"]["blockedSince"] = json!(now());
                },
                CONFLICT,
                "it is in zone b",
            ),
            (
                "zones turned off",
                "pools = [{ name = 'a', max_unavailable = 2, zone_label = '' }]",
                |w| runs(w, &["b1"]),
                PASSED,
                "",
            ),
            ("zones need a pool", NO_POOLS, |w| runs(w, &["b1"]), PASSED, "(limit 3)"),
            (
                "beside a server",
                NO_POOLS,
                |w| runs(w, &["worker1"]),
                CONFLICT,
                "a control-plane node is maintained alone",
            ),
            (
                "on an etcd member",
                "limits.max_unavailable = 3\ncontrol_plane.etcd_members = ['a1']",
                |w| runs(w, &["a2"]),
                CONFLICT,
                "alone",
            ),
            (
                "beside a node without a pool",
                POOLS,
                |w| {
                    w.named(Nodes, "a2")["metadata"]["labels"] = json!({});
                    runs(w, &["a2"]);
                },
                CONFLICT,
                "nodes in a pool",
            ),
        ],
    );
    check(
        GateId::Exclusive,
        Moment::Cordoned,
        &[
            ("the pool has shrunk", POOLS, |w| runs(w, &["a2", "a3", "a4"]), PASSED, ""),
            (
                "a node has failed",
                POOLS,
                |w| {
                    runs(w, &["a2", "a3"]);
                    power_off(w, "c1");
                },
                TOO_MANY,
                "c1 is NotReady",
            ),
        ],
    );
}

#[test]
fn kureds_concurrency_is_a_second_limit() {
    check(
        GateId::Exclusive,
        Moment::Start,
        &[
            (
                "a slot is left",
                POOLS,
                |w| {
                    kured(w, 2, &["a2"]);
                    runs(w, &["a2"]);
                },
                PASSED,
                "",
            ),
            (
                "its slots are needed",
                POOLS,
                |w| {
                    kured(w, 2, &[]);
                    runs(w, &["a2", "g1"]);
                },
                TOO_MANY,
                "limit of 2 is reached (kured's --concurrency)",
            ),
            (
                "its default",
                NO_POOLS,
                |w| {
                    kured(w, 1, &[]);
                    runs(w, &["a2"]);
                },
                TOO_MANY,
                "limit of 1 is reached",
            ),
            (
                "maint's limit is lower",
                POOLS,
                |w| {
                    kured(w, 9, &[]);
                    runs(w, &["a2", "a3", "a4"]);
                },
                TOO_MANY,
                "max_unavailable",
            ),
            (
                "a Held run in the lock",
                POOLS,
                |w| {
                    kured(w, 2, &["a3"]);
                    runs(w, &["a2"]);
                    add_run(w, "a3", "Held");
                },
                TOO_MANY,
                "--concurrency",
            ),
            (
                "a Held run outside it",
                POOLS,
                |w| {
                    kured(w, 2, &[]);
                    runs(w, &["a2"]);
                    add_run(w, "a3", "Held");
                },
                PASSED,
                "",
            ),
            (
                "maint's entry, rewritten by kured",
                POOLS,
                |w| {
                    kured(w, 2, &["maint:a2:0"]);
                    runs(w, &["a2"]);
                },
                PASSED,
                "",
            ),
            (
                "a run that holds the lock throughout",
                POOLS,
                |w| {
                    kured(w, 3, &[]);
                    runs(w, &["a2"]);
                    w.of(Maintenances)[0]["spec"]["action"] = json!("pod");
                },
                CONFLICT,
                "only one of the runs uses kured",
            ),
        ],
    );
}

/// Puts a pod on the target, and one member of the group on `a2`, which is under maintenance.
fn share(world: &mut World, group: &str, change: impl FnOnce(&mut Value)) {
    let mut member = pod("member");
    member["spec"]["nodeName"] = json!("a1");
    change(&mut member["metadata"]);
    world.of(TargetPods).push(member);
    runs(world, &["a2"]);
    set_members(world, "a2", &json!({group: 1}));
}

fn controller(name: &str, replicas: i64, ready: i64) -> Value {
    json!({"metadata": {"name": name, "namespace": "shop"}, "spec": {"replicas": replicas}, "status": {"readyReplicas": ready}})
}

fn stateful_set(world: &mut World, replicas: i64, ready: i64) {
    world.of(StatefulSets).push(controller("db", replicas, ready));
    let owner = json!([{"kind": "StatefulSet", "name": "db", "controller": true}]);
    share(world, "StatefulSet shop/db", |metadata| metadata["ownerReferences"] = owner);
}

fn labeled(world: &mut World, group: &str, namespace: &str, labels: Value) {
    share(world, group, |metadata| (metadata["namespace"], metadata["labels"]) = (json!(namespace), labels));
}

fn budgeted(world: &mut World, desired: i64) {
    world.of(PodDisruptionBudgets).push(budget("web", desired, 6, 6));
    share(world, "PodDisruptionBudget shop/web", |_| {});
}

fn replicated(world: &mut World, replicas: i64) {
    world.of(ReplicaSets).push(controller("web-1", replicas, replicas));
    share(world, "ReplicaSet shop/web-1", |_| {});
}

fn volume(world: &mut World, nodes: [&str; 2], phase: &str) {
    world.of(LonghornReplicas).extend(nodes.map(|node| longhorn_replica("data", node)));
    add_run(world, nodes[1], phase);
}

#[test]
fn runs_share_no_quorum_and_no_volume() {
    const DATABASE: &str = "limits.max_unavailable = 3\ndatabases = [{ namespace = 'shop', pods = 'app=web', instances = 5 \
         }]";
    check(
        GateId::Exclusive,
        Moment::Start,
        &[
            (
                "two of three members",
                NO_POOLS,
                |w| stateful_set(w, 3, 3),
                CONFLICT,
                "a2 is under maintenance, and StatefulSet shop/db cannot also lose a1",
            ),
            ("two of five", NO_POOLS, |w| stateful_set(w, 5, 5), PASSED, ""),
            ("two of five, and a third is down", NO_POOLS, |w| stateful_set(w, 5, 4), CONFLICT, "shop/db"),
            (
                "three of five",
                NO_POOLS,
                |w| {
                    stateful_set(w, 5, 5);
                    runs(w, &["a3"]);
                    set_members(w, "a3", &json!({"StatefulSet shop/db": 1}));
                },
                CONFLICT,
                "shop/db",
            ),
            (
                "its budget allows two of three",
                NO_POOLS,
                |w| {
                    stateful_set(w, 3, 3);
                    w.of(PodDisruptionBudgets).push(budget("db", 1, 3, 3));
                },
                PASSED,
                "",
            ),
            ("a budget that spares one", POOLS, |w| budgeted(w, 5), CONFLICT, "PodDisruptionBudget shop/web"),
            ("a budget that spares two", POOLS, |w| budgeted(w, 4), PASSED, ""),
            ("both replicas", POOLS, |w| replicated(w, 2), CONFLICT, "ReplicaSet shop/web-1"),
            ("two of three replicas", POOLS, |w| replicated(w, 3), PASSED, ""),
            (
                "PostgreSQL",
                POOLS,
                |w| labeled(w, "PostgreSQL cluster shop/pg", "shop", json!({"cnpg.io/cluster": "pg"})),
                CONFLICT,
                "shop/pg",
            ),
            (
                "another PostgreSQL cluster",
                POOLS,
                |w| labeled(w, "PostgreSQL cluster shop/pg", "shop", json!({"cnpg.io/cluster": "x"})),
                PASSED,
                "",
            ),
            (
                "a configured database",
                DATABASE,
                |w| share(w, "database app=web in shop", |_| {}),
                CONFLICT,
                "database app=web",
            ),
            ("DNS", POOLS, |w| labeled(w, DNS, "kube-system", json!({"k8s-app": "kube-dns"})), CONFLICT, "cluster DNS"),
            (
                "maint",
                POOLS,
                |w| labeled(w, "maint's replicas", "maint", json!({"app.kubernetes.io/name": "maint"})),
                CONFLICT,
                "maint's replicas",
            ),
            (
                "a volume",
                NO_POOLS,
                |w| volume(w, ["a1", "a2"], "Settling"),
                CONFLICT,
                "Longhorn volume data cannot also lose a1",
            ),
            ("a volume on other nodes", NO_POOLS, |w| volume(w, ["a3", "a2"], "Draining"), PASSED, ""),
        ],
    );
    check(
        GateId::Exclusive,
        Moment::Handover,
        &[
            (
                "a new replica, and the other run is committed",
                POOLS,
                |w| volume(w, ["a1", "a2"], "Returning"),
                CONFLICT,
                "volume data",
            ),
            ("neither is committed, and this one is first", POOLS, |w| volume(w, ["a1", "a2"], "Acting"), PASSED, ""),
        ],
    );
}

#[test]
#[rustfmt::skip]
fn runs_share_only_parallel_hooks() {
    const ALL: &str = "limits.max_unavailable = 3\nhooks = [{ name = 'ceph', pre.job.image = 'i' }]";
    const PARALLEL: &str = "limits.max_unavailable = 3\nhooks = [{ name = 'ceph', parallel = true, pre.job.image = 'i' }]";
    const WORKER: &str = "limits.max_unavailable = 3\nhooks = [{ name = 'ceph', selector = 'role=worker', pre.job.image = 'i' }]";
    const GPU: &str = "limits.max_unavailable = 3\nhooks = [{ name = 'ceph', selector = 'gpu', pre.job.image = 'i' }]";
    const REBOOT: &str = "limits.max_unavailable = 3\nhooks = [{ name = 'ceph', scopes = ['reboot'], pre.job.image = 'i' }]";
    fn with_scope(world: &mut World, scope: &str) {
        runs(world, &["a2"]);
        world.of(Maintenances)[0]["spec"]["scope"] = json!(scope);
    }
    check(GateId::Exclusive, Moment::Start, &[
        ("for every node", ALL, |w| runs(w, &["a2"]), CONFLICT, "a2 is under maintenance, and both runs use hook ceph"),
        ("a Held run still needs it", ALL, |w| add_run(w, "a2", "Held"), CONFLICT, "hook ceph"),
        ("the other run has ended", ALL, |w| add_run(w, "a2", "Succeeded"), PASSED, ""),
        ("the other run has not started", ALL, |w| add_run(w, "a2", "Pending"), PASSED, ""),
        ("it allows that", PARALLEL, |w| runs(w, &["a2"]), PASSED, ""),
        ("it selects both", WORKER, |w| runs(w, &["a2"]), CONFLICT, "hook ceph"),
        ("it selects only the target", WORKER, |w| runs(w, &["g1"]), PASSED, ""),
        ("it selects only the other node", GPU, |w| runs(w, &["g1"]), PASSED, ""),
        ("the same scope", REBOOT, |w| with_scope(w, "reboot"), CONFLICT, "hook ceph"),
        ("another scope", REBOOT, |w| with_scope(w, "power-off"), PASSED, ""),
    ]);
}

#[test]
fn a_retry_obeys_the_rules_of_a_start() {
    let rows: [(fn(&mut World), Option<&str>); 6] = [
        (|w| runs(w, &["a2"]), None),
        (|w| add_run(w, "worker1", "Held"), None),
        (|w| runs(w, &["worker1"]), Some("a control-plane node is maintained alone")),
        (|w| runs(w, &["b1"]), Some("one zone at a time")),
        (|w| volume(w, ["a1", "a2"], "Draining"), Some("Longhorn volume data")),
        (|w| share(w, DNS, |_| {}), Some("cluster DNS")),
    ];
    for (change, expected) in rows {
        let mut world = world(&WORKERS);
        change(&mut world);
        let case = case(&mut world, POOLS, Moment::Start);
        // The drain has moved a DNS pod.
        let found = crate::gates::retry_obstacle(&case.input(), &[(DNS.to_owned(), 1)].into());
        assert_eq!(found.is_some(), expected.is_some(), "{found:?}");
        assert!(found.as_ref().zip(expected).is_none_or(|(found, part)| found.contains(part)), "{found:?}");
    }
}

#[test]
fn unreadable_workloads_block_a_second_run() {
    let mut world = world(&WORKERS);
    runs(&mut world, &["a2"]);
    let mut case = case(&mut world, POOLS, Moment::Start);
    case.facts.stateful_sets = failed(FailureKind::Timeout);
    assert_eq!(evaluate(&case, GateId::Exclusive).status, Status::Unknown);
}

fn succeeded(world: &mut World, nodes: &[&str], seconds: i64) {
    world.of(Maintenances).extend(nodes.iter().map(|node| run(node, "Succeeded", seconds)));
}

#[test]
fn the_canary_is_first_and_every_node_soaks() {
    const PACED: &str = "pools = [{ name = 'workers', selector = 'role=worker', max_unavailable = 2, soak_seconds = 600 \
         }]";
    const QUOTA: &str = "pools = [{ name = 'workers', selector = 'role=worker', max_nodes_per_window = 2 }]";
    const CANARY: Reason = Reason::PoolCanaryPending;
    check(
        GateId::Window,
        Moment::Start,
        &[
            ("the first", PACED, |_| {}, PASSED, ""),
            (
                "beside the canary",
                PACED,
                |w| runs(w, &["a2"]),
                CANARY,
                "a2, the canary node of pool workers, has not been verified yet",
            ),
            ("it soaks", PACED, |w| succeeded(w, &["a2"], 599), CANARY, "is soaking until Mon 2026-11-30 01:00:01 UTC"),
            ("it has soaked", PACED, |w| succeeded(w, &["a2"], 600), PASSED, ""),
            (
                "it failed while it soaked",
                PACED,
                |w| {
                    succeeded(w, &["a2"], 600);
                    power_off(w, "a2");
                },
                CANARY,
                "is no longer Ready",
            ),
            ("its run failed", PACED, |w| add_run(w, "a2", "Failed"), Reason::WindowStopped, "a2"),
            ("its run was cancelled", PACED, |w| add_run(w, "a2", "Cancelled"), PASSED, ""),
            ("no canary", POOLS, |w| runs(w, &["a2"]), PASSED, ""),
            (
                "one slot soaks",
                PACED,
                |w| {
                    succeeded(w, &["a2"], 900);
                    succeeded(w, &["a3"], 60);
                },
                PASSED,
                "",
            ),
            (
                "and the other is in flight",
                PACED,
                |w| {
                    succeeded(w, &["a2"], 900);
                    succeeded(w, &["a3"], 60);
                    runs(w, &["a4"]);
                },
                Reason::PoolSoaking,
                "soaks 1 node (a3)",
            ),
            ("max_nodes_per_window is not the pool's", POOLS, |w| succeeded(w, &["a2", "a3", "a4"], 60), PASSED, ""),
            (
                "the pool's own",
                QUOTA,
                |w| succeeded(w, &["a2", "a3"], 60),
                Reason::WindowFull,
                "2 nodes of pool workers already started",
            ),
            ("other nodes do not use it up", QUOTA, |w| succeeded(w, &["a2", "g1"], 60), PASSED, ""),
            (
                "nor does a pool use up theirs",
                "pools = [{ name = 'gpu', selector = 'gpu' }]",
                |w| succeeded(w, &["g1"], 60),
                PASSED,
                "",
            ),
        ],
    );
}
