//! A pinned pod keeps running until nothing else delays the action.

use serde_json::json;

use super::host::{examining, report};
use super::simulation::Simulation;
use super::table::*;
use super::world::{TARGET, later};
use crate::api::Phase::{Acting, Draining, Failed, Returning, Succeeded};
use crate::api::SourceId;
use crate::api::v1alpha1::{Maintenance, MaintenanceSpec};
use crate::run::required_facts;

/// A drain with much time that has just begun.
fn draining(spec: MaintenanceSpec, setup: fn(&mut Simulation)) -> Simulation {
    let mut sim = examining(spec);
    sim.scene.settings.run.drain_timeout_seconds = 1800;
    let mut pod = super::world::pod("shop", "notes-9");
    pod["metadata"]["ownerReferences"][0]["name"] = json!("notes");
    pod["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": TARGET});
    sim.scene.world.of(SourceId::TargetPods).push(pod);
    setup(&mut sim);
    sim.run_until(Draining, 0);
    sim
}

fn is_running(sim: &mut Simulation) -> bool {
    sim.scene.world.of(SourceId::TargetPods).iter().any(|pod| pod["metadata"]["name"] == "notes-9")
}

/// Returns the seconds until the pod's eviction.
fn until_evicted(sim: &mut Simulation) -> i64 {
    let began = sim.scene.now;
    while is_running(sim) {
        assert!(sim.advance() && sim.phase() == Draining, "{}", sim.describe());
    }
    sim.scene.now.duration_since(began).as_secs()
}

fn examinations(sim: &Simulation) -> i64 {
    sim.status().host.expect("a host").attempt
}

#[test]
fn the_examination_for_the_hand_over_precedes_the_eviction() {
    let mut sim = draining(reboot(), |_| {});
    let at_start = examinations(&sim);
    until_evicted(&mut sim);
    assert_eq!(examinations(&sim), at_start + 1);

    let evicted = sim.scene.now;
    sim.run_until(Returning, 0);
    assert_eq!(examinations(&sim), at_start + 1);
    assert!(sim.scene.now <= later(evicted, 6), "{}", sim.describe());
    sim.run();
    assert_eq!(sim.phase(), Succeeded);
    sim.assert_nothing_left("a pinned pod");
}

#[test]
fn an_old_result_allows_no_action() {
    let mut sim = draining(reboot(), |_| {});
    until_evicted(&mut sim);
    a_minute(&mut sim);
    report(&mut sim).package_locks = vec!["apt (PID 7)".to_owned()];
    sim.run();
    assert_eq!((sim.phase(), sim.scene.pods_created.len()), (Failed, 0), "{}", sim.describe());
}

#[test]
fn a_mount_that_leaves_with_the_pod_need_not_return() {
    let mut sim = draining(reboot(), |sim| {
        report(sim).mounts.push("/var/lib/rancher/cloud".into());
        report(sim).manual.push("/var/lib/rancher/cloud".into());
    });
    until_evicted(&mut sim);
    report(&mut sim).mounts.pop();
    report(&mut sim).manual.clear();
    sim.run();
    assert_eq!(sim.phase(), Succeeded, "{}", sim.describe());
}

#[test]
fn a_busy_host_costs_the_pod_no_downtime() {
    let mut sim = draining(reboot(), |_| {});
    report(&mut sim).inhibitors = vec!["backup (PID 7): nightly".to_owned()];
    sim.run();
    assert_eq!((sim.phase(), is_running(&mut sim)), (Failed, true), "{}", sim.describe());
    sim.assert_nothing_left("a busy host");
}

#[test]
fn the_pod_runs_while_the_hand_over_would_wait_for_dns() {
    let mut sim = draining(reboot(), |_| {});
    let slices = std::mem::take(sim.scene.world.of(SourceId::EndpointSlices));
    sim.run_until(Draining, 8);
    let (status, run) = (sim.status(), sim.scene.maintenance.clone().expect("a record"));
    assert!(is_running(&mut sim) && status.message.starts_with("cordoned; waiting for coredns"), "{}", sim.describe());
    assert!(status.drain.expect("a drain").waiting[0].starts_with("shop/notes-9 keeps running until the node can go"));
    assert!(required_facts(&run, &sim.scene.settings, None).sources.contains(&SourceId::Matrix));

    *sim.scene.world.of(SourceId::EndpointSlices) = slices;
    assert!(until_evicted(&mut sim) <= 12, "{}", sim.describe());
    sim.run_until(Succeeded, 0);
}

#[test]
fn a_gate_that_needs_the_eviction_only_delays_it() {
    let mut sim = draining(reboot(), |_| {});
    no_dns(&mut sim);
    sim.run_until(Draining, 6);
    new_leader(&mut sim);
    assert!(until_evicted(&mut sim) <= 70, "{}", sim.describe());
    sim.run_until(Acting, 1);
    assert_eq!(sim.status().intent, None, "the hand-over has its own check");
    reads_recover(&mut sim);
    sim.run_until(Succeeded, 0);
}

#[test]
fn the_pod_runs_until_kured_has_seen_the_cordon() {
    let mut sim = draining(by_kured(), |sim| with_kured(&mut sim.scene));
    until_evicted(&mut sim);
    let query = sim.scene.maintenance.as_ref().and_then(Maintenance::last_query).expect("a query");
    assert_eq!(query.epoch, sim.status().kured.expect("kured").query_epoch);
    sim.run_until(Succeeded, 0);
}
