//! API outages and failures of other nodes during a run.

use super::simulation::Simulation;
use super::table::*;
use super::world::later;
use crate::api::Phase::{Returning, Settling};
use crate::api::SourceId;
use crate::api::v1alpha1::IncidentKind;
use crate::election::Outage;

fn outage_has_ended(sim: &mut Simulation) {
    sim.scene.outage =
        Some(Outage { kind: IncidentKind::ApiOutage, from: later(sim.scene.now, -60), until: sim.scene.now });
}

#[test]
fn outage_is_reported_once_across_leaders() {
    let mut sim = Simulation::new(reboot());
    sim.run_until(Returning, 0);
    a_minute(&mut sim);
    for _ in 0..2 {
        outage_has_ended(&mut sim);
        new_leader(&mut sim);
        sim.advance();
        sim.advance();
        assert_eq!(sim.messages(), "started:info incident:warning");
    }
    sim.run();
    assert!(
        sim.status().outbox[2].text.contains("warning: the Kubernetes API was unreachable for 1m"),
        "{}",
        sim.describe()
    );
}

#[test]
fn an_outage_before_the_run_is_not_part_of_it() {
    let mut sim = Simulation::new(reboot());
    outage_has_ended(&mut sim);
    sim.run();
    assert_eq!(sim.messages(), "started:info finished:info");
}

fn without_spare_voter() -> Simulation {
    let mut sim = Simulation::new(reboot());
    sim.scene.settings.control_plane.allow_quorum_loss = true;
    let worker = sim.scene.world.named(SourceId::Nodes, "worker3");
    worker["metadata"]["labels"].take();
    worker["status"]["conditions"].as_array_mut().unwrap().pop();
    sim
}

#[test]
fn an_expected_outage_is_no_warning() {
    let mut sim = without_spare_voter();
    sim.run_until(Returning, 0);
    assert_eq!(crate::plan::api_lost(sim.scene.maintenance.as_ref().unwrap(), sim.scene.now, sim.scene.now), None);
    a_minute(&mut sim);
    outage_has_ended(&mut sim);
    sim.run();
    let status = sim.status();
    assert!(!status.warnings.iter().any(|warning| warning.contains("unreachable")), "{:?}", status.warnings);
    assert!(status.timeline.iter().any(|entry| entry.message.starts_with("as expected, the Kubernetes API was")));
    assert_eq!(
        (status.incidents.len(), sim.messages().as_str()),
        (1, "started:info finished:info"),
        "{:?}",
        status.warnings
    );
}

#[test]
fn an_outage_before_the_handover_is_not_expected() {
    let mut sim = without_spare_voter();
    sim.run_until(crate::api::Phase::Acting, 0);
    assert_eq!(sim.status().offered_at, None);
    sim.scene.now = later(sim.scene.now, 61);
    outage_has_ended(&mut sim);
    sim.run();
    assert!(sim.status().warnings.iter().any(|warning| warning.contains("unreachable for 1m")), "{}", sim.describe());
}

#[test]
fn an_outage_after_the_return_is_not_expected() {
    let mut sim = without_spare_voter();
    sim.run_until(Settling, 0);
    sim.scene.now = later(sim.scene.now, 61);
    outage_has_ended(&mut sim);
    sim.run();
    assert!(sim.status().warnings.iter().any(|warning| warning.contains("unreachable for 1m")), "{}", sim.describe());
}

#[test]
fn a_node_failure_notifies_in_the_next_step() {
    let mut sim = Simulation::new(reboot());
    sim.run_until(Returning, 0);
    other_down(&mut sim);
    sim.advance();
    assert_eq!(sim.messages(), "started:info incident:critical");
    other_up(&mut sim);
    sim.run_until(Settling, 0);
    assert_eq!(crate::notification::open(&sim.status().outbox).count(), 0);
    assert!(sim.status().outbox[2].text.starts_with("worker3 is Ready again\n- resolved"), "{}", sim.describe());
    let incidents = sim.status().incidents;
    assert!(
        matches!(&incidents[..], [incident] if incident.node == "worker3" && incident.ended_at.is_some()),
        "{incidents:?}"
    );
}
