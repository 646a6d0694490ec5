//! What the template shows. Every list has a limit, so the size of the page does not depend on the cluster.

use std::cmp::Reverse;

use jiff::Timestamp;
use maint_core::api::v1alpha1::MaintenanceReport;
use maint_core::api::{Finding, GateId, NextStep, Phase, Reason, Status};
use maint_core::command;
use maint_core::config::{Mode, Settings, Zone};
use maint_core::health::{HealthEntry, Level, ProblemKind};
use maint_core::matrix::PathVerdict;
use maint_core::scheduling::windows::{local, local_time};
use maint_core::state::{Grid, VERSION};
use maint_core::text::{count, duration, list, quoted};
use serde::Serialize;

use super::listing::Listing;
use super::snapshot::Snapshot;
use super::timeline::{BUSY, Timeline};
use crate::cli::output::{
    CheckReport, Explained, Note, Overview, OverviewRow, RunRow, StatusReport, WindowsReport, window_status,
};

const MAX_ITEMS: usize = 10;
const MAX_NIGHTS: usize = 7;
const MAX_LINES: usize = 4;
const MAX_NAMES: usize = 3;
const MAX_GATES: usize = 60;
/// The phases of a run that succeeds.
const STEPS: [Phase; 7] = [
    Phase::Cordoning,
    Phase::Draining,
    Phase::Acting,
    Phase::Returning,
    Phase::Verifying,
    Phase::Uncordoning,
    Phase::Settling,
];

/// A headline with a mark, its details, and the command that helps.
#[derive(Debug, Serialize)]
struct Item {
    status: &'static str,
    title: String,
    aside: String,
    lines: Listing<String>,
    next: Option<NextStep>,
}

impl Item {
    fn new(status: impl Into<&'static str>, title: impl Into<String>, lines: impl IntoIterator<Item = String>) -> Self {
        let lines = Listing::new(lines.into_iter().filter(|line| !line.is_empty()), MAX_LINES);
        Self { status: status.into(), title: title.into(), aside: String::new(), lines, next: None }
    }

    fn aside(self, aside: String) -> Self {
        Self { aside, ..self }
    }

    fn next(self, next: Option<NextStep>) -> Self {
        Self { next, ..self }
    }
}

/// The whole page.
#[derive(Debug, Serialize)]
pub struct View {
    cluster: Option<String>,
    version: &'static str,
    updated: String,
    verdict: Item,
    /// The problems after the worst one, and the forecast if a problem leads.
    problems: Listing<Item>,
    /// `None` if the cluster could not be read.
    body: Option<Body>,
}

#[derive(Debug, Serialize)]
struct Body {
    /// Whether everything was read. If not, an empty list does not mean that there is nothing.
    complete: bool,
    /// A label, a value and a note each.
    facts: [[String; 3]; 4],
    nodes: Nodes,
    running: Listing<Running>,
    timeline: Option<Timeline>,
    gates: Gates,
    matrix: Matrix,
    backlog: Listing<Item>,
    nights: Listing<Item>,
}

#[derive(Debug, Serialize)]
struct Nodes {
    rows: Listing<OverviewRow>,
    notes: Listing<Item>,
    states: Listing<Item>,
    ways_out: Vec<NextStep>,
}

