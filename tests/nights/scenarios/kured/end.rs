//! The result of a simulation with kured.

use serde_json::Value;

use super::{KuredEnd, Scenario};
use crate::apiserver::object;
use crate::invariants::views::in_flight;
use crate::scenarios::SimulationResult;
use crate::scenarios::end::{finding_lines, timeline_lines};

/// The result of a simulation with kured.
pub type KuredResult = SimulationResult<KuredEnd>;

impl KuredResult {
    /// The phase and outcome of each run.
    pub fn ends(&self) -> Vec<String> {
        self.end.runs().iter().map(|run| format!("{} {}", run.phase, run.outcome).trim().to_owned()).collect()
    }

    /// How the result differs from the scenario's expectations.
    pub fn differences(&self, scenario: &Scenario) -> Vec<String> {
        let mut found = scenario.differences(&self.end, self.finished);
        if !self.violations.is_empty() {
            found.push("check failed: no invariant was violated".to_owned());
        }
        found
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
