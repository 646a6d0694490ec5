//! What a driver leaves beside its run: looks for the leader's memory, Events for people. Neither ever holds it up.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use maint_core::api::record::{Maintenance, MaintenanceStatus};
use maint_core::config::Settings;
use maint_core::facts::Facts;
use maint_core::plan::Step;
use maint_core::report::events;
use maint_core::state::ObservedState;

use super::state_writer::PendingState;
use crate::notify::Events;

/// Where it is left; a handle.
#[derive(Debug, Clone)]
pub struct Sinks {
    /// Events.
    pub events: Events,
    /// Looks.
    pub pending_state: Arc<PendingState>,
}

/// The hands of one driver.
pub(super) struct Recorder {
    sinks: Sinks,
    /// What holds the run up and was told, with its count.
    posted_counts: BTreeMap<String, i64>,
}

impl Recorder {
    pub(super) const fn new(sinks: Sinks) -> Self {
        Self { sinks, posted_counts: BTreeMap::new() }
    }

    /// The world was looked at and a step was decided on it.
    pub(super) fn record_observation(&self, facts: &Facts, step: &Step, settings: &Settings, now: Timestamp) {
        let evaluation = step.evaluated.as_ref().map(|(moment, findings)| (*moment, findings.as_slice()));
        self.sinks.pending_state.add(ObservedState::of(facts, evaluation, settings, now));
    }

    /// The record says so now, where it said `old` before.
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
