//! Output of `maint post-check` as text, Markdown and JSON.
//!
//! The verdict comes first. Failed checks follow, worst first and each with a command that explains it. Passed checks
//! and unavailable sources come last.

use std::fmt::Write as _;

use jiff::Timestamp;
use maint_core::api::{Moment, Status, Verdict};
use maint_core::post_check::{CheckEntry, PostCheck, ids, not_checked};
use maint_core::text::command;
use maint_core::text::duration;
use serde::Serialize;

use super::check::{Origin, SkippedSource};
use super::finding::{Form, first_evidence, is_passing, write_passed};
use super::header::Header;
use super::tally::Tally;
use super::text::format_age;
use crate::cli::terminal::{Line, Style, Text, cluster_options, local_time};

/// How long the post-check waited for the cluster to settle.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct WaitSummary {
    /// How long the cluster was polled, in seconds.
    pub seconds: u64,
    /// How long the checks had to pass without interruption, in seconds.
    pub settle_seconds: u64,
    /// How long the checks have passed without interruption, in seconds; `None` if they do not pass.
    pub clear_seconds: Option<u64>,
    /// Whether the checks passed for long enough. Also true for a single evaluation.
    pub settled: bool,
}

/// The result of a post-check. Changes within `maint.dev/v1` are additive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PostCheckReport {
    #[serde(flatten)]
    pub header: Header,
    /// The time of the last poll.
    pub now: Timestamp,
    /// Where the facts came from.
    pub source: Origin,
    /// Blocked takes precedence over unknown. `waited` shows whether a clear verdict lasted long enough.
    pub verdict: Verdict,
    /// The selected nodes; empty means all nodes.
    pub nodes: Vec<String>,
    /// How long the post-check waited.
    pub waited: WaitSummary,
    /// The checks, worst first.
    pub lines: Vec<CheckEntry>,
    /// Sources that this input does not provide. They do not affect the verdict.
    #[serde(rename = "notAsked")]
    pub not_queried: Vec<SkippedSource>,
    /// The volumes that faulted and the databases that changed their primaries at an unclean stop, as a sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unclean_stop: Option<String>,
}

impl PostCheckReport {
    /// Builds the report from the last poll.
    pub fn new(
        check: PostCheck,
        source: Origin,
        nodes: Vec<String>,
        waited: WaitSummary,
        now: Timestamp,
        generated_at: Timestamp,
    ) -> Self {
        let PostCheck { verdict, lines, skipped: not_queried, damage } = check;
        Self {
            header: Header::new("PostCheckReport", generated_at),
            now,
            source,
            verdict,
            nodes,
            waited,
            lines,
            unclean_stop: damage.describe(usize::MAX),
            not_queried: not_queried
                .into_iter()
                .filter_map(|source| SkippedSource::for_source(source, Moment::Settle))
                .collect(),
        }
    }

    /// Returns the status, the verdict label (such as `BLOCKED`) and the rest of the first line.
    fn headline(&self) -> (Status, &'static str, String) {
        let tally = Tally(self.lines.iter().map(|line| (line.status, &line.id, line.reason)).collect());
        let first = |status| tally.first(status).unwrap_or_default();
        let (status, label, summary) = match self.verdict {
            Verdict::Blocked => (Status::Block, "BLOCKED", format!("by {}", first(Status::Block))),
            Verdict::Unknown => (Status::Unknown, "UNKNOWN", format!("because of {}", first(Status::Unknown))),
            Verdict::Clear if !self.waited.settled => {
                let so_far = maint_core::text::duration(self.waited.clear_seconds.unwrap_or_default());
                let required = maint_core::text::duration(self.waited.settle_seconds);
                let summary = format!("for only {so_far}, expected {required}");
                (Status::Warn, "CLEAR", summary)
            }
            Verdict::Clear => {
                let passed =
                    maint_core::text::count(self.lines.iter().filter(|line| has_passed(line)).count(), "check");
                let stable = match self.waited.clear_seconds {
                    Some(seconds) if seconds > 0 => format!(", stable for {}", maint_core::text::duration(seconds)),
                    _ => String::new(),
                };
                (Status::Pass, "CLEAR", format!("{passed} passed{stable}"))
            }
        };
        let unclean_stop = self.unclean_stop.as_ref().map_or_else(String::new, |warning| format!("; {warning}"));
        let skipped = if self.verdict == Verdict::Clear { not_checked(&self.lines) } else { String::new() };
        (status, label, summary + &tally.warnings() + &unclean_stop + &skipped)
    }

