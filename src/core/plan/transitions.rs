//! The operations that steps share: phase transitions, deadlines, the timeline, warnings and notifications.

use super::Effect;
use super::persist::maintenance_of;
use super::run::{ActionPod, FAST_POLL_SECONDS, Run, Target};
use super::{canary, host, lock, preflight, regressions, sentinel, workloads};
use crate::api::v1alpha1::{FindingStatus, TimelineEntry};
use crate::api::{Evidence, Finding, Outcome, Phase, Status, Time, Trigger, after};
use crate::config::Severity;
use crate::mutant;

/// Maximum lengths of the status lists. The oldest entries are dropped first.
const MAX_TIMELINE: usize = 60;
const MAX_FINDINGS: usize = 8;
const MAX_WARNINGS: usize = 20;

impl Run<'_> {
    pub(super) fn emit(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    pub(super) fn requeue_in(&mut self, seconds: i64) {
        self.wake_at = self.wake_at.min(after(self.input.now, seconds));
    }

    /// Stores the findings that did not pass. Returns whether they changed in more than their text.
    pub(super) fn store_findings(&mut self, findings: &[Finding]) -> bool {
        let mut not_passed: Vec<&Finding> =
            findings.iter().filter(|finding| !matches!(finding.status, Status::Pass | Status::NotApplicable)).collect();
        not_passed.sort_by_key(|finding| std::cmp::Reverse(finding.status));
        let fresh: Vec<FindingStatus> =
            not_passed.into_iter().take(MAX_FINDINGS).map(|finding| self.with_since(finding)).collect();
        // Ages in messages change on every poll, so compare everything but the text to avoid needless writes.
        let same = fresh.len() == self.status.findings.len()
            && fresh.iter().zip(&self.status.findings).all(|(new, old)| {
                (&new.gate, &new.status, &new.reason) == (&old.gate, &old.status, &old.reason)
                    && new.outlook == old.outlook
                    && new
                        .evidence
                        .iter()
                        .map(|evidence| &evidence.object)
                        .eq(old.evidence.iter().map(|evidence| &evidence.object))
            });
        // Progress is worth a write for a run that a user may be following, but not for each request in the queue.
        let is_followed = self.input.maintenance.phase() != Phase::Pending || self.trigger() == Trigger::Manual;
        let has_advanced = fresh
            .iter()
            .zip(&self.status.findings)
            .any(|(new, old)| new.shows_progress() && new.message != old.message);
        if !same || (is_followed && has_advanced) {
            self.status.findings = fresh;
        }
        !same
    }

    /// Converts a finding for the status. A blocking finding without a start time gets the time at which the status
    /// first listed it, which survives restarts.
    fn with_since(&self, finding: &Finding) -> FindingStatus {
        let mut new = maintenance_of(finding);
        if new.since.is_none() && finding.blocks() {
            let is_same = |old: &&FindingStatus| {
                let named = |first: &Evidence| old.evidence.iter().any(|evidence| evidence.object == first.object);
                (&old.gate, &old.reason) == (&new.gate, &new.reason) && finding.evidence.first().is_none_or(named)
            };
            let known = self.status.findings.iter().find(is_same).and_then(|old| old.since.clone());
            new.since = known.or_else(|| Some(Time::from(self.input.now)));
        }
        new
    }

    /// Enters a phase: resets its timers, sets its deadline and adds the cause to the timeline.
    pub(super) fn enter(&mut self, phase: Phase, why: impl Into<String>) {
        let why = why.into();
        let now = self.input.now;
        self.status.phase = phase.into();
        self.status.step_started_at = Some(Time::from(now));
        self.status.blocked_since = None;
        self.status.halted_since = None;
        self.status.held_from = None;
        if phase != Phase::Held {
            self.status.explanation = None;
        }
        if matches!(phase, Phase::Acting | Phase::Verifying) {
            host::forget_result(&mut self.status);
        }
        self.status.progress_mark.clear();
        if matches!(phase, Phase::Returning | Phase::Verifying | Phase::Uncordoning | Phase::Settling)
            && self.status.outcome != Outcome::RebootedElsewhere.as_str()
        {
            // The timeline still shows why the run was Held.
            self.status.outcome.clear();
        }
        self.status.healthy_since = None;
        self.status.healthy_sweeps = 0;
        self.status.last_sweep = None;
        self.status.findings.clear();
        self.status.message.clone_from(&why);
        self.status.deadline = self.timeout_of(phase).map(|seconds| Time::from(after(now, seconds)));
        self.note(why);
        self.requeue_in(0);
    }

    pub(super) fn timeout_of(&self, phase: Phase) -> Option<i64> {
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
    pub(super) fn extend_deadline(&mut self, from: jiff::Timestamp) {
        let timeout = self.timeout_of(self.status.phase.effective());
        self.status.deadline = timeout.map(|seconds| Time::from(after(from, seconds)));
    }

    /// Whether the current deadline has passed. A missing or unparsable deadline counts as passed.
    pub(super) fn is_past_deadline(&self) -> bool {
        match &self.status.deadline {
            None => self.timeout_of(self.input.maintenance.phase()).is_some(),
            Some(text) => text.instant().is_none_or(|deadline| self.input.now >= deadline),
        }
    }

    pub(super) fn note(&mut self, message: impl Into<String>) {
        let entry =
            TimelineEntry { at: Time::from(self.input.now), phase: self.status.phase.clone(), message: message.into() };
        self.status.timeline.push(entry);
        let surplus = self.status.timeline.len().saturating_sub(MAX_TIMELINE);
        mutant!(ForgetsHistory => let surplus = self.status.timeline.len().saturating_sub(3));
        // Always keep the first entry, which shows how the run started.
        if surplus > 0 {
            self.status.timeline.drain(1..=surplus);
        }
    }

    pub(super) fn warn(&mut self, warning: impl Into<String>) {
        let warning = warning.into();
        if !self.status.warnings.contains(&warning) && self.status.warnings.len() < MAX_WARNINGS {
            self.note(format!("warning: {warning}"));
            self.status.warnings.push(warning);
        }
    }

    /// Starts the rollback. `ends_as` is the final phase.
    pub(super) fn back_out(&mut self, outcome: Outcome, ends_as: Phase, why: impl Into<String>) {
        self.back_out_for(outcome.as_str(), ends_as, why);
    }

    pub(super) fn back_out_for(&mut self, outcome: &str, ends_as: Phase, why: impl Into<String>) {
        let findings = std::mem::take(&mut self.status.findings);
        outcome.clone_into(&mut self.status.outcome);
        self.status.ends_as = ends_as.into();
        let why = why.into();
        self.status.ends_because.clone_from(&why);
        self.withdraw();
        self.effects.clear();
        self.enter(Phase::BackingOut, why);
        self.status.findings = findings;
    }

    /// Enters Held, which keeps the cordon, and notifies the operator.
    pub(super) fn hold(&mut self, outcome: &str, severity: Severity, why: impl Into<String>) {
        let why: String = why.into();
        mutant!(ForgetsHeldNodes => return self.end(Phase::Failed, outcome, why));
        let findings = std::mem::take(&mut self.status.findings);
        outcome.clone_into(&mut self.status.outcome);
        self.status.accepted_by.clear();
        self.effects.clear();
        self.status.held_at = Some(Time::from(self.input.now));
        self.enter(Phase::Held, why);
        self.status.findings = findings;
        self.notify_held(severity);
    }

    /// Ends the run and queues the final notification.
    pub(super) fn end(&mut self, phase: Phase, outcome: &str, why: impl Into<String>) {
        let why = why.into();
        self.end_downtime();
        let unrecovered = workloads::conclude(self);
        let new_problems = regressions::maintenance(self);
        let findings = std::mem::take(&mut self.status.findings);
        outcome.clone_into(&mut self.status.outcome);
        self.enter(phase, why.as_str());
        self.status.message.push_str(&unrecovered);
        self.status.message.push_str(&new_problems);
        self.status.findings = findings;
        self.notify_ended(phase, &why);
    }

    /// Cleans up after a finished run (action pod, sentinel, kured's lock, canary), then removes the finalizer.
    pub(super) fn finalize(&mut self) {
        workloads::follow(self);
        if !self.has_finalizer() {
            // The finalizer is removed last, so the run either never started or is cleaned up.
            self.done = self.status.unrecovered.is_empty();
            return;
        }
        match self.action_pod() {
            // It is unknown whether a pod is left.
            ActionPod::Unreadable => return self.requeue_in(FAST_POLL_SECONDS),
            ActionPod::Found(pod) if pod.metadata.deletion_timestamp.is_none() => {
                self.emit(Effect::DeleteActionPod { name: pod.metadata.name.clone(), uid: pod.metadata.uid.clone() });
            }
            ActionPod::Found(_) | ActionPod::Missing => {}
        }
        let node = match self.target() {
            Target::Found(node) => Some(node),
            Target::Gone => None,
            Target::Unknown if self.status.kured.is_some() => return self.requeue_in(FAST_POLL_SECONDS),
            Target::Unknown => None,
        };
        // The sentinel keeps kured querying, which shows when an old grant is spent. Remove the file only after that,
        // and release the lock last.
        if !lock::may_end(self, node) || !sentinel::ensure_removed(self, node) || !self.finish_lock_release() {
            return;
        }
        self.notify_lock_released();
        if !canary::is_gone(self) || !preflight::clean_up(self) {
            return self.requeue_in(FAST_POLL_SECONDS);
        }
        if self.is_deleted() && !self.status.unrecovered.is_empty() {
            // The workloads would be forgotten with the Maintenance.
            return;
        }
        self.emit(Effect::RemoveFinalizer);
        self.requeue_in(0);
    }
}
