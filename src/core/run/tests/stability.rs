//! The wait after Longhorn has blocked a request.

use serde_json::json;

use super::simulation::{Crash, Simulation, spec};
use super::world::later;
use crate::api::{Phase, SourceId};

const WAIT: i64 = 60;

fn request() -> Simulation {
    let mut sim = Simulation::new(spec("reboot", "pod"));
    sim.scene.settings.run.settle_for_seconds = WAIT;
    sim.scene.world.install_longhorn();
    sim
}

/// Takes one step with a volume in this state.
fn step_with(sim: &mut Simulation, state: &str) {
    sim.scene.world.named(SourceId::LonghornVolumes, "pvc-a")["status"]["state"] = json!(state);
    sim.advance();
}

/// The seconds from now to the start, with a healthy volume. Adding the finalizer takes one.
fn seconds_to_start(sim: &mut Simulation) -> i64 {
    let from = sim.scene.now;
    step_with(sim, "attached");
    sim.run_until(Phase::Cordoning, 0);
    assert_eq!(sim.status().storage_wait, None);
    sim.status().step_started_at.and_then(|at| at.instant()).expect("a time").duration_since(from).as_secs() - 1
}

fn add_finished_run(sim: &mut Simulation, phase: &str, outcome: &str) {
    sim.scene.others.push(json!({
        "metadata": {"name": "worker1-1", "uid": "uid-worker1"}, "spec": {"nodeName": "worker1", "trigger": "manual"},
        "status": {"phase": phase, "outcome": outcome, "stepStartedAt": later(sim.scene.now, -1).to_string()},
    }));
}

#[test]
fn only_a_request_that_longhorn_blocked_waits() {
    assert_eq!(seconds_to_start(&mut request()), 0);
    let mut unreadable = request();
    step_with(&mut unreadable, "of a newer release");
    assert_eq!(seconds_to_start(&mut unreadable), 0);
    let mut blocked = request();
    step_with(&mut blocked, "attaching");
    assert_eq!(seconds_to_start(&mut blocked), WAIT);
}

#[test]
fn a_read_that_does_not_pass_restarts_the_wait() {
    for state in ["detaching", "of a newer release"] {
        let mut sim = request();
        for state in ["attaching", "attached", "attached", state] {
            step_with(&mut sim, state);
        }
        assert_eq!(seconds_to_start(&mut sim), WAIT, "{state}");
    }
}

#[test]
fn the_status_explains_the_wait_and_a_new_leader_continues_it() {
    let mut sim = request();
    step_with(&mut sim, "attaching");
    let end = later(sim.scene.now, WAIT);
    step_with(&mut sim, "attached");
    let status = sim.status();
    assert_eq!(status.message, format!("waits: Longhorn has recovered and must stay healthy for 1m, until {end}"));
    assert_eq!((&status.timeline.last().expect("an entry").message, &status.blocked_since), (&status.message, &None));
    sim.advance();
    assert_eq!(sim.status(), status, "waiting needs no write");
    sim.crash = Some(Crash { effects_done: 0, before_write: true });
    sim.advance();
    let left = end.duration_since(sim.scene.now).as_secs();
    assert_eq!((left > 0, seconds_to_start(&mut sim)), (true, left));
}

#[test]
fn a_run_that_settled_after_the_block_has_waited_already() {
    let rows = [("Succeeded", "Proven", 0), ("Succeeded", "AcceptedUnproven", WAIT), ("Cancelled", "Cancelled", WAIT)];
    for (phase, outcome, expected) in rows {
        let mut sim = request();
        step_with(&mut sim, "attaching");
        add_finished_run(&mut sim, phase, outcome);
        assert_eq!(seconds_to_start(&mut sim), expected, "{outcome}");
    }
    let mut sim = request();
    step_with(&mut sim, "attaching");
    add_finished_run(&mut sim, "Succeeded", "Proven");
    step_with(&mut sim, "attaching");
    assert_eq!(seconds_to_start(&mut sim), WAIT, "the block outlasted the run");
}
