//! Tests maint on the simulated cluster of `maint-sim`: scenarios, random families, the year and the invariants.
//!
//! That crate's rules for determinism apply here too.

pub mod batch;
#[cfg(test)]
mod demo;
pub mod invariants;
mod message;
#[cfg(test)]
#[cfg(feature = "planted")]
mod mutants;
#[cfg(test)]
mod sample;
pub mod scenarios;

use maint_sim::{apiserver, clock, cluster, fakes, faults, random, trace, truth, typed};
