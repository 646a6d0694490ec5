//! The short form of findings, for a terminal without `-v`: blockers first, and warnings without their evidence.
//! No message is cut, because its end has the remedy and names the gate's other reasons.

use std::fmt::Write as _;

use jiff::Timestamp;
use maint_core::api::{Finding, Status};
use maint_core::report::findings;
use maint_core::text::sanitize;

use super::check::SkippedSource;
use super::closed_window;
use super::text::{EVIDENCE_LINES, format_age, push};
use crate::cli::terminal::Style;

/// Leaves out the findings that would read like an earlier one, as when several gates cannot read one source.
pub(super) fn distinct<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> Vec<&'a Finding> {
    let shown = |one: &'a Finding| {
        (one.status, one.reason, &one.message, &one.evidence, one.other_effects().collect::<Vec<_>>())
    };

    let mut kept = Vec::new();
    for finding in findings {
        if kept.iter().copied().all(|earlier| shown(earlier) != shown(finding)) {
            kept.push(finding);
        }
    }
    kept
}

/// Prints a finding that does not pass. Unless it only warns, its evidence and remedy follow.
pub(super) fn push_finding(text: &mut String, finding: &Finding, style: Style, now: Timestamp) {
    if let Some(line) = closed_window::line(finding, now) {
        return push(text, &format!("  {} {line}", style.mark(closed_window::STATUS)));
    }

    let (mark, mut line) = (style.mark(finding.status), sanitize(&format!("{}: {}", finding.reason, finding.message)));
    if finding.status == Status::Warn {
        return push(text, &format!("  {mark} {line}"));
    }

    if let Some(since) = finding.since {
        let _ = write!(line, "; for {}", format_age(since, now));
    }
    push(text, &format!("  {mark} {line}"));
    let indent = " ".repeat(2 + style.mark_width() + 1);
    for line in findings::evidence_lines(&finding.evidence, finding.evidence_left_out, EVIDENCE_LINES) {
        push(text, &format!("{indent}{}", style.dim(&sanitize(&line))));
    }
    // A command in the remedy ends its line, so that it can be copied.
    let remedy = finding.outlook.iter().map(|outlook| format!("{}; needs {}", outlook.resolution(), outlook.needs));
    for line in remedy.chain(finding.hint().map(|hint| hint.to_string())) {
        push(text, &format!("{indent}{}", sanitize(&line)));
    }
}

/// Names the sources that this input does not provide.
pub(super) fn push_not_checked(text: &mut String, not_queried: &[SkippedSource], style: Style) {
    let names: Vec<&str> = not_queried.iter().map(|entry| entry.source.as_str()).collect();
    if !names.is_empty() {
        let mark = style.mark(Status::NotApplicable);
        push(text, &format!("  {mark} not checked without a live cluster: {}", names.join(", ")));
    }
}
