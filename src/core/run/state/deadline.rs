//! The deadline of the current phase.

use super::Run;
use crate::api::{Phase, Time, after};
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

    /// Whether the current deadline has passed. A missing or unparsable deadline counts as passed.
    pub fn is_past_deadline(&self) -> bool {
        match &self.status.deadline {
            None => self.timeout_of(self.input.maintenance.phase()).is_some(),
            Some(text) => text.instant().is_none_or(|deadline| self.input.now >= deadline),
        }
    }
}
