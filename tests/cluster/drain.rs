//! Benchmarks maint's drain against `kubectl drain` on the same node, pods and API servers.
//!
//! A *cell* (`cell.rs`) defines the number of pods, their termination time and their budgets. ReplicaSets place the
//! pods on the node (`workload.rs`), each side drains them in turn (`sides.rs`), and the benchmark watches them
//! (`watch.rs`). Times from the watch and the audit log are compared with the best possible time (`limit.rs`).

pub mod cell;
pub mod cpu;
mod filler;
pub mod limit;
pub mod measure;
pub mod memory;
mod profile;
mod sides;
mod watch;
mod workload;
