//! Text output of `maint check`: the verdict, the findings, and the commands that explain them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use jiff::Timestamp;
use maint_core::api::{Evidence, Finding, GateId, Status, Verdict};
use maint_core::report::findings::{self, NodeFindings};
use maint_core::text::{count, duration, list, sanitize};

use super::check::{CheckReport, NodeReport, SkippedSource};
use super::tally::Tally;
use super::{brief, closed_window, faults};
use crate::cli::terminal;
use crate::cli::terminal::{Style, local_time};

/// Maximum number of names in a summary line. The rest are counted.
const MAX_NAMES_PER_LINE: usize = 5;
/// Maximum evidence lines per finding in the text output. The JSON has more.
pub(super) const EVIDENCE_LINES: usize = 5;

/// Renders a check report as text.
pub fn check(report: &CheckReport, style: Style) -> String {
    render(report, style, terminal::folds())
}

fn render(report: &CheckReport, style: Style, fold: bool) -> String {
    let mut text = String::new();
    let view = CheckRenderer { report, style };
    match report.nodes.as_slice() {
        nodes if fold => view.short(&mut text, nodes),
        [node] => view.single_node(&mut text, node),
        nodes => view.multiple_nodes(&mut text, nodes),
    }
    if fold {
        brief::push_not_checked(&mut text, &report.not_queried, style);
    } else {
        push_not_checked(&mut text, &report.not_queried);
    }
    text
}

/// Formats an age and its start time as `7m12s (01:23:45Z)`. The date is included from an age of one day.
pub fn format_age(since: Timestamp, now: Timestamp) -> String {
    let seconds = now.duration_since(since).as_secs();
    let clock = local_time::clock(since);
    if seconds < 0 {
        return format!("in the future ({since})");
    }
    let time = duration(seconds);
    if seconds >= 86_400 {
        return format!("{time} ({})", local_time::full(since));
    }
    format!("{time} ({clock})")
}

/// Formats a past time as `7m12s ago (01:23:45Z)`.
pub fn format_ago(at: Timestamp, now: Timestamp) -> String {
    let age = format_age(at, now);
    if now.duration_since(at).as_secs() < 0 { age } else { age.replacen(" (", " ago (", 1) }
}

struct CheckRenderer<'a> {
    report: &'a CheckReport,
    style: Style,
}

