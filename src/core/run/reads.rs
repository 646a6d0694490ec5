//! Which facts a step needs, and how new they must be.

pub mod policy;
pub mod required;
pub mod waits;
