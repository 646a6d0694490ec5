//! Text output of `maint check`: the verdict, the findings, and the commands that explain them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use jiff::Timestamp;
use maint_core::api::{Finding, GateId, Outcome, Status, Verdict};
use maint_core::report::findings::{self, NodeFindings};
use maint_core::text::{duration, list};

use super::check::{CheckReport, NodeReport};
use super::finding::{Form, is_passing, write_passed};
use super::tally::Tally;
use super::{closed_window, faults};
use crate::cli::terminal::{self, Line, Style, Text, local_time};

/// Maximum number of names in a summary line. The rest are counted.
const MAX_NAMES_PER_LINE: usize = 5;

/// Renders a check report as text.
pub fn check(report: &CheckReport, style: Style) -> Text {
    render(report, style, terminal::folds())
}

fn render(report: &CheckReport, style: Style, fold: bool) -> Text {
    let mut text = Text::new();
    let view = CheckRenderer { report, style };
    match report.nodes.as_slice() {
        nodes if fold => view.short(&mut text, nodes),
        [node] => view.single_node(&mut text, node),
        nodes => view.multiple_nodes(&mut text, nodes),
    }
    let form = if fold { Form::Short } else { Form::Full };
    form.write_not_checked(&mut text, &report.not_queried, style);
    text
}

/// A run's phase, and its outcome if that says more.
pub fn run_result(phase: impl Display, outcome: &str) -> String {
    if outcome.is_empty() || outcome == Outcome::Proven.as_str() {
        phase.to_string()
    } else {
        format!("{phase} ({outcome})")
    }
}

