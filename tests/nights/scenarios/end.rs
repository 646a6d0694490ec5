//! The final state of a simulation, reduced to what must be equal regardless of the faults along the way.

use std::collections::BTreeSet;

use maint_core::api::v1alpha1::{Maintenance, MaintenanceStatus};
use maint_sim::installation::kured::boots;
use serde_json::Value;

use super::kured::maintenance_key;
use super::{MAINTENANCE, Simulation, SimulationResult, TARGET};
use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, object};
use crate::invariants::History;
use crate::invariants::views::{boot_id, changes, is_cordoned};

/// The final state of a simulation.
#[expect(clippy::struct_excessive_bools, reason = "independent properties that are only ever compared")]
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FinalState {
    /// The phase of the Maintenance.
    pub phase: String,
    /// Its outcome.
    pub outcome: String,
    /// The gate, status and reason of each stored finding.
    pub findings: BTreeSet<String>,
    /// Whether it still has maint's finalizer.
    pub finalizer: bool,
    /// Whether the target is cordoned.
    pub unschedulable: bool,
    /// The keys of maint's annotations on the target.
    pub annotations: BTreeSet<String>,
    /// Whether the target's current boot is marked as verified.
    pub verified: bool,
    /// Whether all other nodes are unchanged.
    pub others_untouched: bool,
    /// The UIDs of the evicted pods.
    pub evicted: BTreeSet<String>,
    /// How often the target booted.
    pub boots: usize,
    /// Action pods that are left.
    pub action_pods: usize,
    /// The kinds of the notifications in the outbox, in order.
    pub outbox: Vec<String>,
    /// The kinds of the delivered notifications, without duplicates.
    pub delivered: BTreeSet<String>,
}

fn annotations(node: &Value) -> BTreeSet<String> {
    let all = node.at("/metadata/annotations").and_then(Value::as_object);
    all.into_iter().flatten().map(|(key, _)| key.clone()).filter(|key| key.starts_with("maint.dev/")).collect()
}

impl FinalState {
    /// Reads the final state from the cluster.
    pub(super) fn of(sim: &Simulation, history: &History) -> Self {
        let (maintenance, inner) = (sim.maintenance(), sim.cluster.lock());
        let status = maintenance.as_ref().and_then(|maintenance| maintenance.status.clone()).unwrap_or_default();
        let node = inner.store.object(&ObjectKey::node(TARGET)).map_or_default(|node| Value::clone(node));
        let proven: Option<Value> =
            object::annotation(&node, "maint.dev/proven").and_then(|text| serde_json::from_str(text).ok());
        let others = inner.store.all("", "nodes").filter(|node| object::name(node) != TARGET);
        Self {
            phase: status.phase.to_string(),
            outcome: status.outcome.to_string(),
            findings: status
                .findings
                .iter()
                .map(|finding| format!("{} {} {}", finding.gate, finding.status, finding.reason))
                .collect(),
            finalizer: maintenance
                .as_ref()
                .and_then(|maintenance| maintenance.metadata.finalizers.as_ref())
                .is_some_and(|all| !all.is_empty()),
            unschedulable: is_cordoned(&node),
            annotations: annotations(&node),
            verified: proven.is_some_and(|proven| object::text(&proven, "/bootID") == boot_id(&node)),
            others_untouched: others
                .map(|node| (is_cordoned(node), annotations(node)))
                .all(|(cordoned, keys)| !cordoned && keys.is_empty()),
            evicted: evicted(history),
            boots: boots(&history.steps, TARGET),
            action_pods: inner
                .store
                .all("", "pods")
                .filter(|pod| object::namespace(pod) == crate::cluster::ACTION_NAMESPACE)
                .count(),
            outbox: status.outbox.iter().map(|entry| entry.kind.clone()).collect(),
            delivered: sim.mail.kinds().into_iter().collect(),
        }
    }
}

impl SimulationResult {
    /// The final state of the Maintenance. `None` if it was deleted.
    pub fn maintenance(&self) -> Option<Maintenance> {
        let key = maintenance_key(MAINTENANCE);
        let written = self.history.steps.iter().flat_map(|step| &step.changes).rfind(|change| change.key == key)?;
        serde_json::from_value(Value::clone(written.after.as_ref()?)).ok()
    }

    /// The phase and outcome of the run.
    pub fn ends(&self) -> Vec<String> {
        vec![format!("{} {}", self.end.phase, self.end.outcome).trim().to_owned()]
    }

    /// The timeline, the final status and the injected events, as text.
    pub fn details(&self) -> String {
        let status = self.maintenance().and_then(|maintenance| maintenance.status).unwrap_or_default();
        let mut lines: Vec<String> = timeline_lines(&status).collect();
        lines.push(format!("{} {} {}", status.phase, status.outcome, status.message));
        lines.extend(finding_lines(&status));
        lines.extend(self.injected.iter().map(|(at, kind)| format!("{at} injected: {}", kind.name())));
        lines.join("\n")
    }
}

/// One line per timeline entry.
pub(super) fn timeline_lines(status: &MaintenanceStatus) -> impl Iterator<Item = String> {
    status.timeline.iter().map(|entry| format!("{} {}: {}", entry.at, entry.phase, entry.message))
}

/// One line per finding and warning.
pub(super) fn finding_lines(status: &MaintenanceStatus) -> impl Iterator<Item = String> {
    let findings = status
        .findings
        .iter()
        .map(|finding| format!("{} {} {}: {}", finding.gate, finding.status, finding.reason, finding.message));
    findings.chain(status.warnings.iter().map(|warning| format!("warning: {warning}")))
}

/// The UIDs of the evicted pods.
fn evicted(history: &History) -> BTreeSet<String> {
    let evictions = history.steps.iter().filter(|step| step.subresource == "eviction");
    let pods = evictions.flat_map(|step| changes(step, "", "pods")).filter_map(|change| change.before.as_ref());
    pods.map(|pod| object::uid(pod).to_owned()).collect()
}
