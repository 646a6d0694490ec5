//! Simulations: real replicas of the service on the simulated cluster, with users and faults.
//!
//! `runner` runs every simulation. Each family supplies a [`Setup`], a script and its own view of the final state:
//! [`scenario`] maintains one node, [`kured`] lets kured reboot three, and [`round`] works through a random cluster.
//!
//! Nothing of the service is replaced but the connection: election, observer, drivers, writer and delivery are the
//! ones that run on a real cluster. What the connection is, the [`Transport`] says: the real client, or typed ports. A
//! seed and a plan are the whole night in a shell: the same pair gives the same trace.

pub mod defaults;
mod drains;
mod end;
pub mod inject;
pub mod kured;
mod people;
pub mod query_service;
mod replica;
mod replica_pods;
pub mod round;
mod runner;
pub mod scenario;
#[cfg(test)]
mod tests;
mod transport;

use std::time::Duration;

use jiff::Timestamp;

pub use drains::DRAINS;
pub use end::FinalState;
pub use people::Person;
pub use replica::FakeReceiver;
pub use runner::{Setup, Simulation, SimulationResult};
pub use scenario::{SCENARIOS, Scenario, UNATTENDED, simulate};
pub use transport::Transport;

use crate::faults::{Chances, Fault, FaultKind};

/// The node that is maintained. Its API server is the one that the first replica talks to.
pub const TARGET: &str = "n1";
/// The record.
pub const RECORD: &str = "n1-night";
/// The replicas.
pub const REPLICAS: [&str; 2] = ["maint-1", "maint-2"];
/// When every night begins.
const START: &str = "2026-11-30T02:00:00Z";
/// When every night begins, as a time.
fn start_time() -> Timestamp {
    START.parse().unwrap_or(Timestamp::UNIX_EPOCH)
}

/// What a night is made of.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    /// Seed of everything that is left to chance.
    pub seed: u64,
    /// A fault on the k-th write of a replica, and what happens to the process.
    pub script: Vec<(&'static str, u64, Fault)>,
    /// Faults by chance, until [`Plan::chaos`] is over.
    pub chances: Chances,
    /// Faults of evictions alone, until then too.
    pub evictions: Chances,
    /// What makes the drain hard.
    pub workload_faults: Vec<inject::workloads::WorkloadFault>,
    /// How long chance reigns after the record was made; zero is not at all.
    pub chaos: Duration,
    /// Crashes of whoever leads, and cuts of API servers, in a night under chance.
    pub outages: bool,
    /// What befalls the service, the world and its people instead, one at a time.
    pub events: Vec<FaultKind>,
}
