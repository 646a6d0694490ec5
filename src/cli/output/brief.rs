//! The short form of findings, for a terminal without `-v`: blockers first, and each warning in a line or two.

use std::cmp::Reverse;
use std::fmt::Write as _;

use jiff::Timestamp;
use maint_core::api::Status;
use maint_core::report::{FindingReport, findings};
use maint_core::text::{sanitize, shorten};

use super::check::SkippedSource;
use super::text::{EVIDENCE_LINES, format_age, push};
use crate::cli::terminal::Style;

/// The characters of a warning, which then fits in two lines of 80 columns.
const WARNING_CHARS: usize = 135;

/// Prints findings that do not pass, worst first.
pub(super) fn push_findings<'a>(
    text: &mut String,
    findings: impl IntoIterator<Item = &'a FindingReport>,
    style: Style,
    now: Timestamp,
) {
    let mut findings: Vec<&FindingReport> = findings.into_iter().collect();
    findings.sort_by_key(|finding| Reverse(finding.status));
    for finding in findings {
        push_finding(text, finding, style, now);
    }
}

/// Prints a finding that does not pass. Unless it only warns, its evidence and remedy follow.
pub(super) fn push_finding(text: &mut String, finding: &FindingReport, style: Style, now: Timestamp) {
    let (mark, mut line) = (style.mark(finding.status), sanitize(&format!("{}: {}", finding.reason, finding.message)));
    if finding.status == Status::Warn {
        return push(text, &format!("  {mark} {}", shorten(&line, WARNING_CHARS)));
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
    for line in remedy.chain(finding.hint.clone()) {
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
