//! Tests for clusters whose status says that they are healthy, and that cannot lose the node.

use super::*;

fn synchronous(world: &mut World, nodes: &[&str], settings: Value) {
    *world = spread(nodes);
    pg(world)["spec"]["postgresql"] = json!({"synchronous": settings});
}

fn archive_fails(world: &mut World) {
    let failure =
        json!({"type": "ContinuousArchiving", "status": "False", "reason": "Failing", "message": "exit status 4"});
    pg(world)["status"]["conditions"].as_array_mut().expect("conditions").push(failure);
}

fn diverged(world: &mut World, promoted: i64) {
    let status = &mut pg(world)["status"];
    status["timelineID"] = json!(7);
    status["currentPrimaryTimestamp"] = json!(ago(promoted));
    status["instancesReportedState"] = json!({"pg-1": {"timeLineID": 7}, "pg-2": {"timeLineID": 6}, "pg-3": {}});
}

#[test]
fn the_drain_still_waits_for_the_switchover_of_a_cluster_with_such_a_warning() {
    let mut world = three();
    synchronous(&mut world, &["worker2", "worker1"], json!({"number": 1}));
    diverged(&mut world, 86_400);
    archive_fails(&mut world);
    let mut case = world.case();
    let then = case.evaluate(&GATE);
    assert_eq!(then.evidence.len(), 3);

    // The drain would evict the primary of a failing cluster at once.
    case.run = Some(RunContext { baseline: vec![then], ..RunContext::default() });
    assert!(crate::gates::databases::baseline(&case.input()).failing.is_empty());
}

#[test]
fn a_status_that_nobody_updates_does_not_outweigh_the_pods() {
    let mut world = three();
    drained(&mut world);
    not_ready(&mut world, "pg-3");
    let mut case = world.case();
    handover(&mut case);
    let finding = case.evaluate(&GATE);
    assert_eq!((finding.status, finding.reason), (Block, DatabaseIncomplete));
    assert!(finding.message.contains("has 1 of 2 instances ready"), "{}", finding.message);
}

#[test]
fn a_plugin_must_be_ready_like_the_operator() {
    let rows = [
        ("cnpg", true, true, Pass),
        ("cnpg", true, false, Block),
        ("cnpg", false, false, Pass),
        ("tenant", true, false, Pass),
    ];
    for (namespace, is_enabled, is_ready, expected) in rows {
        let mut world = three();
        pg(&mut world)["spec"]["plugins"] = json!([{"name": "barman", "enabled": is_enabled}]);
        world.of(CnpgOperators).push(json!({
            "metadata": {"name": "manager", "namespace": "cnpg", "labels": {"app.kubernetes.io/name": "cloudnative-pg"}},
            "spec": {}, "status": {"readyReplicas": 1},
        }));
        world.of(CnpgPlugins).push(json!({
            "metadata": {"name": "barman-x", "namespace": namespace, "labels": {"cnpg.io/pluginName": "barman"}},
            "endpoints": [{"addresses": ["10.0.0.1"], "conditions": {"ready": is_ready}}],
        }));
        assert_eq!(world.case().evaluate(&GATE).status, expected, "{namespace} {is_enabled} {is_ready}");
    }
}
