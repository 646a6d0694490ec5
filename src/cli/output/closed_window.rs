//! A window is closed for most of each day, so the text shows that as a wait. JSON and the exit code say blocked.

use jiff::Timestamp;
use maint_core::api::{Finding, Reason, Status};
use maint_core::text::duration;

use crate::cli::terminal::local_time;

/// Replaces the verdict of a node that [only waits](is_only_obstacle).
pub(super) const VERDICT: &str = "WOULD WAIT for a window";
/// Gives the mark and the color.
pub(super) const STATUS: Status = Status::NotApplicable;
/// Follows the output if the gate `window` blocks.
pub const MANUAL_HINT: &str = "`maint reboot` needs no window. To check for that, add --manual.";

/// When the next window opens, if the finding is about nothing else, such as a blackout or the clocks.
pub(super) fn opens_at(finding: &Finding) -> Option<Timestamp> {
    let is_closed = finding.status == Status::Block && finding.reason == Reason::OutsideWindow;
    let is_all = finding.evidence.iter().all(|evidence| evidence.field == "window");
    if is_closed && is_all { finding.outlook.as_ref()?.wait_ends } else { None }
}

/// Whether the window is closed, and no other gate blocks or is unknown.
pub(super) fn is_only_obstacle(findings: &[Finding]) -> bool {
    let mut stopping = findings.iter().filter(|finding| finding.status >= Status::Unknown);
    stopping.next().and_then(opens_at).is_some() && stopping.next().is_none()
}

/// The one line that stands for such a finding.
pub(super) fn line(finding: &Finding, now: Timestamp) -> Option<String> {
    let at = opens_at(finding)?;
    let wait = duration(at.duration_since(now).as_secs());
    Some(format!("{}: the next one opens {} (in {wait})", finding.reason, local_time::full(at)))
}
