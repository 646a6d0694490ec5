//! Acknowledges the commands of an operator that the phase of the run does not handle.

use std::ops::ControlFlow::Continue;

use super::actions::retry;
use super::state::{Run, Target};
use super::steps::acceptance;
use super::transition::{Flow, enter};
use crate::api::{Action, Author, Outcome, Phase};
use crate::code;

impl Run<'_> {
    /// Acknowledges commands that do not apply in this phase, so that they cannot take effect hours later.
    pub fn acknowledge_inapplicable_commands(&mut self, phase: Phase) {
        if let Some(command) = self.new_resume()
            && !matches!(phase, Phase::Held | Phase::Verifying)
            && !(command.accept && self.input.maintenance.has_left_hold())
        {
            if command.accept {
                acceptance::of_last_daemon_pods(self, &command.author());
            }
            if command.accept && phase.is_terminal() && self.status.unrecovered.is_empty() {
                self.status.result_accepted_by = Some(command.author().to_string());
            }
            self.acknowledge_resume();
            if phase.is_in_flight() {
                self.note(format!("ignored a resume by {}: the run is not held", command.author()));
            }
        }
        if phase.is_committed() && self.is_deleted() && self.status.held_from.is_none() {
            self.warn("the Maintenance was deleted after commit: maint still verifies the node");
        }
    }

    /// Held: a cancel drops a resume that waits to retry the action.
    pub fn cancel_retry(&mut self) -> Flow {
        let Some(command) = self.new_cancel() else { return Continue(()) };
        if command.accept || !retry::is_retry_requested(self.input.maintenance) {
            return Continue(());
        }
        self.acknowledge_resume();
        enter(Phase::Held, format!("{} cancelled the retry of the action", command.author()))
    }

    /// Returns a run that has left a hold to Held, if a user has accepted it meanwhile. Verifying itself handles the
    /// acceptance of a node that has yet to be uncordoned.
    pub fn return_to_hold_if_accepted(&mut self) -> Flow {
        let was_unsettled = self.status.last_hold().is_some_and(|hold| hold.outcome == Outcome::NotSettled.as_str());
        let is_unsettled = was_unsettled || self.status.phase == Phase::Settling;
        let resume = if is_unsettled { self.new_resume() } else { None };
        let mut commands = self.new_cancel().into_iter().chain(resume);
        let Some(command) = commands.find(|command| command.accept && self.input.maintenance.has_left_hold()) else {
            return Continue(());
        };

        self.status.outcome = if is_unsettled { Outcome::NotSettled } else { Outcome::NotVerified }.into();
        enter(Phase::Held, format!("{} accepted the run while it was checked again", command.author()))
    }

    /// Acknowledges a cancel that comes after commit, unless the phase handles it.
    pub fn acknowledge_late_cancel(&mut self, phase: Phase) {
        if !phase.is_committed() {
            return;
        }
        let Some(command) = self.new_cancel() else { return };
        match (phase, command.accept) {
            // The Held phase handles it.
            (Phase::Held, true) => return,
            (_, true) if self.input.maintenance.has_left_hold() => return,
            (Phase::Returning, true) if retry::can_abort(self.input.maintenance) && !self.has_rebooted() => return,
            (Phase::Held, false) => self.warn(format!(
                "{} cancelled the run while it was held: the node is left unchanged until {}",
                command.author(),
                code!("maint cancel {} --accept", self.name())
            )),
            _ => {
                self.warn(format!(
                    "{} asked to cancel the run too late: maint still verifies the node",
                    command.author()
                ));
                self.notify_operator_of_cancel(phase, &command.author());
            }
        }
        self.acknowledge_cancel();
    }

    /// Notifies an operator who received the GO that the run was cancelled. They may not have acted yet.
    fn notify_operator_of_cancel(&mut self, phase: Phase, by: &Author) {
        let by_operator = matches!(self.action(), Ok(Action::External)) && !self.input.maintenance.spec.command_waits;
        if by_operator && phase == Phase::Returning && !self.has_rebooted() {
            self.notify_go_cancelled(by);
        }
    }

    /// Whether the action was to reboot the node, and a new boot ID shows that it did.
    fn has_rebooted(&self) -> bool {
        self.status.reboots && matches!(self.target(), Target::Found(node) if self.has_new_boot(node))
    }
}
