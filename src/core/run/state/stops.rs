//! What an operator has asked for: halt, hold, resume, cancel and the claim of an action.
//!
//! Halt and hold are read directly, because gate `control` reports only its worst problem and a hold would hide an
//! unreadable halt. An unreadable halt or hold never counts as absent.

use std::ops::ControlFlow::Continue;

use super::Run;
use crate::api::v1alpha1::{MessageTopic, OperatorCommand};
use crate::api::{Action, Author, Halt, Hold, Outcome, Phase};
use crate::facts::stop::{self, Stop};
use crate::facts::{ConfigMap, Node, Restriction as Stored, Source as _, UnknownHalt};
use crate::mutant;
use crate::run::transition::{Flow, back_out};

/// What a halt or a hold means for a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Restriction {
    /// Not set, or expired.
    Free,
    /// Set by this user.
    SetBy(Author),
    /// Unreadable, so it may be set.
    Unreadable(String),
}

impl Restriction {
    fn from_stored<T>(stored: Stored<T>, by: fn(&T) -> Author) -> Self {
        match stored {
            Stored::None | Stored::Expired(_) => Self::Free,
            Stored::Active(document) => Self::SetBy(by(&document)),
            Stored::Unreadable { error, .. } => Self::Unreadable(format!("the {} {error}", error.kind)),
        }
    }

    pub fn is_free(&self) -> bool {
        *self == Self::Free
    }
}

impl Run<'_> {
    /// The state of the cluster-wide halt.
    pub fn halt(&self) -> Restriction {
        let (facts, settings, now) = (self.input.facts, self.input.settings, self.input.now);
        let maps = self.current(&facts.config_maps, ConfigMap::SPEC.max_age_seconds);
        let halt = match maps.ok_or(UnknownHalt::NotListed).and_then(|_| facts.halt(settings, now)) {
            Ok(halt) => halt,
            Err(unknown) => return Restriction::Unreadable(unknown.to_string()),
        };
        mutant!(IgnoresHalt => return Restriction::Free);
        Restriction::from_stored(halt, Halt::author)
    }

    /// The state of a hold that leaves the node's cordon to the user. A skip does not.
    pub fn hold_on(&self, node: &Node) -> Restriction {
        mutant!(IgnoresHold => return Restriction::Free);
        Restriction::from_stored(Stop::hold_of_cordon(node, self.input.now), Hold::author)
    }

    /// Before commit: backs out if a stop ends the run. Without the node, only a cancel does.
    pub fn back_out_if_stopped(&self, node: Option<&Node>) -> Flow {
        let hold = node.and_then(|node| match node.hold(self.input.now) {
            Stored::Active(hold) => Some(hold),
            _ => None,
        });
        let (outcome, why) = match (stop::ending(self.input.maintenance, hold.as_ref()), node) {
            (Some((Stop::Cancel, by)), _) => (Outcome::Cancelled, format!("cancelled by {by}")),
            (Some((Stop::Skip, by)), Some(_)) => (Outcome::NodeOnHold, format!("{by} skipped the node")),
            (Some((_, by)), Some(_)) => (Outcome::NodeOnHold, format!("{by} put the node on hold")),
            _ => return Continue(()),
        };
        back_out(outcome, Phase::Cancelled, why)
    }

    /// Whether a halt prevents writes to the node after commit. If so, updates the status message.
    pub fn waits_for_unhalt(&mut self, what: &str) -> bool {
        mutant!(UncordonsUnderHalt => return false);
        let why = match self.halt() {
            Restriction::Free => return false,
            Restriction::SetBy(by) => format!("halted by {by}: paused until unhalt"),
            Restriction::Unreadable(why) => format!("paused: {why}"),
        };
        self.describe_wait(MessageTopic::Halt, format!("{what}; {why}"));
        true
    }

    /// The same for a held run. Once the halt has ended, the message says again why the run is held.
    pub fn held_run_waits_for_unhalt(&mut self) -> bool {
        if self.waits_for_unhalt("held") {
            return true;
        }
        if self.message_topic() == Some(MessageTopic::Halt)
            && let Some(cause) = self.status.held_because()
        {
            self.status.message = cause.to_owned();
        }
        false
    }

    /// A `resume` that is not acknowledged yet.
    pub fn new_resume(&self) -> Option<OperatorCommand> {
        let command = self.input.maintenance.spec.resume.as_ref();
        command.filter(|command| !command.is_handled(self.status.heard_resume.as_ref())).cloned()
    }

    /// A `cancel` that is not acknowledged yet. Before commit, any cancel applies.
    pub fn new_cancel(&self) -> Option<OperatorCommand> {
        let command = self.input.maintenance.spec.cancel.as_ref();
        command.filter(|command| !command.is_handled(self.status.heard_cancel.as_ref())).cloned()
    }

    pub fn acknowledge_resume(&mut self) {
        self.status.heard_resume.clone_from(&self.input.maintenance.spec.resume);
    }

    pub fn acknowledge_cancel(&mut self) {
        self.status.heard_cancel.clone_from(&self.input.maintenance.spec.cancel);
    }

    /// The error for a claim or `done` that precedes the first intent. Each can be set only once, so the run cannot
    /// continue.
    pub fn early_command_error(&self) -> Option<String> {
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
    pub fn was_claimed(&self) -> bool {
        stop::is_claimed(self.input.maintenance)
    }
}