#[derive(Debug, Serialize)]
struct Running {
    item: Item,
    /// Each phase, and whether it is `done` or `current`.
    steps: Vec<(Phase, &'static str)>,
}

#[derive(Debug, Serialize)]
struct Gates {
    about: String,
    /// The gates that do not pass for some node, worst first.
    open: Listing<Item>,
    quiet: Listing<Item>,
}

#[derive(Debug, Serialize)]
struct Matrix {
    summary: Item,
    servers: Vec<String>,
    /// Each node, with the status and description of its paths.
    rows: Vec<(String, Vec<(Status, &'static str)>)>,
    more: usize,
}

fn age(since: Timestamp, now: Timestamp) -> String {
    duration(now.duration_since(since).as_secs())
}

fn lasting(since: Option<Timestamp>, now: Timestamp) -> String {
    since.map_or_default(|since| format!("for {}", age(since, now)))
}

impl View {
    /// Builds the page for a snapshot, or for the reason why there is none. Times are in the zone of the first window.
    pub fn new(snapshot: Result<&Snapshot, &str>, settings: &Settings, now: Timestamp) -> Self {
        let zone = settings.display_zone();
        let now = snapshot.map_or(now, Snapshot::now);
        let mut overview = snapshot.ok().map(|read| Overview::from_report(&read.status, MAX_ITEMS));
        let explained = overview.as_mut().map_or_default(|overview| std::mem::take(&mut overview.explained));
        let (verdict, problems) = match snapshot {
            Ok(read) => verdict(&read.status, &explained),
            Err(why) => {
                let next = NextStep::required("Check the API servers", command!("maint status"));
                let item = Item::new(Status::Unknown, "UNKNOWN: cannot read the cluster", [why.to_owned()]);
                (item.next(Some(next)), Listing::new([], 0))
            }
        };
        let body = match (snapshot, overview) {
            (Ok(read), Some(overview)) => Some(body(read, overview, &explained, settings, &zone)),
            _ => None,
        };
        Self {
            cluster: settings.cluster_name.clone(),
            version: VERSION,
            updated: local(now, &zone),
            verdict,
            problems,
            body,
        }
    }
}

fn body(read: &Snapshot, overview: Overview, explained: &Explained, settings: &Settings, zone: &Zone) -> Body {
    let now = read.now();
    let (pending, started): (Vec<_>, Vec<_>) = read.status.runs.iter().partition(|run| run.phase == Phase::Pending);
    Body {
        complete: is_complete(&read.status),
        facts: facts(&read.status, &read.windows, zone),
        nodes: nodes(overview, &read.status),
        running: Listing::new(started.into_iter().map(|run| running(run, zone, now)), MAX_NAMES),
        timeline: Timeline::new(&read.maintenances, zone, now),
        gates: gates(read.check.as_deref(), explained, zone),
        matrix: matrix(read.grid.as_ref(), settings, read.status.nodes.len(), now),
        backlog: Listing::new(pending.into_iter().map(|run| request(run, explained, now)), MAX_ITEMS),
        nights: Listing::new(read.nights().into_iter().map(night), MAX_NIGHTS),
    }
}

/// Whether everything could be read.
fn is_complete(status: &StatusReport) -> bool {
    status.health.find(ProblemKind::Unreadable).is_none()
}

fn verdict(status: &StatusReport, explained: &Explained) -> (Item, Listing<Item>) {
    let (forecast, is_busy) = (&status.forecast, status.runs.iter().any(|run| run.phase != Phase::Pending));
    let tone = if is_busy && status.mark() == Status::Pass { BUSY } else { status.mark().as_str() };
    let is_fine = forecast.status == Status::Pass && status.health.problems.is_empty();
    let tonight = Item::new(tone, &forecast.headline, is_fine.then(|| "Nothing needs you.".to_owned()));
    let now = status.header.generated_at;
    let mut problems = status.health.problems.iter().filter(|problem| !explained.covers(problem)).peekable();
    // As in `maint status`, the forecast leads unless a problem is worse than a warning.
    let worst = problems.next_if(|problem| problem.level > Level::Warning).map(|problem| problem_item(problem, now));
    let problems = problems.map(|problem| problem_item(problem, now));
    match worst {
        Some(worst) => (worst, Listing::new([tonight].into_iter().chain(problems), MAX_ITEMS)),
        None => (tonight, Listing::new(problems, MAX_ITEMS)),
    }
}

fn problem_item(problem: &HealthEntry, now: Timestamp) -> Item {
    let lines = problem.details.iter().cloned().chain(problem.accept.iter().map(ToString::to_string));
    Item::new(problem.level.status(), &problem.summary, lines)
        .aside(lasting(problem.since, now))
        .next(Some(problem.next.clone()))
}

fn nodes(overview: Overview, status: &StatusReport) -> Nodes {
    let Overview { rows, notes, states, .. } = overview;
    Nodes {
        rows: Listing::new(rows, MAX_ITEMS),
        notes: note_items(notes),
        states: note_items(states),
        ways_out: status.ways_out.clone(),
    }
}

fn note_items(notes: Vec<Note>) -> Listing<Item> {
    let items = notes.into_iter().map(|note| Item::new(note.status, note.title, [note.text]).next(note.next));
    Listing::new(items, MAX_ITEMS)
}

fn facts(status: &StatusReport, windows: &WindowsReport, zone: &Zone) -> [[String; 3]; 4] {
    let now = status.header.generated_at;
    let window = match (&windows.open, windows.next.first()) {
        (Some(open), _) => {
            let until = match open.ends_at {
                Some(end) if end.duration_since(now).as_hours() < 6 * 24 => format!("until {}", local_time(end, zone)),
                // After six days, the weekday does not identify the day.
                Some(end) => format!("until {}", local(end, zone)),
                None => "always".to_owned(),
            };
            ["Window".to_owned(), "Open".to_owned(), until]
        }
        (None, Some(next)) => {
            let blackout =
                windows.blackout_at(now).map_or_default(|blackout| format!(", after blackout {}", blackout.name));
            let note = format!("{}, in {}{blackout}", next.window, age(now, next.starts_at));
            // Beyond a week, the weekday does not identify the day.
            let format = if next.starts_at.duration_since(now).as_hours() < 7 * 24 { local_time } else { local };
            ["Next window".to_owned(), format(next.starts_at, zone), note]
        }
        (None, None) => ["Next window".to_owned(), "None".to_owned(), windows.why_never()],
    };
    let ready = status.nodes.iter().filter(|node| node.ready == "True").count();
    let cordoned = status.nodes.iter().filter(|node| node.cordoned_by.is_some()).count();
    let nodes = match status.nodes.len() {
        0 => ["Nodes", "Unknown", "none was read"].map(str::to_owned),
        all => ["Nodes".to_owned(), format!("{ready} of {all} Ready"), format!("{cordoned} cordoned")],
    };
    let mode = match windows.mode {
        Mode::Auto => ["Mode", "Auto", "runs start inside windows"],
        Mode::Approve => ["Mode", "Approve", "approved runs start inside windows"],
        Mode::Observe => ["Mode", "Observe", "no run starts by itself"],
    };
    let leader = match status.leader.as_ref().filter(|leader| leader.alive) {
        Some(leader) => ["Leader", "Active", leader.holder.as_str()],
        None if status.leader.is_none() && !is_complete(status) => ["Leader", "Unknown", "see the verdict"],
        None => ["Leader", "None", "no run starts or continues"],
    };
    [window, nodes, mode.map(str::to_owned), leader.map(str::to_owned)]
}

fn running(run: &RunRow, zone: &Zone, now: Timestamp) -> Running {
    let phase = run.phase.effective();
    let current = STEPS.iter().position(|step| *step == phase);
    let tone = match phase {
        Phase::Held => Status::Block.as_str(),
        Phase::BackingOut => Status::Warn.as_str(),
        _ => BUSY,
    };
    let deadline = run.deadline.map_or_default(|at| format!(", deadline {}", local_time(at, zone)));
    // The verdict describes a held run.
    let message = (phase != Phase::Held).then(|| run.message.clone());
    let item = Item::new(tone, format!("{}: {}", run.node, run.phase), message)
        .aside(format!("{}{deadline}", lasting(run.since, now)))
        .next(Some(NextStep::optional("Details", command!("maint show {}", quoted(&run.name)))));
    let steps = current.into_iter().flat_map(|current| {
        STEPS.into_iter().enumerate().map(move |(index, step)| match index.cmp(&current) {
            std::cmp::Ordering::Less => (step, "done"),
            std::cmp::Ordering::Equal => (step, "current"),
            std::cmp::Ordering::Greater => (step, ""),
        })
    });
    Running { item, steps: steps.collect() }
}

/// The status of a finding on the page. A closed window is the normal state by day.
fn shown_status(finding: &Finding) -> Status {
    if finding.reason == Reason::OutsideWindow { Status::NotApplicable } else { finding.status }
}

fn request(run: &RunRow, explained: &Explained, now: Timestamp) -> Item {
    let cause = Finding::first_cause(&run.why_not);
    let line = match (cause, run.position) {
        (Some(finding), _) if finding.reason == Reason::OutsideWindow => "waits for the next window".to_owned(),
        (Some(finding), _) if explained.has(&run.node, finding.reason) => "is blocked; see Nodes".to_owned(),
        (Some(finding), _) => format!("waits for {} ({})", finding.gate, finding.reason),
        (None, Some(position)) => format!("number {position} in the queue"),
        (None, None) => run.message.clone(),
    };
    Item::new(Status::NotApplicable, &run.node, [line]).aside(lasting(run.since, now))
}

fn night(report: &MaintenanceReport) -> Item {
    let name = report.spec.window.as_ref().map_or("", |window| &window.occurrence);
    let (verdict, message) = report.status.as_ref().map_or(("", ""), |status| (&status.verdict, &status.message));
    let message = message.strip_prefix(name).map_or(message, |rest| rest.trim_start_matches([':', ' ']));
    Item::new(window_status(verdict), name, [message.to_owned()]).aside(verdict.to_owned())
}

fn gates(check: Option<&CheckReport>, explained: &Explained, zone: &Zone) -> Gates {
    let nodes = check.map_or(&[][..], |check| &check.nodes);
    let about = match (check, nodes) {
        (None, _) | (_, []) => format!("cannot be evaluated; see {}", command!("maint check")),
        (Some(check), [node]) => format!("for a run on {}, as of {}", node.name, local_time(check.now, zone)),
        (Some(check), _) => format!("for the next run, as of {}", local_time(check.now, zone)),
    };
    let (mut open, mut quiet) = (Vec::new(), Vec::new());
    // The matrix has its own section.
    let ids = nodes.iter().take(1).flat_map(|node| &node.findings).map(|finding| finding.gate);
    for id in ids.filter(|id| *id != GateId::KubeletReachability) {
        let mut found: Vec<_> = nodes
            .iter()
            .filter_map(|node| Some((&node.name, node.findings.iter().find(|finding| finding.gate == id)?)))
            .collect();
        found.sort_by_key(|(_, finding)| Reverse(shown_status(finding)));
        let Some(worst) = found.first().map(|(_, finding)| *finding) else { continue };
        let status = shown_status(worst);
        if status <= Status::Pass {
            quiet.push(Item::new(status, id.as_str(), []).aside(worst.message.clone()));
            continue;
        }
        found.retain(|(_, finding)| shown_status(finding) > Status::Pass);
        let affected = match found.len() {
            all if all == nodes.len() && all > 1 => "all nodes".to_owned(),
            _ => list(found.iter().map(|(node, _)| node), MAX_NAMES),
        };
        found.retain(|(node, finding)| !explained.has(node, finding.reason));
        found.dedup_by_key(|(_, finding)| finding.reason);
        let mut lines: Vec<String> = found.iter().map(|(_, finding)| finding.message.clone()).collect();
        if lines.is_empty() {
            lines.push("see Nodes".to_owned());
        }
        let item = Item::new(status, id.as_str(), lines);
        let next =
            found.first().and_then(|(_, finding)| finding.hint()).map(|hint| NextStep::optional("Runbook", hint));
        open.push((status, item.aside(affected).next(next)));
    }
    open.sort_by_key(|(status, _)| Reverse(*status));
    let open = Listing::new(open.into_iter().map(|(_, item)| item), MAX_ITEMS);
    Gates { about, open, quiet: Listing::new(quiet, MAX_GATES) }
}

fn matrix(grid: Option<&Grid>, settings: &Settings, nodes: usize, now: Timestamp) -> Matrix {
    let probe = Some(NextStep::optional("To probe now", command!("maint matrix")));
    let Some(grid) = grid else {
        let summary = Item::new(Status::Unknown, "The leader has published no sweep", []).next(probe);
        return Matrix { summary, servers: Vec::new(), rows: Vec::new(), more: 0 };
    };
    let is_old = grid.is_outdated(settings, nodes, now);
    let broken = grid.paths.saturating_sub(grid.reachable + grid.unknown);
    let paths = count(grid.paths, "path");
    let (status, title) = match (broken, grid.unknown) {
        (0, 0) if is_old => (Status::Unknown, "The latest sweep is outdated".to_owned()),
        (0, 0) => (Status::Pass, format!("{} of {paths} reachable", grid.reachable)),
        (0, unknown) => (Status::Unknown, format!("{unknown} of {paths} unknown")),
        (broken, _) => (Status::Block, format!("{broken} of {paths} broken")),
    };
    let summary = Item::new(status, title, grid.failures.iter().cloned()).aside(format!("{} ago", age(grid.at, now)));
    Matrix {
        summary: if status == Status::Pass { summary } else { summary.next(probe) },
        servers: grid.servers.clone(),
        rows: grid
            .nodes
            .iter()
            .map(|(node, row)| (node.clone(), row.iter().map(|verdict| cell(*verdict, is_old)).collect()))
            .collect(),
        more: grid.nodes_left_out + grid.servers_left_out,
    }
}

/// The status and the text of a path in the matrix.
const fn cell(verdict: Option<PathVerdict>, is_old: bool) -> (Status, &'static str) {
    match verdict {
        Some(PathVerdict::Reachable) if is_old => (Status::NotApplicable, "was reachable"),
        Some(PathVerdict::Reachable) => (Status::Pass, "reachable"),
        Some(PathVerdict::Broken) => (Status::Block, "broken"),
        Some(PathVerdict::Unhealthy) => (Status::Block, "kubelet unhealthy"),
        Some(PathVerdict::ServerDown) => (Status::Block, "API server down"),
        Some(PathVerdict::Unknown) => (Status::Unknown, "unknown"),
        None => (Status::NotApplicable, "not probed"),
    }
}
