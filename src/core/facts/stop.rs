//! What a halt, a hold, a skip or a cancel does to a run, for the leader and for the commands.
//!
//! The leader offers an action by a status write with a resourceVersion, and a command writes its stop to the same
//! Maintenance. The response therefore shows which came first (`runbooks/decisions/0036-stops.md`).

#[cfg(test)]
mod tests;

use std::borrow::{Borrow, BorrowMut};

use jiff::Timestamp;

use crate::api::names::ANNOTATION_STOPPED;
use crate::api::v1alpha1::Maintenance;
use crate::api::{Action, Author, Document as _, Hold, Phase, Trigger};
use crate::config::{Mode, Settings};
use crate::facts::{Node, Restriction};
use crate::mutant;

/// The `--request-timeout` of kube-apiserver in seconds. A create request has succeeded or failed by then.
pub const LATE_CREATE_SECONDS: i64 = 60;
/// How long a rollback waits for the evicted pods before it reports them.
pub const RECOVERY_SECONDS: i64 = 60;
/// How much longer it tries to read the workloads, if it cannot at that time.
pub const READ_RETRY_SECONDS: i64 = 60;
/// The sum of the waits of a rollback without hooks.
pub const ROLLBACK_SECONDS: i64 = LATE_CREATE_SECONDS + RECOVERY_SECONDS + READ_RETRY_SECONDS;

/// Whether the mode forbids the action of a run with this trigger, even if the run has started.
pub fn is_forbidden_by_mode(trigger: Trigger, settings: &Settings) -> bool {
    trigger != Trigger::Manual && settings.mode == Mode::Observe
}

/// A command that keeps a node from rebooting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    /// Pauses every run.
    Halt,
    /// Ends the node's run, and leaves the cordon to the user.
    Hold,
    /// Ends the node's run, and rolls it back.
    Skip,
    /// Ends one run or request, and rolls it back.
    Cancel,
}

crate::api::names! {
    /// What a stop does to a run.
    StopEffect, "effect", {
        /// The request does not start while the stop lasts.
        Waits = "waits",
        /// The run does not continue while the stop lasts.
        Pauses = "pauses",
        /// The run ends without its action.
        Ends = "ends",
        /// The run is Held, and its action is not repeated while the stop lasts.
        NotRetried = "not-retried",
        /// The action may still start.
        Unknown = "unknown",
        /// The action has started.
        TooLate = "too-late",
        /// The action was over before the stop, and the node is uncordoned.
        Unaffected = "unaffected",
    }
}

impl StopEffect {
    /// Whether the run starts no action while the stop lasts, and has none under way.
    pub const fn prevents_action(self) -> bool {
        matches!(self, Self::Waits | Self::Pauses | Self::Ends | Self::NotRetried | Self::Unaffected)
    }
}

impl Stop {
    /// The command that set a hold.
    pub const fn from_hold(hold: &Hold) -> Self {
        if hold.skip { Self::Skip } else { Self::Hold }
    }

    /// Whether maint removes its cordon while this stop lasts. It then does so even during a halt.
    pub fn rolls_back(self) -> bool {
        mutant!(SkipKeepsCordon if self == Self::Skip => return false);
        matches!(self, Self::Skip | Self::Cancel)
    }

    /// The hold that leaves the node's cordon to the user. A skip does not.
    pub fn hold_of_cordon(node: &Node, now: Timestamp) -> Restriction<Hold> {
        match node.hold(now) {
            Restriction::Active(hold) if Self::from_hold(&hold).rolls_back() => Restriction::None,
            hold => hold,
        }
    }

    /// The effect on a run in the state that it had when the stop was written, or later.
    pub fn effect(self, run: &Maintenance) -> StopEffect {
        match run.phase() {
            Phase::Pending if self == Self::Cancel => StopEffect::Ends,
            Phase::Pending => StopEffect::Waits,
            Phase::Returning | Phase::Verifying | Phase::Uncordoning => StopEffect::TooLate,
            Phase::Held => StopEffect::NotRetried,
            Phase::Settling | Phase::Succeeded => StopEffect::Unaffected,
            _ if is_committed(run) => StopEffect::Unaffected,
            Phase::Failed | Phase::Cancelled => StopEffect::Ends,
            _ if is_claimed(run) => StopEffect::TooLate,
            _ if is_offered(run) => StopEffect::Unknown,
            _ if self == Self::Halt => StopEffect::Pauses,
            Phase::Cordoning | Phase::Draining | Phase::Acting | Phase::BackingOut => StopEffect::Ends,
        }
    }
}

fn is_committed(run: &Maintenance) -> bool {
    run.status.as_ref().is_some_and(|status| status.committed_at.is_some())
}

