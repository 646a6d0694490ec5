//! Tests that nothing takes the node of a moved pod for the one with its data, whether a run or a shutdown has moved it.

use super::*;
use crate::api::SourceId::{Maintenances, WorkloadPods};
use crate::api::{Reason, Status, names};
use crate::drain::pin_to_node;
use crate::gates::testing::ago;
use crate::post_check::{PostCheckInput, examine, pods_away_from_data};

const AWAY: &str = "pod shop/photos-5d8f7c9b6-bbbbb has started on worker2, but its data is in /srv on worker3";

fn place(world: &mut World, node: &str) {
    let pods = [on(node, with_host_path(app("photos", "bbbbb"), "/srv"))];
    world.set(TargetPods, &pods);
    world.set(WorkloadPods, &pods);
}

fn store(world: &mut World, shutdown: &Value, record: &Value) {
    let data = json!({"shutdown": shutdown.to_string(), "shutdown-pods": record.to_string()});
    world.set(ConfigMaps, &[json!({"metadata": {"name": "maint-control", "namespace": "maint"}, "data": data})]);
}

/// The pod is on worker2, and its data on worker3.
fn moved_by_shutdown() -> World {
    let workload = json!({"namespace": "shop", "kind": "Deployment", "name": "photos"});
    let stopped =
        json!({"workload": workload, "name": "old", "node": "worker3", "template": "", "dataPaths": ["/srv"]});
    let shutdown = json!({"by": "anna", "since": ago(900), "boots": {}, "hasEnded": true});

    let mut world = World::healthy();
    place(&mut world, "worker2");
    store(&mut world, &shutdown, &json!({"since": ago(900), "pods": [stopped]}));
    world
}

/// The same state after a run.
fn moved_by_run() -> World {
    let workload = json!({"namespace": "shop", "kind": "Deployment", "name": "photos", "podNodes": {"old": "worker3"}});
    let entry = json!({"reason": "PodAwayFromData", "object": "Deployment shop/photos", "message": AWAY});
    let status = json!({"phase": "Succeeded", "workloads": [workload], "unrecovered": [entry]});

    let mut world = World::healthy();
    place(&mut world, "worker2");
    world.set(Maintenances, &[json!({"metadata": {"name": "a"}, "spec": {"nodeName": "worker3"}, "status": status})]);
    world
}

/// Stores what `maint shutdown` stores of this cluster.
fn shut_down(world: &mut World) {
    let case = world.case();
    let step = Procedure::new("anna".to_owned(), None, now(), 300).step(&case.facts, &case.settings, now());
    let Step::Record(shutdown, ..) = step else { panic!("{step:?}") };

    let record = crate::api::StoppedPods { since: shutdown.since, ..record_of(&case) };
    store(world, &json!(shutdown), &json!(record));
}

/// Ends the shutdown, as the service does.
fn start(world: &mut World) {
    let case = world.case();
    let since = case.facts.shutdown(&case.settings).document().expect("a shutdown").since;
    let data = json!({names::STATE_SHUTDOWN_ENDED_KEY: since});
    world.of(ConfigMaps).push(json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": data}));
}

/// The node in the command that pins the workload, if it is asked to pin it to worker2.
fn pinned_to(world: &mut World) -> &'static str {
    let case = world.case();
    let fix = pin_to_node("Deployment", "shop", "photos", "worker2", &case.facts, &case.settings).expect("a command");
    ["worker2", "worker3"].into_iter().find(|node| fix.command.line().contains(node)).expect("a node")
}

fn post_check_blocks(world: &mut World) -> bool {
    let Case { facts, settings, .. } = &world.case();
    let found = examine(&PostCheckInput { facts, settings, nodes: &[], is_dump: false, now: now() });
    found.lines.iter().any(|line| line.reason == Reason::PodAwayFromData && line.status == Status::Block)
}

#[test]
fn a_moved_pod_is_pinned_to_its_data_and_fails_the_post_check() {
    for mut world in [moved_by_shutdown(), moved_by_run()] {
        assert!(post_check_blocks(&mut world));
        assert_eq!(pinned_to(&mut world), "worker3");

        world.set(WorkloadPods, &[]);
        assert_eq!(pinned_to(&mut world), "worker3", "the target's pods are enough");
    }
}

#[test]
fn an_accepted_move_makes_the_new_node_the_one_with_the_data() {
    let mut world = moved_by_shutdown();
    let data = json!({"working": json!({"at": ago(60), "boots": {}, "workloads": {}}).to_string()});
    world.of(ConfigMaps).push(json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": data}));

    assert!(!post_check_blocks(&mut world));
    assert_eq!(pinned_to(&mut world), "worker2");
}

#[test]
fn the_plan_of_a_shutdown_promises_a_moved_pod_no_data() {
    for mut world in [moved_by_shutdown(), moved_by_run()] {
        let case = world.case();
        let warnings = plan(&case).warnings(&case.facts, &case.settings, 900);
        let found: Vec<String> = warnings.iter().map(ToString::to_string).collect();
        assert_eq!(found, [format!("{AWAY}; the start will leave it there")]);
    }
}

#[test]
fn a_further_shutdown_does_not_forget_where_the_data_is() {
    for mut world in [moved_by_shutdown(), moved_by_run()] {
        shut_down(&mut world);
        // The command is repeated when the pod is gone.
        let mut repeated = world.clone();
        repeated.set(WorkloadPods, &[]);
        shut_down(&mut repeated);

        for mut world in [world, repeated] {
            start(&mut world);
            place(&mut world, "worker2");
            assert!(post_check_blocks(&mut world));
            assert_eq!(pinned_to(&mut world), "worker3");

            place(&mut world, "worker3");
            let case = world.case();
            assert!(pods_away_from_data(&case.facts, &case.settings).is_empty(), "a return is no move");
        }
    }
}
