//! The text of `maint status`: the forecast and the nodes, the problems, the runs and the service.

use std::collections::BTreeSet;

use jiff::Timestamp;
use maint_core::api::{Finding, Phase, Reason, Status};
use maint_core::health::{HealthEntry, Level, ProblemKind};
use maint_core::preview::NodeForecast;
use maint_core::report::findings::{self, NodeFindings};
use maint_core::text::{duration, list};

use super::overview::stopping;
use super::{Leader, Note, Overview, Row, RunRow, StatusReport, context};
use crate::cli::output::finding::Form;
use crate::cli::output::health::problems;
use crate::cli::output::text::{format_age, format_ago, request_lines};
use crate::cli::terminal::{self, Line, Rest, Style, Text, local_time};

/// The most node names in one line.
const MAX_NAMES: usize = 5;
/// The most rows of a table, and the most notes of one kind, on a terminal without `-v`.
const MAX_ROWS: usize = 12;

/// Renders the report as text. It starts with the forecast, unless a problem sets the exit code.
pub fn status(report: &StatusReport, style: Style) -> Text {
    render(report, style, if terminal::folds() { MAX_ROWS } else { usize::MAX })
}

pub(super) fn render(report: &StatusReport, style: Style, limit: usize) -> Text {
    let now = report.header.generated_at;
    let mut health = report.health.clone();
    let described = Overview::from_report(report, limit);
    health.problems.retain(|problem| !described.explained.covers(problem));
    let mut problems = problems(&health, style, now);
    let source = style.dim(format!("{}, {}", report.source, local_time::full(now)));
    // Without maint there is no forecast, and no run makes progress.
    if health.find(ProblemKind::Removed).is_some() {
        problems.line(source);
        return problems;
    }
    // The rest would repeat the error, or describe a part of the cluster as if it were all.
    if health.problems.iter().any(HealthEntry::is_failed_request) && !terminal::is_verbose() {
        problems.line(source);
        return problems;
    }

    let (has_fault, is_short) =
        (health.problems.iter().any(|problem| problem.level > Level::Warning), limit < usize::MAX);
    if has_fault && is_short {
        // The rest would repeat the fault's effects for each node, and push its cause off the screen.
        let mut text = problems;
        text.line(headline(report, style));
        let to_fix: Vec<Note> = described.notes.into_iter().filter(|note| note.next.is_some()).collect();
        write_notes(&mut text, &to_fix, style, limit);
        text.indent(2).line(style.dim("(-v shows the nodes, the runs and the service)"));
        text.line(source);
        return text;
    }

    let overview = overview(report, described, style, limit);
    let (mut text, second) = if has_fault { (problems, overview) } else { (overview, problems) };
    text.append(second);
    // The table of nodes has what matters of a request.
    let runs: Vec<&RunRow> = report.runs.iter().filter(|run| !is_short || run.phase != Phase::Pending).collect();
    let mut about_runs = run_table(report, &runs, limit);
    let requests = report.runs.iter().take(limit).filter_map(|run| Some((run.node.as_str(), run.request.as_deref()?)));
    about_runs.indent(2).lines(request_lines(requests));
    write_blockers(&mut about_runs, report, style);
    text.paragraph(about_runs);

    let leader = report.leader.as_ref().filter(|leader| leader.alive).map(|Leader { holder, renewed, .. }| {
        let renewed = renewed.map_or_default(|at| format!(", renewed {}", format_ago(at, now)));
        (Status::Pass, format!("leader: {holder}{renewed}"))
    });
    let lines = leader.into_iter().chain([context::schedule_line(report.windows.as_ref(), report.kured)]);
    let locks = report.locks.iter().map(|lock| context::lock_line(lock, now));
    let running = report.reports.iter().filter_map(|row| row.line(now));
    let last = report.last_window.iter().map(|result| (Status::NotApplicable, format!("last window: {result}")));
    for (severity, line) in lines.chain(locks).chain(running).chain(last) {
        text.line(style.marked(severity, line));
    }
    text.line(source);
    text
}

fn headline(report: &StatusReport, style: Style) -> Line {
    style.headline(report.mark(), &report.forecast.headline)
}

/// The headline with the nodes, and the notes on them.
fn overview(report: &StatusReport, described: Overview, style: Style, limit: usize) -> Text {
    let Overview { rows, notes, states, .. } = described;
    let mut text = Text::from(headline(report, style));
    text.paragraph(node_table(&rows, limit));

    let mut remarks = Text::new();
    write_notes(&mut remarks, &notes, style, limit);
    write_notes(&mut remarks, &states, style, limit);
    remarks.indent(2).lines(report.ways_out.iter().map(ToString::to_string));
    text.paragraph(remarks);
    text
}

fn write_notes(text: &mut Text, notes: &[Note], style: Style, limit: usize) {
    for note in notes.iter().take(limit) {
        text.item(style, note.status, format!("{}: {}", note.title, note.text));
        if let Some(step) = &note.next {
            text.indent(4).line(step.to_string());
        }
    }
    text.indent(2).count_rest(notes.len(), limit, Rest::Verbose);
}

