//! The Acting phase: checks the gates a last time and hands the node over to the action.

use std::ops::ControlFlow::{Break, Continue};

use crate::api::{Action, Moment, Outcome, Phase};
use crate::run::actions::kured::{closing, commit, grant};
use crate::run::actions::{external, pod};
use crate::run::state::{Run, Target};
use crate::run::steps::{cordon, host, preconditions, tolerations};
use crate::run::transition::{Next, back_out, commit, stays};

pub fn step(run: &mut Run<'_>) -> Next {
    // Check for a commit first, because nothing is rolled back after it.
    commit::commit_if_locked(run)?;
    match run.action() {
        Ok(Action::Pod) => pod::commit_if_created(run)?,
        Ok(Action::External) if run.was_claimed() => return commit("the command was claimed"),
        Ok(Action::External | Action::Kured) => {}
        Err(error) => return back_out(Outcome::ActionNotStarted, Phase::Failed, error.to_string()),
    }
    let checked = preconditions::check(run, Moment::Handover, true);
    if stays(&checked) {
        close_grant_if_halted(run);
    }
    let (node, findings) = checked?;
    cordon::update_owner_term(run, node)?;
    let allowed = match preconditions::allow_hand_over(run, &findings) {
        Continue(()) => host::require_result(run),
        refused @ Break(_) => refused,
    };
    if stays(&allowed) {
        // Withdraw an unclaimed intent. The same write makes a concurrent claim fail.
        run.withdraw();
        closing::is_closed(run, Some(node));
    }
    allowed?;
    run.skip_unread(&findings);
    if run.is_past_deadline() {
        return back_out(Outcome::ActionNotStarted, Phase::Failed, timeout_message(run));
    }
    tolerations::require_raised(run)?;
    match run.action() {
        Ok(Action::Kured) => grant::hand_over(run, node),
        Ok(Action::External) => external::hand_over(run, node),
        _ => pod::hand_over(run, node),
    }
}

/// Closes the grant even under a halt: kured must not act on it, and closing does not change the node.
fn close_grant_if_halted(run: &mut Run<'_>) {
    if run.status.halted_since.is_some()
        && let Target::Found(node) = run.target()
    {
        let why = run.status.message.clone();
        closing::is_closed(run, Some(node));
        run.status.message = why;
    }
}

fn timeout_message(run: &Run<'_>) -> String {
    let limit = run.status.limits.as_ref().map_or(0, |limits| limits.handover_seconds);
    match run.action() {
        Ok(Action::Kured) => grant::timeout_message(run, limit),
        Ok(Action::External) => format!("the command was not claimed within {}", crate::text::duration(limit)),
        _ => format!("the action pod could not be created within {}", crate::text::duration(limit)),
    }
}
