//! The deadline of the current phase, and the other times for which a run waits.

use super::{Run, Target};
use crate::api::{POWER_OFF_SCOPE, Phase, Time, after};
use crate::facts::working::is_in_future;
use crate::mutant;

impl Run<'_> {
    pub fn timeout_of(&self, phase: Phase) -> Option<i64> {
        let limits = self.status.limits.clone().unwrap_or_default();
        mutant!(IgnoresDeadlines => return None);
        match phase {
            Phase::Draining => Some(limits.drain_seconds),
            Phase::Cordoning | Phase::Acting => Some(limits.handover_seconds),
            Phase::Returning => Some(limits.return_seconds),
            Phase::Verifying => Some(limits.verify_seconds),
            Phase::Settling => Some(limits.settle_seconds),
            _ => None,
        }
    }

    /// Restarts the timeout of the phase at the end of a wait that has its own limit.
    pub fn extend_deadline(&mut self, from: jiff::Timestamp) {
        let timeout = self.timeout_of(self.status.phase.effective());
        self.status.deadline = timeout.map(|seconds| Time::from(after(from, seconds)));
    }

    /// Keeps the deadline of a committed run from passing while the user has stopped the applications or the nodes. An action
    /// that has not taken its node down keeps its deadline, because the shutdown waits for it.
    pub fn pause_deadline_in_shutdown(&mut self) {
        let (phase, now) = (self.status.phase.effective(), self.input.now);
        let is_power_off = self.input.maintenance.spec.scope == POWER_OFF_SCOPE;
        let is_acting = phase == Phase::Returning
            && !is_power_off
            && matches!(self.target(), Target::Found(node) if node.is_ready());
        if !phase.is_committed() || is_acting || !self.input.facts.is_shut_down(self.input.settings) {
            return;
        }

        // Renewing it in steps saves writes, and leaves most of the timeout for the time after the start.
        let Some(least) = self.timeout_of(phase).map(|seconds| after(now, seconds - seconds / 4)) else { return };
        if self.status.deadline.as_ref().and_then(Time::instant).is_none_or(|deadline| deadline < least) {
            self.extend_deadline(now);
        }
    }

    /// A leader whose clock was ahead has stored times that the run would wait for, with its node cordoned. Those waits start
    /// now instead. The deadline stays, because it may be this clock that is wrong.
    pub fn correct_future_times(&mut self) {
        let (now, status) = (self.input.now, &mut self.status);
        if status.phase.effective().is_terminal() {
            return;
        }

        let is_future = |time: &Time| time.instant().is_some_and(|time| is_in_future(time, now));
        let times =
            [&mut status.returned_at, &mut status.last_sweep, &mut status.healthy_since, &mut status.cordon_off_at];
        for time in times.into_iter().flatten() {
            if is_future(time) {
                *time = Time::from(now);
            }
        }

        if status.timeline.iter().any(|entry| entry.phase != Phase::Pending && is_future(&entry.at)) {
            self.warn("maint's clock went back during the run, so some of the reported times may be wrong");
        }
    }

    /// Whether the current deadline has passed. A missing or unparsable deadline counts as passed.
    pub fn is_past_deadline(&self) -> bool {
        match &self.status.deadline {
            None => self.timeout_of(self.input.maintenance.phase()).is_some(),
            Some(text) => text.instant().is_none_or(|deadline| self.input.now >= deadline),
        }
    }
}
