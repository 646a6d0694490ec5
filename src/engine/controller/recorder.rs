//! Records a reconciler's side outputs: logs, metrics, Events and observations for `maint-state`. None blocks the run.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::Phase;
use maint_core::api::v1alpha1::{FindingStatus, Maintenance, MaintenanceStatus};
use maint_core::config::Settings;
use maint_core::facts::Facts;
use maint_core::report::events;
use maint_core::run::Step;
use maint_core::state::ObservedState;
use maint_core::state::receivers::ReceiverKeys;
use tokio::sync::{Notify, mpsc};

use super::review::Leftovers;
use super::state_writer::PendingState;
use super::steering::Steering;
use crate::metrics::{Metrics, ReconcileResult};
use crate::notify::Events;

/// A handle to the destinations of Events and observations.
#[derive(Debug, Clone)]
pub struct Sinks {
    /// The Event queue.
    pub events: Events,
    /// Observations that are waiting to be persisted.
    pub pending_state: Arc<PendingState>,
    /// Passes what the monitor has read on to [`ReceiverChecks`](super::ReceiverChecks).
    pub receiver_keys: mpsc::Sender<ReceiverKeys>,
    /// The values that `/metrics` exports.
    pub metrics: Arc<Metrics>,
    /// Wakes the monitor when the conditions of a node or the circuit breaker may have changed.
    pub run_changed: Arc<Notify>,
    /// Wakes the [`TaintWriter`](super::TaintWriter).
    pub steering: Arc<Steering>,
    /// Passes finished runs to the [`Controller`](super::Controller).
    pub leftovers: Arc<Leftovers>,
}

/// Records the Events and observations of one reconciler.
pub(super) struct Recorder {
    sinks: Sinks,
    /// The count last posted for each Event about a blocking condition, by Event name.
    posted_counts: BTreeMap<String, i64>,
}

impl Recorder {
    pub(super) const fn new(sinks: Sinks) -> Self {
        Self { sinks, posted_counts: BTreeMap::new() }
    }

    pub(super) fn record_reconcile(&self, result: ReconcileResult, duration: Duration) {
        self.sinks.metrics.count_reconcile(result, duration);
    }

    /// Records the facts and findings that a step was based on.
    pub(super) fn record_observation(&self, facts: &Facts, step: &Step, settings: &Settings, now: Timestamp) {
        let evaluation = step.evaluated.as_ref().map(|(moment, findings)| (*moment, findings.as_slice()));
        self.sinks.pending_state.add(ObservedState::from_facts(facts, evaluation, settings, now));
    }

    /// Records a Maintenance as it was read, or that it is gone.
    pub(super) fn record_read(&self, name: &str, maintenance: Option<&Maintenance>) {
        self.sinks.metrics.update_runs(|runs| match maintenance {
            Some(maintenance) => runs.observe(maintenance),
            None => {
                runs.remove(name);
                Vec::new()
            }
        });
    }

    /// Logs and counts a status change from `old` to the status of `record`, and posts its Events.
    pub(super) fn record_status(&mut self, old: Option<&MaintenanceStatus>, maintenance: &Maintenance, now: Timestamp) {
        let Some(status) = &maintenance.status else { return };
        self.sinks.metrics.update_runs(|runs| runs.observe(maintenance));
        log_changes(old, status);
        if old.is_none_or(|old| old.phase != status.phase) && concerns_monitor(maintenance.phase()) {
            self.sinks.run_changed.notify_one();
        }
        if old.is_none() {
            self.sinks.steering.on_request();
        }
        for note in events::changes(maintenance, old, status) {
            self.sinks.events.offer(note);
        }
        let standing = events::blocking(maintenance, status, now);
        let previous = std::mem::take(&mut self.posted_counts);
        for note in standing {
            let count = note.count;
            let name = note.name.clone();
            if previous.get(&name) != Some(&count) {
                self.sinks.events.offer(note);
            }
            self.posted_counts.insert(name, count);
        }
    }
}

/// Whether entering this phase usually changes a node condition or the circuit breaker.
const fn concerns_monitor(phase: Phase) -> bool {
    matches!(phase, Phase::Pending | Phase::Draining | Phase::Acting | Phase::Settling | Phase::Held)
        || phase.is_terminal()
}

/// Logs the gates that started or stopped blocking, and the new entries of the timeline.
fn log_changes(old: Option<&MaintenanceStatus>, new: &MaintenanceStatus) {
    fn blocking(status: &MaintenanceStatus) -> Vec<&FindingStatus> {
        status.findings.iter().filter(|finding| finding.blocks()).collect()
    }
    let (before, after) = (old.map_or_default(blocking), blocking(new));
    for FindingStatus { gate, status, reason, message, .. } in &after {
        if !before.iter().any(|known| (&known.gate, &known.reason) == (gate, reason)) {
            tracing::info!(gate, %status, %reason, detail = message, "gate blocks");
        }
    }
    for cleared in before.iter().filter(|known| after.iter().all(|finding| finding.gate != known.gate)) {
        tracing::info!(gate = cleared.gate, "gate no longer blocks");
    }
    for entry in new.timeline.iter().filter(|entry| old.is_none_or(|old| !old.timeline.contains(entry))) {
        tracing::info!(phase = %entry.phase, "{}", entry.message);
    }
}
