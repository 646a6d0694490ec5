//! The simulated cluster of maint: an API server in memory, a world in virtual time, faults, invariants.
//!
//! Everything is deterministic: one seed and paused time give the same night, byte for byte. So there is no clock
//! but [`clock::Clock`], no chance but [`random::Random`], and no unordered map.

pub mod apiserver;
pub mod batch;
pub mod clock;
pub mod cluster;
pub mod conformance;
pub mod demo;
pub mod fakes;
pub mod faults;
pub mod invariants;
#[cfg(test)]
#[cfg(feature = "planted")]
mod mutants;
pub mod random;
#[cfg(test)]
mod sample;
pub mod scenarios;
pub mod trace;
pub mod typed;
