//! Operator commands: halt, hold, resume, cancel, deletion, and claims that come too early.
//!
//! Halt and hold are read directly, because gate `control` reports only its worst problem and a hold would hide an
//! unreadable halt. An unreadable halt or hold never counts as absent.

use super::run::{Run, Target};
use crate::api::v1alpha1::OperatorCommand;
use crate::api::{Action, Author, Halt, Hold, Outcome, Phase};
use crate::facts::{ConfigMap, Node, Restriction as Stored, Source, UnknownHalt};
use crate::mutant;
use crate::stop::{self, Stop};

/// What a halt or a hold means for a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Restriction {
    /// Not set, or expired.
    Free,
    /// Set by this user.
    SetBy(Author),
    /// Unreadable, so it may be set.
    Unreadable(String),
}

impl Restriction {
    fn of<T>(stored: Stored<T>, by: fn(&T) -> Author) -> Self {
        match stored {
            Stored::None | Stored::Expired(_) => Self::Free,
            Stored::Active(document) => Self::SetBy(by(&document)),
            Stored::Unreadable { error, .. } => Self::Unreadable(format!("the {} {error}", error.kind)),
        }
    }

    pub(super) fn is_free(&self) -> bool {
        *self == Self::Free
    }
}

impl Run<'_> {
    /// The state of the cluster-wide halt.
    pub(super) fn halt(&self) -> Restriction {
        let (facts, settings, now) = (self.input.facts, self.input.settings, self.input.now);
        let maps = self.current(&facts.config_maps, ConfigMap::SPEC.max_age_seconds);
        let halt = match maps.ok_or(UnknownHalt::NotListed).and_then(|_| facts.halt(settings, now)) {
            Ok(halt) => halt,
            Err(unknown) => return Restriction::Unreadable(unknown.to_string()),
        };
        mutant!(IgnoresHalt => return Restriction::Free);
        Restriction::of(halt, Halt::author)
    }

    /// The state of a hold that leaves the node's cordon to the user. A skip does not.
    pub(super) fn hold_on(&self, node: &Node) -> Restriction {
        mutant!(IgnoresHold => return Restriction::Free);
        match node.hold(self.input.now) {
            Stored::Active(hold) if Stop::of(&hold).rolls_back() => Restriction::Free,
            hold => Restriction::of(hold, Hold::author),
        }
    }

    /// Before commit: backs out if a stop ends the run. Without the node, only a cancel does. Returns whether it did.
    pub(super) fn back_out_if_stopped(&mut self, node: Option<&Node>) -> bool {
        let hold = node.and_then(|node| match node.hold(self.input.now) {
            Stored::Active(hold) => Some(hold),
            _ => None,
        });
        let (outcome, why) = match (stop::ending(self.input.maintenance, hold.as_ref()), node) {
            (Some((Stop::Cancel, by)), _) => (Outcome::Cancelled, format!("cancelled by {by}")),
            (Some((Stop::Skip, by)), Some(_)) => (Outcome::NodeOnHold, format!("{by} skipped the node")),
            (Some((_, by)), Some(_)) => (Outcome::NodeOnHold, format!("{by} put the node on hold")),
            _ => return false,
        };
        self.back_out(outcome, Phase::Cancelled, why);
        true
    }

    /// Whether a halt prevents writes to the node after commit. If so, updates the status message.
    pub(super) fn waits_for_unhalt(&mut self, what: &str) -> bool {
        mutant!(UncordonsUnderHalt => return false);
        match self.halt() {
            Restriction::Free => return false,
            Restriction::SetBy(by) => self.status.message = format!("{what}; halted by {by}: paused until unhalt"),
            Restriction::Unreadable(why) => self.status.message = format!("{what}; paused: {why}"),
        }
        true
    }

    /// A `resume` that is not acknowledged yet.
    pub(super) fn new_resume(&self) -> Option<OperatorCommand> {
        let command = self.input.maintenance.spec.resume.as_ref();
        command.filter(|command| !command.is_handled(self.status.heard_resume.as_ref())).cloned()
    }

    /// A `cancel` that is not acknowledged yet. Before commit, any cancel applies.
    pub(super) fn new_cancel(&self) -> Option<OperatorCommand> {
        let command = self.input.maintenance.spec.cancel.as_ref();
        command.filter(|command| !command.is_handled(self.status.heard_cancel.as_ref())).cloned()
    }

    pub(super) fn acknowledge_resume(&mut self) {
        self.status.heard_resume.clone_from(&self.input.maintenance.spec.resume);
    }

    pub(super) fn acknowledge_cancel(&mut self) {
        self.status.heard_cancel.clone_from(&self.input.maintenance.spec.cancel);
    }

    /// Acknowledges commands that do not apply in this phase, so that they cannot take effect hours later.
    pub(super) fn acknowledge_inapplicable_commands(&mut self, phase: Phase) {
        if let Some(command) = self.new_resume()
            && !matches!(phase, Phase::Held | Phase::Verifying)
        {
            self.acknowledge_resume();
            if phase.is_in_flight() {
                self.note(format!("ignored a resume by {}: the run is not held", command.author()));
            }
        }
        if !phase.is_committed() {
            return;
        }
        if self.is_deleted() && self.status.held_from.is_none() {
            self.warn("the Maintenance was deleted after commit: maint still verifies the node");
        }
        let Some(command) = self.new_cancel() else { return };
        if super::is_retry_requested(self.input.maintenance) && !command.accept {
            self.acknowledge_resume();
            self.enter(Phase::Held, format!("{} cancelled the retry of the action", command.author()));
        }
        match (phase, command.accept) {
            // The Held phase handles it.
            (Phase::Held, true) => return,
            (Phase::Returning, true) if super::can_abort(self.input.maintenance) && !self.has_rebooted() => return,
            (Phase::Held, false) => self.warn(format!(
                "{} cancelled the run while it was held: the node is left unchanged until `maint cancel {} \
                 --accept`",
                command.author(),
                self.name()
            )),
            _ => {
                self.warn(format!(
                    "{} cancelled the run after commit: maint still verifies the node",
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

    /// The error for a claim or `done` that precedes the first intent. Each can be set only once, so the run cannot
    /// continue.
    pub(super) fn early_command_error(&self) -> Option<String> {
        let spec = &self.input.maintenance.spec;
        if self.status.offered_at.is_some() || !matches!(self.action(), Ok(Action::External)) {
            return None;
        }
        let claimed = spec.claimed.as_ref().map(|command| (command, "claimed the command"));
        let (command, what) = claimed.or(spec.action_done.as_ref().map(|command| (command, "reported done")))?;
        Some(format!(
            "{} {what} before maint allowed the action: check the node and create a new request",
            command.author()
        ))
    }

    /// Whether the offered action was claimed or reported as done.
    pub(super) fn was_claimed(&self) -> bool {
        stop::is_claimed(self.input.maintenance)
    }
}
