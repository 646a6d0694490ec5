//! Pods that return to the cordoned node after their eviction.
//!
//! Like `kubectl drain`, a drain evicts the pods that exist when it begins, and not their replacements. The reboot stops
//! a replacement that is on the node, so the run continues only while its eviction would be allowed.

use jiff::Timestamp;

use super::budgets::{EvictionCheck, check_eviction, count_disruptions, exceeded_limit, is_static};
use super::guard;
use crate::api::after;
use crate::drain::model::eviction::EvictionQueue;
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::pod::operator::Operator;
use crate::drain::pod::waves::WaveKind;
use crate::facts::{Facts, Node, PersistentVolume};
use crate::text::count;

/// The last second before the node's cordon, according to its taint.
pub fn cordon_cutoff(facts: &Facts, node: &str) -> Option<Timestamp> {
    let taint = facts.nodes.named(node)?.taints.iter().find(|taint| taint.key == Node::UNSCHEDULABLE_TAINT)?;
    Some(after(taint.added?, -1))
}

/// The cutoff of a drain that begins now: no pod on the node arrived after it, and every later pod arrives after the
/// cordon. It does not depend on maint's clock.
pub fn cutoff(view: &DrainView<'_>) -> Option<Timestamp> {
    let newest = view.entries.iter().filter_map(|entry| entry.pod.arrived()).max();
    newest.max(cordon_cutoff(view.facts, view.node))
}

/// Why a budget does not let the node go down with a pod that is left running.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BudgetConflict {
    /// An explanation that follows the pod's name.
    pub why: String,
    /// The conflict remains even when all pods of the budget are healthy, and no operator changes the budget.
    pub is_lasting: bool,
}

/// Checks that the pod's budget allows the eviction of all its pods that are left running. They go down together.
pub fn budget_conflict(view: &DrainView<'_>, entry: &PodEntry<'_>) -> Option<BudgetConflict> {
    let refusal = match check_eviction(entry) {
        EvictionCheck::Unrestricted | EvictionCheck::Unhealthy => return None,
        EvictionCheck::UsesBudget => None,
        EvictionCheck::Refused(why) => Some(why),
    };
    let together: Vec<_> = peers(view, entry).filter(|other| other.is_left_running()).collect();
    if let Some(why) = exceeds_budget(view, entry, &together) {
        let is_lasting = entry.budgets.iter().all(|budget| is_static(budget, entry));
        return Some(BudgetConflict { why: format!("cannot go down with the node: {why}"), is_lasting });
    }
    let why = if let Some(refusal) = refusal {
        format!("{}: {}", refusal.summary(), refusal.detail())
    } else {
        let budget = entry.budgets.first()?;
        let healthy: Vec<_> =
            together.into_iter().filter(|other| check_eviction(other) == EvictionCheck::UsesBudget).collect();
        let needed = count_disruptions(&healthy);
        if needed <= budget.disruptions_allowed {
            return None;
        }
        format!("is blocked by budget {}: it does not allow {needed} disruptions now", budget.metadata.full_name())
    };
    Some(BudgetConflict { why, is_lasting: false })
}

/// The node's pods that share the pod's budget or StatefulSet, including itself.
fn peers<'v, 'a>(view: &'v DrainView<'a>, entry: &'v PodEntry<'_>) -> impl Iterator<Item = &'v PodEntry<'a>> {
    let queue = &entry.queue;
    view.entries.iter().filter(move |other| other.queue == *queue && !other.pod.is_terminating())
}

/// Describes the pod's budget if it does not allow these pods to be down, even when all its others are healthy.
fn exceeds_budget(view: &DrainView<'_>, entry: &PodEntry<'_>, down: &[&PodEntry<'_>]) -> Option<String> {
    let budget = entry.budgets.first()?;
    let (limit, down) = (count(exceeded_limit(view, budget, down)?, "disruption"), count(down.len(), "pod"));
    Some(format!("budget {} allows {limit}, and the reboot would stop {down}", budget.metadata.full_name()))
}

/// Describes the pod's StatefulSet if it has no budget and several of its pods would be down together.
fn exceeds_stateful_set(view: &DrainView<'_>, entry: &PodEntry<'_>, down: usize) -> Option<String> {
    let one_at_a_time =
        matches!(entry.queue, EvictionQueue::StatefulSet(_)) && !entry.treatment.force && !view.is_only_node();
    if !one_at_a_time || down < 2 {
        return None;
    }
    let owner = entry.pod.controller.as_ref()?;
    Some(format!("the reboot would stop {down} pods of StatefulSet {} together", owner.name))
}

/// Describes the pod's Longhorn volume if it keeps the instance manager on the node. Longhorn removes that pod's budget
/// only when it runs no engine. The engine of a shared volume runs with its share manager instead.
fn holds_instance_manager(view: &DrainView<'_>, entry: &PodEntry<'_>) -> Option<String> {
    let volume = view
        .facts
        .volumes_in_use(entry.pod)
        .find(|volume| volume.exclusive && volume.csi_driver.as_deref() == Some(PersistentVolume::LONGHORN_DRIVER))?;
    if !view.to_evict().any(is_longhorn_storage_pod) {
        return None;
    }
    Some(format!(
        "its Longhorn volume {} would stay attached, so the instance manager could not be evicted",
        volume.name
    ))
}

fn is_longhorn_storage_pod(entry: &PodEntry<'_>) -> bool {
    entry.operator == Some(Operator::Longhorn) && entry.wave().is_some_and(|wave| wave.kind == WaveKind::Storage)
}

/// Before a drain: why the run could not finish if the pod returns, and all others that can. The scheduler's choice is
/// not known in advance, but it favors an emptied node.
pub(in crate::drain) fn predicted_harm(view: &DrainView<'_>, entry: &PodEntry<'_>) -> Option<String> {
    entry.returns?;
    if let Some(why) = holds_instance_manager(view, entry) {
        return Some(why);
    }

    let down: Vec<_> = peers(view, entry).filter(|other| other.returns.is_some() || other.waits_for_node()).collect();
    // Pinned pods are down in any case, and a single pod needs only its own eviction. Both have their own checks.
    let is_crowded = !entry.pinned && down.len() > 1;
    if is_crowded
        && let Some(why) = exceeds_budget(view, entry, &down).or_else(|| exceeds_stateful_set(view, entry, down.len()))
    {
        return Some(why);
    }
    guard::predicted_loss(view, entry)
}

/// During a drain: why the run cannot finish with this pod that has returned, other than because of its budget.
pub(in crate::drain) fn lasting_harm(view: &DrainView<'_>, entry: &PodEntry<'_>) -> Option<String> {
    let down = peers(view, entry).filter(|other| other.stops_in_place()).count();
    holds_instance_manager(view, entry).or_else(|| exceeds_stateful_set(view, entry, down))
}
