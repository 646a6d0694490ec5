//! A running Job may finish before the drain.

use serde_json::{Value, json};

use super::simulation::Simulation;
use super::table::*;
use super::world::later;
use crate::api::Phase::{Cancelled, Cordoning, Draining, Succeeded};
use crate::api::SourceId;
use crate::api::v1alpha1::MaintenanceSpec;

const INTERRUPTED: &str = "the drain interrupted Job backup/dump";

/// A request for a node on which a Job began eight minutes ago.
fn with_job(spec: MaintenanceSpec) -> Simulation {
    let mut sim = Simulation::new(spec);
    let mut pod = super::world::pod("backup", "dump-0");
    pod["metadata"]["ownerReferences"] = json!([{"kind": "Job", "name": "dump", "uid": "job", "controller": true}]);
    pod["metadata"]["creationTimestamp"] = json!(later(sim.scene.now, -480));
    sim.scene.world.of(SourceId::TargetPods).push(pod);
    sim
}

fn job_pod(sim: &mut Simulation) -> &mut Value {
    let pods = sim.scene.world.of(SourceId::TargetPods);
    pods.iter_mut().find(|pod| pod["metadata"]["name"] == "dump-0").expect("the Job's pod")
}

fn wait(sim: &mut Simulation, seconds: i64) {
    let end = later(sim.scene.now, seconds);
    while sim.scene.now < end {
        sim.advance();
    }
    assert_eq!((sim.phase(), sim.effect_line().as_str()), (Cordoning, "add-finalizer cordon"), "{}", sim.describe());
}

fn seconds_until_drain(sim: &mut Simulation) -> i64 {
    let began = sim.scene.now;
    sim.run_until(Draining, 0);
    sim.scene.now.duration_since(began).as_secs()
}

/// The notification of the result.
fn result(sim: &mut Simulation) -> String {
    sim.run();
    assert_eq!(sim.phase(), Succeeded, "{}", sim.describe());
    sim.status().outbox.pop().expect("a notification").text
}

#[test]
fn a_job_finishes_before_any_eviction_and_outside_the_timeouts() {
    let mut sim = with_job(reboot());
    wait(&mut sim, 300);
    let message = sim.status().message;
    assert!(
        message.starts_with("cordoned; waiting for Job backup/dump to finish, until Mon 2026-11-30 01:10"),
        "{message}"
    );

    job_pod(&mut sim)["status"]["phase"] = json!("Succeeded");
    assert!(seconds_until_drain(&mut sim) <= 2);
    let text = result(&mut sim);
    assert!(text.contains("2 pods evicted") && !text.contains("Job"), "{text}");
}

#[test]
fn the_wait_ends_after_ten_minutes_under_any_leader_and_the_result_names_the_job() {
    let mut sim = with_job(reboot());
    let began = sim.scene.now;
    wait(&mut sim, 400);
    new_leader(&mut sim);
    sim.run_until(Draining, 0);
    assert!((600..=610).contains(&sim.scene.now.duration_since(began).as_secs()), "{}", sim.describe());

    sim.advance();
    new_leader(&mut sim);
    assert!(result(&mut sim).contains(INTERRUPTED));
    assert!(sim.status().message.contains("interrupted Job backup/dump"), "{}", sim.describe());
}

#[test]
fn a_pod_that_turns_two_hours_old_meanwhile_is_still_awaited() {
    let mut sim = with_job(manual());
    job_pod(&mut sim)["metadata"]["creationTimestamp"] = json!(later(sim.scene.now, -7100));
    wait(&mut sim, 300);
}

#[test]
fn a_job_that_tries_again_is_still_awaited() {
    let mut sim = with_job(reboot());
    wait(&mut sim, 60);
    job_pod(&mut sim)["status"]["containerStatuses"] = json!([{"restartCount": 1}]);
    wait(&mut sim, 300);
}

#[test]
fn a_pod_that_has_passed_the_cordon_is_not_awaited() {
    let mut sim = with_job(reboot());
    wait(&mut sim, 60);
    job_pod(&mut sim)["metadata"]["creationTimestamp"] = json!(sim.scene.now);
    job_pod(&mut sim)["spec"]["tolerations"] = json!([{"operator": "Exists"}]);
    assert!(seconds_until_drain(&mut sim) <= 2);
}

#[test]
fn the_wait_leaves_the_time_to_drain_before_the_hard_stop() {
    let mut sim = with_job(reboot());
    super::windows::window(&mut sim.scene, "00:30", "01:05");
    // The hand-over may take 60 seconds, and the pods 30.
    assert!((210..=212).contains(&seconds_until_drain(&mut sim)), "{}", sim.describe());
    assert!(result(&mut sim).contains(INTERRUPTED));
}

#[test]
fn a_cancelled_run_names_no_job_that_is_still_running() {
    for is_refused in [false, true] {
        let mut sim = with_job(manual());
        pods_stay(&mut sim.scene);
        wait(&mut sim, 60);
        if is_refused {
            sim.run_until(Draining, 1);
            assert_eq!(sim.status().drain.expect("a drain").evicted_job_pods.len(), 1);
        }
        cancel(&mut sim);
        sim.run();
        assert_eq!((sim.phase(), sim.status().warnings), (Cancelled, Vec::new()), "{}", sim.describe());
    }
}

#[test]
fn the_result_names_a_job_that_the_drain_has_skipped() {
    let mut sim = with_job(reboot());
    job_pod(&mut sim)["metadata"]["labels"] = json!({"cluster.x-k8s.io/drain": "skip"});
    assert!(seconds_until_drain(&mut sim) < 20);
    assert!(result(&mut sim).contains("Job backup/dump had not finished when the reboot of worker2 began"));
}
