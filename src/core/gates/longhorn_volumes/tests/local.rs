//! Tests for volumes that may go offline with the target, and for the agreement of start and handover.

use super::*;
use crate::config::{Settings, SingleReplica};
use crate::testing::pod;

/// Pod `media/db-1` on the target uses the strict-local volume `db`. Its owner has this many members and Ready members.
fn member_of(kind: &str, members: i64, ready: i64) -> World {
    let mut world = World::new();
    world.set("node-drain-policy", "allow-if-replica-is-stopped");
    world.docs.attach("db", "worker2", &["worker2"]);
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
    let facts = &mut world.case.facts;
    (facts.target_pods, facts.cnpg_clusters, facts.stateful_sets) = (good(&[member]), good(&owner), good(&owner));
    world
}

#[test]
fn strict_local_volume_of_a_replicated_database_only_warns() {
    let configured = |w: &mut World| {
        let text = "databases = [{ namespace = 'media', pods = 'app=web', instances = 3 }]";
        w.case.settings = Settings::parse(text, "f").expect("settings");
    };
    let single_node = |w: &mut World| {
        w.nodes = vec![node("worker2")];
        w.docs.volumes.retain(|one| one["metadata"]["name"] == "db");
    };
    let restart_at_handover = |w: &mut World| {
        w.scope("service-restart");
        w.at(Moment::Handover);
    };
    let rows: [(&str, &str, i64, i64, fn(&mut World), Status); 14] = [
        ("CloudNativePG", "Cluster", 3, 3, |_| {}, Status::Warn),
        ("a StatefulSet", "StatefulSet", 3, 3, |_| {}, Status::Warn),
        ("a configured database", "StrimziPodSet", 3, 3, configured, Status::Warn),
        ("a single node", "ReplicaSet", 1, 1, single_node, Status::Warn),
        ("a restart keeps it attached", "Cluster", 3, 3, restart_at_handover, Status::Warn),
        ("a Deployment", "ReplicaSet", 3, 3, |_| {}, Status::Block),
        ("one instance", "Cluster", 1, 1, |_| {}, Status::Block),
        ("a member is missing", "StatefulSet", 3, 2, |_| {}, Status::Block),
        ("it could follow its pod", "Cluster", 3, 3, |w| w.spec("db")["dataLocality"] = json!(""), Status::Block),
        ("the default policy", "Cluster", 3, 3, |w| drop(w.docs.settings.remove(0)), Status::Block),
        ("a power-off", "Cluster", 3, 3, |w| w.scope("power-off"), Status::Block),
        (
            "by config",
            "Cluster",
            3,
            3,
            |w| w.case.settings.longhorn.single_replica = SingleReplica::Block,
            Status::Block,
        ),
        ("still attached after the drain", "Cluster", 3, 3, |w| w.at(Moment::Handover), Status::Block),
        (
            "unread pods",
            "Cluster",
            3,
            3,
            |w| w.case.facts.target_pods = crate::facts::Observation::NotAsked,
            Status::Block,
        ),
    ];
    for (row, kind, members, ready, mutate, status) in rows {
        let mut world = member_of(kind, members, ready);
        mutate(&mut world);
        let finding = world.case().evaluate(&GATE);
        let expected = (status, Reason::LonghornLastReplicaOnTarget);
        assert_eq!((finding.status, finding.reason), expected, "{row}: {}", finding.message);
    }
}

/// Each node has no replica (0), a healthy one (1) or one that failed long ago (2).
fn shape(states: [usize; 3], desired: usize, attached: bool) -> World {
    let mut world = World::new();
    let with = |wanted: fn(usize) -> bool| -> Vec<&str> {
        NODES.into_iter().zip(states).filter(|(_, state)| wanted(*state)).map(|(node, _)| node).collect()
    };
    world.set("node-drain-policy", "allow-if-replica-is-stopped");
    if attached {
        world.docs.attach("v", "worker1", &with(|state| state > 0));
    } else {
        world.docs.detach("v", &with(|state| state > 0));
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
            world.at(Moment::Handover);
            world.cordon("worker2");
            if evicted && attached && states[1] == 1 {
                world.fail("v", "worker2", 30);
            }
            let finding = world.case().evaluate(&GATE);
            assert!(!finding.blocks(), "{states:?} of {desired}, evicted {evicted}: {}", finding.message);
        }
    }
    assert!(started > 50, "only {started} shapes can start");
}
