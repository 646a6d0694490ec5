//! maint's I/O layer, the only part with a runtime, clients and a clock.
//!
//! - `runtime`: time, tasks and randomness.
//! - `ports`, `client`: the traits for cluster access, and the kube clients.
//! - `observe`, `probe`: read facts, and probe each path from an API server to a kubelet.
//! - `leader`, `execute`: leader election, and the writes that the Lease fences.
//! - `controller`: one reconciler for each run.
//! - `request`: the writes that a user may make.
//! - `notify`: notifications, Events and metrics.
//! - `serve`: assembles a replica.
//! - `cel`, `canary`: the expressions of custom gates, and the program of the canary pod.

pub mod canary;
pub mod cel;
pub mod client;
pub mod controller;
pub mod execute;
pub mod leader;
pub mod metrics;
pub mod notify;
pub mod observe;
pub mod ports;
pub mod probe;
pub mod request;
pub mod runtime;
pub mod serve;
#[cfg(test)]
mod testing;
