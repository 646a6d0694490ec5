//! Tests for volumes that may go offline with the target, and for the agreement of start and handover.

use super::*;
use crate::config::SingleReplica;

/// Pod `media/db-1` on the target uses the strict-local volume `db`. Its owner has this many members and Ready members.
fn member_of(kind: &str, members: i64, ready: i64) -> World {
    let mut world = world();
    world.setting("node-drain-policy", "allow-if-replica-is-stopped");
    world.attach("db", "worker2", &["worker2"]);
    world.spec("db")["dataLocality"] = json!("strict-local");
    let mut member = pod("db-1");
    member["metadata"]["namespace"] = json!("media");
    member["metadata"]["ownerReferences"] = json!([{"kind": kind, "name": "db", "uid": "u", "controller": true}]);
    member["spec"]["volumes"] = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "db"}}]);
    let owner = [json!({
        "metadata": {"name": "db", "namespace": "media", "uid": "u"},
        "spec": {"instances": members, "replicas": members},
        "status": {"readyInstances": ready, "readyReplicas": ready, "replicas": members},
    })];
    world.0.extend([(TargetPods, vec![member]), (CnpgClusters, owner.to_vec()), (StatefulSets, owner.to_vec())]);
    world
}

/// The pod of a Deployment selects the target, which has the only replica of its volume.
fn pinned_app() -> World {
    let mut world = member_of("ReplicaSet", 1, 1);
    world.spec("db")["dataLocality"] = json!("disabled");
    app(&mut world)["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": "worker2"});
    world
}

fn app(world: &mut World) -> &mut Value {
    world.named(TargetPods, "db-1")
}

#[test]
fn a_single_replica_whose_pods_all_wait_for_the_node_only_warns() {
    fn policy(world: &mut World, name: &str) {
        world.setting("node-drain-policy", name);
    }
    fn unpin(world: &mut World) {
        app(world)["spec"]["nodeSelector"] = json!({});
    }
    fn second_pod(world: &mut World, node: &str) {
        let mut second = app(world).clone();
        second["metadata"]["name"] = json!("second");
        second["spec"]["nodeName"] = json!(node);
        second["spec"]["nodeSelector"] = json!({});
        world.of(TargetPods).push(second);
    }
    type Variant = (&'static str, fn(&mut World), fn(&mut Case), Status);
    #[rustfmt::skip]
    let rows: &[Variant] = &[
        ("stopped replicas are allowed", same, start, Warn),
        ("a large cluster", same, |c| c.settings.workloads.capacity_max_nodes = 0, Warn),
        ("always allowed", |w| policy(w, "always-allow"), start, Warn),
        ("Longhorn evicts all", |w| policy(w, "block-for-eviction"), start, Warn),
        ("Longhorn evicts it", |w| policy(w, "block-for-eviction-if-contains-last-replica"), start, Warn),
        ("the default policy", |w| policy(w, "block-if-contains-last-replica"), start, Block),
        ("an unknown policy", |w| policy(w, "new"), start, Block),
        ("not pinned", unpin, start, Block),
        ("only strict-local", |w| { unpin(w); w.spec("db")["dataLocality"] = json!("strict-local"); }, start, Block),
        ("no node admits it", |w| app(w)["spec"]["nodeSelector"] = json!({"a": "b"}), start, Block),
        ("a second pod can move", |w| second_pod(w, "worker2"), start, Block),
        ("a second pod is elsewhere", |w| second_pod(w, "worker1"), start, Block),
        ("attached elsewhere", |w| w.status("db")["currentNodeID"] = json!("worker1"), start, Block),
        ("shared", |w| w.spec("db")["accessMode"] = json!("rwx"), start, Block),
        ("no pod", |w| w.of(TargetPods).clear(), start, Block),
        ("a malformed pod", |w| w.of(TargetPods).push(json!(7)), start, Block),
        ("skipped", |w| app(w)["metadata"]["labels"]["cluster.x-k8s.io/drain"] = json!("skip"), start, Block),
        ("it returns", |w| app(w)["spec"]["tolerations"] = json!([{"operator": "Exists"}]), start, Block),
        ("unread pods", same, |c| c.facts.other_pods = Observation::NotQueried, Block),
        ("no drain", same, cordon_only, Block),
        ("a power-off", same, |c| scope(c, "power-off"), Block),
        ("blocked by config", same, |c| c.settings.longhorn.single_replica = SingleReplica::Block, Block),
        ("allowed by config", same, |c| c.settings.longhorn.single_replica = SingleReplica::Allow, Pass),
        ("still attached after the drain", same, |c| c.moment = Handover, Block),
    ];
    for (row, change, configure, expected) in rows {
        let mut world = pinned_app();
        change(&mut world);
        let mut case = world.case();
        case.facts.other_pods = case.facts.target_pods.clone();
        configure(&mut case);

        let finding = case.evaluate(&GATE);
        assert_eq!(finding.status, *expected, "{row}: {}", finding.message);
    }
}

/// Each node has no replica (0), a healthy one (1) or one that failed long ago (2).
fn shape(states: [usize; 3], desired: usize, attached: bool) -> World {
    let mut world = world();
    let with = |wanted: fn(usize) -> bool| -> Vec<&str> {
        NODES.into_iter().zip(states).filter(|(_, state)| wanted(*state)).map(|(node, _)| node).collect()
    };
    world.setting("node-drain-policy", "allow-if-replica-is-stopped");
    if attached {
        world.attach("v", "worker1", &with(|state| state > 0));
    } else {
        world.detach("v", &with(|state| state > 0));
    }
    world.spec("v")["numberOfReplicas"] = json!(desired);
    for node in with(|state| state == 2) {
        world.fail("v", node, 9_000);
    }
    if attached && with(|state| state == 1).len() >= desired {
        world.status("v")["robustness"] = json!("healthy");
    }
    world
}

#[test]
fn what_passes_at_the_start_passes_during_and_after_the_drain() {
    let mut started = 0;
    for number in 0..27 * 3 * 2 {
        let (states, desired) = ([number % 3, number / 3 % 3, number / 9 % 3], number / 27 % 3 + 1);
        let attached = number / 81 == 0;
        if shape(states, desired, attached).case().evaluate(&GATE).blocks() {
            continue;
        }
        started += 1;
        for evicted in [false, true] {
            let mut world = shape(states, desired, attached);
            world.cordon("worker2");
            if evicted && attached && states[1] == 1 {
                world.fail("v", "worker2", 30);
            }
            let finding = Case { moment: Handover, ..world.case() }.evaluate(&GATE);
            assert!(!finding.blocks(), "{states:?} of {desired}, evicted {evicted}: {}", finding.message);
        }
    }
    assert!(started > 50, "only {started} shapes can start");
}

#[test]
fn a_volume_that_is_only_on_an_ignored_node_that_is_off_warns() {
    for (config, expected) in [("", Block), ("limits.ignore_nodes = ['worker4']", Warn)] {
        let mut world = world();
        world.of(Nodes).push(node("worker4"));
        world.switch_off_worker("worker4");
        world.detach("own", &["worker4"]);

        let mut case = world.case();
        case.settings = settings(config);
        assert_eq!(case.evaluate(&super::super::GATE).status, expected, "{config}");
    }
}
