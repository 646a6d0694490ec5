//! The result of a simulation with kured, derived from its history and final state.

use std::collections::BTreeMap;

use maint_core::api::v1alpha1::{Maintenance, MaintenanceReport, OutboxEntry};
use serde_json::Value;

use super::{KuredSimulation, NODES, Scenario};
use crate::apiserver::object;
use crate::invariants::History;
use crate::invariants::views::{KURED_LOCK, LOCK_NOT_KNOWN, in_flight, is_cordoned, is_garbage, locks};
use crate::scenarios::SimulationResult;
use crate::scenarios::end::{boots, finding_lines, timeline_lines};

/// The result of a simulation with kured.
pub type KuredResult = SimulationResult<KuredEnd>;

/// The final state of a simulation with kured.
#[derive(Debug)]
pub struct KuredEnd {
    /// The Maintenances, in order of creation.
    pub maintenances: Vec<Maintenance>,
    /// The window reports.
    pub reports: Vec<MaintenanceReport>,
    /// The kinds of the delivered notifications, without duplicates.
    pub delivered: Vec<String>,
    /// How often each node booted.
    pub boots: BTreeMap<String, usize>,
    /// The cordoned nodes.
    pub cordoned: Vec<String>,
    /// kured's lock.
    pub lock: Option<String>,
    /// kured's log, by node.
    pub logs: BTreeMap<String, Vec<String>>,
}

impl KuredEnd {
    pub(crate) fn of(sim: &KuredSimulation, history: &History) -> Self {
        let nodes: Vec<_> = sim.base.cluster.lock().store.all("", "nodes").cloned().collect();
        Self {
            maintenances: sim.maintenances(),
            reports: sim.reports(),
            delivered: sim.base.mail.kinds(),
            boots: NODES.map(|node| (node.to_owned(), boots(history, node))).into(),
            cordoned: nodes.iter().filter(|node| is_cordoned(node)).map(|node| object::name(node).to_owned()).collect(),
            lock: sim.lock(),
            logs: NODES.map(|node| (node.to_owned(), sim.kureds.log(node))).into(),
        }
    }
}

/// The final state of one Maintenance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    /// Its node.
    pub node: String,
    /// Its phase.
    pub phase: String,
    /// Its outcome.
    pub outcome: String,
    /// Its last status message.
    pub message: String,
    /// How many grants kured used.
    pub grants: i64,
}

impl Run {
    /// Summarizes a Maintenance.
    pub fn of(maintenance: &Maintenance) -> Self {
        let status = maintenance.status.clone().unwrap_or_default();
        Self {
            node: maintenance.spec.node_name.clone(),
            phase: maintenance.phase().as_str().to_owned(),
            outcome: status.outcome.to_string(),
            message: status.message,
            grants: status.kured.map_or(0, |kured| kured.grants),
        }
    }
}

impl KuredResult {
    /// The runs, in order of creation.
    pub fn runs(&self) -> Vec<Run> {
        self.end.maintenances.iter().map(Run::of).collect()
    }

    /// The phase and outcome of each run.
    pub fn ends(&self) -> Vec<String> {
        self.runs().iter().map(|run| format!("{} {}", run.phase, run.outcome).trim().to_owned()).collect()
    }

    /// Nodes in the order in which runs cordoned them.
    pub fn order(&self) -> Vec<&str> {
        let cordoned_at = |run: &Maintenance| {
            let timeline = &run.status.as_ref()?.timeline;
            timeline.iter().find(|entry| entry.phase.as_str() == "Cordoning").map(|entry| entry.at.to_string())
        };
        let mut found: Vec<(String, &str)> = self
            .end
            .maintenances
            .iter()
            .filter_map(|maintenance| Some((cordoned_at(maintenance)?, maintenance.spec.node_name.as_str())))
            .collect();
        found.sort();
        found.into_iter().map(|(_, node)| node).collect()
    }

    /// The findings that blocked runs in flight. They come from the history, because the status keeps only the latest.
    fn blocking_findings(&self) -> Vec<String> {
        let mut lines: Vec<String> = Vec::new();
        for step in &self.history.steps {
            let maintenances = step.changes.iter().filter(|change| change.key.resource.resource == "maintenances");
            for maintenance in maintenances.filter_map(|change| change.after.as_ref()).filter(|run| in_flight(run)) {
                let findings = maintenance.pointer("/status/findings").and_then(Value::as_array);
                for finding in findings.into_iter().flatten().filter(|other| object::text(other, "/status") != "warn") {
                    let (name, gate) = (object::name(maintenance), object::text(finding, "/gate"));
                    let (reason, message) = (object::text(finding, "/reason"), object::text(finding, "/message"));
                    lines.push(format!("{} {name} blocked: {gate} {reason}: {message}", step.at));
                }
            }
        }
        lines
    }

    /// A readable summary of the Maintenances, the reports and kured's logs.
    pub fn details(&self) -> String {
        let mut lines = Vec::new();
        for maintenance in &self.end.maintenances {
            let status = maintenance.status.clone().unwrap_or_default();
            let name = maintenance.metadata.name.clone().unwrap_or_default();
            lines.push(format!("--- {name}: {} {} {}", status.phase, status.outcome, status.message));
            lines.extend(timeline_lines(&status).chain(finding_lines(&status)));
            let waits = status.outbox.iter().filter(|entry| entry.delivered_to.is_empty());
            lines.extend(waits.map(|entry| format!("not delivered: {}", entry.kind)));
            lines.push(format!("kured {:?}, annotations {:?}", status.kured, maintenance.metadata.annotations));
        }
        lines.extend(self.blocking_findings());
        for report in &self.end.reports {
            lines.push(format!("=== {:?} {:?}", report.metadata.name, report.status));
        }
        lines.extend(self.injected.iter().map(|(at, what)| format!("{at} injected: {what:?}")));
        for (node, log) in &self.end.logs {
            lines.extend(log.iter().map(|line| format!("kured {node}: {line}")));
        }
        lines.push(format!("lock {:?}, cordoned {:?}, boots {:?}", self.end.lock, self.end.cordoned, self.end.boots));
        lines.join("\n")
    }
}

