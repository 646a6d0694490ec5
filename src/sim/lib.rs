//! maint's simulated cluster: an in-memory API server, controllers in virtual time, faults and invariants.
//!
//! Simulations are deterministic: with paused time, a seed always produces the same trace. The crate therefore uses
//! only [`clock::Clock`] for time, only [`random::Random`] for randomness, and no unordered maps.

pub mod apiserver;
pub mod batch;
pub mod clock;
pub mod cluster;
#[cfg(test)]
mod conformance;
pub mod demo;
pub mod fakes;
pub mod faults;
pub mod invariants;
mod message;
#[cfg(test)]
#[cfg(feature = "planted")]
mod mutants;
pub mod random;
#[cfg(test)]
mod sample;
pub mod scenarios;
pub mod trace;
pub mod truth;
pub mod typed;
