//! Predicts how each budget affects the drain of a node, and suggests a remedy.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{EvictionCheck, check_eviction, csi, operator_of, refusal};
use crate::api::{Fix, GateId};
use crate::command;
use crate::drain::model::refusal::{ALLOW_UNHEALTHY, Refusal};
use crate::drain::model::surge_state::Surge;
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::pod::operator::Operator;
use crate::facts::UnhealthyPolicy;
use crate::facts::{Pod, PodDisruptionBudget};
use crate::text::command::Command;
use crate::text::count;

crate::api::names! {
    /// How a budget affects a drain.
    BudgetVerdict, "verdict", {
        /// It allows no eviction until it or its workload is changed.
        Permanent = "permanent",
        /// It currently allows no eviction.
        Now = "now",
        /// It allows a limited number of evictions at a time.
        Waves = "waves",
        /// It does not affect the drain.
        Free = "free",
    }
}

/// How one budget affects the drain of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BudgetSummary {
    /// Namespace of the budget.
    pub namespace: String,
    /// Name of the budget.
    pub name: String,
    /// The budget's effect on the drain.
    pub verdict: BudgetVerdict,
    /// The operator that relaxes the budget automatically, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operator: Option<Operator>,
    /// The number of pods on the node whose eviction uses the budget.
    pub pods: usize,
    /// `status.disruptionsAllowed`
    pub allowed: i64,
    /// The number of eviction rounds needed, or `None` if the budget allows no eviction.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rounds: Option<i64>,
    /// An explanation of the verdict.
    pub why: String,
    /// The remedy, if one is needed.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub advice: String,
    /// The gate that judges the budget, if it is at zero by design and has its desired healthy pods.
    #[serde(skip)]
    pub checked_by: Option<GateId>,
    /// The change of a permanent budget that lets the drain finish.
    #[serde(skip)]
    pub fix: Option<Fix>,
}

impl BudgetSummary {
    /// Whether it is a budget that a healthy Longhorn removes during the drain.
    pub(in crate::drain) fn is_routine(&self) -> bool {
        self.checked_by == Some(GateId::LonghornSystem)
    }
}

fn responsible_gate(budget: &PodDisruptionBudget) -> Option<GateId> {
    if !budget.is_observed() || budget.current_healthy < budget.desired_healthy {
        return None;
    }
    Operator::gate_of_closed_budget(budget.selector.as_ref()?)
}

