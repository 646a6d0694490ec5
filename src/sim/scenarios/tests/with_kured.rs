//! Nights in which kured reboots.

mod scenarios;
mod seeds;

use super::super::kured::{Chaos, KuredResult, SCENARIOS, Scenario, simulate, simulate_random};
use super::*;

/// Plays a night in a runtime of its own.
fn run_scenario(scenario: &Scenario, plan: &Plan) -> KuredResult {
    sample::block_on(simulate(Transport::Typed, scenario, plan))
}
