//! Decides which request starts next.

pub(crate) mod backlog;
pub mod breaker;
pub mod fleet;
pub mod queue;
pub mod repeats;
pub mod requests;
