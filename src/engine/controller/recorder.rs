//! Records a reconciler's side outputs: observations for `maint-state`, and Events. Neither blocks the run.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use maint_core::api::record::{Maintenance, MaintenanceStatus};
use maint_core::config::Settings;
use maint_core::facts::Facts;
use maint_core::plan::Step;
use maint_core::report::events;
use maint_core::state::ObservedState;
use maint_core::state::receivers::ReceiverKeys;
use tokio::sync::mpsc;

use super::state_writer::PendingState;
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

    /// Records the facts and findings that a step was based on.
    pub(super) fn record_observation(&self, facts: &Facts, step: &Step, settings: &Settings, now: Timestamp) {
        let evaluation = step.evaluated.as_ref().map(|(moment, findings)| (*moment, findings.as_slice()));
        self.sinks.pending_state.add(ObservedState::of(facts, evaluation, settings, now));
    }

    /// Posts the Events for a status change from `old` to the status of `record`.
    pub(super) fn record_status(&mut self, old: Option<&MaintenanceStatus>, record: &Maintenance, now: Timestamp) {
        let Some(status) = &record.status else { return };
        for note in events::changes(record, old, status) {
            self.sinks.events.offer(note);
        }
        let standing = events::blocking(record, status, now);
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
