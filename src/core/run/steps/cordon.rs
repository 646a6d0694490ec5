//! Sets, checks and removes the run's cordon and its owner annotation.

use std::ops::ControlFlow::Continue;

use crate::api::{Outcome, Owner, Phase, Time};
use crate::code;
use crate::config::Severity;
use crate::facts::Node;
use crate::mutant;
use crate::run::actions::kured::labels;
use crate::run::effect::{Effect, NodeCleanup};
use crate::run::state::stops::Restriction;
use crate::run::state::{FAST_POLL_SECONDS, Run};
use crate::run::transition::{Flow, back_out, hold};

pub fn current_owner(run: &Run<'_>) -> Owner {
    let term = run.input.term;
    mutant!(WritesTermZero => let term = 0);
    Owner { maintenance: run.uid().to_owned(), term }
}

pub fn effect(run: &Run<'_>, node: &Node) -> Effect {
    Effect::Cordon {
        node: node.metadata.name.clone(),
        resource_version: node.metadata.resource_version.clone(),
        owner: current_owner(run),
    }
}

/// Writes a new leader's term into the owner annotation before the run continues. Skips the write under a halt, and on
/// an uncordoned node, which the same write would cordon again. An unreadable halt also blocks all other effects, but
/// does not pause deadlines.
pub fn update_owner_term(run: &mut Run<'_>, node: &Node) -> Flow {
    let is_owned = run.owns_node(node) && node.unschedulable && run.halt().is_free();
    if is_owned && node.owner().is_some_and(|owner| owner.term != run.input.term) {
        run.emit(effect(run, node));
        return run.wait(FAST_POLL_SECONDS);
    }
    Continue(())
}

/// Whether the node has this run's cordon, or an earlier cordon that the operator allowed.
pub fn is_in_place(run: &Run<'_>, node: &Node) -> bool {
    run.owns_cordon(node) || (run.was_unschedulable() && node.unschedulable && run.owns_node(node))
}

pub fn back_out_for_loss<T>(node: &Node) -> Flow<T> {
    let why =
        if node.unschedulable { "another client took over the cordon" } else { "another client uncordoned the node" };
    back_out(Outcome::CordonRemoved, Phase::Failed, why)
}

/// Warns once if another client removed or took over the cordon. A cordon that existed before the run is left to its
/// owner.
pub fn note_loss(run: &mut Run<'_>, node: &Node) {
    if run.may_uncordon(node) || run.status.cordon_off_at.is_some() || (run.was_unschedulable() && node.unschedulable) {
        return;
    }
    run.status.cordon_off_at = Some(Time::from(run.input.now));
    run.warn(match (run.was_unschedulable(), node.unschedulable) {
        (true, _) => "the node's existing cordon was removed",
        (false, true) => "another client took over the cordon before verification; the node stays cordoned",
        (false, false) => "another client uncordoned the node before verification",
    });
}

/// Removes this run's cordon and owner annotation. The step ends while something is left to remove.
pub fn release_node(run: &mut Run<'_>, node: &Node, keep_cordon: bool) -> Flow {
    if !run.owns_node(node) {
        return Continue(());
    }
    let (node_name, resource_version) = (node.metadata.name.clone(), node.metadata.resource_version.clone());
    mutant!(LeavesTheCordon => let keep_cordon = true);
    let uncordons = run.may_uncordon(node) && !keep_cordon;
    // Without a reboot, only an operator who accepts the node ends its request.
    let is_accepted = run.status.reboots && run.status.phase != Phase::BackingOut;
    let clears_request = run.has_new_boot(node) || is_accepted;
    let cleanup = NodeCleanup { labels: labels::to_set(run, node, node.unschedulable && !uncordons), clears_request };
    run.emit(if uncordons {
        Effect::Uncordon { node: node_name, resource_version, cleanup }
    } else {
        // The run owns the annotation, but the cordon is foreign or must stay.
        Effect::DropOwner { node: node_name, resource_version, cleanup }
    });
    run.wait(FAST_POLL_SECONDS)
}

/// Enters Held if the verified node is on hold, or may be.
pub fn hold_if_node_on_hold(run: &mut Run<'_>, node: &Node, what: &str) -> Flow {
    let why = match run.hold_on(node) {
        Restriction::Free => return Continue(()),
        Restriction::SetBy(by) => {
            format!("{what}, but {by} put the node on hold until {}", code!("maint release {}", run.node_name()))
        }
        Restriction::Unreadable(why) => {
            format!("{what}, but cannot determine whether the node is on hold: {why}")
        }
    };
    note_loss(run, node);
    hold(Outcome::NodeOnHold, Severity::Warning, why)
}
