//! Builds the demo's output from the simulation trace and kured's logs.
//!
//! Run lines are those of `maint reboot`, notifications are those that maint delivered, and kured's lines come from its
//! log. The narrator adds only external events, which a script writes to the trace, and one explanation per phase.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use maint_core::api::Phase;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceReport, OutboxEntry};
use maint_core::report::{Follow, FollowLine};
use serde_json::Value;

use crate::trace::Step;

/// The client name of narrator lines in the trace.
pub const NARRATOR_CLIENT: &str = "story";

/// The source of a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LineSource {
    /// The narrator: external events and explanations.
    Narrator,
    /// The status of a Maintenance.
    Maint,
    /// kured's log.
    Kured,
    /// A notification that maint delivered.
    Notification,
}

/// A line of demo output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    /// When the line became visible.
    pub at: Timestamp,
    /// The source of the line.
    pub source: LineSource,
    /// The node name, or the severity of a notification. Empty for narrator lines.
    pub label: String,
    /// The phase that a line of a run is about.
    pub phase: Option<Phase>,
    /// The text. Notifications can have several lines.
    pub text: String,
}

/// The explanation that is printed the first time a run enters each phase.
const PHASE_EXPLANATIONS: &[(Phase, &str)] = &[
    (
        Phase::Cordoning,
        "All gates pass for this node. maint cordons it first, so kured finds it unschedulable and leaves the \
         uncordon to maint.",
    ),
    (Phase::Draining, "maint evicts the pods as their disruption budgets allow, and they move to other nodes."),
    (
        Phase::Acting,
        "The node is drained. maint denies one more query from kured after the cordon, and only then grants the \
         reboot.",
    ),
    (
        Phase::Returning,
        "kured took its lock and is rebooting the node. The run can no longer be rolled back: maint either \
         verifies the node or holds the run.",
    ),
    (
        Phase::Verifying,
        "A new boot ID confirms the reboot. Before the node is uncordoned, every API server must reach every \
         kubelet over a new connection.",
    ),
    (
        Phase::Settling,
        "The node is verified and uncordoned. The next node starts only after the cluster has stayed healthy \
         for a while.",
    ),
    (
        Phase::Held,
        "maint does not restart or repair anything. It leaves the node as it is, blocks other runs, keeps \
         checking, and notifies the operator.",
    ),
    (
        Phase::BackingOut,
        "Nothing irreversible has happened yet, so maint rolls back. The node is not left half drained.",
    ),
];

/// Prefixes of routine kured log lines, which are not printed.
const IGNORED_LOG_PREFIXES: &[&str] = &[
    "Kubernetes Reboot Daemon",
    "Node ID",
    "Lock Annotation",
    "Lock TTL",
    "Adding node",
    "Deleting node",
    "Reboot not required",
    "Waiting for reboot",
];

/// Window reasons that are printed once for all nodes.
const WINDOW_REASONS: &[&str] = &["(OutsideWindow)", "(WindowTooShort)"];

#[derive(Debug)]
struct Run {
    follow: Follow,
    latest: Maintenance,
    /// The keys of the lines already printed. See `dedup_key`.
    printed: BTreeSet<String>,
}

/// Produces output lines and tracks which were already printed.
#[derive(Debug, Default)]
pub struct Narrator {
    runs: BTreeMap<String, Run>,
    sent: BTreeSet<String>,
    explained: Vec<Phase>,
    /// Whether the closed window was already reported.
    closed: bool,
    logs: BTreeMap<String, Log>,
}

#[derive(Debug, Default)]
struct Log {
    read: usize,
    was_blocked: bool,
    last: String,
}

impl Narrator {
    /// The lines for a trace step.
    pub fn step(&mut self, step: &Step) -> Vec<Line> {
        if step.client == NARRATOR_CLIENT {
            return vec![line(step.at, LineSource::Narrator, "", &step.path)];
        }
        let mut lines = Vec::new();
        for change in &step.changes {
            let Some(after) = &change.after else { continue };
            match change.key.resource.resource.as_str() {
                "maintenances" => lines.extend(self.maintenance(after, step.at)),
                "maintenancereports" => lines.extend(self.report(after, step.at)),
                _ => {}
            }
        }
        lines
    }

