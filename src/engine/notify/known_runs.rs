//! The runs in flight, as this replica last saw them. An API outage leaves it nothing else.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use maint_core::api::v1alpha1::Maintenance;
use maint_core::run::RunInFlight;

/// The runs by name. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct KnownRuns(Arc<Mutex<Known>>);

#[derive(Debug, Default)]
struct Known {
    runs: BTreeMap<String, RunInFlight>,
    led_term: Option<i64>,
}

impl KnownRuns {
    /// Records what the leader has read or written. `None` is a Maintenance that was deleted.
    pub fn update(&self, name: &str, maintenance: Option<&Maintenance>) {
        let mut known = self.lock();
        if let Some(run) = maintenance.and_then(RunInFlight::from_run) {
            known.led_term = known.led_term.max(Some(run.term));
            known.runs.insert(name.to_owned(), run);
        } else {
            known.runs.remove(name);
        }
    }

    /// Forgets the runs that the leader's list shows to have ended. The list can be older than [`Self::update`].
    pub fn keep_unfinished(&self, listed: &[Maintenance]) {
        self.lock().runs.retain(|name, _| listed.iter().any(|run| run.name() == name && !run.phase().is_terminal()));
    }

    /// Records a standby's list of the unfinished runs.
    pub fn replace(&self, listed: &[Maintenance]) {
        self.lock().runs = listed.iter().filter_map(RunInFlight::from_run).map(|run| (run.name.clone(), run)).collect();
    }

    /// The runs.
    pub fn all(&self) -> Vec<RunInFlight> {
        self.lock().runs.values().cloned().collect()
    }

    /// The last term of a run that this replica has seen as the leader.
    pub fn led_term(&self) -> Option<i64> {
        self.lock().led_term
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
