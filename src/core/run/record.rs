//! Writes what has happened into the status of a run.

pub mod api_outage;
pub mod conditions;
mod figures;
pub mod findings;
pub mod incidents;
mod outbox;
mod skipped_checks;
mod timeline;