/// A cause, or a reference to the text `above` if that has it.
pub(super) fn unless_told<'a>(cause: &'a str, above: &str) -> &'a str {
    if !cause.is_empty() && above.contains(cause) { "see above" } else { cause }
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
    fn short(&self, text: &mut Text, nodes: &[NodeReport]) {
        text.line(if let [node] = nodes { self.headline(node) } else { self.summary(nodes) });
        self.context(text);
        text.blank();
        faults::write_faults(text, nodes, self.style, self.report.now);

        // All nodes have the same gates, in the same order.
        let of_gate = |index| nodes.iter().filter_map(move |node: &NodeReport| node.findings.get(index));
        let gates = 0..nodes.first().map_or(0, |node| node.findings.len());
        let passing = gates.filter(|index| of_gate(*index).all(|finding| is_passing(finding.status)));
        let statuses = passing.filter_map(|index| of_gate(index).map(|finding| finding.status).max());
        write_passed(text, statuses, "gate", self.style);
    }

    fn single_node(&self, text: &mut Text, node: &NodeReport) {
        text.line(self.headline(node));
        self.context(text);
        text.blank();
        self.findings(text, node.findings.iter());
    }

    fn multiple_nodes(&self, text: &mut Text, nodes: &[NodeReport]) {
        text.line(self.summary(nodes));
        self.context(text);
        let common = common(nodes);
        let mut own: Vec<NodeFindings<'_>> = Vec::new();
        for node in nodes {
            let findings: Vec<&Finding> = node
                .findings
                .iter()
                .filter(|finding| !is_passing(finding.status) && !common.contains(finding))
                .collect();
            // A node with no findings of its own appears only in the summary.
            if !findings.is_empty() {
                own.push((node.name.as_str(), findings));
            }
        }
        self.grouped(text, nodes, &own);
        text.blank();
        text.line("all nodes");
        let evaluated = nodes.iter().take(1).flat_map(|node| &node.findings).map(|finding| &finding.gate);
        for gate in GateId::ALL.iter().chain(evaluated.filter(|id| matches!(id, GateId::Custom(_)))) {
            let shared = common.iter().find(|finding| finding.gate == *gate);
            if let Some(shared) = shared {
                Form::Full.write(text, shared, self.style, self.report.now);
            } else if nodes.iter().all(|node| passes(node, *gate)) {
                // The gate passes everywhere, but with different messages. The JSON and the single-node output show
                // them.
                Form::Full.item(text, self.style, Status::Pass, *gate, "passes on every node");
            }
        }
    }

    /// Adds the nodes' `own` findings, worst first. Nodes whose findings differ only by node name are shown once, with
    /// a count.
    fn grouped(&self, text: &mut Text, nodes: &[NodeReport], own: &[NodeFindings<'_>]) {
        let by_name: BTreeMap<&str, &NodeReport> = nodes.iter().map(|node| (node.name.as_str(), node)).collect();
        for same in findings::group_nodes(own) {
            let Some(((name, findings), rest)) = same.split_first() else { continue };
            text.blank();
            text.line(by_name.get(name).map_or_default(|node| self.headline(node)));
            self.findings(text, findings.iter().copied());
            if !rest.is_empty() {
                let names = list(rest.iter().map(|(node, _)| *node), MAX_NAMES_PER_LINE);
                text.indent(2).line(format!("same for {names} ({} nodes in total)", same.len()));
            }
        }
    }

    /// `worker2 BLOCKED by longhorn-volumes (LonghornVolumeRebuilding)`
    fn headline(&self, node: &NodeReport) -> Line {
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
        Line::from(&node.name) + " " + self.style.status(status, line + &tally.warnings())
    }

    /// `BLOCKED worker1; clear worker2, worker3`
    fn summary(&self, nodes: &[NodeReport]) -> Line {
        if nodes.is_empty() {
            return self.style.status(Status::Unknown, "UNKNOWN: no nodes were evaluated");
        }

        let waits = format!("{}:", closed_window::VERDICT);
        let groups = [
            ((Verdict::Blocked, false), Status::Block, "BLOCKED"),
            ((Verdict::Unknown, false), Status::Unknown, "UNKNOWN"),
            ((Verdict::Blocked, true), closed_window::STATUS, waits.as_str()),
            ((Verdict::Clear, false), Status::Pass, "CLEAR"),
        ];
        let (mut line, mut separator) = (Line::default(), "");
        for (group, status, label) in groups {
            let names: Vec<&String> =
                nodes.iter().filter(|node| group_of(node) == group).map(|node| &node.name).collect();
            if !names.is_empty() {
                line = line + separator + self.style.status(status, label) + " " + list(names, MAX_NAMES_PER_LINE);
                separator = "; ";
            }
        }
        line
    }

    fn context(&self, text: &mut Text) {
        let report = self.report;
        text.indent(2)
            .dim(self.style, report.question.describe())
            .dim(self.style, [report.source.describe(report.now)]);
    }

    fn findings<'f>(&self, text: &mut Text, findings: impl Iterator<Item = &'f Finding>) {
        for finding in findings {
            Form::Full.write(text, finding, self.style, self.report.now);
        }
    }
}

fn passes(node: &NodeReport, gate: GateId) -> bool {
    node.findings.iter().any(|finding| finding.gate == gate && is_passing(finding.status))
}

/// The verdict, and whether a closed window is the only obstacle.
fn group_of(node: &NodeReport) -> (Verdict, bool) {
    (node.verdict, closed_window::is_only_obstacle(&node.findings))
}

/// Returns the findings that are identical on all nodes, in gate order.
fn common(nodes: &[NodeReport]) -> Vec<&Finding> {
    let Some((first, rest)) = nodes.split_first() else { return Vec::new() };
    if rest.is_empty() {
        return Vec::new();
    }
    first.findings.iter().filter(|finding| rest.iter().all(|node| node.findings.contains(finding))).collect()
}

/// One line for each distinct request, with its nodes.
pub(super) fn request_lines<'a>(requests: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<String> {
    let mut nodes: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (node, request) in requests {
        nodes.entry(request).or_default().insert(node);
    }
    nodes.into_iter().map(|(request, nodes)| format!("{} requested by {request}", list(nodes, 5))).collect()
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
            _ => vec![Evidence::new(maint_core::api::Subject::node("a"), "status.x", "1", "2")],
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