impl CheckRenderer<'_> {
    /// Tells each fault once, and counts the gates that pass on all nodes.
    fn short(&self, text: &mut String, nodes: &[NodeReport]) {
        push(text, &if let [node] = nodes { self.headline(node) } else { self.summary(nodes) });
        self.context(text);
        push(text, "");
        faults::push_faults(text, nodes, self.style, self.report.now);

        // All nodes have the same gates, in the same order.
        let of_gate = |index| nodes.iter().filter_map(move |node: &NodeReport| node.findings.get(index));
        let gates = 0..nodes.first().map_or(0, |node| node.findings.len());
        let passing = gates.filter(|index| of_gate(*index).all(is_passing));
        let statuses = passing.filter_map(|index| of_gate(index).map(|finding| finding.status).max());
        push_folded(text, statuses, "gate", self.style);
    }

    fn single_node(&self, text: &mut String, node: &NodeReport) {
        push(text, &self.headline(node));
        self.context(text);
        push(text, "");
        self.findings(text, node.findings.iter());
    }

    fn multiple_nodes(&self, text: &mut String, nodes: &[NodeReport]) {
        push(text, &self.summary(nodes));
        self.context(text);
        let common = common(nodes);
        let is_own = |finding: &&Finding| !is_passing(finding) && !common.contains(finding);
        let mut own: Vec<NodeFindings<'_>> =
            nodes.iter().map(|node| (node.name.as_str(), node.findings.iter().filter(is_own).collect())).collect();
        // A node with no findings of its own appears only in the summary.
        own.retain(|(_, findings)| !findings.is_empty());
        let by_name: BTreeMap<&str, &NodeReport> = nodes.iter().map(|node| (node.name.as_str(), node)).collect();
        let headline = |name: &str| by_name.get(name).map_or_default(|node| self.headline(node));
        push_grouped(text, &own, headline, |text, findings| self.findings(text, findings.iter().copied()));
        push(text, "");
        push(text, "all nodes");
        let evaluated = nodes.iter().take(1).flat_map(|node| &node.findings).map(|finding| &finding.gate);
        for gate in GateId::ALL.iter().chain(evaluated.filter(|id| matches!(id, GateId::Custom(_)))) {
            let of =
                |node: &&NodeReport| node.findings.iter().any(|finding| finding.gate == *gate && is_passing(finding));
            let shared = common.iter().find(|finding| finding.gate == *gate);
            if let Some(shared) = shared {
                push_finding(text, shared, self.style, self.report.now);
            } else if nodes.iter().all(|node| of(&node)) {
                // The gate passes everywhere, but with different messages. The JSON and the single-node output show
                // them.
                let (mark, width) = (self.style.mark(Status::Pass), gate_width());
                push(text, &format!("  {mark} {gate:width$}  passes on every node"));
            }
        }
    }

    /// `worker2 BLOCKED by longhorn-volumes (LonghornVolumeRebuilding)`
    fn headline(&self, node: &NodeReport) -> String {
        let mut findings: Vec<&Finding> = node.findings.iter().collect();
        findings.sort_by_key(|finding| finding.standing().precedence());

        let tally = Tally(findings.iter().map(|finding| (finding.status, finding.gate, finding.reason)).collect());
        let (status, line) = match (node.verdict, tally.first(Status::Block), tally.first(Status::Unknown)) {
            _ if closed_window::is_only_obstacle(&node.findings) => {
                (closed_window::STATUS, closed_window::VERDICT.to_owned())
            }
            (Verdict::Blocked, Some(first), _) => (Status::Block, format!("BLOCKED by {first}")),
            (Verdict::Unknown, _, Some(first)) => (Status::Unknown, format!("UNKNOWN because of {first}")),
            _ => (Status::Pass, format!("CLEAR for {}", self.report.question.scope)),
        };
        format!("{} {}", sanitize(&node.name), self.style.status(status, &(line + &tally.warnings())))
    }

    /// `BLOCKED worker1; clear worker2, worker3`
    fn summary(&self, nodes: &[NodeReport]) -> String {
        if nodes.is_empty() {
            return self.style.status(Status::Unknown, "UNKNOWN: no nodes were evaluated");
        }

        let waits = format!("{}:", closed_window::VERDICT);
        let group_of = |node: &NodeReport| (node.verdict, closed_window::is_only_obstacle(&node.findings));
        let parts: Vec<String> = [
            ((Verdict::Blocked, false), Status::Block, "BLOCKED"),
            ((Verdict::Unknown, false), Status::Unknown, "UNKNOWN"),
            ((Verdict::Blocked, true), closed_window::STATUS, waits.as_str()),
            ((Verdict::Clear, false), Status::Pass, "CLEAR"),
        ]
        .into_iter()
        .filter_map(|(group, status, label)| {
            let named: Vec<String> =
                nodes.iter().filter(|node| group_of(node) == group).map(|node| sanitize(&node.name)).collect();
            (!named.is_empty())
                .then(|| format!("{} {}", self.style.status(status, label), list(&named, MAX_NAMES_PER_LINE)))
        })
        .collect();
        parts.join("; ")
    }

    fn context(&self, text: &mut String) {
        let report = self.report;
        for line in report.question.describe().into_iter().chain([report.source.describe(report.now)]) {
            push(text, &format!("  {}", self.style.dim(&sanitize(&line))));
        }
    }

    fn findings<'f>(&self, text: &mut String, findings: impl Iterator<Item = &'f Finding>) {
        for finding in findings {
            push_finding(text, finding, self.style, self.report.now);
        }
    }
}