fn node_table(nodes: &[Row], limit: usize) -> Text {
    let mut rows = Vec::new();
    for Row { name, need, last_reboot, kernel, next, blocker, .. } in nodes.iter().take(limit) {
        let cells = [name, need, last_reboot, kernel, next, blocker];
        rows.push(cells.map(|cell| if cell.is_empty() { "-" } else { cell.as_str() }));
    }

    let mut text = Text::new();
    let titles = ["NODE", "NEEDS REBOOT", "LAST REBOOT", "KERNEL", "NEXT", "BLOCKED BY"];
    text.indent(2).table(&titles, rows).count_rest(nodes.len(), limit, Rest::Verbose);
    text
}

/// A time without its day would seem to have passed if it is tomorrow's.
fn format_deadline(deadline: Timestamp, now: Timestamp) -> String {
    if deadline.duration_since(now).as_hours() < 12 { local_time::clock(deadline) } else { local_time::full(deadline) }
}

fn run_table(report: &StatusReport, runs: &[&RunRow], limit: usize) -> Text {
    let now = report.header.generated_at;
    let queued = report.runs.iter().filter(|run| run.position.is_some()).count();
    let mut rows = Vec::new();
    for run in runs.iter().take(limit) {
        let phase = match run.position {
            Some(position) => format!("{}, {position} of {queued} in queue", run.phase),
            None => run.phase.to_string(),
        };
        // The problems and the blocking findings state each cause once.
        let message = match Finding::first_cause(&run.why_not) {
            _ if run.phase == Phase::Held => "see above".to_owned(),
            _ if failed_request(run).is_some() => "waits until the cluster can be read".to_owned(),
            Some(finding) if run.phase == Phase::Pending => finding.reason.to_string(),
            _ => match run.deadline {
                Some(deadline) => format!("{} (deadline {})", run.message, format_deadline(deadline, now)),
                None => run.message.clone(),
            },
        };
        let age = run.since.map_or_else(|| "-".to_owned(), |at| duration(now.duration_since(at).as_secs()));
        rows.push([run.name.clone(), run.node.clone(), phase, age, message]);
    }

    let mut text = Text::new();
    let titles = ["RUN", "NODE", "PHASE", "AGE", "MESSAGE"];
    text.indent(2).table(&titles, rows).count_rest(runs.len(), limit, Rest::Verbose);
    text
}

/// The first of a run's findings that has no other cause than a request of the leader that has failed.
fn failed_request(run: &RunRow) -> Option<&Finding> {
    run.why_not.iter().find(|finding| finding.standing().is_failed_request() && !terminal::is_verbose())
}

/// Prints each blocking finding once, below the nodes that it blocks. While a run is in flight, the findings of
/// requests are its effects and are left out. So are a closed window and the faults that other lines tell,
/// and the findings of a request whose blocker the forecast has named.
fn write_blockers(text: &mut Text, report: &StatusReport, style: Style) {
    let is_busy = report.runs.iter().any(|run| run.phase != Phase::Pending);
    let shown = report.runs.iter().filter(|run| run.phase != Phase::Held && (run.phase != Phase::Pending || !is_busy));
    let named: BTreeSet<&str> =
        report.forecast.nodes.iter().filter(|node| has_named_blocker(node)).map(|node| node.node.as_str()).collect();
    let shown = shown.filter(|run| !named.contains(run.node.as_str()));
    let mut each: Vec<NodeFindings<'_>> = Vec::new();
    let mut unread = None;
    for run in shown {
        // One broken connection leaves most gates without a result.
        let failed = failed_request(run);
        let own = run.why_not.iter().filter(|finding| failed.is_none() || finding.status == Status::Block);
        each.extend(own.filter(|finding| is_new(finding, report)).map(|finding| (run.node.as_str(), vec![finding])));
        unread = unread.or(failed);
    }
    if let Some(finding) = unread {
        let age = finding.since.map_or_default(|at| format!(" for {}", format_age(at, report.header.generated_at)));
        let line = format!("the leader has been retrying{age}: {}", finding.cause());
        text.group().line(style.marked(Status::Unknown, line));
    }

    let mut sections: Vec<(Vec<&str>, Vec<&Finding>)> = Vec::new();
    for same in findings::group_nodes(&each) {
        let nodes: Vec<&str> = same.iter().map(|(node, _)| *node).collect();
        let finding = same.first().and_then(|(_, findings)| findings.first().copied());
        match sections.iter_mut().find(|(known, _)| *known == nodes) {
            Some((_, findings)) => findings.extend(finding),
            None => sections.push((nodes, finding.into_iter().collect())),
        }
    }
    for (nodes, findings) in sections {
        let verb = if nodes.len() == 1 { "is" } else { "are" };
        text.group().line(format!("{} {verb} blocked by", list(nodes, MAX_NAMES)));
        for finding in findings {
            Form::Full.write(text, finding, style, report.header.generated_at);
        }
    }
}

fn has_named_blocker(node: &NodeForecast) -> bool {
    stopping(node).is_some_and(|blocker| blocker.finding.status == Status::Block)
}

/// Whether no other line of the report tells a finding.
fn is_new(finding: &Finding, report: &StatusReport) -> bool {
    match finding.reason {
        Reason::OutsideWindow => report.windows.is_none(),
        reason => !report.health.tells(reason),
    }
}