/// Summarizes every budget that covers a pod on the node, worst first.
pub(in crate::drain) fn summaries(view: &DrainView<'_>) -> Vec<BudgetSummary> {
    let mut covered: BTreeMap<(&str, &str), (&PodDisruptionBudget, Vec<&PodEntry<'_>>)> = BTreeMap::new();
    for entry in view.disrupted() {
        for budget in &entry.budgets {
            let key = (budget.metadata.namespace.as_str(), budget.metadata.name.as_str());
            covered.entry(key).or_insert((budget, Vec::new())).1.push(entry);
        }
    }
    let mut found: Vec<BudgetSummary> =
        covered.values().map(|(budget, entries)| summarize(view, budget, entries)).collect();
    found.sort_by_key(|summary| summary.verdict);
    found
}

/// Counts the pods whose eviction would use the budget, whether or not it currently allows one.
fn count_budgeted(entries: &[&PodEntry<'_>]) -> usize {
    entries
        .iter()
        .filter(|entry| !matches!(check_eviction(entry), EvictionCheck::Unrestricted | EvictionCheck::Unhealthy))
        .count()
}

/// Whether the pod's replacement gives the budget the disruption that its eviction needs.
pub(in crate::drain) fn is_met_by_surge(budget: &PodDisruptionBudget, entry: &PodEntry<'_>) -> bool {
    entry.surge.is_planned()
        && !budget.forbids_evictions()
        && budget.is_observed()
        && budget.sync_failure().is_none()
        && budget.current_healthy >= budget.desired_healthy
}

fn summarize(view: &DrainView<'_>, budget: &PodDisruptionBudget, entries: &[&PodEntry<'_>]) -> BudgetSummary {
    let (surging, entries): (Vec<&PodEntry<'_>>, Vec<&PodEntry<'_>>) =
        entries.iter().copied().partition(|entry| is_met_by_surge(budget, entry));
    let entries = entries.as_slice();
    let pods = count_budgeted(entries);
    let operator = operator_of(budget, entries);
    let allowed = budget.disruptions_allowed;
    let (mut verdict, mut why, mut advice) = if pods == 0 {
        let why = if surging.is_empty() { "no pod on this node counts against it" } else { "its pods surge" };
        (BudgetVerdict::Free, why.to_owned(), String::new())
    } else {
        let expected = budget.expected_pods - count_leftovers(view, budget);
        abandoned_verdict(budget, entries, expected)
            .or_else(|| pinned_verdict(view, budget, entries))
            .unwrap_or_else(|| evaluate(budget, entries, operator, expected))
    };
    let mut checked_by = responsible_gate(budget);
    if verdict == BudgetVerdict::Permanent && csi::ends_with_drain(view, budget) {
        (verdict, checked_by) = (BudgetVerdict::Now, Some(GateId::LonghornSystem));
        (why, advice) = ("Longhorn removes it once all volumes are detached".to_owned(), String::new());
    }
    if verdict == BudgetVerdict::Permanent
        && let Some((pod, obstacle)) = entries.iter().find_map(|entry| Some((entry.pod, entry.surge.obstacle()?)))
    {
        why = format!("{why}; pod {} {obstacle}", pod.metadata.name);
    }

    let mut fix = None;
    if verdict == BudgetVerdict::Permanent {
        if let Some(second) = csi::second_replica(view, budget, entries) {
            (advice, fix) = (csi::TWO_REPLICAS.to_owned(), Some(second));
        } else {
            fix = relaxation(view, budget, entries);
        }
    }

    let rounds = match verdict {
        BudgetVerdict::Waves => i64::try_from(pods).ok().map(|pods| (pods - 1) / allowed.max(1) + 1),
        BudgetVerdict::Free => Some(0),
        BudgetVerdict::Permanent | BudgetVerdict::Now => None,
    };
    #[cfg(test)]
    assert!(!budget.metadata.name.is_empty(), "a budget has a name");
    BudgetSummary {
        fix,
        namespace: budget.metadata.namespace.clone(),
        name: budget.metadata.name.clone(),
        verdict,
        operator,
        pods,
        allowed,
        rounds,
        why,
        advice,
        checked_by: if verdict == BudgetVerdict::Now { checked_by } else { None },
    }
}

/// Counts the pods that the budget expects although they never become healthy.
fn count_leftovers(view: &DrainView<'_>, budget: &PodDisruptionBudget) -> i64 {
    if !budget.may_be_inflated() {
        return 0;
    }
    let pods = view.entries.iter().map(|entry| entry.pod).chain(view.facts.other_pods.valid());
    let leftovers = pods.filter(|pod| is_leftover(pod) && budget.covers(&pod.metadata));
    let names: BTreeSet<&str> = leftovers.map(|pod| pod.metadata.name.as_str()).collect();
    i64::try_from(names.len()).unwrap_or_default()
}

/// Whether the pod is finished or terminating, and is not recreated in place, as by a StatefulSet or an operator.
fn is_leftover(pod: &Pod) -> bool {
    let is_recreated = pod.is_controlled_by("StatefulSet") || Operator::of_pod(pod).is_some();
    !pod.is_live() && !is_recreated
}

/// Whether only a user changes the budget. An operator can close its own for a while, as Elastic's does while shards move.
pub(in crate::drain) fn is_static(budget: &PodDisruptionBudget, entry: &PodEntry<'_>) -> bool {
    budget.owners.is_empty() && entry.operator.is_none() && !csi::is_of_sidecar(budget)
}

/// The disruptions that pods of one node use when they are down together. Its OSDs use one, because Rook removes the
/// budget from a failure domain once its first OSD is down.
pub(in crate::drain) fn count_disruptions(down: &[&PodEntry<'_>]) -> i64 {
    let osds = down.iter().filter(|entry| Operator::is_osd(entry.pod)).count();
    i64::try_from(down.len() - osds.saturating_sub(1)).unwrap_or(i64::MAX)
}

/// Returns the disruptions that the budget allows when all its pods are healthy, if these pods need more.
pub(in crate::drain) fn exceeded_limit(
    view: &DrainView<'_>,
    budget: &PodDisruptionBudget,
    down: &[&PodEntry<'_>],
) -> Option<i64> {
    let limit = (budget.expected_pods - count_leftovers(view, budget) - budget.desired_healthy).max(0);
    (budget.is_observed() && count_disruptions(down) > limit).then_some(limit)
}

/// Nothing replaces an abandoned pod, so a budget that needs it, or that expects no pod at all, keeps it for ever.
fn abandoned_verdict(
    budget: &PodDisruptionBudget,
    entries: &[&PodEntry<'_>],
    expected: i64,
) -> Option<(BudgetVerdict, String, String)> {
    let mut abandoned = entries.iter().filter(|entry| entry.surge == Surge::Abandoned);
    let pod = &abandoned.find(|entry| never_allows_eviction(budget, entry, expected))?.pod.metadata;
    let why = format!("it keeps pod {}, which is left from a surge and has no ReplicaSet any more", pod.name);
    let advice = format!("delete the pod: {}", command!("kubectl -n {} delete pod {}", pod.namespace, pod.name));
    Some((BudgetVerdict::Permanent, why, advice))
}

/// Whether the budget refuses the pod's eviction even when all `expected` pods are healthy.
fn never_allows_eviction(budget: &PodDisruptionBudget, entry: &PodEntry<'_>, expected: i64) -> bool {
    match check_eviction(entry) {
        EvictionCheck::Refused(Refusal::NoneAllowed { desired, .. }) => desired >= expected,
        EvictionCheck::Refused(Refusal::SyncFailed(..)) => true,
        _ => budget.forbids_evictions(),
    }
}

/// A pinned or kept pod uses up its disruption until the node is back, so the budget must allow all of them at once.
fn pinned_verdict(
    view: &DrainView<'_>,
    budget: &PodDisruptionBudget,
    entries: &[&PodEntry<'_>],
) -> Option<(BudgetVerdict, String, String)> {
    let pinned: Vec<&PodEntry<'_>> = entries.iter().copied().filter(|entry| entry.waits_for_node()).collect();
    let (number, limit) = (pinned.len(), exceeded_limit(view, budget, &pinned)?);
    if limit == 0 || count_budgeted(&pinned) == 0 {
        return None;
    }

    let names: Vec<&str> = pinned.iter().map(|entry| entry.pod.metadata.name.as_str()).collect();
    let verb = if pinned.iter().all(|entry| entry.pinned) { "can run only on" } else { "would go down with" };
    let why = format!(
        "it allows {}, but {number} of its pods {verb} this node ({})",
        count(limit, "disruption"),
        names.join(", ")
    );
    let advice = format!("move the pods and their volumes to different nodes, or allow {number} disruptions");
    Some((BudgetVerdict::Permanent, why, advice))
}

/// `expected` is the number of the budget's pods that can be healthy.
fn evaluate(
    budget: &PodDisruptionBudget,
    entries: &[&PodEntry<'_>],
    operator: Option<Operator>,
    expected: i64,
) -> (BudgetVerdict, String, String) {
    let (desired, healthy) = (budget.desired_healthy, budget.current_healthy);
    let name = budget.metadata.full_name();
    let ready: Vec<&PodEntry<'_>> = entries.iter().copied().filter(|entry| entry.pod.has_ready_condition()).collect();
    let only_unready = count_budgeted(&ready) == 0;
    match refusal(budget, &name, operator, only_unready) {
        None => {
            let pods = count_budgeted(entries);
            let pods = count(pods, "pod");
            (
                BudgetVerdict::Waves,
                format!("{pods} on this node, {} at a time", budget.disruptions_allowed),
                String::new(),
            )
        }
        Some(why @ Refusal::SyncFailedBefore(..)) => {
            let advice = "maint checks it again after the disruption controller has synced it";
            (BudgetVerdict::Now, why.detail(), advice.to_owned())
        }
        Some(why @ Refusal::SyncFailed(..)) => {
            let advice = "the pods' owner has no scale subresource: use an integer minAvailable";
            (BudgetVerdict::Permanent, why.detail(), advice.to_owned())
        }
        Some(Refusal::NoneAllowed { .. }) if expected > 0 && desired >= expected => match operator {
            Some(candidate) => {
                let primary = entries.iter().any(|entry| crate::facts::cnpg::has_primary_role(entry.pod));
                let held = if primary {
                    "it protects the primary until the switchover"
                } else {
                    "it currently protects all of its pods"
                };
                (BudgetVerdict::Now, format!("{held}; {}", candidate.relaxation()), candidate.advice().to_owned())
            }
            None => {
                let leftovers = match budget.expected_pods - expected {
                    0 => String::new(),
                    number => format!(", not counting {}", count(number, "finished or terminating pod")),
                };
                let why = format!("it requires all of its pods ({expected}) to be healthy{leftovers}");
                let advice = if only_unready { ALLOW_UNHEALTHY.to_owned() } else { remedy(budget, entries, expected) };
                (BudgetVerdict::Permanent, why, advice)
            }
        },
        Some(Refusal::NoneAllowed { .. }) if expected == 0 && budget.counts_replicas() && has_bare_pod(entries) => {
            let why = "it counts the replicas of a controller, and its pods have none".to_owned();
            (
                BudgetVerdict::Permanent,
                why,
                "remove the budget, or give it only minAvailable: 0 (causes downtime)".to_owned(),
            )
        }
        Some(Refusal::NoneAllowed { .. }) if expected == 0 => {
            (BudgetVerdict::Now, "it does not count any pods yet".to_owned(), String::new())
        }
        Some(Refusal::NoneAllowed { .. }) => {
            let unready: Vec<String> = entries
                .iter()
                .filter(|entry| !entry.pod.has_ready_condition())
                .map(|entry| entry.pod.metadata.full_name())
                .collect();
            let here = if unready.is_empty() {
                String::new()
            } else {
                format!("; not Ready on this node: {}", unready.join(", "))
            };
            let away = expected.saturating_sub(healthy).max(0);
            let why = format!("{away} of {expected} pods unhealthy, and it needs {desired} healthy{here}");
            let advice = if only_unready { ALLOW_UNHEALTHY } else { "it allows evictions again when the pods recover" };
            (BudgetVerdict::Now, why, advice.to_owned())
        }
        Some(other) => (BudgetVerdict::Now, other.detail(), String::new()),
    }
}

fn has_bare_pod(entries: &[&PodEntry<'_>]) -> bool {
    entries.iter().any(|entry| entry.pod.controller.is_none())
}

/// Whether the disruption controller is known to find the replicas of the pod's controller, as `maxUnavailable` needs.
fn has_scale(pod: &Pod) -> bool {
    ["ReplicaSet", "StatefulSet", "ReplicationController"].iter().any(|kind| pod.is_controlled_by(kind))
}

/// Whether the pod counts among the replicas of a controller that maint has read.
fn has_known_replicas(view: &DrainView<'_>, entry: &PodEntry<'_>) -> bool {
    has_scale(entry.pod) && view.workloads.replicas(entry.pod).is_some() && entry.surge != Surge::Abandoned
}

/// Returns the remedy for a budget that never allows an eviction.
fn remedy(budget: &PodDisruptionBudget, entries: &[&PodEntry<'_>], expected: i64) -> String {
    if let Some(most) = &budget.max_unavailable {
        return format!("maxUnavailable is {most}: set it to 1, or remove the budget during the maintenance");
    }
    let least = budget.min_available.as_deref().unwrap_or("?");
    if !entries.iter().all(|entry| has_scale(entry.pod)) {
        let others = usize::try_from(expected).unwrap_or_default().saturating_sub(entries.len());
        return format!("minAvailable is {least}: lower it to {others} (causes downtime)");
    }
    if entries.iter().any(|entry| !entry.scalable && !entry.pod.is_terminating()) {
        // More replicas could not run on another node.
        return format!("minAvailable is {least}: set maxUnavailable: {} instead (causes downtime)", entries.len());
    }
    if expected == 1 {
        let restart = entries.iter().filter(|entry| entry.scalable).map(|entry| entry.pod).find_map(restart_command);
        let restart = restart.map_or_default(|command| format!(", or move the pod after the cordon: {command}"));
        return format!(
            "scale the workload to 2, or replace minAvailable with maxUnavailable: 1 (causes brief downtime){restart}"
        );
    }
    format!("minAvailable is {least} with {expected} pods: replace it with maxUnavailable: 1, or scale the workload up")
}

/// The patch for a budget that requires all of its pods. It would not help one that cannot be computed or keeps a pod from a
/// surge, and an owner would undo it.
fn relaxation(view: &DrainView<'_>, budget: &PodDisruptionBudget, entries: &[&PodEntry<'_>]) -> Option<Fix> {
    let is_plain = budget.owners.is_empty() && budget.sync_failure().is_none() && budget.requires_all();
    // Each pod that waits for the node uses up a disruption. More than one can cost a quorum, so that is left to the user.
    let pinned = entries.iter().filter(|entry| entry.waits_for_node()).count();
    if !is_plain || !entries.iter().all(|entry| has_known_replicas(view, entry)) || pinned > 1 {
        return None;
    }

    let mut patch = serde_json::json!({"spec": {"minAvailable": null, "maxUnavailable": 1}});
    let mut change = "set spec.maxUnavailable to 1 and remove spec.minAvailable";
    // A pod that is not Ready uses up that one disruption, so the API server would still refuse its eviction.
    let has_unready_pod = entries.iter().any(|entry| entry.pod.is_live() && !entry.pod.has_ready_condition());
    if has_unready_pod && budget.unhealthy_policy != UnhealthyPolicy::AlwaysAllow {
        patch["spec"]["unhealthyPodEvictionPolicy"] = "AlwaysAllow".into();
        change = "set spec.maxUnavailable to 1 and spec.unhealthyPodEvictionPolicy to AlwaysAllow, and remove spec.minAvailable";
    }

    let [namespace, name] = [&budget.metadata.namespace, &budget.metadata.name].map(|name| crate::text::quoted(name));
    let object = format!("PodDisruptionBudget {}", budget.metadata.full_name());
    Some(Fix {
        purpose: "to allow the eviction, which takes a workload with one replica down for a while",
        command: command!("kubectl -n {namespace} patch poddisruptionbudget {name} --type merge -p '{patch}'"),
        at_source: budget.manager.as_ref().map(|manager| manager.advice(&object, change)),
    })
}

/// Returns the command that replaces the pod without an eviction.
fn restart_command(pod: &Pod) -> Option<Command> {
    let workload = match (pod.deployment(), pod.controller.as_ref()?) {
        (Some(name), _) => format!("deployment/{name}"),
        (None, owner) if owner.kind == "StatefulSet" => format!("statefulset/{}", owner.name),
        _ => return None,
    };
    Some(command!("kubectl -n {} rollout restart {workload}", pod.metadata.namespace))
}
