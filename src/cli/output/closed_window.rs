//! A window is closed for most of each day, so the text shows that as a wait. JSON and the exit code say blocked.

use jiff::Timestamp;
use maint_core::api::{Finding, Status};
use maint_core::text::duration;

use crate::cli::terminal::local_time;

/// Replaces the verdict of a node that [only waits](is_only_obstacle).
pub(super) const VERDICT: &str = "WOULD WAIT for a window";
/// Gives the mark and the color.
pub(super) const STATUS: Status = Status::NotApplicable;
/// Follows the output if the gate `window` blocks.
pub const MANUAL_HINT: &str = "`maint reboot` needs no window. To check for that, add --manual.";

/// Whether the window is closed, and no other gate blocks or is unknown.
pub(super) fn is_only_obstacle(findings: &[Finding]) -> bool {
    let mut stopping = findings.iter().filter(|finding| finding.status >= Status::Unknown);
    stopping.next().and_then(Finding::next_window).is_some() && stopping.next().is_none()
}

/// The one line that stands for such a finding.
pub(super) fn line(finding: &Finding, now: Timestamp) -> Option<String> {
    let at = finding.next_window()?;
    let wait = duration(at.duration_since(now).as_secs());
    Some(format!("{}: the next one opens {} (in {wait})", finding.reason, local_time::full(at)))
}
