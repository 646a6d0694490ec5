//! Determines when a run would start.

use jiff::Timestamp;

use super::Input;
use crate::api::{Finding, GateId, Reason, Trigger};
use crate::config::Pool;
use crate::scheduling::requests::HeldBack;
use crate::scheduling::start::Starts;
pub use crate::scheduling::start::{Begin, StartTime};

fn starts<'a>(input: &Input<'a>) -> Starts<'a> {
    Starts { facts: input.facts, settings: input.settings, ending: None, now: input.now }
}

pub(super) fn start_time(
    input: &Input<'_>,
    node: &str,
    trigger: Trigger,
    is_approved: bool,
    findings: &[Finding],
    held_back: Option<&HeldBack>,
) -> StartTime {
    let at = input.at.unwrap_or(input.now);
    if trigger == Trigger::Manual {
        return StartTime::manual(at);
    }
    let backoff = held_back.map(|held| (held.until, held.to_string()));
    let backoff =
        backoff.or_else(|| findings.iter().find_map(|finding| Some((backoff_end(finding)?, finding.message.clone()))));
    starts(input).of_node(node, at, is_window_blocked(findings), backoff).in_mode(input.settings.mode, is_approved)
}

/// Gate `window` reports the backoff after a deleted run, which ends within the window.
fn backoff_end(finding: &Finding) -> Option<Timestamp> {
    if finding.reason != Reason::WindowTried {
        return None;
    }
    finding.outlook.as_ref()?.wait_ends
}

/// Whether the current window is closed to this node: it is full, has ended or has too little time left.
pub(super) fn is_window_blocked(findings: &[Finding]) -> bool {
    findings.iter().any(|finding| finding.gate == GateId::Window && finding.blocks() && !has_own_end(finding))
}

/// Whether the finding names a wait with an end of its own, which need not be that of the window.
fn has_own_end(finding: &Finding) -> bool {
    matches!(finding.reason, Reason::PoolCanaryPending | Reason::PoolSoaking | Reason::WindowStopped)
        || backoff_end(finding).is_some()
}

/// The first start in the windows that no failed or held run stops.
pub(super) fn after_failures(input: &Input<'_>, pool: Option<&Pool>, at: Timestamp, blocked: bool) -> StartTime {
    starts(input).after_failures(pool, at, blocked)
}
