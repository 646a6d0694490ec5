//! Nights in which kured reboots.

mod scenarios;
mod seeds;

use super::super::kured::{Chaos, KuredNight, SCENARIOS, Scenario, play, play_by_chance};
use super::*;

/// Plays a night in a runtime of its own.
fn night(scenario: &Scenario, plan: &Plan) -> KuredNight {
    sample::block_on(play(Shell::Typed, scenario, plan))
}
