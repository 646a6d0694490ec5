//! The preview of a node's drain: eviction waves, pods that stay or cannot be evicted, budgets and warnings.

mod text;

use std::collections::BTreeMap;

use serde::Serialize;

use super::notes::{self, Note};
use super::warnings::{self, Warning, grace_of, stop_seconds};
use crate::api::Reason;
use crate::drain::model::eviction::EvictionQueue;
use crate::drain::model::refusal::Refusal;
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::order::budgets::{self, BudgetSummary, BudgetVerdict, EvictionCheck, check_eviction};
use crate::drain::order::jobs::awaited_jobs;
use crate::drain::order::{guard, returns, servers};
use crate::drain::pod::classify::{Disposition, UnevictableReason};
use crate::drain::pod::waves::Wave;
use crate::drain::pod::workload::cluster_of_instance;

/// The assumed time in seconds for a replacement pod to become Ready. The real time is not known in advance.
const STARTUP_SECONDS: i64 = 30;

/// The preview of one node's drain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DrainPlan {
    /// Name of the node.
    pub node: String,
    /// The Jobs that may finish before the first eviction, as `namespace/name`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub awaited_jobs: Vec<String>,
    /// The pods to evict, in wave order.
    pub waves: Vec<PlannedWave>,
    /// The pods that stay on the node.
    pub stays: Vec<StayingPod>,
    /// The pods that cannot be evicted. Any of them prevents the drain from finishing.
    pub never: Vec<UnevictablePod>,
    /// The budgets that cover pods on the node, worst first.
    pub budgets: Vec<BudgetSummary>,
    /// Why the budgets of some pods are unknown.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unknown: Vec<String>,
    /// Warnings that do not block the drain.
    pub warnings: Vec<Warning>,
    /// The routine effects of the drain, which need no fix.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<Note>,
    /// The estimated duration in seconds, or `None` if a budget or an unevictable pod blocks the drain.
    pub estimate_seconds: Option<i64>,
    /// The drain timeout in seconds.
    pub deadline_seconds: i64,
}

/// One wave of evictions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PlannedWave {
    /// The wave's position in the order.
    pub wave: Wave,
    /// The wave's pods in eviction order.
    pub pods: Vec<PlannedPod>,
    /// The estimated duration in seconds.
    pub estimate_seconds: i64,
}

/// A pod that will be evicted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PlannedPod {
    /// Namespace of the pod.
    pub namespace: String,
    /// Name of the pod.
    pub name: String,
    /// The grace period in seconds.
    pub grace_seconds: i64,
    /// The budget that governs the eviction.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub budget: Option<String>,
    /// Why the pod cannot be evicted right now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held: Option<String>,
    /// The other pods that the eviction waits for, as an explanation that follows the pod's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waits: Option<String>,
    /// Whether its replacement starts on another node before it is evicted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub surge: bool,
    /// Why it does not although a rule asks for that, as an explanation that follows the pod's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub no_surge: Option<String>,
}

/// A pod that stays.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StayingPod {
    /// Namespace of the pod.
    pub namespace: String,
    /// Name of the pod.
    pub name: String,
    /// Why the pod stays.
    pub why: String,
}

/// A pod that cannot be evicted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct UnevictablePod {
    /// Namespace of the pod.
    pub namespace: String,
    /// Name of the pod.
    pub name: String,
    /// The corresponding gate reason.
    pub reason: Reason,
    /// An explanation that follows the pod's name.
    pub why: String,
    /// The remedy.
    pub remedy: String,
}

impl DrainPlan {
    /// Builds the preview from a view of the node.
    pub fn from_view(view: &DrainView<'_>, deadline_seconds: i64) -> Self {
        let budgets = budgets::summaries(view);
        let never: Vec<UnevictablePod> =
            view.disrupted().filter_map(|entry| unevictable(view, entry, &budgets)).collect();
        let stays = view.entries.iter().filter_map(|entry| match &entry.disposition {
            Disposition::Stays(why) => Some(StayingPod {
                namespace: entry.pod.metadata.namespace.clone(),
                name: entry.pod.metadata.name.clone(),
                why: why.to_string(),
            }),
            _ => None,
        });
        let stays = stays.collect();
        let waves = waves_of(view, &budgets);
        let mut unknown: Vec<String> = view.disrupted().filter_map(|entry| entry.budgets_unknown.clone()).collect();
        unknown.sort();
        unknown.dedup();
        let blocked = budgets.iter().any(|budget| {
            matches!(budget.verdict, BudgetVerdict::Permanent | BudgetVerdict::Now) && !budget.is_routine()
        });
        let open = !(blocked || !never.is_empty() || !unknown.is_empty());
        Self {
            node: view.node.to_owned(),
            awaited_jobs: awaited_jobs(view, view.pods_at),
            estimate_seconds: open.then(|| waves.iter().map(|wave: &PlannedWave| wave.estimate_seconds).sum()),
            waves,
            stays,
            never,
            budgets,
            unknown,
            warnings: warnings::warnings(view, deadline_seconds),
            notes: notes::notes(view),
            deadline_seconds,
        }
    }

