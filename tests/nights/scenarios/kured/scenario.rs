//! The scenarios of the demo's kind, with scripts that can also use the plan and its faults.

pub use maint_sim::installation::kured::scenario::{GHOST, longhorn, rebuilding, seed};

use super::KuredSimulation;
use crate::scenarios::{Plan, Setup, runner};

/// A scenario with kured.
pub type Scenario = maint_sim::installation::kured::scenario::Scenario<KuredSimulation>;

/// The base scenario, in which every run succeeds.
pub const SUCCESS: Scenario = Scenario::SUCCESS;
/// The base scenario in which every node is blocked.
pub const ALL_BLOCKED: Scenario = Scenario::ALL_BLOCKED;

/// The initial state of a scenario under a plan.
pub fn setup<'a>(scenario: &'a Scenario, plan: &Plan) -> Setup<'a> {
    scenario.setup(plan.seed, |setup| runner::adjust(plan, setup))
}
