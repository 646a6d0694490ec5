//! The next window and the nodes in words. `maint status` and the status page only lay this out.

use std::collections::BTreeMap;

use jiff::Timestamp;
use maint_core::api::{NextStep, Phase, Reason, Status};
use maint_core::config::Zone;
use maint_core::gates::replace_node_name;
use maint_core::health::HealthEntry;
use maint_core::preview::{Blocker, Expectation, LeftOutCause, NodeForecast};
use maint_core::text::{duration, list};
use maint_core::{code, command};
use serde::Serialize;

use super::{NodeRow, RunRow, StatusReport};

/// The most node names in one title.
const MAX_NAMES: usize = 5;
const HOUR: i64 = 3_600;
const DAY: i64 = 24 * HOUR;

/// What is shown below the headline. No text is escaped yet.
#[derive(Debug)]
pub struct Overview {
    /// The nodes: those that need a user, then in the order of the forecast.
    pub rows: Vec<Row>,
    /// Why nodes wait, and the rolling reboots.
    pub notes: Vec<Note>,
    /// The nodes that are not Ready, cordoned, on hold or not verified.
    pub states: Vec<Note>,
    /// The blockers that the notes explain.
    pub explained: Explained,
}

/// The blockers that need not be repeated, because a note that is shown explains them.
#[derive(Debug, Default)]
pub struct Explained(BTreeMap<String, Reason>);

impl Explained {
    /// Whether a note explains this reason for the node.
    pub fn has(&self, node: &str, reason: Reason) -> bool {
        self.0.get(node) == Some(&reason)
    }

    /// Whether the notes explain the blocker of every node that a problem is about.
    pub fn covers(&self, problem: &HealthEntry) -> bool {
        !problem.blocked.is_empty() && problem.blocked.iter().all(|(node, reason)| self.has(node, *reason))
    }
}

/// One node. A cell with nothing to say is empty.
#[derive(Debug, Serialize)]
pub struct Row {
    /// The node.
    pub name: String,
    /// The mark of the row.
    pub status: Status,
    /// Whether it needs a reboot, who asks for it and for how long.
    pub need: String,
    /// The age of its boot.
    pub last_reboot: String,
    /// Its kernel version.
    pub kernel: String,
    /// Its next start.
    pub next: String,
    /// The headline of its leading blocker.
    pub blocker: String,
}

/// A statement about one or more nodes.
#[derive(Debug)]
pub struct Note {
    /// The mark.
    pub status: Status,
    /// The nodes, or another subject.
    pub title: String,
    /// The statement.
    pub text: String,
    /// The remedy, and the command that helps.
    pub next: Option<NextStep>,
}

impl Overview {
    /// Describes a report, for a place that shows at most `limit` notes.
    pub fn from_report(report: &StatusReport, limit: usize) -> Self {
        let (now, zone) = (report.header.generated_at, report.forecast.time_zone());
        let nodes: BTreeMap<&str, &NodeRow> = report.nodes.iter().map(|node| (node.name.as_str(), node)).collect();
        let mut forecasts: Vec<&NodeForecast> = report.forecast.nodes.iter().collect();
        forecasts.sort_by_key(|node| mark(node) != Status::Block);
        let rows =
            forecasts.iter().map(|forecast| row(forecast, nodes.get(forecast.node.as_str()).copied(), &zone, now));
        let mut notes = rolls(&report.runs);
        notes.extend(grouped(forecasts.iter().copied().filter(|node| !is_told(node, report)).filter_map(note)));
        notes.extend(grouped(forecasts.iter().filter_map(|node| backoff_note(node, &zone))));
        let mut states = grouped(report.nodes.iter().flat_map(states));
        states.sort_by_key(|note| std::cmp::Reverse(note.status));
        let blockers = forecasts.iter().filter_map(|node| Some((&node.node, leading(node)?)));
        let unintended = blockers.filter(|(_, blocker)| !blocker.standing().is_chosen());
        let reasons = unintended.map(|(node, blocker)| (node.clone(), blocker.finding.reason));
        let explained = if notes.len() <= limit { Explained(reasons.collect()) } else { Explained::default() };
        Self { rows: rows.collect(), notes, states, explained }
    }
}

