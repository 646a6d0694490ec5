//! Schedules the steps of a run that waits for a sweep, or for the cluster to stay healthy.

use jiff::{SignedDuration, Timestamp};

use crate::api::v1alpha1::MaintenanceStatus;
use crate::api::{Phase, after};
use crate::config::RunSettings;
use crate::run::state::{POLL_SECONDS, Run};

/// Seconds between the steps of a soak, while every gate passes and the run waits for a sweep or for its end.
const SOAK_POLL_SECONDS: i64 = 15;

/// While every gate passes: when the next sweep counts, or the cluster has settled.
pub fn due(status: &MaintenanceStatus, settings: &RunSettings) -> Option<Timestamp> {
    let (since, seconds) = match status.phase.get().ok()? {
        Phase::Verifying if status.healthy_sweeps < settings.sweeps => {
            (&status.last_sweep, settings.sweep_interval_seconds)
        }
        Phase::Settling => (&status.healthy_since, settings.settle_for_seconds),
        _ => return None,
    };
    Some(after(since.as_ref()?.instant()?, seconds))
}

impl Run<'_> {
    /// Schedules the next step of a soak, so that one falls exactly on the time at which it is due.
    pub fn requeue_in_soak(&mut self) {
        let now = self.input.now;
        let Some(due) = due(&self.status, self.settings()).filter(|due| *due > now) else {
            return self.requeue_in(self.settings().sweep_interval_seconds.clamp(1, POLL_SECONDS));
        };
        // A timer can fire a little early, which must not add a step.
        let left = due.duration_since(now).saturating_sub(SignedDuration::from_secs(1)).as_secs();
        let next = after(due, -(left / SOAK_POLL_SECONDS * SOAK_POLL_SECONDS));
        let is_default = self.wake_at == after(now, POLL_SECONDS);
        self.wake_at = if is_default { next } else { self.wake_at.min(next) };
    }
}