impl Scenario {
    /// How the result differs from the scenario's expectations.
    pub fn differences(&self, result: &KuredResult) -> Vec<String> {
        let mut found = Vec::new();
        let mut differ = |what: &str, actual: String, expected: String| {
            if actual != expected {
                found.push(format!("{what}: expected {expected}, found {actual}"));
            }
        };
        let mut ends: Vec<(String, String, String)> =
            result.runs().into_iter().map(|run| (run.node, run.phase, run.outcome)).collect();
        // The sort is stable, so each node's runs stay in order of creation.
        ends.sort_by(|a, b| a.0.cmp(&b.0));
        let expected: Vec<(String, String, String)> =
            self.ends.iter().map(|(a, b, c)| ((*a).to_owned(), (*b).to_owned(), (*c).to_owned())).collect();
        differ("records", format!("{ends:?}"), format!("{expected:?}"));
        if let Some(order) = self.order {
            differ("order", format!("{:?}", result.order()), format!("{order:?}"));
        }
        differ("boots", format!("{:?}", result.end.boots.values().collect::<Vec<_>>()), format!("{:?}", self.boots));
        let grants =
            (times_set(&result.history, "/status/intent"), times_set(&result.history, "/status/kured/closing"));
        differ("grants and closings", format!("{:?}", grants), format!("{:?}", self.grants));
        let status = result.end.reports.first().and_then(|report| report.status.clone()).unwrap_or_default();
        differ("verdict", status.verdict.clone(), self.verdict.to_owned());
        let text = format!("{}\n{}", status.message, status.outbox.first().map_or("", |entry| entry.text.as_str()));
        for part in self.report_contains {
            differ(&format!("the report contains `{part}`"), text.contains(part).to_string(), "true".to_owned());
        }
        let lock = result.end.lock.clone().unwrap_or_default();
        let as_expected = if self.lock.is_empty() { lock.is_empty() } else { lock.contains(self.lock) };
        if !as_expected {
            found.push(format!("lock: expected `{}`, found `{lock}`", self.lock));
        }
        for (what, condition) in [
            ("the simulation came to rest", result.finished),
            (
                "exactly one report was delivered",
                result.end.reports.len() == 1 && result.end.delivered.iter().any(|kind| kind == "report"),
            ),
            ("only the expected nodes are cordoned", result.end.cordoned == self.cordoned),
            ("no invariant was violated", result.violations.is_empty()),
        ] {
            if !condition {
                found.push(format!("check failed: {what}"));
            }
        }
        found
    }
}

impl KuredSimulation {
    /// Whether no run is in flight and all notifications, including the window report, are delivered.
    pub fn is_at_rest(&self) -> bool {
        let delivered = |outbox: &[OutboxEntry]| outbox.iter().all(OutboxEntry::is_handled);
        let reported = self.reports().iter().any(|report| {
            report.status.as_ref().is_some_and(|status| !status.verdict.is_empty() && delivered(&status.outbox))
        });
        reported
            && !self.base.has_leftovers()
            && !self.lock().is_some_and(|text| has_maint_lock(&text))
            && self.maintenances().iter().all(|maintenance| {
                let phase = maintenance.phase();
                let notified = maintenance.status.as_ref().is_none_or(|status| delivered(&status.outbox));
                let finalized = maintenance.metadata.finalizers.as_ref().is_none_or(Vec::is_empty)
                    || self.is_blocked_by_unreadable_lock(maintenance);
                match phase.as_str() {
                    // A request has no status until a leader has evaluated it.
                    "Pending" => maintenance.status.is_some(),
                    "Held" => notified,
                    _ => phase.is_terminal() && notified && finalized,
                }
            })
    }
}

impl KuredSimulation {
    /// Whether a finished run keeps its finalizer because kured's lock is unreadable.
    fn is_blocked_by_unreadable_lock(&self, maintenance: &Maintenance) -> bool {
        let says = maintenance.status.as_ref().is_some_and(|status| status.message.contains(LOCK_NOT_KNOWN));
        says && self.lock().is_some_and(|text| is_garbage(&text))
    }
}

/// Whether maint has an entry in a lock.
pub fn has_maint_lock(text: &str) -> bool {
    let daemon_set = serde_json::json!({"metadata": {"annotations": {KURED_LOCK: text}}});
    locks(&daemon_set).iter().any(|entry| entry.get("maint").is_some())
}

/// How many times a field of a Maintenance went from unset to set.
fn times_set(history: &History, pointer: &str) -> usize {
    let is_set = |maintenance: &Value| maintenance.pointer(pointer).is_some_and(|value| !value.is_null());
    let changes = history.steps.iter().flat_map(|step| &step.changes);
    let maintenances = changes.filter(|change| change.key.resource.resource == "maintenances");
    maintenances
        .filter(|change| {
            change.after.as_ref().is_some_and(|after| is_set(after))
                && !change.before.as_ref().is_some_and(|before| is_set(before))
        })
        .count()
}
