//! API outages and failures of other nodes during a run.

use super::play::Play;
use super::table::*;
use super::world::later;
use crate::api::Phase::{Returning, Settling};
use crate::api::SourceId;
use crate::api::record::IncidentKind;
use crate::election::Outage;

fn outage_has_ended(play: &mut Play) {
    play.scene.outage =
        Some(Outage { kind: IncidentKind::ApiOutage, from: later(play.scene.now, -60), until: play.scene.now });
}

#[test]
fn an_outage_is_reported_once_whoever_leads() {
    let mut play = Play::new(reboot());
    play.run_until(Returning, 0);
    a_minute(&mut play);
    for _ in 0..2 {
        outage_has_ended(&mut play);
        new_leader(&mut play);
        play.turn();
        play.turn();
        assert_eq!(play.messages(), "started:info incident:warning");
    }
    play.run();
    assert!(
        play.status().outbox[2].text.contains("warning: the Kubernetes API was unreachable for 60 s"),
        "{}",
        play.told()
    );
}

#[test]
fn an_outage_before_the_run_is_not_part_of_it() {
    let mut play = Play::new(reboot());
    outage_has_ended(&mut play);
    play.run();
    assert_eq!(play.messages(), "started:info finished:info");
}

#[test]
fn an_expected_outage_is_only_in_the_result() {
    let mut play = Play::new(reboot());
    play.scene.settings.control_plane.allow_quorum_loss = true;
    let worker = play.scene.world.named(SourceId::Nodes, "worker3");
    worker["metadata"]["labels"].take();
    worker["status"]["conditions"].as_array_mut().unwrap().pop();
    play.run_until(Returning, 0);
    assert_eq!(crate::plan::api_lost(play.scene.record.as_ref().unwrap(), play.scene.now, play.scene.now), None);
    a_minute(&mut play);
    outage_has_ended(&mut play);
    play.run();
    assert_eq!(play.messages(), "started:info finished:warning");
}

#[test]
fn a_node_failure_notifies_in_the_next_step() {
    let mut play = Play::new(reboot());
    play.run_until(Returning, 0);
    other_down(&mut play);
    play.turn();
    assert_eq!(play.messages(), "started:info incident:critical");
    other_up(&mut play);
    play.run_until(Settling, 0);
    let incidents = play.status().incidents;
    assert!(matches!(&incidents[..], [one] if one.node == "worker3" && one.ended_at.is_some()), "{incidents:?}");
}