    fn maintenance(&mut self, object: &Value, at: Timestamp) -> Vec<Line> {
        let Ok(maintenance) = serde_json::from_value::<Maintenance>(object.clone()) else { return Vec::new() };
        let name = maintenance.metadata.name.clone().unwrap_or_default();
        let node = maintenance.spec.node_name.clone();
        let phase = maintenance.phase();
        let run = self.runs.entry(name).or_insert_with(|| Run {
            follow: Follow::from_start(at),
            latest: maintenance.clone(),
            printed: BTreeSet::new(),
        });
        let mut new_lines = run.follow.new_entries(&maintenance, at);
        // A closed window affects all nodes, so report it only once.
        new_lines.retain(|FollowLine { text, .. }| {
            let closed = WINDOW_REASONS.iter().any(|reason| text.contains(reason));
            (!closed || !std::mem::replace(&mut self.closed, true)) && run.printed.insert(dedup_key(text))
        });
        let of_run = |new: &FollowLine| Line { phase: new.phase, ..line(at, LineSource::Maint, &node, &new.text) };
        let mut lines: Vec<Line> = new_lines.iter().map(of_run).collect();
        run.latest = maintenance;
        let outbox = run.latest.status.as_ref().map_or_default(|status| status.outbox.clone());
        if !self.explained.contains(&phase)
            && let Some((_, why)) = PHASE_EXPLANATIONS.iter().find(|(of, _)| *of == phase)
        {
            self.explained.push(phase);
            lines.push(line(at, LineSource::Narrator, "", why));
        }
        lines.extend(self.notifications(&outbox, at));
        lines
    }

    fn report(&mut self, object: &Value, at: Timestamp) -> Vec<Line> {
        let Ok(report) = serde_json::from_value::<MaintenanceReport>(object.clone()) else { return Vec::new() };
        let outbox = report.status.map_or_default(|status| status.outbox);
        self.notifications(&outbox, at)
    }

    /// The notifications delivered since the last call.
    fn notifications(&mut self, outbox: &[OutboxEntry], at: Timestamp) -> Vec<Line> {
        let sent = outbox.iter().filter(|entry| !entry.delivered_to.is_empty());
        let new: Vec<&OutboxEntry> = sent.filter(|entry| self.sent.insert(entry.id.clone())).collect();
        new.into_iter().map(|entry| line(at, LineSource::Notification, &entry.severity, &entry.text)).collect()
    }

    /// The lines that a node's kured logged since the last call.
    pub fn log(&mut self, node: &str, log: &[String], at: Timestamp) -> Vec<Line> {
        let seen = self.logs.entry(node.to_owned()).or_default();
        let new = log.get(seen.read..).unwrap_or_default();
        seen.read = log.len();
        let mut lines = Vec::new();
        for text in new.iter().map(|entry| message(entry)) {
            if IGNORED_LOG_PREFIXES.iter().any(|start| text.starts_with(start)) || seen.last == text {
                continue;
            }
            // kured repeats the reason every minute, and maint's own lines already report each change.
            let waits = text.starts_with("Reboot blocked") && text.contains(" waiting: ");
            if !(waits && seen.was_blocked) {
                lines.push(line(at, LineSource::Kured, node, &text));
            }
            seen.was_blocked |= text.starts_with("Reboot blocked");
            seen.last = text;
        }
        lines
    }

    /// The current phase of each node's run, in node order: `n1 Draining, 3 of 5 pods left; n2 Pending`.
    pub fn live(&self) -> String {
        let mut nodes: BTreeMap<&str, String> = BTreeMap::new();
        for run in self.runs.values() {
            let (node, phase) = (run.latest.spec.node_name.as_str(), run.latest.phase());
            let drain = run.latest.status.as_ref().and_then(|status| status.drain.as_ref());
            let left = drain.filter(|_| phase == Phase::Draining);
            let left =
                left.map_or_else(String::new, |drain| format!(", {} of {} pods left", drain.left, drain.planned));
            let shown = format!("{node} {phase}{left}");
            // If a node has several runs, show the active one.
            if !phase.is_terminal() || !nodes.contains_key(node) {
                nodes.insert(node, shown);
            }
        }
        nodes.into_values().collect::<Vec<_>>().join("; ")
    }
}

