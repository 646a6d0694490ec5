//! Reads a long history in the background, so that no run waits for it. It finds the finished runs that still need work,
//! and restores the metrics.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::Time;
use maint_core::api::v1alpha1::Maintenance;
use tokio::sync::Notify;

use super::{Dispatcher, Ports};
use crate::metrics::Metrics;
use crate::runtime::Clock;

/// Delay after a failed list.
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// The finished runs that need a reconciler: they are not cleaned up, or a workload that they watch has begun to fail.
#[derive(Debug, Default)]
pub struct Leftovers(Mutex<Vec<Maintenance>>);

impl Leftovers {
    pub(super) fn push(&self, run: Maintenance) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(run);
    }

    pub(super) fn take(&self) -> Vec<Maintenance> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Which finished runs the metrics lack.
pub(super) struct Uncounted {
    /// The start of the term. Later ends are counted by their reconcilers.
    pub(super) before: Timestamp,
    /// The runs that were unfinished then.
    pub(super) except: BTreeSet<String>,
    /// The last name that was counted. A list is sorted by name, so a repeated one counts no run twice.
    pub(super) after: String,
}

impl Uncounted {
    fn contains(&self, run: &Maintenance) -> bool {
        let ended = run.status.as_ref().and_then(|status| status.step_started_at.as_ref()).and_then(Time::instant);
        run.name() > self.after.as_str() && !self.except.contains(run.name()) && ended < Some(self.before)
    }
}

/// One pass over the finished runs.
pub(super) struct Review {
    pub(super) ports: Arc<Ports>,
    pub(super) clock: Clock,
    pub(super) dispatcher: Arc<Dispatcher>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) leftovers: Arc<Leftovers>,
    /// Wakes the manager.
    pub(super) found: Arc<Notify>,
}

impl Review {
    /// Runs until a list has succeeded, or until it is dropped.
    pub(super) async fn run(self, mut uncounted: Option<Uncounted>) {
        while let Err(error) = self.ports.maintenances.visit(None, &mut |page| self.page(page, &mut uncounted)).await {
            tracing::warn!(%error, "failed to list the finished runs");
            self.clock.sleep(RETRY_DELAY).await;
        }
        self.metrics.update_runs(|runs| {
            runs.is_incomplete = false;
            Vec::new()
        });
    }

    fn page(&self, mut page: Vec<Maintenance>, uncounted: &mut Option<Uncounted>) {
        page.retain(|run| run.phase().is_terminal());
        for run in &page {
            if !self.dispatcher.adopt_if_complete(run) {
                self.leftovers.push(run.clone());
                self.found.notify_one();
            }
        }
        let Some(uncounted) = uncounted else { return };
        page.retain(|run| uncounted.contains(run));
        self.metrics.update_runs(|runs| runs.restore(&page));
        if let Some(last) = page.last() {
            last.name().clone_into(&mut uncounted.after);
        }
    }
}
