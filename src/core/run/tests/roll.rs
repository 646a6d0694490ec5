//! A request of a rolling reboot, and what the end of a request says about others.

use serde_json::{Value, json};

use super::simulation::Simulation;
use super::table::*;
use super::world::{Scene, later};
use crate::api::Phase::{Draining, Pending};
use crate::api::v1alpha1::{MaintenanceSpec, Roll};
use crate::api::{Phase, SourceId, Time};

fn place(position: i64) -> Roll {
    Roll { id: "a".to_owned(), position, size: 3 }
}

/// The request for worker2, between those for worker1 and worker3.
pub(super) fn second() -> MaintenanceSpec {
    MaintenanceSpec { roll: Some(place(2)), boot_id: Some("boot-worker2".to_owned()), ..manual() }
}

fn member(position: i64) -> Value {
    let node = format!("worker{position}");
    json!({
        "metadata": {"name": format!("{node}-1"), "uid": node},
        "spec": {"nodeName": node, "trigger": "manual", "roll": place(position)},
        "status": {"phase": "Pending"},
    })
}

fn waiting(scene: &mut Scene) {
    scene.others = vec![member(1), member(3)];
}

fn first_is(sim: &mut Simulation, phase: &str, outcome: &str) {
    let at = Time::from(sim.scene.now);
    sim.scene.others[0]["status"] = json!({"phase": phase, "outcome": outcome, "stepStartedAt": at, "node": {}});
}

fn first_succeeds(sim: &mut Simulation) {
    first_is(sim, "Succeeded", "Proven");
}

fn hours(sim: &mut Simulation) {
    sim.scene.now = later(sim.scene.now, 7_200);
}

const ENDED: &str = "backed-out:warning";

const ROWS: &[Row] = &[
    case("it waits without a timeout")
        .spec(second)
        .setup(waiting)
        .events(&[(Pending, 1, hours)])
        .stays_pending()
        .says("waits: 2 of 3 in a rolling reboot, after worker1"),
    case("it starts in its turn, with a new leader")
        .spec(second)
        .setup(waiting)
        .events(&[(Pending, 1, hours), (Pending, 1, new_leader), (Pending, 1, first_succeeds)])
        .succeeds()
        .says(" and verified"),
    case("the first is cancelled")
        .spec(second)
        .setup(waiting)
        .events(&[(Pending, 1, |sim| first_is(sim, "Cancelled", "Cancelled"))])
        .succeeds()
        .says(" and verified"),
    case("the first fails")
        .spec(second)
        .setup(waiting)
        .events(&[(Pending, 1, |sim| first_is(sim, "Failed", "DrainDeadline"))])
        .ends_in("Cancelled", "RollStopped")
        .messages(ENDED)
        .says("maint reboot worker2 worker3"),
    case("the first is held")
        .spec(second)
        .setup(waiting)
        .events(&[(Pending, 1, |sim| first_is(sim, "Held", "NodeNotBack"))])
        .ends_in("Cancelled", "RollStopped")
        .messages(ENDED)
        .says("the rolling reboot stopped: the run on worker1 was held (worker1-1)"),
    case("an earlier request has reported the stop")
        .spec(second)
        .setup(waiting)
        .events(&[(Pending, 1, |sim| first_is(sim, "Cancelled", "RollStopped"))])
        .ends_in("Cancelled", "RollStopped")
        .says("it ended at worker1"),
    case("the others are unreadable")
        .spec(second)
        .setup(|scene| scene.cluster.unreadable.extend([SourceId::Maintenances]))
        .stays_pending()
        .says("cannot read the other requests"),
    case("a halt in its turn")
        .spec(second)
        .setup(waiting)
        .events(&[(Pending, 1, halt), (Pending, 1, first_succeeds)])
        .is_cancelled("StartTimeout")
        .effects("")
        .messages(ENDED)
        .says("control (Halted)"),
    case("its turn passed without a leader")
        .spec(second)
        .setup(waiting)
        .events(&[(Pending, 1, |sim| {
            first_succeeds(sim);
            hours(sim);
        })])
        .is_cancelled("StartTimeout")
        .effects("")
        .messages(ENDED)
        .says("no leader could start it in time"),
    case("the node reboots meanwhile")
        .spec(second)
        .setup(waiting)
        .events(&[(Pending, 1, |sim| sim.scene.boot())])
        .is_cancelled("WishWithdrawn")
        .effects("")
        .messages("backed-out:info")
        .says("the node rebooted after the request"),
    case("it is cancelled")
        .spec(second)
        .setup(waiting)
        .events(&[(Pending, 1, cancel)])
        .is_cancelled("Cancelled")
        .effects("")
        .messages(ENDED)
        .says("the rolling reboot continues with worker1, worker3"),
];

#[test]
fn a_request_follows_its_roll() {
    check(ROWS);
}

#[test]
fn the_start_timeout_counts_from_the_turn() {
    let mut sim = Simulation::new(second());
    waiting(&mut sim.scene);
    sim.advance();
    assert!(sim.status().blocked_since.is_some(), "a replica on the node may lead meanwhile");
    hours(&mut sim);
    other_down(&mut sim);
    first_succeeds(&mut sim);
    sim.advance();
    assert_eq!(sim.phase(), Pending, "{}", sim.describe());
    other_up(&mut sim);
    sim.run();
    assert_eq!(sim.phase(), Phase::Succeeded, "{}", sim.describe());
}

#[test]
fn the_notification_of_a_cancel_says_that_kured_asks_again() {
    for phase in [Pending, Draining] {
        let mut sim = Simulation::new(MaintenanceSpec { boot_id: Some("boot-worker2".to_owned()), ..by_kured() });
        with_kured(&mut sim.scene);
        sim.run_until(phase, 0);
        cancel(&mut sim);
        sim.run();
        let text = sim.status().outbox.pop().expect("a notification").text;
        assert!(text.contains("kured will ask again") && text.contains("maint skip worker2"), "{text}");
    }
}

#[test]
fn the_notification_of_an_uninstall_promises_no_further_attempt() {
    let mut sim = Simulation::new(MaintenanceSpec { boot_id: Some("boot-worker2".to_owned()), ..by_kured() });
    with_kured(&mut sim.scene);
    sim.run_until(Draining, 0);
    cancel(&mut sim);
    sim.edit_spec(|spec| spec.cancel.as_mut().expect("a command").by = crate::api::names::UNINSTALL_AUTHOR.to_owned());
    sim.run();
    let text = sim.status().outbox.pop().expect("a notification").text;
    assert!(text.contains("helm uninstall") && !text.contains("ask again") && !text.contains("maint skip"), "{text}");
}
