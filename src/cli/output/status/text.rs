//! The text of `maint status`: the forecast and the nodes, the problems, the runs and the service.

use std::collections::BTreeSet;

use maint_core::api::{Finding, Phase, Reason, Status};
use maint_core::health::{Level, Problem, ProblemKind};
use maint_core::preview::NodeForecast;
use maint_core::report::findings::{self, NodeFindings};
use maint_core::text::{duration, list, sanitize};

use super::overview::stopping;
use super::{Leader, Note, Overview, Row, RunRow, StatusReport, context};
use crate::cli::output::health::problems;
use crate::cli::output::table::table;
use crate::cli::output::text::{format_age, format_ago, push, push_finding, push_requests};
use crate::cli::terminal::{self, Style, local_time};

/// The most node names in one line.
const MAX_NAMES: usize = 5;
/// The most rows of a table, and the most notes of one kind, on a terminal without `-v`.
const MAX_ROWS: usize = 12;

/// Renders the report as text. It starts with the forecast, unless a problem sets the exit code.
pub fn status(report: &StatusReport, style: Style) -> String {
    render(report, style, if terminal::folds() { MAX_ROWS } else { usize::MAX })
}

pub(super) fn render(report: &StatusReport, style: Style, limit: usize) -> String {
    let now = report.header.generated_at;
    let mut health = report.health.clone();
    let described = Overview::from_report(report, limit);
    health.problems.retain(|problem| !described.explained.covers(problem));
    let problems = problems(&health, style, now);
    let source = style.dim(&sanitize(&format!("{}, {}", report.source, local_time::full(now))));
    // Without maint there is no forecast, and no run makes progress.
    if health.find(ProblemKind::Removed).is_some() {
        return format!("{problems}{source}\n");
    }
    // The rest would repeat the error, or describe a part of the cluster as if it were all.
    if health.problems.iter().any(Problem::is_failed_request) && !terminal::is_verbose() {
        return format!("{problems}{source}\n");
    }

    let (has_fault, is_short) =
        (health.problems.iter().any(|problem| problem.level > Level::Warning), limit < usize::MAX);
    if has_fault && is_short {
        // The rest would repeat the fault's effects for each node, and push its cause off the screen.
        let mut text = problems + &headline(report, style);
        let to_fix: Vec<Note> = described.notes.into_iter().filter(|note| note.next.is_some()).collect();
        push_notes(&mut text, &to_fix, style, limit);
        return format!("{text}  {}\n{source}\n", style.dim("(-v shows the nodes, the runs and the service)"));
    }

    let overview = overview(report, described, style, limit);
    let mut text = if has_fault { problems + &overview } else { overview + &problems };
    // The table of nodes has what matters of a request.
    let runs: Vec<&RunRow> = report.runs.iter().filter(|run| !is_short || run.phase != Phase::Pending).collect();
    let length = text.len();
    if !runs.is_empty() {
        text.push_str(&run_table(report, &runs, limit));
        push_rest(&mut text, runs.len(), limit);
    }
    let requests = report.runs.iter().take(limit).filter_map(|run| Some((run.node.as_str(), run.request.as_deref()?)));
    push_requests(&mut text, requests);
    push_blockers(&mut text, report, style);
    if text.len() > length {
        text.push('\n');
    }

    let leader = report.leader.as_ref().filter(|leader| leader.alive).map(|Leader { holder, renewed, .. }| {
        let renewed = renewed.map_or_default(|at| format!(", renewed {}", format_ago(at, now)));
        (Status::Pass, format!("leader: {holder}{renewed}"))
    });
    let lines = leader.into_iter().chain([context::schedule_line(report.windows.as_ref(), report.kured)]);
    let locks = report.locks.iter().map(|lock| context::lock_line(lock, now));
    let running = report.reports.iter().filter_map(|row| row.line(now));
    let last = report.last_window.iter().map(|result| (Status::NotApplicable, format!("last window: {result}")));
    for (severity, line) in lines.chain(locks).chain(running).chain(last) {
        push(&mut text, &format!("{} {}", style.mark(severity), sanitize(&line)));
    }
    push(&mut text, &source);
    text
}

fn headline(report: &StatusReport, style: Style) -> String {
    let status = report.mark();
    terminal::line(&format!("{} {}", style.mark(status), style.status(status, &sanitize(&report.forecast.headline))))
}

