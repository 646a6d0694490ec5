//! A skip in every phase, and stops that meet a halt, an expiry or a resume.

use serde_json::json;

use super::simulation::Simulation;
use super::table::*;
use super::world::TARGET;
use crate::api::Phase::{Acting, BackingOut, Draining, Held, Returning, Settling};
use crate::api::{SourceId, names};
use crate::run::is_ready_for_action;

fn annotate(sim: &mut Simulation, key: &str, text: &str) {
    let run = sim.scene.maintenance.as_mut().expect("a Maintenance");
    run.metadata.annotations.get_or_insert_default().insert(key.to_owned(), text.to_owned());
}

fn skip(sim: &mut Simulation) {
    let hold = json!({"by": "anna", "username": "anna", "reason": "r", "skip": true}).to_string();
    if sim.scene.maintenance.as_ref().is_some_and(crate::facts::stop::needs_write) {
        annotate(sim, names::ANNOTATION_STOPPED, &hold);
    }
    sim.scene.annotate(TARGET, names::ANNOTATION_HOLD, Some(hold));
}

const SKIPPED: Row = Row {
    name: "in the drain",
    spec: reboot,
    setup: pods_stay,
    events: &[(Draining, 1, skip)],
    phase: "Cancelled",
    outcome: "NodeOnHold",
    effects: ROLLED_BACK,
    node: "schedulable",
    messages: BACKED_OUT,
    text: "anna skipped the node",
};

#[test]
fn a_stop_before_the_commit_ends_the_run() {
    check(&[
        SKIPPED,
        Row { name: "after the intent", setup: healthy, events: &[(Acting, 1, skip)], ..SKIPPED },
        Row { name: "during a halt", events: &[(Draining, 1, halt), (Draining, 2, skip)], ..SKIPPED },
        Row {
            name: "released before the leader looks",
            events: &[(Draining, 1, skip), (Draining, 0, release)],
            text: "anna (self-reported name) skipped the node",
            ..SKIPPED
        },
        Row {
            name: "a hold that ends before the halt",
            events: &[(Draining, 1, halt), (Draining, 1, hold), (BackingOut, 2, release), (BackingOut, 2, unhalt)],
            text: "anna put the node on hold",
            ..SKIPPED
        },
        Row {
            name: "a hold that ends after it has kept the cordon",
            events: &[(Draining, 1, hold), (BackingOut, 1, release)],
            effects: CORDON_KEPT,
            node: "cordoned by maint",
            text: "because of a hold; after its release, run: kubectl uncordon worker2",
            ..SKIPPED
        },
        Row {
            name: "an unreadable copy",
            events: &[(Draining, 1, |sim| annotate(sim, names::ANNOTATION_STOPPED, "{"))],
            text: "put the node on hold",
            ..SKIPPED
        },
    ]);
}

#[test]
fn a_run_succeeds_after_a_stop_that_has_no_cordon_to_keep() {
    let late = Row {
        setup: healthy,
        phase: "Succeeded",
        outcome: "Proven",
        effects: POD,
        messages: FINISHED,
        text: " and verified",
        ..SKIPPED
    };
    check(&[
        Row { name: "a skip that came too late", events: &[(Returning, 1, skip)], ..late },
        Row { name: "a skip while settling", events: &[(Settling, 0, skip)], ..late },
        Row { name: "a hold while settling", events: &[(Settling, 0, hold)], ..late },
    ]);
}

#[test]
fn a_stop_drops_the_retry_of_a_held_run() {
    let held = Row {
        setup: does_not_reboot,
        phase: "Held",
        outcome: "NodeDidNotReboot",
        effects: UP_TO_ACTION,
        node: "cordoned by maint, owned",
        messages: HELD,
        ..SKIPPED
    };
    check(&[
        Row {
            name: "a skip",
            events: &[(Held, 1, resume), (Held, 0, skip), (Held, 2, release)],
            text: "resumed the run while the node is on hold",
            ..held
        },
        Row {
            name: "a skip that ends before the halt",
            events: &[(Held, 1, halt), (Held, 1, resume), (Held, 1, skip), (Held, 2, release), (Held, 0, unhalt)],
            text: "resumed the run while the node is on hold",
            ..held
        },
        Row { name: "a cancel", events: &[(Held, 1, resume), (Held, 0, cancel)], text: "cancelled the retry", ..held },
    ]);
}

#[test]
fn the_last_read_before_the_pod_sees_a_hold_and_a_halt() {
    let stops: [fn(&mut Simulation); 4] = [hold, garble_hold, halt, garble_halt];
    for stop in stops {
        let mut sim = Simulation::new(reboot());
        sim.run_until(Acting, 1);
        let is_ready = |sim: &mut Simulation| {
            is_ready_for_action(&sim.scene.facts(), &sim.scene.settings, TARGET, "boot-worker2", sim.scene.now)
        };
        assert!(is_ready(&mut sim));
        stop(&mut sim);
        assert!(!is_ready(&mut sim));
    }
}

#[test]
fn a_repeated_request_ends_if_the_original_was_cancelled_meanwhile() {
    let mut sim = Simulation::new(reboot());
    annotate(&mut sim, names::ANNOTATION_REPEATS, "earlier");
    let mut facts = sim.scene.facts();
    let spec = crate::api::v1alpha1::MaintenanceSpec { cancel: super::simulation::operator_command(false), ..reboot() };
    let earlier = json!({"metadata": {"name": "earlier"}, "spec": spec, "status": {"phase": "Failed"}});
    sim.scene.world.of(SourceId::Maintenances).push(earlier);
    facts.maintenances = sim.scene.world.case().facts.maintenances;
    let (run, now) = (sim.scene.maintenance.clone().expect("a Maintenance"), sim.scene.now);
    assert_eq!(sim.decide_at(&run, &facts, now).status.outcome.as_str(), "Cancelled");
}
