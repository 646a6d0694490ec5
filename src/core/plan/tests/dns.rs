//! The figures of DNS in the record and in its last message.

use super::play::Play;
use super::table::*;
use crate::api::{Phase, SourceId};

#[test]
fn an_outage_is_told_once_however_the_run_ends() {
    let ends: [(fn(&mut Play), Phase); 2] = [(|_| {}, Phase::Succeeded), (cancel, Phase::Cancelled)];
    for (event, end) in ends {
        let mut play = Play::new(reboot());
        play.run_until(Phase::Draining, 0);
        let (slices, from) = (std::mem::take(play.scene.world.of(SourceId::EndpointSlices)), play.scene.now);
        play.turn();
        *play.scene.world.of(SourceId::EndpointSlices) = slices;
        let words = format!("NO DNS for {} s", play.scene.now.duration_since(from).as_secs());
        event(&mut play);
        play.run();
        let text = play.status().outbox.pop().expect("a message").text;
        assert_eq!((play.phase(), text.matches(&words).count()), (end, 1), "{words} in {text}");
    }
}

#[test]
fn only_another_number_is_worth_a_write() {
    let mut play = Play::new(reboot());
    does_not_reboot(&mut play.scene);
    play.run_until(Phase::Held, 3);
    let before = play.status();
    play.turn();
    assert_eq!(play.status(), before);
    play.scene.world.of(SourceId::EndpointSlices).clear();
    play.turn();
    assert!(play.status().dns.expect("figures").had_outage());
}
