//! DNS statistics in the status and in the final notification.

use super::simulation::Simulation;
use super::table::*;
use crate::api::{Phase, SourceId};

#[test]
fn outage_is_reported_once_for_any_result() {
    let ends: [(fn(&mut Simulation), Phase); 2] = [(|_| {}, Phase::Succeeded), (cancel, Phase::Cancelled)];
    for (event, end) in ends {
        let mut sim = Simulation::new(reboot());
        sim.run_until(Phase::Draining, 0);
        let (slices, from) = (std::mem::take(sim.scene.world.of(SourceId::EndpointSlices)), sim.scene.now);
        sim.advance();
        *sim.scene.world.of(SourceId::EndpointSlices) = slices;
        let expected = format!("NO DNS for {}", crate::text::duration(sim.scene.now.duration_since(from).as_secs()));
        event(&mut sim);
        sim.run();
        let text = sim.status().outbox.pop().expect("a message").text;
        assert_eq!((sim.phase(), text.matches(&expected).count()), (end, 1), "{expected} in {text}");
    }
}

#[test]
fn only_a_changed_count_causes_a_write() {
    let mut sim = Simulation::new(reboot());
    does_not_reboot(&mut sim.scene);
    sim.run_until(Phase::Held, 3);
    let before = sim.status();
    sim.advance();
    assert_eq!(sim.status(), before);
    sim.scene.world.of(SourceId::EndpointSlices).clear();
    sim.advance();
    assert!(sim.status().dns.expect("figures").had_outage());
}