/// The headline with the nodes, and the notes on them.
fn overview(report: &StatusReport, described: Overview, style: Style, limit: usize) -> String {
    let Overview { rows, notes, states, .. } = described;
    let mut text = headline(report, style);
    if !rows.is_empty() {
        text.push_str(&node_table(&rows, limit));
        push_rest(&mut text, rows.len(), limit);
        text.push('\n');
    }
    let length = text.len();
    push_notes(&mut text, &notes, style, limit);
    push_notes(&mut text, &states, style, limit);
    for step in &report.ways_out {
        push(&mut text, &format!("  {}", sanitize(&step.to_string())));
    }
    if text.len() > length {
        text.push('\n');
    }
    text
}

fn push_notes(text: &mut String, notes: &[Note], style: Style, limit: usize) {
    for note in notes.iter().take(limit) {
        push(text, &format!("  {} {}: {}", style.mark(note.status), sanitize(&note.title), sanitize(&note.text)));
        if let Some(step) = &note.next {
            push(text, &format!("    {}", sanitize(&step.to_string())));
        }
    }
    push_rest(text, notes.len(), limit);
}

fn push_rest(text: &mut String, total: usize, limit: usize) {
    if total > limit {
        push(text, &format!("  and {} more (-v shows all)", total - limit));
    }
}

fn node_table(nodes: &[Row], limit: usize) -> String {
    let header = ["NODE", "NEEDS REBOOT", "LAST REBOOT", "KERNEL", "NEXT", "BLOCKED BY"];
    let mut rows = vec![header.map(str::to_owned).to_vec()];
    for Row { name, need, last_reboot, kernel, next, blocker, .. } in nodes.iter().take(limit) {
        let cells = [name, need, last_reboot, kernel, next, blocker];
        rows.push(cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { sanitize(cell) }).to_vec());
    }
    table(&rows)
}

fn run_table(report: &StatusReport, runs: &[&RunRow], limit: usize) -> String {
    let now = report.header.generated_at;
    let queued = report.runs.iter().filter(|run| run.position.is_some()).count();
    let mut rows = vec![["RUN", "NODE", "PHASE", "AGE", "MESSAGE"].map(str::to_owned).to_vec()];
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
                Some(deadline) => format!("{} (deadline {})", run.message, local_time::clock(deadline)),
                None => run.message.clone(),
            },
        };
        let age = run.since.map_or_else(|| "-".to_owned(), |at| duration(now.duration_since(at).as_secs()));
        rows.push([&run.name, &run.node, &phase, &age, &message].map(|cell| sanitize(cell)).to_vec());
    }
    table(&rows)
}

/// The first of a run's findings that has no other cause than a request of the leader that has failed.
fn failed_request(run: &RunRow) -> Option<&Finding> {
    run.why_not.iter().find(|finding| finding.standing().is_failed_request() && !terminal::is_verbose())
}

/// Prints each blocking finding once, below the nodes that it blocks. While a run is in flight, the findings of
/// requests are its effects and are left out. So are a closed window and the faults that other lines tell,
/// and the findings of a request whose blocker the forecast has named.
fn push_blockers(text: &mut String, report: &StatusReport, style: Style) {
    let is_busy = report.runs.iter().any(|run| run.phase != Phase::Pending);
    let shown = report.runs.iter().filter(|run| run.phase != Phase::Held && (run.phase != Phase::Pending || !is_busy));
    let is_named = |node: &&NodeForecast| stopping(node).is_some_and(|blocker| blocker.finding.status == Status::Block);
    let named: BTreeSet<&str> = report.forecast.nodes.iter().filter(is_named).map(|node| node.node.as_str()).collect();
    let shown = shown.filter(|run| !named.contains(run.node.as_str()));
    let is_new = |finding: &&Finding| match finding.reason {
        Reason::OutsideWindow => report.windows.is_none(),
        reason => !report.health.tells(reason),
    };
    let mut each: Vec<NodeFindings<'_>> = Vec::new();
    let mut unread = None;
    for run in shown {
        // One broken connection leaves most gates without a result.
        let failed = failed_request(run);
        let own = run.why_not.iter().filter(|finding| failed.is_none() || finding.status == Status::Block);
        each.extend(own.filter(is_new).map(|finding| (run.node.as_str(), vec![finding])));
        unread = unread.or(failed);
    }
    if let Some(finding) = unread {
        let age = finding.since.map_or_default(|at| format!(" for {}", format_age(at, report.header.generated_at)));
        let line = format!("the leader has been retrying{age}: {}", finding.cause());
        push(text, &format!("\n{} {}", style.mark(Status::Unknown), sanitize(&line)));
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
        push(text, &format!("\n{} {verb} blocked by", sanitize(&list(nodes, MAX_NAMES))));
        for finding in findings {
            push_finding(text, finding, style, report.header.generated_at);
        }
    }
}
