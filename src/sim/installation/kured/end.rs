//! The end of a night with kured, derived from its steps and final state.

use std::collections::BTreeMap;

use maint_core::api::v1alpha1::{Maintenance, MaintenanceReport, OutboxEntry};
use serde_json::Value;

use super::scenario::Scenario;
use super::{KuredInstallation, NODES};
use crate::apiserver::object;
use crate::trace::Step;
use crate::views::{KURED_LOCK, LOCK_NOT_KNOWN, boot_id, changes, is_cordoned, is_garbage, locks};

/// The final state of a simulation with kured.
#[derive(Debug)]
pub struct KuredEnd {
    /// The Maintenances, in order of creation.
    pub maintenances: Vec<Maintenance>,
    /// The window reports.
    pub reports: Vec<MaintenanceReport>,
    /// The kinds of the delivered notifications, without duplicates.
    pub delivered: Vec<String>,
    /// Whether their receiver is a chat.
    pub has_chat: bool,
    /// How often each node booted.
    pub boots: BTreeMap<String, usize>,
    /// The numbers of issued and withdrawn grants.
    pub grants: (usize, usize),
    /// The cordoned nodes.
    pub cordoned: Vec<String>,
    /// kured's lock.
    pub lock: Option<String>,
    /// kured's log, by node.
    pub logs: BTreeMap<String, Vec<String>>,
}

impl KuredEnd {
    /// Reads the final state from the cluster and the steps that led to it.
    pub fn from_history(sim: &KuredInstallation, steps: &[Step]) -> Self {
        let nodes: Vec<_> = sim.base.cluster.lock().store.all("", "nodes").cloned().collect();
        Self {
            maintenances: sim.maintenances(),
            reports: sim.reports(),
            delivered: sim.base.mail.kinds(),
            has_chat: sim.base.mail.is_chat(),
            boots: NODES.map(|node| (node.to_owned(), boots(steps, node))).into(),
            grants: (times_set(steps, "/status/intent"), times_set(steps, "/status/kured/closing")),
            cordoned: nodes.iter().filter(|node| is_cordoned(node)).map(|node| object::name(node).to_owned()).collect(),
            lock: sim.lock(),
            logs: NODES.map(|node| (node.to_owned(), sim.kureds.log(node))).into(),
        }
    }

    /// The runs, in order of creation.
    pub fn runs(&self) -> Vec<Run> {
        self.maintenances.iter().map(Run::from_maintenance).collect()
    }

    /// Nodes in the order in which runs cordoned them.
    pub fn order(&self) -> Vec<&str> {
        let cordoned_at = |run: &Maintenance| {
            let timeline = &run.status.as_ref()?.timeline;
            timeline.iter().find(|entry| entry.phase.as_str() == "Cordoning").map(|entry| entry.at.to_string())
        };
        let mut found: Vec<(String, &str)> = self
            .maintenances
            .iter()
            .filter_map(|maintenance| Some((cordoned_at(maintenance)?, maintenance.spec.node_name.as_str())))
            .collect();
        found.sort();
        found.into_iter().map(|(_, node)| node).collect()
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
    pub fn from_maintenance(maintenance: &Maintenance) -> Self {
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

impl<S> Scenario<S> {
    /// How the final state differs from the scenario's expectations. `came_to_rest` is whether it was reached in time.
    pub fn differences(&self, end: &KuredEnd, came_to_rest: bool) -> Vec<String> {
        let mut found = Vec::new();
        let mut differ = |what: &str, actual: String, expected: String| {
            if actual != expected {
                found.push(format!("{what}: expected {expected}, found {actual}"));
            }
        };
        let mut ends: Vec<(String, String, String)> =
            end.runs().into_iter().map(|run| (run.node, run.phase, run.outcome)).collect();
        // The sort is stable, so each node's runs stay in order of creation.
        ends.sort_by(|a, b| a.0.cmp(&b.0));
        let expected: Vec<(String, String, String)> =
            self.ends.iter().map(|(a, b, c)| ((*a).to_owned(), (*b).to_owned(), (*c).to_owned())).collect();
        differ("records", format!("{ends:?}"), format!("{expected:?}"));
        if let Some(order) = self.order {
            differ("order", format!("{:?}", end.order()), format!("{order:?}"));
        }
        differ("boots", format!("{:?}", end.boots.values().collect::<Vec<_>>()), format!("{:?}", self.boots));
        differ("grants and closings", format!("{:?}", end.grants), format!("{:?}", self.grants));
        let status = end.reports.first().and_then(|report| report.status.clone()).unwrap_or_default();
        differ("verdict", status.verdict.clone(), self.verdict.to_owned());
        let text = format!("{}\n{}", status.message, status.outbox.first().map_or("", |entry| entry.text.as_str()));
        for part in self.report_contains {
            differ(&format!("the report contains `{part}`"), text.contains(part).to_string(), "true".to_owned());
        }
        let lock = end.lock.clone().unwrap_or_default();
        let as_expected = if self.lock.is_empty() { lock.is_empty() } else { lock.contains(self.lock) };
        if !as_expected {
            found.push(format!("lock: expected `{}`, found `{lock}`", self.lock));
        }
        // A chat gets the message of the night, and the window's report only if that adds to it.
        let summary = if end.has_chat { "night" } else { "report" };
        for (what, condition) in [
            ("the simulation came to rest", came_to_rest),
            (
                "exactly one report was delivered",
                end.reports.len() == 1 && end.delivered.iter().any(|kind| kind == summary),
            ),
            ("only the expected nodes are cordoned", end.cordoned == self.cordoned),
        ] {
            if !condition {
                found.push(format!("check failed: {what}"));
            }
        }
        found
    }
}

impl KuredInstallation {
    /// Whether no run is in flight and all notifications, including the window report, are delivered.
    pub fn is_at_rest(&self) -> bool {
        let delivered = |outbox: &[OutboxEntry]| outbox.iter().all(|entry| self.base.mail.is_done_with(entry));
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
fn times_set(steps: &[Step], pointer: &str) -> usize {
    let is_set = |maintenance: &Value| maintenance.pointer(pointer).is_some_and(|value| !value.is_null());
    let changes = steps.iter().flat_map(|step| &step.changes);
    let maintenances = changes.filter(|change| change.key.resource.resource == "maintenances");
    maintenances
        .filter(|change| {
            change.after.as_ref().is_some_and(|after| is_set(after))
                && !change.before.as_ref().is_some_and(|before| is_set(before))
        })
        .count()
}

/// How often a node booted.
pub fn boots(steps: &[Step], node: &str) -> usize {
    let all = steps.iter().flat_map(|step| changes(step, "", "nodes")).filter(|change| change.key.name == node);
    let updates = all.filter_map(|change| change.before.as_ref().zip(change.after.as_ref()));
    updates.filter(|(before, after)| boot_id(before) != boot_id(after)).count()
}
