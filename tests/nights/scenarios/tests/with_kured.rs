//! Tests of simulations in which kured reboots the nodes.

mod crashes;
pub(super) mod fleets;
mod forecasts;
mod requests;
mod scenarios;
mod seeds;

use super::super::kured::{Chaos, KuredResult, SCENARIOS, Scenario, simulate, simulate_random};
use super::*;

/// Runs a simulation in its own runtime.
fn run_scenario(scenario: &Scenario, plan: &Plan) -> KuredResult {
    sample::block_on(simulate(Transport::Typed, scenario, plan))
}
