//! What another run causes does not count against the run on `a1`. The same state without that run does.

use super::*;
use crate::api::SourceId::{
    CnpgClusters, CnpgPods, DaemonSets, EndpointSlices, LonghornEngines, LonghornInstanceManagers, LonghornNodes,
    LonghornReplicas, LonghornVolumes, NetworkAgentPods, ReplicaSets,
};
use crate::api::v1alpha1::WorkloadStatus;
use crate::facts::Observation;
use crate::gates::testing::longhorn::{instance_manager, longhorn_node};
use crate::gates::testing::{ago, known, kured_daemon_set, longhorn_engine, longhorn_replica, longhorn_volume};
use crate::matrix::{PathResult, PathVerdict};
use crate::testing::pod;

/// Two workers in different pools, so that the limit of 1 tolerates no failure.
const TWO_POOLS: &str = "pools = [{ name = 'gpu', selector = 'gpu' }, { name = 'workers', selector = 'role=worker' }]";

/// A gate, its moments, and what the run on `g1` does to the cluster.
type Row = (GateId, &'static [Moment], fn(&mut World));

fn agent_is_starting(world: &mut World) {
    world.of(DaemonSets).push(json!({
        "metadata": {"name": "cilium", "namespace": "kube-system", "generation": 1},
        "spec": {"selector": {"matchLabels": {"k8s-app": "cilium"}}, "template": {"spec": {"containers": []}}},
        "status": {"desiredNumberScheduled": 1, "numberReady": 0, "updatedNumberScheduled": 1, "observedGeneration": 1},
    }));
    world.of(NetworkAgentPods).push(json!({
        "metadata": {"name": "cilium-g1", "namespace": "kube-system",
            "ownerReferences": [{"kind": "DaemonSet", "name": "cilium", "controller": true}]},
        "spec": {"nodeName": "g1"}, "status": {"phase": "Pending"},
    }));
}

fn instance_manager_is_evicted(world: &mut World) {
    world.install_longhorn();
    world.of(LonghornNodes).push(longhorn_node("g1"));
    world.of(LonghornInstanceManagers).push(instance_manager("g1", &[]));
    world.named(LonghornInstanceManagers, "instance-manager-g1")["status"]["currentState"] = json!("error");
}

/// A degraded volume with healthy and failed replicas on these nodes.
fn degrade(world: &mut World, healthy: &[&str], failed: &[&str]) {
    world.install_longhorn();
    let mut volume = longhorn_volume("data", healthy.len() + failed.len(), "worker1");
    volume["status"]["robustness"] = json!("degraded");
    world.of(LonghornVolumes).push(volume);
    world.of(LonghornEngines).push(longhorn_engine("data", healthy));
    world.of(LonghornReplicas).extend(healthy.iter().chain(failed).map(|node| longhorn_replica("data", node)));
    for node in failed {
        world.named(LonghornReplicas, &format!("data-r-{node}"))["spec"]["failedAt"] = json!(ago(30));
    }
}

fn volume_moves(world: &mut World) {
    degrade(world, &["worker1", "worker3"], &[]);
    let status = &mut world.named(LonghornVolumes, "data")["status"];
    (status["state"], status["robustness"]) = (json!("attaching"), json!("unknown"));
}

fn database_is_short(world: &mut World) {
    world.of(CnpgClusters).push(json!({"metadata": {"name": "pg", "namespace": "shop"}, "spec": {"instances": 2},
        "status": {"readyInstances": 1, "currentPrimary": "pg-1", "targetPrimary": "pg-1"}}));
    world.of(CnpgPods).push(pod("pg-1"));
}

fn dns_pod_moves(world: &mut World) {
    world.of(EndpointSlices)[0]["endpoints"][1]["conditions"] = json!({"ready": false});
}

fn lock_is_taken(world: &mut World) {
    lock(world, &json!({"nodeID": "maint:g1:0", "maint": {"maintenance": "run-g1"}}));
}

fn lock(world: &mut World, entry: &Value) {
    let mut set = kured_daemon_set();
    let lock = json!({"maxOwners": 2, "locks": [entry]});
    set["metadata"]["annotations"]["weave.works/kured-node-lock"] = json!(lock.to_string());
    world.of(DaemonSets).push(set);
}

/// Evaluates a gate while the run on `g1` is in a phase. No path to `g1` is reachable.
fn beside(gate: GateId, moment: Moment, phase: &str, change: fn(&mut World)) -> Finding {
    let mut world = world(&["a1", "g1"]);
    change(&mut world);
    add_run(&mut world, "g1", phase);
    set_members(&mut world, "g1", &json!({DNS: 1, "PostgreSQL cluster shop/pg": 1}));
    let mut case = case(&mut world, TWO_POOLS, moment);
    if let Observation::Known { value: matrix, .. } = &mut case.facts.matrix {
        let to_server: Vec<PathResult> = matrix.paths.iter().filter(|path| path.diagonal).cloned().collect();
        for (node, verdict) in [("a1", PathVerdict::Reachable), ("g1", PathVerdict::Broken)] {
            let to_worker =
                |path: &PathResult| PathResult { node: node.to_owned(), diagonal: false, verdict, ..path.clone() };
            matrix.paths.extend(to_server.iter().map(to_worker));
        }
    }
    evaluate(&case, gate)
}

#[test]
fn another_run_does_not_block_but_the_same_failure_does() {
    use Moment::{Cordoned, Handover, Settle, Start, Verify};
    let rows: [Row; 11] = [
        (GateId::NodesReady, &[Start, Cordoned, Handover, Settle], |world| power_off(world, "g1")),
        (GateId::KubeletReachability, &[Start, Handover, Verify, Settle], |_| {}),
        (GateId::NetworkAgent, &[Start, Handover, Settle], agent_is_starting),
        (GateId::LonghornSystem, &[Handover, Settle], instance_manager_is_evicted),
        (GateId::LonghornVolumes, &[Start, Handover, Settle], |world| degrade(world, &["worker1"], &["g1"])),
        (GateId::LonghornVolumes, &[Start, Handover, Settle], volume_moves),
        (GateId::Databases, &[Settle], database_is_short),
        (GateId::CorednsReplicas, &[Start, Handover, Settle], dns_pod_moves),
        (GateId::CorednsSpread, &[Start, Settle], dns_pod_moves),
        (GateId::Kured, &[Settle], lock_is_taken),
        (GateId::Kured, &[Settle], |world| lock(world, &json!({"nodeID": "maint:g1:0"}))),
    ];
    for (gate, moments, change) in rows {
        for &moment in moments {
            let finding = beside(gate, moment, "Returning", change);
            assert_eq!(finding.status, Status::Pass, "{gate} at {moment}: {finding:?}");
            // A Held run keeps its entries in kured's lock.
            for phase in ["Succeeded", "Held"].into_iter().filter(|phase| (gate, *phase) != (GateId::Kured, "Held")) {
                let finding = beside(gate, moment, phase, change);
                assert_eq!(finding.status, Status::Block, "{gate} at {moment} beside {phase}: {finding:?}");
            }
        }
    }
}

#[test]
fn another_run_excuses_only_its_own_replica() {
    let rows: [(&str, fn(&mut World)); 3] = [
        ("a second replica has failed", |world| degrade(world, &["worker1"], &["g1", "worker3"])),
        ("the failed replica is elsewhere", |world| degrade(world, &["worker1"], &["worker3"])),
        ("the target has a replica", |world| degrade(world, &["worker1", "a1"], &["g1"])),
    ];
    for (row, change) in rows {
        let finding = beside(GateId::LonghornVolumes, Moment::Handover, "Returning", change);
        assert_eq!(finding.status, Status::Block, "{row}: {finding:?}");
    }
}

#[test]
fn a_detached_replica_on_the_node_of_another_run_warns_only_if_it_has_failed() {
    fn detach(world: &mut World, healthy: &[&str], failed: &[&str]) {
        degrade(world, healthy, failed);
        power_off(world, "g1");
        let status = &mut world.named(LonghornVolumes, "data")["status"];
        (status["state"], status["robustness"]) = (json!("detached"), json!("unknown"));
    }
    let at_settle = |change: fn(&mut World)| beside(GateId::LonghornVolumes, Moment::Settle, "Returning", change);
    let away = at_settle(|world| detach(world, &["worker1", "g1"], &[]));
    assert!(away.status == Status::Pass && away.message.contains("1 degraded"), "{away:?}");
    assert_eq!(at_settle(|world| detach(world, &["worker1"], &["g1"])).status, Status::Warn);
}

#[test]
fn other_runs_use_up_the_tolerance_for_failing_workers() {
    for (runs, expected) in [(&["a2"][..], Status::Warn), (&["a2", "a3"], Status::Block)] {
        let mut world = world(&WORKERS);
        world.named(SourceId::Nodes, "c1")["status"]["conditions"][2]["status"] = json!("True");
        for node in runs {
            add_run(&mut world, node, "Draining");
        }
        assert_eq!(evaluate(&case(&mut world, POOLS, Moment::Start), GateId::NodesReady).status, expected, "{runs:?}");
    }
}

#[test]
fn a_run_waits_only_for_its_own_replacements() {
    // The age of a pod that is not Ready, its node, and the phase of the other run. This run was committed 100s ago.
    let rows = [
        (50, "b1", "Draining", Status::Pass),
        (150, "a2", "Returning", Status::Pass),
        (150, "b1", "Draining", Status::Block),
        (50, "a1", "Draining", Status::Block),
        (50, "b1", "Succeeded", Status::Block),
    ];
    for (age, node, phase, expected) in rows {
        let mut world = world(&WORKERS);
        let set = json!({"metadata": {"name": "web-1", "namespace": "shop"}, "spec": {"replicas": 2}, "status": {}});
        world.of(ReplicaSets).push(set);
        add_run(&mut world, "a2", phase);
        set_members(&mut world, "a2", &json!({"ReplicaSet shop/web-1": 1}));
        let mut starting = pod("new");
        starting["metadata"]["creationTimestamp"] = json!(ago(age));
        (starting["spec"]["nodeName"], starting["status"]) = (json!(node), json!({"phase": "Pending"}));
        let mut case = case(&mut world, POOLS, Moment::Settle);
        case.facts.workload_pods = known(&[pod("old"), starting]);
        let run = case.run.as_mut().expect("a run");
        run.committed_at = ago(100).parse().ok();
        run.workloads = vec![WorkloadStatus {
            kind: "ReplicaSet".into(),
            namespace: "shop".into(),
            name: "web-1".into(),
            ready: 2,
            ..WorkloadStatus::default()
        }];
        let finding = evaluate(&case, GateId::Workloads);
        assert_eq!(finding.status, expected, "{age}s on {node} beside {phase}: {finding:?}");
    }
}
