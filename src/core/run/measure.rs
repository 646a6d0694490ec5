//! What a leader measures in memory during a run.

pub mod dns;
pub mod downtime;