    /// Returns the number of pods to evict.
    pub fn planned(&self) -> usize {
        self.waves.iter().map(|wave| wave.pods.len()).sum()
    }

    /// Returns the number of budgets that currently allow no eviction, except those that never do in a healthy cluster.
    pub fn exhausted_budgets(&self) -> usize {
        self.budgets_with(BudgetVerdict::Now).filter(|budget| budget.checked_by.is_none()).count()
    }

    /// Returns the warnings that no note summarizes.
    pub fn other_warnings(&self) -> impl Iterator<Item = &Warning> {
        self.warnings.iter().filter(|warning| !warning.kind.has_note())
    }

    /// Returns the budgets with this verdict.
    pub fn budgets_with(&self, verdict: BudgetVerdict) -> impl Iterator<Item = &BudgetSummary> {
        self.budgets.iter().filter(move |budget| budget.verdict == verdict)
    }
}

/// Returns why a pod cannot be evicted, taking its budgets into account.
fn unevictable(view: &DrainView<'_>, entry: &PodEntry<'_>, budgets: &[BudgetSummary]) -> Option<UnevictablePod> {
    let metadata = &entry.pod.metadata;
    let (why, advice) = match (&entry.disposition, check_eviction(entry)) {
        (Disposition::Unevictable(_), _) if entry.pod.is_terminating() => return None,
        (Disposition::Unevictable(why), _) => (why.clone(), None),
        (_, EvictionCheck::Refused(Refusal::TwoBudgets(names))) => (UnevictableReason::TwoBudgets(names), None),
        (_, EvictionCheck::Refused(_)) => {
            let budget = entry.budgets.first()?;
            let summary = budgets.iter().find(|other| {
                other.verdict == BudgetVerdict::Permanent
                    && (other.namespace.as_str(), other.name.as_str())
                        == (budget.metadata.namespace.as_str(), budget.metadata.name.as_str())
            });
            match summary {
                Some(summary) => {
                    let why = format!("is blocked by budget {}: {}", budget.metadata.full_name(), summary.why);
                    (UnevictableReason::Budget(why), Some(summary.advice.clone()))
                }
                None => (harmful_return(view, entry)?, None),
            }
        }
        _ => match pinned_stateful_set(view, entry) {
            Some(name) => (UnevictableReason::PinnedStatefulSet(name), None),
            None => (harmful_return(view, entry)?, None),
        },
    };
    Some(UnevictablePod {
        namespace: metadata.namespace.clone(),
        name: metadata.name.clone(),
        reason: why.reason(),
        remedy: advice.unwrap_or_else(|| why.remedy(&metadata.namespace, &metadata.name)),
        why: why.to_string(),
    })
}

/// The reason, if the pod's replacement can return to the node and the run could then not finish.
fn harmful_return(view: &DrainView<'_>, entry: &PodEntry<'_>) -> Option<UnevictableReason> {
    Some(UnevictableReason::Returns(entry.returns?, returns::predicted_harm(view, entry)?))
}

/// Returns the pod's StatefulSet if it has no budget and several of its pods are pinned. The second would wait for the
/// first to be Ready again.
fn pinned_stateful_set(view: &DrainView<'_>, entry: &PodEntry<'_>) -> Option<String> {
    let waits = entry.pinned && matches!(entry.queue, EvictionQueue::StatefulSet(_)) && !entry.treatment.force;
    if !waits || view.is_only_node() {
        return None;
    }
    let owner = entry.pod.controller.as_ref()?;
    let pinned = view.to_evict().filter(|other| other.pinned && other.queue == entry.queue).count();
    if pinned > 1 { Some(owner.name.clone()) } else { None }
}

