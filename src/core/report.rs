//! What the service reports: Events, notifications, window reports and the progress of a run.
//!
//! Reports only present existing findings and evaluate nothing themselves.

pub mod delivery;
mod draining;
pub mod events;
pub mod findings;
mod follow;
pub mod history;
pub mod kured;
pub mod metrics;
pub mod silences;
#[cfg(test)]
mod testing;
mod waiting;
mod window;

pub use follow::{Follow, FollowLine};
pub use window::{
    WINDOW_READS, WindowInput, WindowVerdict, affects_report, further_window_reads, is_ready_to_report, night,
    report_so_far, schedule, shared_nodes, window_report, window_report_name,
};