/// Whether an offered external action was claimed or reported as done.
pub(crate) fn is_claimed(run: &Maintenance) -> bool {
    run.status.as_ref().is_some_and(|status| status.offered_at.is_some())
        && (run.spec.claimed.is_some() || run.spec.action_done.is_some())
}

/// Whether the action can start without another status write.
fn is_offered(run: &Maintenance) -> bool {
    let Some(status) = run.status.as_ref().filter(|status| status.offered_at.is_some()) else { return false };
    let closing = status.kured.as_ref().and_then(|kured| kured.closing.as_ref());
    match run.spec.action.get() {
        Ok(Action::Kured) => {
            status.intent.is_some() || closing.is_some_and(|closing| closing.used || closing.taken_at.is_none())
        }
        Ok(Action::External) => status.intent.is_some(),
        // A request to create the pod may be in transit.
        Ok(Action::Pod) | Err(_) => true,
    }
}

/// Whether a halt or a hold must also be written to this run. Any other run reads them before it offers an action.
pub fn needs_write(run: &Maintenance) -> bool {
    run.phase().is_in_flight() && !run.phase().is_committed()
}

/// The stop that ends a run before its commit, and who issued it. `hold` is the node's active hold, if it is known.
pub fn ending(run: &Maintenance, hold: Option<&Hold>) -> Option<(Stop, Author)> {
    if let Some(cancel) = &run.spec.cancel {
        return Some((Stop::Cancel, cancel.author()));
    }
    if let Some(hold) = hold {
        return Some((Stop::from_hold(hold), hold.author()));
    }
    mutant!(ForgetsStop => return None);
    Some(match Hold::parse(run.annotation(ANNOTATION_STOPPED)?) {
        // No admission policy verifies the name in the copy.
        Ok(copy) => (Stop::from_hold(&copy), Author::new(&copy.by, None)),
        Err(_) => (Stop::Hold, Author::new("a user", None)),
    })
}

/// The hold that `maint skip` stores in place of the node's `current` one. `None` if that lasts long enough. A hold that
/// is extended keeps its cordon, because a user may be working on the node.
pub fn hold_for_skip(current: &Restriction<Hold>, skip: Hold) -> Option<Hold> {
    match current {
        Restriction::None | Restriction::Expired(_) => Some(skip),
        Restriction::Active(old) if old.until.is_some() && old.until < skip.until => {
            Some(Hold { skip: skip.skip && old.skip, ..skip })
        }
        Restriction::Active(_) | Restriction::Unreadable { .. } => None,
    }
}

/// A run that a command has tried to stop.
#[derive(Debug, Clone, PartialEq)]
pub struct Stopped {
    /// The command.
    pub stop: Stop,
    /// The latest known state.
    pub run: Maintenance,
    /// Why the stop is not ordered with the commit, if so.
    pub unordered: Option<String>,
    /// Whether the action had started when the command first read the run.
    was_committed: bool,
    /// Whether it was rolling back then.
    pub was_rolling_back: bool,
}

impl Stopped {
    /// Starts from the run as the command first read it.
    pub fn new(stop: Stop, run: Maintenance) -> Self {
        let was_rolling_back = run.phase() == Phase::BackingOut;
        Self { stop, was_committed: is_committed(&run), was_rolling_back, run, unordered: None }
    }

    /// What the command may say of the run.
    pub fn effect(&self) -> StopEffect {
        match self.stop.effect(&self.run) {
            _ if is_committed(&self.run) && !self.was_committed => StopEffect::TooLate,
            StopEffect::Pauses | StopEffect::Ends if self.unordered.is_some() && !self.is_handled() => {
                StopEffect::Unknown
            }
            effect => effect,
        }
    }

    /// Whether the leader has responded to the stop, or need not.
    pub fn is_handled(&self) -> bool {
        let (run, status) = (&self.run, self.run.status.as_ref());
        if run.phase() == Phase::BackingOut || run.phase().is_terminal() {
            return true;
        }
        match self.stop {
            Stop::Cancel => {
                let heard = status.and_then(|status| status.heard_cancel.as_ref());
                run.spec.cancel.as_ref().is_some_and(|command| command.is_handled(heard))
            }
            Stop::Halt if status.is_some_and(|status| status.halted_since.is_some()) => true,
            Stop::Halt | Stop::Hold | Stop::Skip => !needs_write(run),
        }
    }
}

impl Borrow<Maintenance> for Stopped {
    fn borrow(&self) -> &Maintenance {
        &self.run
    }
}

impl BorrowMut<Maintenance> for Stopped {
    fn borrow_mut(&mut self) -> &mut Maintenance {
        &mut self.run
    }
}
