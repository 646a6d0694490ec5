//! The text of `maint status`: the problems, then the service, the nodes and the runs.

use maint_core::api::{Phase, Reason, Status};
use maint_core::health::ProblemKind;
use maint_core::report::FindingReport;
use maint_core::report::findings::{self, NodeFindings};
use maint_core::text::{duration, list, sanitize};

use super::{Leader, NodeRow, RunRow, StatusReport, context};
use crate::cli::output::health::problems;
use crate::cli::output::table::table;
use crate::cli::output::text::{format_ago, push, push_finding, push_requests};
use crate::cli::terminal::Style;

/// The most node names in one line.
const MAX_NAMES: usize = 5;

/// Renders the report as text, starting with the verdict.
pub fn status(report: &StatusReport, style: Style) -> String {
    let now = report.header.generated_at;
    let mut text = problems(&report.health, style, now);
    if text.is_empty() {
        let activity = style.status(Status::Pass, &sanitize(&activity(&report.runs)));
        push(&mut text, &format!("{} {activity}", style.mark(Status::Pass)));
        push(&mut text, "");
    }
    push(&mut text, &style.dim(&sanitize(&format!("{}, {}", report.source, now.strftime("%Y-%m-%dT%H:%M:%SZ")))));
    let leader = report.leader.as_ref().filter(|leader| leader.alive).map(|Leader { holder, renewed, .. }| {
        let renewed = renewed.map(|at| format!(", renewed {}", format_ago(at, now))).unwrap_or_default();
        (Status::Pass, format!("leader: {holder}{renewed}"))
    });
    let lines = leader.into_iter().chain([context::schedule_line(report.windows.as_ref(), report.kured)]);
    let locks = report.locks.iter().map(|lock| context::lock_line(lock, now));
    let running = report.reports.iter().filter_map(|row| row.line(now));
    for (severity, line) in lines.chain(locks).chain(running) {
        push(&mut text, &format!("{} {}", style.mark(severity), sanitize(&line)));
    }
    if !report.nodes.is_empty() {
        text.push('\n');
        text.push_str(&node_table(&report.nodes));
    }
    if !report.runs.is_empty() {
        text.push('\n');
        text.push_str(&run_table(report));
        let requests = report.runs.iter().filter_map(|run| Some((run.node.as_str(), run.request.as_deref()?)));
        push_requests(&mut text, requests);
        push_blockers(&mut text, report, style);
    }
    text
}

/// The headline when nothing is wrong.
fn activity(runs: &[RunRow]) -> String {
    let (pending, moving): (Vec<&RunRow>, Vec<&RunRow>) = runs.iter().partition(|run| run.phase == Phase::Pending);
    let nodes = |runs: &[&RunRow]| list(runs.iter().map(|run| &run.node), MAX_NAMES);
    match (moving.is_empty(), pending.is_empty()) {
        (false, _) => format!("IN PROGRESS on {}", nodes(&moving)),
        (true, false) => format!("WAITING: {} to be maintained", nodes(&pending)),
        (true, true) => "IDLE: no runs or requests".to_owned(),
    }
}

fn node_table(nodes: &[NodeRow]) -> String {
    let mut rows = vec![["NAME", "READY", "CORDONED-BY", "HOLD", "VERIFIED"].map(str::to_owned).to_vec()];
    for node in nodes {
        let ready = match node.ready.as_str() {
            "True" => "yes",
            "False" => "NO",
            _ => "unknown",
        };
        let proven = if node.proven == "no" { "no, booted since" } else { node.proven };
        let or_dash = |text: &Option<String>| text.as_ref().map_or_else(|| "-".to_owned(), |text| sanitize(text));
        rows.push(vec![
            sanitize(&node.name),
            ready.to_owned(),
            or_dash(&node.cordoned_by),
            or_dash(&node.hold),
            proven.to_owned(),
        ]);
    }
    table(&rows)
}

fn run_table(report: &StatusReport) -> String {
    let now = report.header.generated_at;
    let queued = report.runs.iter().filter(|run| run.position.is_some()).count();
    let mut rows = vec![["RUN", "NODE", "PHASE", "AGE", "MESSAGE"].map(str::to_owned).to_vec()];
    for run in &report.runs {
        let phase = match run.position {
            Some(position) => format!("{}, {position} of {queued} in queue", run.phase),
            None => run.phase.to_string(),
        };
        // The problems and the blocking findings state each cause once.
        let message = match run.why_not.iter().min_by_key(|finding| finding.reason == Reason::OutsideWindow) {
            _ if run.phase == Phase::Held => "see above".to_owned(),
            Some(finding) if run.phase == Phase::Pending => finding.reason.to_string(),
            _ => match run.deadline {
                Some(deadline) => format!("{} (deadline {})", run.message, deadline.strftime("%H:%M:%SZ")),
                None => run.message.clone(),
            },
        };
        let age = run.since.map_or_else(|| "-".to_owned(), |at| duration(now.duration_since(at).as_secs()));
        rows.push([&run.name, &run.node, &phase, &age, &message].map(|cell| sanitize(cell)).to_vec());
    }
    table(&rows)
}

/// Prints each blocking finding once, below the nodes that it blocks. While a run is in flight, the findings of
/// requests are its effects and are left out. So are a closed window and a stuck lock, which other lines show.
fn push_blockers(text: &mut String, report: &StatusReport, style: Style) {
    let is_busy = report.runs.iter().any(|run| run.phase != Phase::Pending);
    let shown = report.runs.iter().filter(|run| run.phase != Phase::Held && (run.phase != Phase::Pending || !is_busy));
    let is_new = |finding: &&FindingReport| match finding.reason {
        Reason::OutsideWindow => report.windows.is_none(),
        Reason::KuredLockHeld | Reason::KuredLockUnreadable | Reason::KuredLockFormat => {
            report.health.find(ProblemKind::LockStuck).is_none()
        }
        _ => true,
    };
    let mut each: Vec<NodeFindings<'_>> = Vec::new();
    for run in shown {
        each.extend(run.why_not.iter().filter(is_new).map(|finding| (run.node.as_str(), vec![finding])));
    }
    let mut sections: Vec<(Vec<&str>, Vec<&FindingReport>)> = Vec::new();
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
