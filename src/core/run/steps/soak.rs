//! The two waits that confirm a node's health. They overlap, and survive a change of leader.
//!
//! The sweeps count from when the paths work. The other gates must pass from the last sweep but one, so that a pod that
//! is Ready between two crashes verifies nothing.
//!
//! `settle_for_seconds` counts from when the
//! gates of `verify` and `settle` all began to pass, also before the uncordon. A block, an outage of the API or a
//! post-hook starts it again.

use jiff::{SignedDuration, Timestamp};

use super::{canary, hooks, verification};
use crate::api::v1alpha1::MaintenanceStatus;
use crate::api::{Finding, GateId, Moment, Phase, Reason, Time, after};
use crate::config::RunSettings;
use crate::matrix::Probe;
use crate::run::state::{POLL_SECONDS, Run};
use crate::{gates, mutant};

/// Seconds between the steps of a soak, while every gate passes and the run waits for a sweep or for its end.
const SOAK_POLL_SECONDS: i64 = 15;
/// Seconds between the steps of Verifying while the first pass of a gate may be near.
const RECOVERY_POLL_SECONDS: i64 = 5;
/// How long a run watches what its uncordon sets off, unless `settle_for_seconds` is shorter. That is 15 seconds, and
/// one more because stored times are rounded down.
const AFTER_UNCORDON_SECONDS: i64 = 16;

/// When the next sweep counts, or the cluster has settled.
pub fn due(status: &MaintenanceStatus, settings: &RunSettings) -> Option<Timestamp> {
    let instant = |time: &Option<Time>| time.as_ref().and_then(Time::instant);
    match status.phase.get().ok()? {
        Phase::Verifying if status.healthy_sweeps < settings.sweeps => {
            Some(after(instant(&status.last_sweep)?, settings.sweep_interval_seconds))
        }
        Phase::Settling => {
            let settled = after(instant(&status.healthy_since)?, settings.settle_for_seconds);
            mutant!(EndsAtUncordon => return Some(settled));
            let uncordoned = instant(&status.cordon_off_at).or(instant(&status.step_started_at));
            let watched = uncordoned.map(|at| after(at, AFTER_UNCORDON_SECONDS.min(settings.settle_for_seconds)));
            watched.max(Some(settled))
        }
        _ => None,
    }
}

/// Verifying: counts a sweep whose paths work, if it is far enough from the last one. A broken path resets the count.
pub fn count_sweep(run: &mut Run<'_>, findings: &[Finding], all_pass: bool) {
    if !all_pass && findings.iter().any(breaks_path) {
        (run.status.healthy_sweeps, run.status.last_sweep) = (0, None);
        return run.require_step_in(RECOVERY_POLL_SECONDS);
    }
    let needed = run.settings().sweeps;
    let most = if all_pass { needed } else { (needed - 2).max(0) };
    if run.status.healthy_sweeps >= most {
        run.status.healthy_sweeps = most;
        if most == 0 {
            run.status.last_sweep = None;
        }
        return;
    }

    let matrix = run.input.facts.matrix.known();
    let swept = matrix.map_or(run.input.now, |matrix| matrix.swept_at);
    let last = run.status.last_sweep.as_ref().and_then(Time::instant);
    // A sweep from before the node returned does not count.
    let is_new = run.status.returned_at.as_ref().and_then(Time::instant).is_none_or(|returned| swept >= returned);
    if is_new && last.is_none_or(|last| swept >= after(last, run.settings().sweep_interval_seconds)) {
        run.status.healthy_sweeps += 1;
        // Probe `pod-log` repeats results at a different interval for each path, so no result known now may count
        // again. Round up, because status times are truncated to seconds.
        let repeats = matrix.is_some_and(|matrix| matrix.probe == Probe::PodLog);
        run.status.last_sweep = Some(Time::from(if repeats { after(run.input.now, 1) } else { swept }));
    }
    if run.status.healthy_sweeps == needed {
        // A canary that has failed before the sweeps may have been too early for the node's network.
        canary::resume(run);
    }
}

fn breaks_path(finding: &Finding) -> bool {
    finding.gate == GateId::KubeletReachability && finding.blocks()
}

/// Whether a step of Verifying also reads for the gates of `settle`. That is of no use while its own gates block, or
/// before a post-hook.
pub fn looks_ahead(status: &MaintenanceStatus) -> bool {
    status.phase == Phase::Verifying
        && status.healthy_sweeps > 0
        && !status.findings.iter().any(|finding| finding.blocks() && finding.gate != GateId::Control.as_str())
        && !status.node.as_ref().is_some_and(|node| node.was_unschedulable)
        && hooks::outstanding(status).is_empty()
}

/// Verifying: notes since when the cluster has been healthy. `findings` are those of `verify`, and are stored already.
pub fn look_ahead(run: &mut Run<'_>, findings: &[Finding]) {
    let has_facts = run.input.maintenance.status.as_ref().is_some_and(looks_ahead);
    let is_healthy = has_facts
        && verification::all_pass(findings)
        && !run.with_gate_input(Moment::Settle, gates::evaluate).iter().any(is_unhealthy);
    note_health(run, is_healthy);

    if is_healthy || !looks_ahead(&run.status) {
        return;
    }
    // No watch reports that a gate has begun to pass. Most that block beside a cordon pass only after it.
    if !has_facts {
        run.require_step_in(1);
    } else if run.status.cordon_off_at.is_some() {
        run.require_step_in(RECOVERY_POLL_SECONDS);
    } else {
        run.require_step_in(POLL_SECONDS);
    }
}

/// Whether a finding of `settle` restarts the wait. A halt, a hold and kured's lock say nothing of health.
pub fn is_unhealthy(finding: &Finding) -> bool {
    finding.blocks() && finding.gate != GateId::Control && finding.reason != Reason::KuredLockNotReleased
}

/// Starts, continues or ends the time in which the cluster is healthy.
pub fn note_health(run: &mut Run<'_>, is_healthy: bool) {
    let since = run.status.healthy_since.as_ref().and_then(Time::instant).unwrap_or(run.input.now);
    run.status.healthy_since = is_healthy.then(|| Time::from(since));
}

/// Whether that time continues across a change of phase. The other ways into these phases have not watched its gates.
pub const fn continues(from: Phase, to: Phase) -> bool {
    matches!((from, to), (Phase::Verifying, Phase::Uncordoning) | (Phase::Uncordoning, Phase::Settling))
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
