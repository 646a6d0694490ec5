//! Findings as text, in a short form and a full one, and the lines that stand for the gates that are not listed.

use std::fmt::Write as _;

use jiff::Timestamp;
use maint_core::api::{Evidence, Finding, GateId, Status};
use maint_core::report::findings;
use maint_core::text::count;

use super::check::SkippedSource;
use super::closed_window;
use super::text::format_age;
use crate::cli::terminal::{self, Block, Line, Style, Text};

/// Maximum evidence lines per finding in the text output. The JSON has more.
const EVIDENCE_LINES: usize = 5;

/// How much is shown. Neither form cuts a message, because its end has the remedy and names the gate's other reasons.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// Without the gate, and a warning without its details.
    Short,
    /// With the gate in a column, and the details of whatever does not pass.
    Full,
}

impl Form {
    /// Adds a finding. Its details are its age, its evidence and its remedy.
    pub(super) fn write(self, text: &mut Text, finding: &Finding, style: Style, now: Timestamp) {
        if (self == Self::Short || !terminal::is_verbose())
            && let Some(line) = closed_window::line(finding, now)
        {
            self.item(text, style, closed_window::STATUS, finding.gate, line);
            return;
        }

        let mut line = if is_passing(finding.status) { String::new() } else { format!("{}: ", finding.reason) };
        line += if self == Self::Full && finding.message.is_empty() { "passed" } else { &finding.message };
        if is_passing(finding.status) || (self == Self::Short && finding.status == Status::Warn) {
            self.item(text, style, finding.status, finding.gate, line);
            return;
        }

        if let Some(since) = finding.since {
            let _ = write!(line, "; for {}", format_age(since, now));
        }
        let mut evidence = Vec::new();
        if findings::has_telling_evidence(finding.reason) {
            evidence = findings::evidence_lines(&finding.evidence, finding.evidence_left_out, EVIDENCE_LINES);
        }
        self.item(text, style, finding.status, finding.gate, line).dim(style, evidence).lines(self.remedy(finding));
    }

    /// Adds the first line of a gate's result.
    pub(super) fn item(
        self,
        text: &mut Text,
        style: Style,
        status: Status,
        gate: GateId,
        line: impl Into<Line>,
    ) -> Block<'_> {
        match self {
            Self::Short => text.item(style, status, line),
            Self::Full => text.named_item(style, status, (gate.as_str(), gate_width()), line),
        }
    }

    fn remedy(self, finding: &Finding) -> Vec<String> {
        if self == Self::Full {
            return findings::remedy_lines(finding).collect();
        }

        // A command in the remedy ends its line, so that it can be copied.
        let mut lines = Vec::new();
        if let Some(outlook) = &finding.outlook {
            lines.push(format!("{}; needs {}", outlook.resolution(), outlook.needs));
        }
        if let Some(hint) = finding.hint() {
            lines.push(hint.to_string());
        }
        lines
    }

    /// Adds the sources that this input does not provide.
    pub(super) fn write_not_checked(self, text: &mut Text, not_queried: &[SkippedSource], style: Style) {
        if self == Self::Full {
            let mut section = text.section("not checked (requires a live cluster; does not affect the exit code)");
            for entry in not_queried {
                let gates: Vec<&str> = entry.gates.iter().map(|gate| gate.as_str()).collect();
                section.line(format!("{:12}  {} (gate {})", entry.source.as_str(), entry.what, gates.join(", ")));
            }
        } else if !not_queried.is_empty() {
            let names: Vec<&str> = not_queried.iter().map(|entry| entry.source.as_str()).collect();
            let line = format!("not checked without a live cluster: {}", names.join(", "));
            text.item(style, Status::NotApplicable, line);
        }
    }
}

pub(super) const fn is_passing(status: Status) -> bool {
    matches!(status, Status::Pass | Status::NotApplicable)
}

fn gate_width() -> usize {
    GateId::ALL.iter().map(|gate| gate.as_str().len()).max().unwrap_or(0)
}

/// Leaves out the findings that would read like an earlier one, as when several gates cannot read one source.
pub(super) fn distinct<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> Vec<&'a Finding> {
    let mut kept = Vec::new();
    for finding in findings {
        if kept.iter().copied().all(|earlier| !reads_alike(earlier, finding)) {
            kept.push(finding);
        }
    }
    kept
}

fn reads_alike(one: &Finding, other: &Finding) -> bool {
    one.status == other.status
        && one.reason == other.reason
        && one.message == other.message
        && one.evidence == other.evidence
        && one.other_effects().eq(other.other_effects())
}

/// The first entries of a check's evidence, one per line, and the number of the others.
pub(super) fn first_evidence(evidence: &[Evidence], left_out: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for Evidence { object, field, value, wanted } in evidence.iter().take(EVIDENCE_LINES) {
        lines.push(format!("{object}: {field} is {value}, expected {wanted}"));
    }
    let more = evidence.len() - lines.len() + left_out;
    if more > 0 {
        lines.push(format!("and {more} more, see -o json"));
    }
    lines
}

/// Adds one line in place of the gates or checks that passed or do not apply.
pub(super) fn write_passed(text: &mut Text, folded: impl Iterator<Item = Status>, noun: &str, style: Style) {
    let (passed, skipped): (Vec<_>, Vec<_>) = folded.partition(|status| *status == Status::Pass);
    if let Some((status, summary)) = count_passed(passed.len(), skipped.len(), noun) {
        text.item(style, status, Line::from(summary) + " " + style.dim("(-v shows all)"));
    }
}

/// Counts the gates or checks that passed, and those that do not apply.
pub(super) fn count_passed(passed: usize, skipped: usize, noun: &str) -> Option<(Status, String)> {
    match (passed, skipped) {
        (0, 0) => None,
        (0, _) => Some((Status::NotApplicable, format!("{} not applicable", count(skipped, noun)))),
        (_, 0) => Some((Status::Pass, format!("{} passed", count(passed, noun)))),
        _ => Some((Status::Pass, format!("{} passed, {skipped} not applicable", count(passed, noun)))),
    }
}