fn line(at: Timestamp, source: LineSource, label: &str, text: &str) -> Line {
    Line { at, source, label: label.to_owned(), phase: None, text: text.to_owned() }
}

/// The text before the first parenthesis, so that lines that differ only in details are printed once. Pending lines
/// keep their reason.
fn dedup_key(text: &str) -> String {
    let end = if text.starts_with("Pending") { "):" } else { " (" };
    text.split_once(end).map_or(text, |(start, _)| start).to_owned()
}

/// The unescaped message of a logrus line, `time="..." level=info msg="..."`.
fn message(entry: &str) -> String {
    let text = entry.split_once("msg=").map_or(entry, |(_, text)| text);
    serde_json::from_str(text).unwrap_or_else(|_| text.to_owned())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use maint_core::api::v1alpha1::{MaintenanceSpec, MaintenanceStatus, TimelineEntry};

    use super::*;
    use crate::apiserver::{Change, ObjectKey};

    fn at() -> Timestamp {
        "2026-11-30T02:00:00Z".parse().expect("a time")
    }

    fn narrate(narrator: &mut Narrator, resource: &str, object: Value) -> Vec<(LineSource, String)> {
        let mut step = Step::act("maint-1", at());
        let key = ObjectKey::new("maint.dev", resource, "", "n1-1");
        step.changes =
            vec![Arc::new(Change { revision: 1, key, before: None, after: Some(Arc::new(object)), last: None })];
        narrator.step(&step).into_iter().map(|line| (line.source, line.text)).collect()
    }

    fn run(phase: &str, delivered: &[&str]) -> Value {
        let spec = MaintenanceSpec { node_name: "n1".into(), ..MaintenanceSpec::default() };
        let mut maintenance = Maintenance::new("n1-1", spec);
        let entry = TimelineEntry { at: at().into(), phase: phase.into(), message: "so it is".into() };
        let notification = OutboxEntry {
            id: "1".into(),
            severity: "critical".into(),
            text: "n1 is held".into(),
            delivered_to: delivered.iter().map(|name| (*name).to_owned()).collect(),
            ..OutboxEntry::default()
        };
        let (timeline, outbox) = (vec![entry], vec![notification]);
        maintenance.status =
            Some(MaintenanceStatus { phase: phase.into(), timeline, outbox, ..MaintenanceStatus::default() });
        serde_json::to_value(maintenance).expect("JSON")
    }

    #[test]
    fn prints_status_notification_and_explanation_once() {
        let mut narrator = Narrator::default();
        let first = narrate(&mut narrator, "maintenances", run("Held", &[]));
        let why = PHASE_EXPLANATIONS.iter().find(|(phase, _)| *phase == Phase::Held).expect("Held is explained").1;
        assert_eq!(first, [(LineSource::Maint, "Held: so it is".to_owned()), (LineSource::Narrator, why.to_owned())]);
        assert_eq!(
            narrate(&mut narrator, "maintenances", run("Held", &["mail"])),
            [(LineSource::Notification, "n1 is held".to_owned())],
            "only delivered notifications are printed"
        );
        assert!(narrate(&mut narrator, "maintenances", run("Held", &["mail"])).is_empty());
        assert_eq!(narrator.live(), "n1 Held");
    }

    #[test]
    fn skips_routine_and_repeated_kured_log_lines() {
        let entry = |text: &str| format!("time=\"2026-11-30T02:00:00Z\" level=info msg=\"{text}\"");
        let waits = "Reboot blocked: 1 active alerts: [maint: n1 is waiting: window OutsideWindow]";
        let log: Vec<String> = [
            "Node ID: n1",
            waits,
            waits,
            "Reboot blocked: 1 active alerts: [maint: n1 is waiting: x]",
            "Reboot required",
        ]
        .map(entry)
        .into();
        let mut narrator = Narrator::default();
        let text: Vec<String> = narrator.log("n1", &log, at()).into_iter().map(|line| line.text).collect();
        assert_eq!(text, [waits, "Reboot required"]);
        assert!(narrator.log("n1", &log, at()).is_empty(), "already printed");
        assert_eq!(message(&entry(r#"a \"quoted\" word"#)), r#"a "quoted" word"#);
    }
}
