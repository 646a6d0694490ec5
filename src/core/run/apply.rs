//! Carries out a [`Transition`]: changes the phase in the status, and queues its notification.

use std::ops::ControlFlow::Break;

use super::state::Run;
use super::steps::{acceptance, host, other_workloads, regressions, soak, workloads};
use super::transition::{Flow, Transition};
use crate::api::v1alpha1::HeldFrom;
use crate::api::{Lenient, Outcome, Phase, Time, after};
use crate::config::Severity;
use crate::messages::host_data;
use crate::mutant;

impl Run<'_> {
    /// Carries out the transition that ends a step, if any.
    pub fn apply<T>(&mut self, flow: Flow<T>) {
        let Break(transition) = flow else { return };
        match transition {
            Transition::Stay => {}
            Transition::Start { why } => {
                self.enter(Phase::Cordoning, why);
                self.notify_started();
            }
            Transition::Enter { phase, why } => self.enter(phase, why),
            Transition::Commit { why, notifies_go } => {
                self.commit(why);
                if notifies_go {
                    self.notify(self.messages().go());
                }
            }
            Transition::BackOut { outcome, ends_as, why } => self.back_out(outcome, ends_as, why),
            Transition::Hold { outcome, severity, why } => self.hold(outcome, severity, why),
            Transition::HoldForHook { why } => {
                let from = HeldFrom { phase: self.status.phase.clone(), outcome: self.status.outcome.clone() };
                let accepted_by = self.status.accepted_by.clone();
                // A rollback continues after the hold, and still has its cause.
                let stopped_by = self.status.stopped_by.clone();
                self.hold(Outcome::PostHookFailed.into(), Severity::Critical, why);
                (self.status.accepted_by, self.status.held_from) = (accepted_by, Some(from));
                self.status.stopped_by = stopped_by;
            }
            Transition::ResumeAfterHook { phase, why } => {
                let stopped_by = self.status.stopped_by.take();
                self.enter_with_findings(phase, why);
                self.status.stopped_by = stopped_by;
            }
            Transition::End { phase, outcome, why } => self.end(phase, outcome, why),
        }
    }

    /// Enters a phase: resets its timers, sets its deadline and adds the cause to the timeline.
    fn enter(&mut self, phase: Phase, why: String) {
        let now = self.input.now;
        let keeps_host_result = host::is_examined_for_hand_over(self);
        if !soak::continues(self.status.phase.effective(), phase) {
            self.status.healthy_since = None;
        }
        self.status.phase = phase.into();
        self.status.step_started_at = Some(Time::from(now));
        self.status.blocked_since = None;
        self.status.halted_since = None;
        self.status.held_from = None;
        // The end of a rollback and a refused command keep the cause.
        if !phase.is_terminal() && phase != Phase::Held {
            self.status.stopped_by = None;
        }
        if phase != Phase::Held {
            self.status.explanation = None;
        }
        if phase == Phase::Verifying || (phase == Phase::Acting && !keeps_host_result) {
            host::forget_result(&mut self.status);
        }
        self.status.progress_mark.clear();
        if matches!(phase, Phase::Returning | Phase::Verifying | Phase::Uncordoning | Phase::Settling)
            && self.status.outcome != Outcome::RebootedElsewhere
        {
            // The timeline still shows why the run was Held.
            self.status.outcome = Lenient::default();
        }
        self.status.healthy_sweeps = 0;
        self.status.last_sweep = None;
        self.status.findings.clear();
        self.status.message.clone_from(&why);
        self.status.deadline = self.timeout_of(phase).map(|seconds| Time::from(after(now, seconds)));
        self.note(why);
        self.requeue_in(0);
    }

    /// Enters a phase, and keeps the findings that led to it.
    fn enter_with_findings(&mut self, phase: Phase, why: String) {
        let findings = std::mem::take(&mut self.status.findings);
        self.enter(phase, why);
        self.status.findings = findings;
    }

    fn commit(&mut self, why: String) {
        // Clear the result of a rollback that the commit interrupts.
        self.status.outcome = Lenient::default();
        self.status.ends_as = Lenient::default();
        self.status.ends_because.clear();
        self.status.committed_at = Some(Time::from(self.input.now));
        self.enter(Phase::Returning, why);
    }

    fn back_out(&mut self, outcome: Lenient<Outcome>, ends_as: Phase, why: String) {
        self.status.outcome = outcome;
        self.status.ends_as = ends_as.into();
        self.status.ends_because.clone_from(&why);
        self.withdraw();
        self.effects.clear();
        self.enter_with_findings(Phase::BackingOut, why);
        self.status.stopped_by = self.blocker.take();
    }

    fn hold(&mut self, outcome: Lenient<Outcome>, severity: Severity, why: String) {
        mutant!(ForgetsHeldNodes => return self.end(Phase::Failed, outcome, why));
        self.status.was_not_back |= outcome == Outcome::NodeNotBack;
        self.status.outcome = outcome;
        self.status.accepted_by.clear();
        self.effects.clear();
        self.status.held_at = Some(Time::from(self.input.now));
        self.status.stopped_by = self.blocker.take();
        self.enter_with_findings(Phase::Held, why);
        self.notify_held(severity);
    }

    fn end(&mut self, phase: Phase, outcome: Lenient<Outcome>, why: String) {
        self.drop_predictions();
        self.end_downtime();
        other_workloads::compare(self);
        let unrecovered = workloads::conclude(self);
        let new_problems = regressions::record(self);
        if self.status.phase != Phase::BackingOut {
            self.status.stopped_by = self.blocker.take();
        }
        self.status.outcome = outcome;
        self.enter_with_findings(phase, why.clone());
        self.status.message.extend(host_data::of_run(&self.status).map(|away| format!("; {away}")));
        let released = acceptance::headline(self);
        self.status.message.extend(released.map(|down| format!("; {down}")));
        self.status.message.push_str(&unrecovered);
        self.status.message.push_str(&new_problems);
        self.notify_ended(phase, &why);
    }
}
