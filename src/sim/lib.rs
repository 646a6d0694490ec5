//! maint's simulated cluster: an in-memory API server, controllers in virtual time, faults and the demo.
//!
//! Every installation compiles this crate. What only judges maint belongs in `maint-nights`.
//!
//! Simulations are deterministic: with paused time, a seed always produces the same trace. The crate therefore uses
//! only [`clock::Clock`] for time, only [`random::Random`] for randomness, and no unordered maps.

pub mod apiserver;
pub mod clock;
pub mod cluster;
#[cfg(test)]
mod conformance;
pub mod demo;
pub mod fakes;
pub mod faults;
pub mod installation;
pub mod random;
pub mod trace;
pub mod truth;
pub mod typed;
pub mod views;
