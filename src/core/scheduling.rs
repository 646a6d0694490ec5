//! Decides which request starts next.

pub mod queue;