/// Prints one line in place of the gates or checks that passed or do not apply.
pub(super) fn push_folded(text: &mut String, folded: impl Iterator<Item = Status>, noun: &str, style: Style) {
    let (passed, skipped): (Vec<_>, Vec<_>) = folded.partition(|status| *status == Status::Pass);
    if let Some((status, summary)) = count_passed(passed.len(), skipped.len(), noun) {
        push(text, &format!("  {} {summary} {}", style.mark(status), style.dim("(-v shows all)")));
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

/// Lists the sources that this input does not provide.
pub(super) fn push_not_checked(text: &mut String, not_queried: &[SkippedSource]) {
    if not_queried.is_empty() {
        return;
    }
    push(text, "");
    push(text, "not checked (requires a live cluster; does not affect the exit code)");
    for entry in not_queried {
        let gates: Vec<&str> = entry.gates.iter().map(|gate| gate.as_str()).collect();
        push(text, &format!("  {:12}  {} (gate {})", entry.source.as_str(), entry.what, gates.join(", ")));
    }
}

/// Prints a finding. Unless it passes, its evidence and remediation follow.
pub(super) fn push_finding(text: &mut String, finding: &Finding, style: Style, now: Timestamp) {
    let width = gate_width();
    if !terminal::is_verbose()
        && let Some(line) = closed_window::line(finding, now)
    {
        return push(text, &format!("  {} {:width$}  {line}", style.mark(closed_window::STATUS), finding.gate));
    }

    let indent = " ".repeat(2 + style.mark_width() + 1 + width + 2);
    let passing = is_passing(finding);
    let reason = if passing { String::new() } else { format!("{}: ", finding.reason) };
    let message = if finding.message.is_empty() { "passed" } else { &finding.message };
    let mut line = format!("  {} {:width$}  {reason}{}", style.mark(finding.status), finding.gate, sanitize(message));
    if let (Some(instant), false) = (finding.since, passing) {
        let _ = write!(line, "; for {}", format_age(instant, now));
    }
    push(text, &line);
    if passing {
        return;
    }
    for line in findings::evidence_lines(&finding.evidence, finding.evidence_left_out, EVIDENCE_LINES) {
        push(text, &format!("{indent}{}", style.dim(&sanitize(&line))));
    }
    for line in findings::remedy_lines(finding) {
        push(text, &format!("{indent}{}", sanitize(&line)));
    }
}

/// Prints the findings of several nodes, worst first. Nodes whose findings differ only by node name are printed once,
/// with a count.
fn push_grouped(
    text: &mut String,
    nodes: &[NodeFindings<'_>],
    headline: impl Fn(&str) -> String,
    push_findings: impl Fn(&mut String, &[&Finding]),
) {
    for same in findings::group_nodes(nodes) {
        let Some(((node, findings), rest)) = same.split_first() else { continue };
        push(text, "");
        push(text, &headline(node));
        push_findings(text, findings);
        if !rest.is_empty() {
            let names = list(rest.iter().map(|(node, _)| *node), MAX_NAMES_PER_LINE);
            push(text, &format!("  same for {} ({} nodes in total)", sanitize(&names), same.len()));
        }
    }
}

/// Returns the findings that are identical on all nodes, in gate order.
fn common(nodes: &[NodeReport]) -> Vec<&Finding> {
    let Some((first, rest)) = nodes.split_first() else { return Vec::new() };
    if rest.is_empty() {
        return Vec::new();
    }
    first.findings.iter().filter(|finding| rest.iter().all(|node| node.findings.contains(finding))).collect()
}

const fn is_passing(finding: &Finding) -> bool {
    matches!(finding.status, Status::Pass | Status::NotApplicable)
}

fn gate_width() -> usize {
    GateId::ALL.iter().map(|gate| gate.as_str().len()).max().unwrap_or(0)
}

/// Appends one line, after an empty one if it starts with a newline. Any other newline is escaped.
pub(super) fn push(text: &mut String, line: &str) {
    let line = line.trim_end();
    text.extend(line.starts_with('\n').then_some('\n'));
    text.push_str(&terminal::one_line(line.strip_prefix('\n').unwrap_or(line)));
    text.push('\n');
}

/// Appends one line for each distinct request, with its nodes.
pub(super) fn push_requests<'a>(text: &mut String, requests: impl Iterator<Item = (&'a str, &'a str)>) {
    let mut nodes: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (node, request) in requests {
        nodes.entry(request).or_default().insert(node);
    }
    for (request, nodes) in nodes {
        push(text, &sanitize(&format!("  {} requested by {request}", list(nodes, 5))));
    }
}

/// Appends the first entries of the evidence, one per line, and counts the rest.
pub(super) fn push_evidence(text: &mut String, indent: &str, evidence: &[Evidence], left_out: usize, style: Style) {
    for Evidence { object, field, value, wanted } in evidence.iter().take(EVIDENCE_LINES) {
        let line = sanitize(&format!("{object}: {field} is {value}, expected {wanted}"));
        push(text, &format!("{indent}{}", style.dim(&line)));
    }
    if let more @ 1.. = evidence.len().saturating_sub(EVIDENCE_LINES) + left_out {
        push(text, &format!("{indent}{}", style.dim(&format!("and {more} more, see -o json"))));
    }
}

#[cfg(test)]
mod tests {
    use maint_core::api::{Evidence, Finding, Moment, Problem, Reason, Strategy, Trigger};
    use maint_core::text::command::plain;

    use super::super::{CheckParameters, Clock, Origin};
    use super::*;
    use crate::cli::terminal::Glyphs;

    fn now() -> Timestamp {
        "2026-11-30T01:30:57Z".parse().expect("a time")
    }

    fn finding(gate: GateId, status: Status, reason: Reason, message: &str) -> Finding {
        let evidence = match status {
            Status::Pass | Status::NotApplicable => Vec::new(),
            _ => vec![Evidence::new("Node a", "status.x", "1", "2")],
        };
        Finding {
            gate,
            status,
            reason,
            message: message.to_owned(),
            evidence,
            evidence_left_out: 0,
            explanation: None,
            problems: Vec::new(),
            outlook: None,
            observed_at: Some(now()),
            since: (status == Status::Block).then(|| "2026-11-30T01:23:45Z".parse().expect("a time")),
        }
    }

    fn report(results: Vec<(&str, Vec<Finding>)>) -> CheckReport {
        let question = CheckParameters {
            scope: "reboot".to_owned(),
            strategy: Strategy::Drain,
            strategy_reason: "the scope's own".to_owned(),
            moment: Moment::Start,
            trigger: Trigger::Unattended,
        };
        let source = Origin { kind: "dump", name: "d".to_owned(), clock: Clock::Given };
        let results = results.into_iter().map(|(node, findings)| (node.to_owned(), findings)).collect();
        CheckReport::new(now(), now(), source, question, results, &[])
    }

    fn blocked() -> Finding {
        finding(GateId::LonghornVolumes, Status::Block, Reason::LonghornVolumeRebuilding, "volume v rebuilds")
    }

    fn pass() -> Finding {
        finding(GateId::Control, Status::Pass, Reason::Passed, "no halt")
    }

    #[test]
    fn prints_verdict_findings_and_hint_in_order() {
        let text = check(&report(vec![("worker2", vec![pass(), blocked()])]), Style::PLAIN);
        let expected = "\
worker2 BLOCKED by longhorn-volumes (LonghornVolumeRebuilding)
  dump d, evaluated at 2026-11-30T01:30:57Z (set by --now)

  √ control               no halt
  × longhorn-volumes      LonghornVolumeRebuilding: volume v rebuilds; for 7m12s (01:23:45Z)
                          Node a: status.x is 1, expected 2
                          maint explain LonghornVolumeRebuilding
";
        assert_eq!(plain(&text), expected);
    }

    #[test]
    fn the_short_form_has_each_node_once_and_the_warnings_of_a_gate_that_blocks() {
        let unread = |gate, problem: Problem| Finding {
            outlook: Some(problem.outlook),
            ..finding(gate, Status::Unknown, Reason::ObservationFailed, "cannot be read")
        };
        let failure = || Problem::unknown(Reason::ObservationFailed, "", Vec::new());
        let both = || vec![unread(GateId::Gitops, failure()), unread(GateId::Backups, failure().lasting())];
        let text = render(&report(vec![("a", both()), ("b", both()), ("c", vec![pass(), pass()])]), Style::PLAIN, true);
        assert!(text.contains("ObservationFailed (a, b)"), "{text}");

        let warning = Problem::warn(Reason::LonghornVolumeDegraded, "volume w lacks a replica", Vec::new());
        let with_warning = Finding { problems: vec![warning], ..blocked() };
        let text = render(&report(vec![("a", vec![with_warning])]), Style::PLAIN, true);
        assert!(text.contains("volume v rebuilds") && text.contains("volume w lacks a replica"), "{text}");
    }

    #[test]
    fn folding_hides_only_what_passes() {
        let absent = || finding(GateId::Gitops, Status::NotApplicable, Reason::NotInstalled, "no Flux");
        let single = report(vec![("a", vec![pass(), blocked(), absent()])]);
        let two = report(vec![("a", vec![pass(), blocked(), absent()]), ("b", vec![pass(), absent()])]);
        for report in [single, two] {
            let text = render(&report, Style::PLAIN, true);
            assert!(text.contains("volume v rebuilds") && !text.contains("no halt"), "{text}");
            assert!(text.ends_with("  √ 1 gate passed, 1 not applicable (-v shows all)\n"), "{text}");
        }
    }

    #[test]
    fn the_short_form_has_blockers_first_and_no_evidence() {
        let warning = finding(GateId::Control, Status::Warn, Reason::PostCheckMissing, &"word ".repeat(100));
        let text = render(&report(vec![("a", vec![warning, blocked()])]), Style::PLAIN, true);
        let text = plain(&text);
        let lines: Vec<&str> = text.lines().skip(3).collect();
        let blocker = [
            "  × LonghornVolumeRebuilding, for 7m12s (01:23:45Z), resolves by itself",
            "    volume v rebuilds",
            "    needs the rebuild to finish",
        ];
        assert_eq!(lines[..3], blocker, "{text}");
        assert_eq!(lines[4..], ["  runbook: maint explain LonghornVolumeRebuilding"], "{text}");
        assert_eq!(lines[3], format!("  ‼ PostCheckMissing: {}", "word ".repeat(100).trim_end()));
    }

    #[test]
    fn headlines() {
        let unknown = || finding(GateId::Target, Status::Unknown, Reason::ObservationFailed, "u");
        let warn = || finding(GateId::Control, Status::Warn, Reason::PostCheckMissing, "w");
        let rows: [(&str, Vec<Finding>, &str); 5] = [
            ("clear", vec![pass()], "n CLEAR for reboot"),
            ("clear with a warning", vec![pass(), warn()], "n CLEAR for reboot, 1 warning"),
            ("unknown", vec![unknown(), warn()], "n UNKNOWN because of target (ObservationFailed), 1 warning"),
            (
                "a block takes precedence over an unknown, and both are reported",
                vec![unknown(), blocked()],
                "n BLOCKED by longhorn-volumes (LonghornVolumeRebuilding), 1 unknown",
            ),
            (
                "two blocks and two warnings",
                vec![blocked(), blocked(), warn(), warn()],
                "n BLOCKED by longhorn-volumes (LonghornVolumeRebuilding), 1 more, 2 warnings",
            ),
        ];
        for (name, findings, expected) in rows {
            let text = check(&report(vec![("n", findings)]), Style::PLAIN);
            assert_eq!(text.lines().next(), Some(expected), "{name}");
        }
    }

    #[test]
    fn shared_findings_are_printed_once() {
        let report = report(vec![("a", vec![pass(), blocked()]), ("b", vec![pass()])]);
        let text = check(&report, Style { glyphs: Glyphs::Ascii, color: false });
        assert_eq!(text.lines().next(), Some("BLOCKED a; CLEAR b"));
        assert_eq!(text.matches("no halt").count(), 1, "{text}");
        assert!(text.contains("all nodes\n  OK    control               no halt\n"), "{text}");
        assert_eq!(report.verdict, Verdict::Blocked);
    }

    #[test]
    fn passes_with_different_messages_are_printed_once() {
        let pass = |message: &str| finding(GateId::Target, Status::Pass, Reason::Passed, message);
        let text =
            check(&report(vec![("a", vec![pass("a is fine"), blocked()]), ("b", vec![pass("b is")])]), Style::PLAIN);
        assert!(text.contains("all nodes\n  √ target                passes on every node\n"), "{text}");
        assert!(!text.contains("b is") && !text.contains("a is fine"), "{text}");
    }

    #[test]
    fn groups_similar_nodes_worst_first() {
        let of =
            |node, status| (node, vec![finding(GateId::Kured, status, Reason::KuredNotGated, &format!("on {node}"))]);
        let nodes = vec![of("w", Status::Warn), of("b", Status::Block), of("c", Status::Block), of("d", Status::Block)];
        let text = check(&report(nodes), Style::PLAIN);
        assert_eq!(text.matches("KuredNotGated: on ").count(), 2, "{text}");
        assert!(text.contains("  same for c, d (3 nodes in total)\n\nw CLEAR"), "{text}");
    }

    #[test]
    fn no_node_is_unknown() {
        let report = report(vec![]);
        assert_eq!(report.verdict, Verdict::Unknown);
        assert!(check(&report, Style::PLAIN).starts_with("UNKNOWN"));
    }

    #[test]
    fn durations() {
        let rows = [
            ("2026-11-30T01:30:57Z", "0s (01:30:57Z)"),
            ("2026-11-29T01:30:58Z", "23h59m (01:30:58Z)"),
            ("2026-11-27T20:00:00Z", "2d5h (2026-11-27T20:00:00Z)"),
            ("2026-11-30T01:31:00Z", "in the future (2026-11-30T01:31:00Z)"),
        ];
        for (instant, expected) in rows {
            assert_eq!(format_age(instant.parse().expect("a time"), now()), expected, "{instant}");
        }
    }

    #[test]
    fn ago_follows_the_duration() {
        assert_eq!(format_ago("2026-11-30T01:30:47Z".parse().expect("a time"), now()), "10s ago (01:30:47Z)");
    }

    #[test]
    fn sanitizes_names_from_the_cluster() {
        let text = check(&report(vec![("a\u{1b}[31m", vec![pass()])]), Style::PLAIN);
        assert!(!text.contains('\u{1b}'), "{text}");
    }
}
