//! What people and programs are told: one value per answer, rendered as text or serialised as JSON.

mod check;
mod dns;
mod doctor;
mod history;
mod kured;
mod lock;
pub mod matrix;
mod monitor;
mod paint;
mod plan;
mod post_check;
mod status;
mod story;
mod table;
#[cfg(test)]
#[path = "../core/report/testing.rs"]
mod testing;
mod text;
mod window;
mod windows;

pub use check::{CheckReport, Clock, Origin, Question};
pub use doctor::{DoctorReport, doctor};
pub use history::{History, history};
pub use lock::{LockReport, lock};
pub use paint::{Glyphs, Paint};
pub use plan::{PlanHead, PlanOrderReport, PlanReport, order, plan};
pub use post_check::{LineReport, PostCheckReport, Waited, post_check, post_check_markdown};
pub use status::{StatusInput, StatusReport, StatusVerdict, status};
pub use story::{RunDocument, story, verdict};
pub use text::{check, since};
pub use window::{ReportDocument, report_text};
pub use windows::{WindowsReport, windows};
