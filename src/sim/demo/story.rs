//! Tells the night in a few lines: what nodes wait for, each turn of a run, and the result.
//!
//! The lines come from the Maintenances and the report as the service stores them. A scenario adds only what the
//! operator or a fault does.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use maint_core::api::v1alpha1::{FindingStatus, Maintenance, MaintenanceReport, MaintenanceStatus};
use maint_core::api::{GateId, MessageKind, Phase, Reason, Status};
use maint_core::text::{count, plural};

use crate::trace::Step;

/// The client name of the trace steps that a scenario adds to the story. `name` is the subject, and `path` the text.
pub const STORY_CLIENT: &str = "event";
/// The subject of what the operator does.
pub const OPERATOR: &str = "you";

/// A line of the story.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoryLine {
    /// When it happened.
    pub at: Timestamp,
    /// A node, or one word such as `wait`, `you` or `done`.
    pub subject: String,
    /// The text.
    pub text: String,
    /// Whether it is good or bad news, if it is either.
    pub status: Option<Status>,
}

impl StoryLine {
    fn new(at: Timestamp, subject: &str, text: String, status: Option<Status>) -> Self {
        Self { at, subject: subject.to_owned(), text, status }
    }
}

/// Tracks the runs, and what was told about them.
#[derive(Debug, Default)]
pub struct Story {
    runs: BTreeMap<String, Maintenance>,
    /// The name of a run with a phase or a notification, or a gate with its nodes.
    told: BTreeSet<(String, String)>,
}

impl Story {
    /// The lines for a trace step.
    pub fn step(&mut self, step: &Step) -> Vec<StoryLine> {
        if step.client == STORY_CLIENT {
            return vec![StoryLine::new(step.at, &step.name, step.path.clone(), None)];
        }
        let changes = step.changes.iter().filter(|change| change.key.resource.resource == "maintenances");
        let runs = changes.filter_map(|change| serde_json::from_value(change.after.as_deref()?.clone()).ok());
        runs.flat_map(|run| self.run(run, step.at)).collect()
    }

    fn run(&mut self, run: Maintenance, at: Timestamp) -> Vec<StoryLine> {
        let mut is_new = |what: &str| self.told.insert((run.name().to_owned(), what.to_owned()));
        let mut lines = Vec::new();
        if let Some((text, status)) = turn(&run).filter(|_| is_new(run.phase().as_str())) {
            lines.push(StoryLine::new(at, &run.spec.node_name, text, status));
        }
        for entry in run.status.iter().flat_map(|status| &status.outbox) {
            let is_problem = matches!(entry.kind.parse(), Ok(MessageKind::Held | MessageKind::BackedOut));
            if is_problem && !entry.delivered_to.is_empty() && is_new(&entry.kind) {
                let text = "get a notification with the cause and the fix.".to_owned();
                lines.push(StoryLine::new(at, OPERATOR, text, None));
            }
        }
        self.runs.insert(run.name().to_owned(), run);
        lines
    }

    /// A line for each gate that has begun to keep nodes waiting in an open window. It names the most common reason.
    pub fn waits(&mut self, at: Timestamp) -> Vec<StoryLine> {
        let pending: Vec<&Maintenance> = self.runs.values().filter(|run| run.phase() == Phase::Pending).collect();
        let mut gates: BTreeMap<&str, Vec<(&str, &FindingStatus)>> = BTreeMap::new();
        for run in &pending {
            let blocking = run.status.iter().flat_map(|status| &status.findings).filter(|finding| finding.blocks());
            if blocking.clone().any(is_told_elsewhere) {
                continue;
            }
            for finding in blocking {
                gates.entry(&finding.gate).or_default().push((&run.spec.node_name, finding));
            }
        }
        let mut lines = Vec::new();
        for (gate, blocked) in gates {
            let findings = || blocked.iter().map(|(_, finding)| *finding);
            let shared = |finding: &&FindingStatus| findings().filter(|other| other.reason == finding.reason).count();
            let nodes: Vec<&str> = blocked.iter().map(|(node, _)| *node).collect();
            let new = nodes.iter().filter(|node| self.told.insert((gate.to_owned(), (**node).to_owned()))).count();
            let Some(finding) = findings().max_by_key(shared).filter(|_| new > 0) else { continue };
            let headline = finding.explain().headline;
            let text = if nodes.len() > 1 && nodes.len() == pending.len() {
                format!("The window is open, but {headline}.")
            } else {
                format!("{} cannot start: {headline}.", join(&nodes))
            };
            lines.push(StoryLine::new(at, "wait", text, Some(Status::Warn)));
        }
        lines
    }
}

/// Whether a request waits for the window, for another run or for the operator. Other lines show that.
fn is_told_elsewhere(finding: &FindingStatus) -> bool {
    matches!(finding.gate.parse(), Ok(GateId::Window | GateId::Exclusive)) || finding.reason == Reason::Halted
}

/// What the story says about the phase of a run, if anything.
fn turn(run: &Maintenance) -> Option<(String, Option<Status>)> {
    let status = run.status.as_ref()?;
    let problem = || run.explain().map_or_else(|| status.message.clone(), |explanation| explanation.headline);
    Some(match run.phase() {
        Phase::Cordoning => ("All checks pass. maint cordons and drains it.".to_owned(), None),
        Phase::Returning => {
            let pods = status.drain.as_ref().map_or(0, |drain| drain.evicted);
            (format!("{} moved away. {} reboots it.", count(pods, "pod"), run.spec.action.as_str()), None)
        }
        Phase::Held => (format!("HELD: {}.", problem()), Some(Status::Block)),
        Phase::Failed => (format!("ROLLED BACK: {}.", problem()), Some(Status::Block)),
        Phase::Succeeded => (format!("Verified and uncordoned{}.", kernel_change(status)), Some(Status::Pass)),
        _ => return None,
    })
}

fn kernel_change(status: &MaintenanceStatus) -> String {
    let node = status.node.as_ref().filter(|node| node.kernel_before != node.kernel_after);
    node.map_or_else(String::new, |node| format!(": kernel {} -> {}", node.kernel_before, node.kernel_after))
}

/// The last line, from the window's report.
pub fn ending(report: &MaintenanceReport, at: Timestamp) -> Option<StoryLine> {
    let status = report.status.as_ref()?;
    let succeeded = status.runs.iter().filter(|run| run.phase == Phase::Succeeded);
    let skipped = |is_observed: bool| -> Vec<&str> {
        let nodes = status.skipped.iter().filter(|node| node.would_have_started == is_observed);
        nodes.map(|node| node.node.as_str()).collect()
    };
    let groups = [
        (succeeded.map(|run| run.node.as_str()).collect(), "is rebooted", "are rebooted"),
        (skipped(true), "would have started in mode auto", "would have started in mode auto"),
        (skipped(false), "waits for the next window", "wait for the next window"),
    ];
    let sentence = |(mut nodes, one, many): (Vec<&str>, &str, &str)| {
        nodes.sort_unstable();
        (!nodes.is_empty()).then(|| format!("{} {}.", join(&nodes), plural(nodes.len(), one, many)))
    };
    let sentences: Vec<String> = groups.into_iter().filter_map(sentence).collect();
    Some(StoryLine::new(at, "done", sentences.join(" "), None))
}

/// `n1, n2 and n3`
fn join(nodes: &[&str]) -> String {
    match nodes {
        [rest @ .., last] if !rest.is_empty() => format!("{} and {last}", rest.join(", ")),
        _ => nodes.concat(),
    }
}
