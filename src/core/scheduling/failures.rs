//! How long a run that failed, was held or parted a pod from its data keeps other unattended runs from starting.
//!
//! It stops the window occurrence in which it started. It also stops the open period in which it failed, which may
//! consist of several windows, for at most a day. That limit lets a window that never closes recover.
//!
//! Deleting a Maintenance permits nothing that keeping it would not. Before a run gives up its finalizer, maint stores
//! it in the ConfigMap `maint-state`, as the key `run.UID`. There it still stops or fills its window, soaks, and delays
//! its node's next attempt. It also ends an earlier request of `--tonight`. A later run removes it once its node has
//! rebooted, and a day, its window and its soak have passed. At most 256 runs are kept, and the oldest successes go
//! first. To reboot a node regardless, run `maint reboot NODE`.

use jiff::Timestamp;

use crate::api::{Phase, after};
use crate::config::Settings;
use crate::facts::MaintenanceSummary;
use crate::mutant;
use crate::scheduling::windows::{Open, WindowState};

/// The longest time for which a failure stops the windows that follow its own.
const MAX_STOP_SECONDS: i64 = 86_400;

/// Whether the result of a run counts for the window and the breaker. A roll starts like a manual run, but it continues
/// without its user, who may not see it fail.
pub(super) fn counts_as_unattended(run: &MaintenanceSummary) -> bool {
    mutant!(IgnoresFailedRoll => return run.is_unattended_run());
    run.is_unattended_run() || (run.started && run.request.roll.is_some())
}

/// Whether a run started in this window occurrence and was cancelled. Its node then waits for the next one.
pub(crate) fn was_cancelled_in(run: &MaintenanceSummary, occurrence: &str) -> bool {
    run.phase == Phase::Cancelled && run.occurrence.as_deref() == Some(occurrence)
}

/// Until when a run stops the window that is open at `now`, if it does.
pub(crate) fn stops_until(
    run: &MaintenanceSummary,
    open: &Open,
    settings: &Settings,
    now: Timestamp,
) -> Option<Timestamp> {
    let is_failing = run.phase == Phase::Failed || run.phase == Phase::Held;
    let is_unattended = run.occurrence.is_some() || counts_as_unattended(run);
    if !is_unattended || (!is_failing && run.troubled_at().is_none()) {
        return None;
    }
    let of_occurrence = (run.occurrence == Some(open.occurrence.id())).then_some(open.occurrence.ends_at);
    let failed_at = if is_failing { run.troubled_at().max(run.step_started) } else { run.troubled_at() };
    // The period also extends over the windows of other pools.
    let since = match settings.schedule().state(now) {
        WindowState::Open(of_cluster) => of_cluster.since.min(open.since),
        WindowState::Closed(_) => open.since,
    };
    let in_period = failed_at.filter(|at| (since..open.ends_at).contains(at));
    let of_period = in_period.map(|at| after(at, MAX_STOP_SECONDS).min(open.ends_at));
    mutant!(StopsOneOccurrence => let of_period = None);
    of_occurrence.max(of_period).filter(|until| now < *until)
}
