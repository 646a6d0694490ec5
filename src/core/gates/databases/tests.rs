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
