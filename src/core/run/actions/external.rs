//! Action `external`: a program or a user performs the maintenance.

use std::ops::ControlFlow::{Break, Continue};

use super::intent;
use crate::api::{Action, Outcome, Phase, Time};
use crate::code;
use crate::config::Severity;
use crate::facts::Node;
use crate::run::state::{POLL_SECONDS, Run};
use crate::run::transition::{Flow, Next, Transition, enter, hold};

/// Acting with all gates passing: offers the action to a program that waits for it, or tells the user to perform it.
pub fn hand_over(run: &mut Run<'_>, node: &Node) -> Next {
    let is_first = !intent::is_written(run, node);
    intent::write(run, node);
    if is_first {
        run.status.offered_at = Some(Time::from(run.input.now));
        if !run.input.maintenance.spec.command_waits {
            // The operator may act at any time after the notification.
            let why = "the operator was notified to proceed".to_owned();
            return Break(Transition::Commit { why, notifies_go: true });
        }
    }
    run.wait(POLL_SECONDS.min(run.settings().go_seconds / 3))
}

/// Returning: passes a `cancel --accept` of an external action on to Held, which ends the run.
pub fn abort(run: &mut Run<'_>) -> Flow {
    let cancel = run.new_cancel().filter(|cancel| cancel.accept && run.action() == Ok(Action::External));
    let Some(cancel) = cancel else { return Continue(()) };
    let outcome = if run.status.reboots { Outcome::NodeDidNotReboot } else { Outcome::ActionFailed };
    let why = format!("{} stopped the wait for the action", cancel.author());
    if run.halt().is_free() {
        // The next step ends the run and notifies, so nobody needs to act.
        run.status.outcome = outcome.into();
        return enter(Phase::Held, why);
    }
    hold(outcome, Severity::Warning, format!("{why}; the run ends after {}", code!("maint unhalt")))
}
