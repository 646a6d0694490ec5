//! Builds the matrix by probing every kubelet through every API server with a fresh dial.
//!
//! `cells` selects the cells, `dial` sends the requests for one cell, and `account` provides the credentials. `sweep`
//! limits the concurrent probes per API server and allows one probe per cell at a time. It backs off from cells that
//! timed out, because every hanging probe holds a connection in the API server.

mod account;
mod dial;
mod outcome;
mod paths;
mod sweep;
mod token;

pub use account::ProbeServers;
pub use paths::select_paths;
pub use sweep::Prober;