fn row(forecast: &NodeForecast, node: Option<&NodeRow>, zone: &Zone, now: Timestamp) -> Row {
    let blocker = match stopping(forecast) {
        None if forecast.obstacle == Some(LeftOutCause::Blocked) => forecast.blocker(),
        blocker => blocker,
    };
    let last_reboot = match node.and_then(|node| node.last_reboot) {
        Some(boot) => format!("{}{} ago", if boot.observed { "" } else { ">" }, age(boot.at, now)),
        None => "unknown".to_owned(),
    };
    Row {
        name: forecast.node.clone(),
        status: mark(forecast),
        need: need(forecast, now),
        last_reboot,
        kernel: node.map_or_default(|node| node.kernel.clone()),
        next: next(forecast, zone, now),
        blocker: blocker.map_or_default(|blocker| blocker.finding.explain().headline),
    }
}

/// Whether the health verdict already tells what blocks a node.
fn is_told(node: &NodeForecast, report: &StatusReport) -> bool {
    leading(node).is_some_and(|blocker| report.health.tells(blocker.finding.reason))
}

/// The leading blocker, unless it is expected to end in time.
pub(super) fn stopping(node: &NodeForecast) -> Option<&Blocker> {
    node.blocker().filter(|blocker| !blocker.ends_in_time)
}

/// The blocker that a note is about.
fn leading(node: &NodeForecast) -> Option<&Blocker> {
    node.needs_fix().or_else(|| stopping(node))
}

fn is_held(node: &NodeForecast) -> bool {
    node.phase.as_ref().is_some_and(|phase| *phase == Phase::Held)
}

fn mark(node: &NodeForecast) -> Status {
    match node.expected {
        Expectation::NotNeeded => Status::NotApplicable,
        Expectation::InFlight if is_held(node) => Status::Block,
        Expectation::InFlight if node.is_paused => Status::Warn,
        Expectation::Starts if !node.failed_surges.is_empty() => Status::Warn,
        Expectation::InFlight | Expectation::Starts => Status::Pass,
        Expectation::Unknown => Status::Unknown,
        Expectation::Waits if node.needs_user() => Status::Block,
        Expectation::Waits => Status::Warn,
    }
}

/// An age in its largest unit.
fn age(since: Timestamp, now: Timestamp) -> String {
    let seconds = now.duration_since(since).as_secs();
    let unit = [DAY, HOUR, 60].into_iter().find(|unit| seconds >= *unit).unwrap_or(1);
    duration(seconds - seconds % unit)
}

fn need(node: &NodeForecast, now: Timestamp) -> String {
    match &node.need {
        Some(need) => {
            // kured and the triggers repeat one need, but each manual request is a new one.
            let since = if need.is_manual() { need.created } else { need.since };
            let since = since.map_or_default(|since| format!(" {}", age(since, now)));
            format!("yes ({}{since})", need.by.as_str())
        }
        None if node.expected == Expectation::Unknown => "unknown".to_owned(),
        None => "no".to_owned(),
    }
}

fn next(node: &NodeForecast, zone: &Zone, now: Timestamp) -> String {
    let text = match node.expected {
        Expectation::NotNeeded => "",
        Expectation::InFlight if is_held(node) => "held",
        Expectation::InFlight if node.is_paused => "paused",
        Expectation::InFlight => "in progress",
        Expectation::Starts => return node.starts_at.map_or_default(|at| start_time(node, at, zone, now)),
        Expectation::Unknown => "unknown",
        Expectation::Waits if node.needs_user() => "not until fixed",
        Expectation::Waits if node.times_out_at.is_some() => "may time out",
        Expectation::Waits if node.is_blocked_by(Reason::Halted) => "after the halt",
        Expectation::Waits if node.is_blocked_by(Reason::NodeOnHold) => "after the hold",
        Expectation::Waits => match (node.obstacle, node.next_attempt) {
            (Some(LeftOutCause::Mode), _) if node.is_blocked_by(Reason::ApprovalRequired) => "if approved",
            (Some(LeftOutCause::Mode | LeftOutCause::NoWindow), _) => "not by itself",
            (_, Some(at)) => return start_time(node, at, zone, now),
            (Some(LeftOutCause::Blocked), None) => "when unblocked",
            (_, None) => "a later window",
        },
    };
    text.to_owned()
}

/// The time of a node's start or next attempt. One within a minute is given in words.
fn start_time(node: &NodeForecast, at: Timestamp, zone: &Zone, now: Timestamp) -> String {
    let format = match at.duration_since(now).as_secs() {
        ..60 if node.expected == Expectation::Waits => return "when unblocked".to_owned(),
        ..60 if !node.blockers.is_empty() => return "after a wait".to_owned(),
        ..60 => return "now".to_owned(),
        seconds if seconds < 6 * DAY => "%a %H:%M",
        _ => "%b %-d %H:%M",
    };
    at.to_zoned(zone.rules().clone()).strftime(format).to_string()
}