fn waves_of(view: &DrainView<'_>, budgets: &[BudgetSummary]) -> Vec<PlannedWave> {
    let mut by_wave: BTreeMap<Wave, Vec<&PodEntry<'_>>> = BTreeMap::new();
    for entry in view.to_evict() {
        if let Disposition::Evict(wave) = &entry.disposition
            && unevictable(view, entry, budgets).is_none()
        {
            by_wave.entry(*wave).or_default().push(entry);
        }
    }
    let planned = by_wave.into_iter().map(|(wave, entries)| PlannedWave {
        wave,
        estimate_seconds: estimate(view, &entries),
        pods: entries.iter().map(|entry| planned(view, entry)).collect(),
    });
    planned.collect()
}

fn planned(view: &DrainView<'_>, entry: &PodEntry<'_>) -> PlannedPod {
    let metadata = &entry.pod.metadata;
    let (uses_budget, held) = match check_eviction(entry) {
        EvictionCheck::Unrestricted | EvictionCheck::Unhealthy => (false, None),
        EvictionCheck::UsesBudget => (true, None),
        EvictionCheck::Refused(_) if entry.budgets.iter().any(|budget| budgets::is_met_by_surge(budget, entry)) => {
            (true, None)
        }
        EvictionCheck::Refused(why) => (true, Some(format!("{}: {}", why.summary(), why.detail()))),
    };
    let last_replica =
        guard::predicted_wait(view, entry).map(|why| format!("{}, and waits until another is Ready", why.summary()));
    PlannedPod {
        namespace: metadata.namespace.clone(),
        name: metadata.name.clone(),
        grace_seconds: grace_of(entry),
        budget: if uses_budget { entry.budgets.first().map(|budget| budget.metadata.full_name()) } else { None },
        held,
        waits: servers::wait(entry)
            .map(|why| why.to_string())
            .into_iter()
            .chain(last_replica)
            .reduce(|first, other| format!("{first}; it also {other}")),
        surge: entry.surge.is_planned(),
        no_surge: entry.surge.obstacle(),
    }
}

/// A wave takes as long as its slowest queue. Each round waits for its pods to terminate and their replacements to be
/// Ready. The last round waits only for termination. A last replica first waits for a replacement. The instances of
/// databases leave one at a time.
fn estimate(view: &DrainView<'_>, entries: &[&PodEntry<'_>]) -> i64 {
    let mut queues: BTreeMap<&EvictionQueue, (i64, i64, i64)> = BTreeMap::new();
    for entry in entries {
        let takes = check_eviction(entry) == EvictionCheck::UsesBudget;
        let at_once = match (&entry.queue, entry.budgets.first()) {
            (EvictionQueue::Budget(_), Some(budget)) if takes => budget.disruptions_allowed.max(1),
            (EvictionQueue::StatefulSet(_), _) if !entry.treatment.force => 1,
            _ => i64::MAX,
        };
        let queue = queues.entry(&entry.queue).or_insert((0, i64::MAX, 0));
        queue.0 += i64::from(at_once != i64::MAX);
        queue.1 = queue.1.min(at_once);
        let waits = entry.surge.is_planned() || guard::predicted_wait(view, entry).is_some();
        let delay = if waits { STARTUP_SECONDS } else { 0 };
        queue.2 = queue.2.max(stop_seconds(view, entry).saturating_add(delay));
    }
    let instances = entries.iter().filter(|entry| cluster_of_instance(entry.pod).is_some());
    let databases = instances.map(|entry| stop_seconds(view, entry)).fold(0, i64::saturating_add);
    queues
        .into_values()
        .map(|(counted, at_once, grace)| seconds_of_queue(counted, at_once, grace))
        .fold(databases, i64::max)
}

/// The time for `counted` pods that leave `at_once` at a time, and each need `grace` seconds. `i64::MAX` is no limit.
fn seconds_of_queue(counted: i64, at_once: i64, grace: i64) -> i64 {
    let rounds = if at_once == i64::MAX { 1 } else { ((counted - 1) / at_once + 1).max(1) };
    (rounds - 1).saturating_mul(grace.saturating_add(STARTUP_SECONDS)).saturating_add(grace)
}

#[cfg(test)]
mod tests;
