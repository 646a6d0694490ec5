//! Simulations: real maint replicas on the simulated cluster, with users and faults.
//!
//! `runner` runs every simulation. Each family supplies a [`Setup`], a script and its own view of the final state:
//! [`scenario`] maintains one node, [`kured`] lets kured reboot three, [`round`] works through a random cluster,
//! [`round::cycle`] shuts one down, [`one_server`] takes the API down with its node, and [`year`] leaves a cluster alone
//! for a year.
//!
//! For a given [`Transport`], the same seed and plan produce the same trace.

pub mod defaults;
mod drains;
mod end;
mod hooks;
pub mod inject;
#[cfg(test)]
pub(crate) mod jobs;
pub mod kured;
pub mod one_server;
pub(crate) mod operator;
mod people;
#[cfg(test)]
pub(crate) mod pinned;
mod recoveries;
pub mod round;
pub(crate) mod runner;
pub mod scenario;
#[cfg(test)]
pub(crate) mod staying;
#[cfg(test)]
pub(crate) mod stops;
mod surges;
#[cfg(test)]
pub(crate) mod tests;
mod two_drains;
#[cfg(test)]
pub(crate) mod waits;
pub mod year;

use std::time::Duration;

pub use maint_sim::installation::{REPLICAS, Setup, Transport, start_time};
use maint_sim::installation::{query_service, replica, transport};

pub use drains::DRAINS;
pub use end::FinalState;
pub use hooks::HOOKS;
pub use people::Person;
pub use runner::{Simulation, SimulationResult};
pub use scenario::{SCENARIOS, Scenario, UNATTENDED, simulate};
pub use surges::{SURGES, Surge};

use crate::faults::{Chances, Fault, FaultKind};

/// The node under maintenance. The first replica connects to its API server.
pub const TARGET: &str = "n1";
/// The name of the Maintenance.
pub const MAINTENANCE: &str = "n1-night";

/// The seed and faults of a simulation.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    /// The seed for all random choices.
    pub seed: u64,
    /// Scripted faults, each for the k-th write of a replica.
    pub script: Vec<(&'static str, u64, Fault)>,
    /// Random request faults, active during [`Plan::chaos`].
    pub chances: Chances,
    /// Random eviction faults, active during the same period.
    pub evictions: Chances,
    /// Faults that make the drain difficult.
    pub workload_faults: Vec<inject::workloads::WorkloadFault>,
    /// How long random faults last after the Maintenance is created. Zero disables them.
    pub chaos: Duration,
    /// Whether replicas crash and API servers become unreachable at random.
    pub outages: bool,
    /// Events to inject instead, one at a time.
    pub events: Vec<FaultKind>,
    /// Conditions to inject concurrently with the events.
    pub conditions: Vec<FaultKind>,
    /// Enables `surge` for every pod, and adds Deployments that need it.
    pub surge: Option<Surge>,
    /// Enables `steer`.
    pub steers: bool,
    /// Deletes the pod of a replica that is killed, and creates the next one after this time.
    pub replacement_delay: Option<Duration>,
    /// Adds an operator who issues commands at random moments.
    pub operator: bool,
}
