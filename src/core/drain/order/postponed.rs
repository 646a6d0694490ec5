//! Evicts the pods that stay down until the node returns as late as possible, because their outage lasts for the rest
//! of the drain.

use super::budgets::is_static;
use crate::config::Then;
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::model::wait::WaitReason;
use crate::drain::placement::destination::Destination;
use crate::drain::pod::classify::Disposition;
use crate::drain::pod::pinning::is_pinned;
use crate::drain::pod::waves::{Wave, WaveKind};

/// Moves those pods to pinned waves. On a single node that would be all pods, so their order stays.
pub(in crate::drain) fn order(view: &mut DrainView<'_>) {
    crate::mutant!(EvictsPinnedFirst => return);
    if view.is_only_node() {
        return;
    }
    let postponed: Vec<bool> = view.entries.iter().map(|entry| is_postponed(view, entry)).collect();
    for (entry, is_postponed) in view.entries.iter_mut().zip(postponed) {
        if let Disposition::Evict(wave) = &mut entry.disposition {
            wave.pinned = is_postponed;
        }
    }
    advance_standby(view);
}

fn is_postponed(view: &DrainView<'_>, entry: &PodEntry<'_>) -> bool {
    stays_down(view, entry) && !holds_volume_of_moving_pod(view, entry)
}

/// Lets maint's pod leave just before the pinned pods, which would be down while it terminates. Only with `allow_self` can
/// it be the one that drains the node.
fn advance_standby(view: &mut DrainView<'_>) {
    if view.settings.run.allow_self {
        return;
    }
    let first_pinned = view.entries.iter().filter_map(PodEntry::wave).filter(|wave| wave.pinned).min();
    let Some(first_pinned) = first_pinned else { return };
    for entry in &mut view.entries {
        if let Disposition::Evict(wave) = &mut entry.disposition
            && wave.own
        {
            (wave.last, wave.order) = (false, first_pinned.order);
        }
    }
}

fn stays_down(view: &DrainView<'_>, entry: &PodEntry<'_>) -> bool {
    let is_evicted =
        entry.treatment.then == Then::Evict && entry.wave().is_some_and(|wave| wave.kind < WaveKind::Storage);
    if !is_evicted || entry.returns.is_some() {
        return false;
    }
    if view.destination(entry) != Destination::OtherNode {
        return true;
    }
    // A terminating pod keeps its wave, so that the rest of that wave does not wait for it.
    entry.pod.is_terminating() && is_pinned(entry.pod, view.node, view.facts)
}

/// Whether the replacement of another pod cannot mount its volume until this pod has left.
fn holds_volume_of_moving_pod(view: &DrainView<'_>, entry: &PodEntry<'_>) -> bool {
    let mut volumes = view.facts.volumes_of(entry.pod).filter(|volume| volume.exclusive);
    volumes.any(|volume| view.to_evict().any(|other| volume.is_used_by(other.pod) && !stays_down(view, other)))
}

/// The first waves with pods that wait for a replacement. Other waves can pass these pods, but pinned ones cannot.
#[derive(Default)]
pub(in crate::drain) struct Replacements {
    of_surge: Option<Wave>,
    of_budget: Option<Wave>,
}

impl Replacements {
    /// Adds a waiting pod. The pods must be in eviction order.
    pub(in crate::drain) fn add(&mut self, entry: &PodEntry<'_>, why: &WaitReason) {
        // An operator, or a replacement that cannot be scheduled, may be waiting for a pinned pod to leave.
        let is_independent = !matches!(why, WaitReason::Unscheduled { .. })
            && entry.budgets.iter().all(|budget| is_static(budget, entry));
        if why.is_replacement() {
            self.of_surge = self.of_surge.or(entry.wave());
        } else if why.is_budget() && is_independent {
            self.of_budget = self.of_budget.or(entry.wave().filter(|wave| !wave.pinned));
        }
    }

    /// The earlier wave that this one waits for. A surge also keeps the order of the rules.
    pub(in crate::drain) fn before(&self, wave: Wave) -> Option<Wave> {
        let surge = self.of_surge.filter(|first| wave.pinned || first.order < wave.order);
        let budget = if wave.pinned { self.of_budget } else { None };
        surge.into_iter().chain(budget).filter(|first| *first < wave).min()
    }
}
