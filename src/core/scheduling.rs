//! Decides which nodes need a reboot, and which request starts next.

pub(crate) mod backlog;
pub mod breaker;
pub(crate) mod failures;
pub mod fleet;
pub mod queue;
pub mod repeats;
pub mod requests;
pub mod roll;
pub mod start;
pub mod steering;
pub mod upgrades;
pub mod windows;