    fn context(&self) -> String {
        let waited = match self.waited.seconds {
            0 => String::new(),
            seconds => format!(", polled for {}", maint_core::text::duration(seconds)),
        };
        let nodes = if self.nodes.is_empty() { String::new() } else { format!(", nodes {}", self.nodes.join(", ")) };
        format!("{}{waited}{nodes}", self.source.describe(self.now))
    }
}

fn has_passed(line: &CheckEntry) -> bool {
    matches!(line.status, Status::Pass | Status::Warn) && !line.is_skipped()
}

/// The last line of a report that is not clear.
const NOTHING_DONE: &str = "maint only reports problems; nothing was restarted, uncordoned or written";

/// Renders the report as text.
pub fn post_check(report: &PostCheckReport, style: Style) -> Text {
    let (status, label, summary) = report.headline();
    let mut text = Text::from(style.status(status, label) + " " + summary);
    text.indent(2).line(style.dim(report.context()));
    text.blank();
    write_checks(&mut text, &report.lines, style, report.now);
    Form::Full.write_not_checked(&mut text, &report.not_queried, style);
    if report.verdict != Verdict::Clear {
        text.blank();
        text.line(NOTHING_DONE);
    }
    text
}

/// Prints one line per check. A check that did not pass is followed by its evidence and hint.
pub(super) fn write_checks(text: &mut Text, lines: &[CheckEntry], style: Style, now: Timestamp) {
    let width = ids().into_iter().map(str::len).max().unwrap_or_default();
    let fold = crate::cli::terminal::folds();
    let (folded, listed): (Vec<_>, Vec<_>) =
        lines.iter().partition(|line| fold && is_passing(line.status) && !line.is_skipped());
    for line in listed {
        let reason = if is_passing(line.status) { String::new() } else { format!("{}: ", line.reason) };
        let message = format!("{reason}{}{}", line.message, timing(line, now));
        let mut below = text.named_item(style, line.status, (&line.id, width), message);
        if !is_passing(line.status) {
            below.dim(style, first_evidence(&line.evidence, line.evidence_left_out)).lines(&line.hint);
        }
    }
    write_passed(text, folded.iter().map(|line| line.status), "check", style);
}

/// Returns the message suffix that gives the age of the condition and the end of its wait.
fn timing(line: &CheckEntry, now: Timestamp) -> String {
    let mut summary = String::new();
    if let (Some(instant), false) = (line.since, is_passing(line.status)) {
        let _ = write!(summary, "; for {}", format_age(instant, now));
    }
    if let Some(until) = line.until.filter(|until| *until >= now) {
        let left = until.duration_since(now).as_secs();
        let _ = write!(summary, "; waiting until {} (in {})", local_time::clock(until), duration(left));
    }
    summary
}

/// Renders the report as Markdown, for a ticket or a chat.
pub fn post_check_markdown(report: &PostCheckReport) -> Text {
    let (_, label, summary) = report.headline();
    let mut text = Text::new();
    text.line(format!("## Post-check: {label} {}", escape_markdown(&summary)));
    text.blank();
    text.line(escape_markdown(&report.context()));
    text.blank();
    text.line("| | check | result |");
    text.line("|---|---|---|");
    for line in &report.lines {
        let reason = if is_passing(line.status) { String::new() } else { format!("**{}**: ", line.reason) };
        let message = escape_markdown(&format!("{}{}", line.message, timing(line, report.now)));
        let hint = line.hint.as_ref().map_or_default(|hint| format!("<br>`{}`", hint.line()));
        let mark = Style::PLAIN.mark(line.status);
        text.line(Line::from("| ") + mark + format!(" | {} | {reason}{message}{hint} |", line.id));
    }
    for entry in &report.not_queried {
        text.line(format!("| – | {} | not checked: {} |", entry.source, entry.what));
    }
    if report.verdict != Verdict::Clear {
        text.blank();
        text.line(NOTHING_DONE);
    }
    text
}

/// Escapes text from the cluster so that it cannot form a Markdown table, link, tag or heading.
fn escape_markdown(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    // The backslash of an escaped control character needs its own escape.
    let line = Line::from(&*command::render(text, cluster_options()));
    for character in line.as_str().chars() {
        match character {
            '<' => safe.push_str("&lt;"),
            '>' => safe.push_str("&gt;"),
            '&' => safe.push_str("&amp;"),
            '|' | '*' | '_' | '`' | '[' | ']' | '\\' | '#' => {
                safe.push('\\');
                safe.push(character);
            }
            _ => safe.push(character),
        }
    }
    safe
}

#[cfg(test)]
mod tests;
