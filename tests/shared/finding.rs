//! The invariants of every finding. The tests of core and the fixtures include this file.

use maint_core::api::{Finding, Status};
use maint_core::gates::{COMMON_REASONS, GateInput, GateSpec};
use maint_core::text::command;

/// Evaluates one gate without its policy, and returns the finding as a reader sees it.
///
/// Panics unless the reason is declared, a block has evidence, and the message has no trailing period.
pub(crate) fn checked(gate: &GateSpec, input: &GateInput<'_>) -> Finding {
    let mut finding = (gate.check)(input);
    assert_eq!(finding.gate, gate.id);
    let is_declared = gate.reasons.contains(&finding.reason) || COMMON_REASONS.contains(&finding.reason);
    assert!(is_declared, "{} returned undeclared reason {}", gate.id, finding.reason);
    if finding.status == Status::Block {
        assert!(!finding.evidence.is_empty(), "{} blocks without evidence: {}", gate.id, finding.message);
    }
    assert!(!finding.message.ends_with('.'), "message ends with a period: {}", finding.message);

    finding.message = as_shown(&finding.message);
    if let Some(outlook) = &mut finding.outlook {
        outlook.needs = as_shown(&outlook.needs);
    }
    finding
}

/// A kubectl command that the gate has not declared would lack the reader's options.
fn as_shown(text: &str) -> String {
    for (at, _) in text.match_indices("kubectl -") {
        assert!(command::places(text).any(|place| place.contains(&at)), "an undeclared command: {text}");
    }
    command::plain(text).into_owned()
}
