//! The runs in flight, as this replica last saw them. An API outage leaves it nothing else.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use maint_core::api::v1alpha1::Maintenance;
use maint_core::run::RunInFlight;

/// The runs by name. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct KnownRuns(Arc<Mutex<BTreeMap<String, RunInFlight>>>);

impl KnownRuns {
    /// Records what the leader has read or written. `None` is a Maintenance that was deleted.
    pub fn update(&self, name: &str, maintenance: Option<&Maintenance>) {
        match maintenance.and_then(RunInFlight::of) {
            Some(run) => self.lock().insert(name.to_owned(), run),
            None => self.lock().remove(name),
        };
    }

    /// Forgets the runs that the leader's list shows to have ended. The list can be older than [`Self::update`].
    pub fn keep_unfinished(&self, listed: &[Maintenance]) {
        self.lock().retain(|name, _| listed.iter().any(|run| run.name() == name && !run.phase().is_terminal()));
    }

    /// Records a standby's list of the unfinished runs.
    pub fn replace(&self, listed: &[Maintenance]) {
        *self.lock() = listed.iter().filter_map(RunInFlight::of).map(|run| (run.name.clone(), run)).collect();
    }

    /// The runs.
    pub fn all(&self) -> Vec<RunInFlight> {
        self.lock().values().cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, RunInFlight>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
