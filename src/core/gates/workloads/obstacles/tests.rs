//! Tests for pods that cannot come back.

use crate::api::Action;
use crate::gates::testing::prelude::*;
use crate::gates::workloads::GATE;

/// A field of the pod and its value, a change to the gate's input, and whether the gate blocks.
type Change = (&'static str, &'static str, Value, fn(&mut Case), bool);

/// A pod of ReplicaSet `web-1` with claim `data` on volume `pv`.
fn world() -> World {
    let (mut world, mut web) = (World::healthy(), pod("web-a"));
    web["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": "data"}}]);
    world.set(TargetPods, &[web]);
    world.set(PersistentVolumeClaims, &[json!({"metadata": {"name": "data", "namespace": "shop"}})]);
    let claim = json!({"namespace": "shop", "name": "data"});
    world.set(PersistentVolumes, &[json!({"metadata": {"name": "pv"}, "spec": {"claimRef": claim}})]);
    let metadata = json!({"name": "web-1", "namespace": "shop", "uid": "uid-web-1"});
    world.set(ReplicaSets, &[json!({"metadata": metadata, "spec": {}, "status": {}})]);
    world
}

fn delete(world: &mut World, source: crate::api::SourceId) {
    world.of(source)[0]["metadata"]["deletionTimestamp"] = json!(ago(86_400));
}

fn deleted_claim(world: &mut World) {
    delete(world, PersistentVolumeClaims);
}

pub(in crate::gates) fn table() -> Table {
    fn forbidden(case: &mut Case) {
        case.facts.persistent_volume_claims = failed(FailureKind::Forbidden);
    }
    fn not_queried(case: &mut Case) {
        case.facts.persistent_volume_claims = Observation::NotQueried;
    }
    fn not_queried_in_a_run(case: &mut Case) {
        not_queried(case);
        case.run = Some(RunContext::default());
    }
    let claim = "pod shop/web-a uses PersistentVolumeClaim shop/data, which is being deleted, so its data can be lost \
                 when the pod stops; copy the data";
    let rows: &[Row] = &[
        ("nothing is deleted", same, start, Pass, Passed, "no pod on worker2 would be lost"),
        ("a deleted claim", deleted_claim, start, Block, ClaimBeingDeleted, claim),
        ("a deleted volume", |w| delete(w, PersistentVolumes), start, Block, VolumeBeingDeleted, "PersistentVolume pv"),
        ("a deleted controller", |w| delete(w, ReplicaSets), start, Block, ControllerBeingDeleted, "shop/web-1"),
        ("earlier roles", same, forbidden, Warn, ObservationFailed, "apply the roles"),
        ("an earlier dump", same, not_queried, Warn, NotAsked, "the input contains none"),
        ("a run without claims", same, not_queried_in_a_run, Unknown, NotAsked, "persistent-volume-claims"),
    ];
    Table::new(world, rows)
}

#[test]
fn deleted_claim_blocks_only_if_the_maintenance_releases_it() {
    fn by_kured(case: &mut Case) {
        case.run = Some(RunContext { action: Some(Action::Kured), ..RunContext::default() });
    }
    fn no_reboot(case: &mut Case) {
        case.scope.reboots = false;
    }
    fn restart(case: &mut Case) {
        no_reboot(case);
        cordon_only(case);
    }
    let skip = || json!({"cluster.x-k8s.io/drain": "skip"});
    let rows: [Change; 12] = [
        ("metadata", "namespace", json!("other"), start, false),
        ("spec", "volumes", json!([{"name": "data", "ephemeral": {}}]), start, false),
        ("metadata", "deletionTimestamp", json!(ago(1)), start, false),
        ("status", "phase", json!("Succeeded"), start, false),
        ("status", "phase", json!("Succeeded"), by_kured, true),
        ("metadata", "ownerReferences", json!([]), start, true),
        ("metadata", "annotations", json!({"maint.dev/exempt": "scratch data"}), start, true),
        ("metadata", "labels", skip(), start, true),
        ("metadata", "labels", skip(), no_reboot, false),
        ("status", "phase", json!("Running"), no_reboot, true),
        ("status", "phase", json!("Running"), cordon_only, true),
        ("status", "phase", json!("Running"), restart, false),
    ];
    for (row, (part, key, value, configure, blocks)) in rows.into_iter().enumerate() {
        let mut world = world();
        deleted_claim(&mut world);
        world.of(TargetPods)[0][part][key] = value;
        let mut case = world.case();
        configure(&mut case);
        let finding = case.evaluate(&GATE);
        assert_eq!((finding.blocks(), finding.reason == ClaimBeingDeleted), (blocks, blocks), "{row}: {finding:?}");
    }
}

#[test]
fn eviction_can_be_allowed_without_a_controller_but_not_without_a_volume() {
    for (source, annotation, value, expected) in [
        (ReplicaSets, "maint.dev/evict", "true", Pass),
        (PersistentVolumes, "maint.dev/evict", "true", Block),
        (PersistentVolumes, "maint.dev/exempt", "an NFS share", Warn),
    ] {
        let mut world = world();
        delete(&mut world, source);
        world.of(TargetPods)[0]["metadata"]["annotations"] = json!({annotation: value});
        assert_eq!(world.case().evaluate(&GATE).status, expected, "{source} {annotation}");
    }
}

#[test]
fn deleted_stateful_set_blocks() {
    let mut world = world();
    delete(&mut world, ReplicaSets);
    *world.of(StatefulSets) = std::mem::take(world.of(ReplicaSets));
    world.of(TargetPods)[0]["metadata"]["ownerReferences"][0]["kind"] = json!("StatefulSet");
    let finding = world.case().evaluate(&GATE);
    assert!(finding.blocks() && finding.message.contains("belongs to StatefulSet shop/web-1"), "{finding:?}");
}
