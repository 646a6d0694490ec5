//! What the service reports: Events, conditions, notifications, window reports and the progress of a run.
//!
//! A report is made from findings that were really given; nothing here judges again.

pub(crate) mod conditions;
pub mod delivery;
mod draining;
pub mod events;
mod follow;
pub mod kured;
#[cfg(test)]
mod testing;
mod time;
pub mod why;
mod window;

pub use follow::{Follow, waits_for_done};
pub use time::length;
pub use why::FindingReport;
pub use window::{WindowInput, WindowVerdict, is_ripe, name_of, schedule, window_report};
