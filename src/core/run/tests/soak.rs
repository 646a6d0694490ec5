//! The sweeps and the time for which the cluster must be healthy overlap.

use serde_json::json;

use super::recovery::{advance_for, draining, set_pods};
use super::simulation::Simulation;
use super::table::*;
use crate::api::Phase::{Settling, Succeeded, Uncordoning, Verifying};
use crate::api::SourceId;
use crate::config::RunSettings;

/// Lets the node's DaemonSet lose its pod for this long.
fn lose_daemon_pod(sim: &mut Simulation, seconds: i64) {
    let set = sim.status().node.expect("a node").daemon_sets.remove(0);
    let (namespace, name) = set.split_once('/').expect("a full name");
    let set = json!({"metadata": {"name": name, "namespace": namespace}, "spec": {"template": {"spec": {}}},
        "status": {"desiredNumberScheduled": 3, "numberReady": 3}});
    sim.scene.world.of(SourceId::DaemonSets).push(set);
    let pods = std::mem::take(sim.scene.world.of(SourceId::TargetPods));
    advance_for(sim, seconds);
    *sim.scene.world.of(SourceId::TargetPods) = pods;
}

fn lose_workload(sim: &mut Simulation, seconds: i64) {
    let pods = std::mem::take(sim.scene.world.of(SourceId::WorkloadPods));
    advance_for(sim, seconds);
    set_pods(sim, &pods);
}

fn lose_path(sim: &mut Simulation, seconds: i64) {
    break_path(sim);
    advance_for(sim, seconds);
    repair_path(sim);
}

#[test]
fn each_wait_counts_from_its_own_gates() {
    // What happens from the node's return, and about when the run then uncordons and ends.
    let rows: [(&str, fn(&mut Simulation), i64, i64); 7] = [
        ("nothing", |_| {}, 50, 68),
        ("a DaemonSet is late", |sim| lose_daemon_pod(sim, 26), 51, 87),
        ("it is later than the sweeps", |sim| lose_daemon_pod(sim, 80), 105, 141),
        (
            "it fails before the last sweep",
            |sim| {
                advance_for(sim, 40);
                lose_daemon_pod(sim, 20);
            },
            86,
            122,
        ),
        ("a workload is late", |sim| lose_workload(sim, 28), 50, 90),
        ("a path is late", |sim| lose_path(sim, 20), 70, 88),
        (
            "a change of leader delays one step",
            |sim| {
                advance_for(sim, 20);
                sim.scene.term += 1;
            },
            59,
            77,
        ),
    ];
    for (row, event, uncordons, ends) in rows {
        let (mut sim, _) = draining();
        sim.scene.settings.run = RunSettings::default();
        let status = sim.scene.maintenance.as_mut().and_then(|run| run.status.as_mut()).expect("a status");
        status.limits.as_mut().expect("limits").verify_seconds = 900;
        sim.run_until(Verifying, 0);
        let returned = sim.scene.now;
        event(&mut sim);

        for (phase, expected) in [(Uncordoning, uncordons), (Succeeded, ends)] {
            sim.run_until(phase, 0);
            let entered = sim.status().step_started_at.and_then(|at| at.instant()).expect("a time");
            let seconds = entered.duration_since(returned).as_secs();
            assert!(
                (expected - 1..=expected + 4).contains(&seconds),
                "{row}: {phase} after {seconds}s\n{}",
                sim.describe()
            );
        }
    }
}

#[test]
fn a_halt_before_the_uncordon_is_not_taken_for_health() {
    let (mut sim, _) = draining();
    sim.run_until(Uncordoning, 0);
    assert!(sim.status().healthy_since.is_some(), "{}", sim.describe());
    halt(&mut sim);
    advance_for(&mut sim, 100);
    unhalt(&mut sim);
    sim.run_until(Settling, 0);
    assert_eq!(sim.status().healthy_since, None);
}