/// Why a node waits or may fail. A halt, a hold, the mode and a backoff have lines of their own.
fn note(node: &NodeForecast) -> Option<Note> {
    let backoff = node.need.as_ref().and_then(|need| need.backoff_ends);
    let (text, next) = match (leading(node), backoff) {
        (Some(blocker), _) if blocker.standing().is_chosen() => return None,
        (Some(blocker), _) if blocker.finding.standing().is_failed_request() => (blocker.finding.explain().cause, None),
        (Some(blocker), _) => {
            let (explanation, hint) = (blocker.finding.explain(), blocker.finding.hint());
            let advice = if blocker.finding.status == Status::Unknown {
                format!(
                    "The forecast needs to read what {} reads, as the role maint-checker can; see",
                    code!("maint check")
                )
            } else {
                format!("Fix: {}; see", explanation.remedy)
            };
            (explanation.cause, hint.map(|hint| NextStep::required(advice, hint)))
        }
        (None, None) if matches!(node.expected, Expectation::Waits | Expectation::NotNeeded) => {
            (node.message.clone(), None)
        }
        (None, _) => (node.doubt()?, None),
    };
    (!text.is_empty()).then(|| Note { status: note_mark(node), title: node.node.clone(), text, next })
}

fn backoff_note(node: &NodeForecast, zone: &Zone) -> Option<Note> {
    let text = format!("needs a reboot; {}", node.after_backoff(zone)?);
    Some(Note { status: note_mark(node), title: node.node.clone(), text, next: None })
}

fn note_mark(node: &NodeForecast) -> Status {
    if node.expected == Expectation::Starts && node.failed_surges.is_empty() {
        Status::NotApplicable
    } else {
        mark(node)
    }
}

fn states(node: &NodeRow) -> impl Iterator<Item = Note> {
    let ready = match node.ready.as_str() {
        "True" => None,
        "False" => Some("not Ready"),
        _ => Some("its Ready condition is unknown"),
    };
    let verified = match node.proven {
        "yes" => None,
        "no" => Some("booted since it was last verified"),
        "never" => Some("never verified"),
        _ => Some("its verification is unreadable"),
    };
    let states = [
        (Status::Warn, ready.map(str::to_owned)),
        (Status::Warn, node.cordoned_by.as_ref().map(|by| format!("cordoned by {by}"))),
        (Status::Warn, node.hold.as_ref().map(|hold| format!("on hold: {hold}"))),
        (Status::NotApplicable, verified.map(str::to_owned)),
    ];
    let name = node.name.clone();
    states
        .into_iter()
        .filter_map(move |(status, text)| Some(Note { status, title: name.clone(), text: text?, next: None }))
}

/// Merges the notes of single nodes that differ only by the node's name, and keeps their order.
fn grouped(notes: impl Iterator<Item = Note>) -> Vec<Note> {
    let mut positions: BTreeMap<String, usize> = BTreeMap::new();
    let mut groups: Vec<(Note, Vec<String>)> = Vec::new();
    for note in notes {
        let position = *positions.entry(replace_node_name(&note.text, &note.title, "\0")).or_insert(groups.len());
        if let Some((_, names)) = groups.get_mut(position) {
            names.push(note.title);
        } else {
            let names = vec![note.title.clone()];
            groups.push((note, names));
        }
    }
    let mut merged = Vec::new();
    for (note, names) in groups {
        let text = if names.len() > 1 { replace_node_name(&note.text, &note.title, "NODE") } else { note.text };
        merged.push(Note { title: list(names, MAX_NAMES), text, ..note });
    }
    merged
}

/// One note for each rolling reboot, with the nodes that it has not finished.
fn rolls(runs: &[RunRow]) -> Vec<Note> {
    let mut rolls: BTreeMap<(&str, i64), BTreeMap<i64, &RunRow>> = BTreeMap::new();
    for (roll, run) in runs.iter().filter_map(|run| Some((run.roll.as_ref()?, run))) {
        rolls.entry((&roll.id, roll.size)).or_default().insert(roll.position, run);
    }
    let mut notes = Vec::new();
    for ((_, size), runs) in rolls {
        let nodes = runs.iter().map(|(position, run)| format!("{} ({position} of {size}, {})", run.node, run.phase));
        notes.push(Note {
            status: Status::NotApplicable,
            title: "rolling reboot".to_owned(),
            text: list(nodes, MAX_NAMES),
            next: Some(NextStep::optional("To leave a node out", command!("maint cancel NODE"))),
        });
    }
    notes
}
