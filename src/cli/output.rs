//! The output of the subcommands. Each result is one value that is rendered as text or serialized as JSON.

mod check;
mod closed_window;
mod details;
mod dns;
mod doctor;
mod downtime;
mod faults;
mod finding;
mod header;
mod health;
mod history;
mod kured;
mod lock;
pub mod matrix;
mod monitor;
mod notify;
mod plan;
mod post_check;
mod reboot;
mod shutdown;
mod status;
mod tally;
#[cfg(test)]
#[path = "../core/report/testing.rs"]
mod testing;
mod text;
mod window;
mod windows;

pub use check::{CheckParameters, CheckReport, Clock, Origin};
pub use closed_window::MANUAL_HINT;
pub use details::{RunDocument, details, severity_of as run_status, verdict};
pub use doctor::{DoctorReport, doctor};
pub use health::problems;
pub use history::{History, history};
pub use lock::{LockReport, lock};
pub use notify::notify_test;
pub use plan::{
    PlanHeader, PlanOrderEntry, PlanOrderReport, PlanReport, order, plan, short_plan, warnings as plan_warnings,
};
pub use post_check::{PostCheckReport, WaitSummary, post_check, post_check_markdown};
pub use reboot::{RebootReport, RebootResult, RebootRow, reboot};
pub use shutdown::{ShutdownPlanReport, shutdown_plan};
pub use status::{Explained, Note, Overview, Row as OverviewRow, RunRow, StatusInput, StatusReport, status};
pub use text::{check, format_age, run_result};
pub use window::{ReportDocument, report_text, severity_of as window_status};
pub use windows::{WindowsReport, windows};
