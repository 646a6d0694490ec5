//! Uncordons the only node if kured has drained it and has not rebooted it.
//!
//! kured's drain also evicts DNS. While the cordon stays, all pods are down and no notification can leave.

use super::labels;
use crate::api::{Outcome, Phase, Time};
use crate::drain::is_only_node;
use crate::facts::Node;
use crate::run::effect::{Effect, NodeCleanup};
use crate::run::state::{FAST_POLL_SECONDS, Run, Target};

fn may_uncordon(run: &Run<'_>, node: &Node) -> bool {
    let was_drained_by_kured = run.status.kured.as_ref().is_some_and(|kured| kured.seen_lock.is_some());
    let is_same_boot = node.is_ready() && !run.has_new_boot(node);
    let is_stopped = !run.halt().is_free() || !run.hold_on(node).is_free();
    was_drained_by_kured && is_same_boot && !is_stopped && is_only_node(run.input.facts) && run.may_uncordon(node)
}

/// Records the uncordon. It precedes the hold, whose notification says whether the node stays cordoned.
pub fn announce(run: &mut Run<'_>, node: &Node) {
    if may_uncordon(run, node) && run.status.cordon_off_at.is_none() {
        run.status.cordon_off_at = Some(Time::from(run.input.now));
        run.note("uncordoning the only node, which has not rebooted, so that its pods can start");
    }
}

/// Uncordons the node of a run that was and stays Held. The run keeps its request, and the node stays unverified.
pub fn uncordon(run: &mut Run<'_>, phase: Phase) {
    let Target::Found(node) = run.target() else { return };
    let has_failed = matches!(run.status.outcome.known(), Some(Outcome::NodeDidNotReboot | Outcome::ActionFailed));
    let stays_held = phase == Phase::Held && run.status.phase == Phase::Held && run.effects.is_empty();
    if !stays_held || !has_failed || !may_uncordon(run, node) {
        return;
    }
    announce(run, node);
    let cleanup = NodeCleanup { labels: labels::to_set(run, node, false), clears_request: false };
    let resource_version = node.metadata.resource_version.clone();
    run.emit(Effect::Uncordon { node: node.metadata.name.clone(), resource_version, cleanup });
    run.requeue_in(FAST_POLL_SECONDS);
}
