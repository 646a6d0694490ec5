//! Evaluates PodDisruptionBudgets, for a single eviction and for the preview of a drain.

use std::collections::BTreeMap;

use serde::Serialize;

use super::operator::{self, Operator};
use super::view::{DrainView, PodEntry};
use crate::facts::{PodDisruptionBudget, UnhealthyPolicy};

/// The API server refuses evictions if `status.disruptedPods` has more entries than this (`MaxDisruptedPodSize`).
const MAX_DISRUPTED_PODS: usize = 2000;

/// The API server's predicted response to an eviction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EvictionCheck {
    /// Allowed without a budget check: no budget applies, or the pod is pending, finished or terminating.
    Unrestricted,
    /// Allowed without using the budget: the pod is not Ready, and the budget's policy permits its eviction.
    Unhealthy,
    /// Allowed, using one of the budget's disruptions.
    UsesBudget,
    /// Refused.
    Refused(Refusal),
}

/// Why an eviction would be refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    /// The budgets could not be read or parsed.
    Unknown(String),
    /// More than one budget covers the pod.
    TwoBudgets(Vec<String>),
    /// The budget's status is older than its spec.
    BeingProcessed(String),
    /// The disruption controller cannot compute the budget.
    SyncFailed(String, String),
    /// The disruption controller failed on the previous spec and has not processed the current one yet.
    SyncFailedBefore(String, String),
    /// The pod is not Ready, and the budget has an unknown `unhealthyPodEvictionPolicy`.
    UnknownPolicy(String, String),
    /// The budget currently allows no disruptions.
    NoneAllowed {
        /// The budget.
        budget: String,
        /// `status.desiredHealthy`
        desired: i64,
        /// `status.currentHealthy`
        healthy: i64,
        /// The operator that relaxes the budget, if the budget requires all of its pods to be healthy.
        operator: Option<Operator>,
    },
    /// The allowed disruptions were used in this step or just before it.
    Spent(String),
    /// Too many evicted pods have not terminated yet.
    TooManyDisrupted(String),
}

impl Refusal {
    /// Returns the part of the message that stays the same while the numbers change. The planner matches the prefix "is
    /// blocked".
    pub fn summary(&self) -> String {
        match self {
            Self::Unknown(_) => "is waiting because its budgets are unknown".to_owned(),
            Self::TwoBudgets(names) => format!("is blocked by more than one budget ({})", names.join(", ")),
            Self::BeingProcessed(name)
            | Self::SyncFailed(name, _)
            | Self::SyncFailedBefore(name, _)
            | Self::UnknownPolicy(name, _)
            | Self::NoneAllowed { budget: name, .. }
            | Self::TooManyDisrupted(name) => format!("is blocked by budget {name}"),
            Self::Spent(name) => format!("waits for its turn in budget {name}"),
        }
    }

    /// Returns the rest of the message.
    pub fn detail(&self) -> String {
        match self {
            Self::Unknown(why) => why.clone(),
            Self::TwoBudgets(_) => "the API server refuses to evict such a pod".to_owned(),
            Self::BeingProcessed(_) => "its status is not up to date yet".to_owned(),
            Self::SyncFailed(_, message) => format!("its status cannot be computed: {}", message.trim_end_matches('.')),
            Self::SyncFailedBefore(_, message) => {
                format!("its status is not up to date yet, and the last sync failed: {}", message.trim_end_matches('.'))
            }
            Self::UnknownPolicy(_, policy) => {
                format!("it has the unknown unhealthyPodEvictionPolicy `{policy}`")
            }
            Self::NoneAllowed { desired, healthy, operator, .. } => {
                let lifted = operator.map_or_else(String::new, |one| format!("; {one} relaxes it automatically"));
                format!("it needs {} and has {healthy}{lifted}", crate::text::count(*desired, "healthy pod"))
            }
            Self::Spent(_) => String::new(),
            Self::TooManyDisrupted(_) => format!("it lists more than {MAX_DISRUPTED_PODS} disrupted pods"),
        }
    }
}

/// Predicts the response to an eviction of this pod, using the API server's order of checks (policy/v1, 1.36).
pub(super) fn check_eviction(entry: &PodEntry<'_>) -> EvictionCheck {
    let pod = entry.pod;
    if pod.is_terminating() || pod.is_finished() || pod.phase == "Pending" {
        return EvictionCheck::Unrestricted;
    }
    if let Some(why) = &entry.budgets_unknown {
        return EvictionCheck::Refused(Refusal::Unknown(why.clone()));
    }
    let budget = match entry.budgets.as_slice() {
        [] => return EvictionCheck::Unrestricted,
        [budget] => *budget,
        several => {
            return EvictionCheck::Refused(Refusal::TwoBudgets(
                several.iter().map(|one| one.metadata.full_name()).collect(),
            ));
        }
    };
    let name = budget.metadata.full_name();
    if !pod.has_ready_condition() {
        match &budget.unhealthy_policy {
            UnhealthyPolicy::AlwaysAllow => return EvictionCheck::Unhealthy,
            UnhealthyPolicy::IfHealthyBudget
                if budget.current_healthy >= budget.desired_healthy && budget.desired_healthy > 0 =>
            {
                return EvictionCheck::Unhealthy;
            }
            UnhealthyPolicy::IfHealthyBudget => {}
            UnhealthyPolicy::Unknown(policy) => {
                return EvictionCheck::Refused(Refusal::UnknownPolicy(name, policy.clone()));
            }
        }
    }
    match refusal(budget, &name, entry.operator) {
        Some(why) => EvictionCheck::Refused(why),
        None => EvictionCheck::UsesBudget,
    }
}

/// Returns why a budget allows no eviction. `operator` is the pods' operator, used if the budget does not identify one.
fn refusal(budget: &PodDisruptionBudget, name: &str, operator: Option<Operator>) -> Option<Refusal> {
    if !budget.is_observed() {
        return Some(match budget.sync_failure() {
            Some(message) if budget.is_failure_current() => Refusal::SyncFailed(name.to_owned(), message.to_owned()),
            Some(message) => Refusal::SyncFailedBefore(name.to_owned(), message.to_owned()),
            None => Refusal::BeingProcessed(name.to_owned()),
        });
    }
    if budget.disrupted_pods.len() > MAX_DISRUPTED_PODS {
        return Some(Refusal::TooManyDisrupted(name.to_owned()));
    }
    if budget.disruptions_allowed > 0 {
        return None;
    }
    if let Some(message) = budget.sync_failure() {
        return Some(Refusal::SyncFailed(name.to_owned(), message.to_owned()));
    }
    let (desired, healthy) = (budget.desired_healthy, budget.current_healthy);
    // A budget that merely lacks healthy pods waits for them, regardless of its operator.
    let all = budget.expected_pods > 0 && desired >= budget.expected_pods;
    let operator = Operator::of_budget(budget).or(operator).filter(|_| all);
    Some(Refusal::NoneAllowed { budget: name.to_owned(), desired, healthy, operator })
}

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
}

/// Summarizes every budget that covers a pod on the node, worst first.
pub(super) fn summaries(view: &DrainView<'_>) -> Vec<BudgetSummary> {
    let mut covered: BTreeMap<(&str, &str), (&PodDisruptionBudget, Vec<&PodEntry<'_>>)> = BTreeMap::new();
    for entry in view.to_evict() {
        for budget in &entry.budgets {
            let key = (budget.metadata.namespace.as_str(), budget.metadata.name.as_str());
            covered.entry(key).or_insert((budget, Vec::new())).1.push(entry);
        }
    }
    let mut found: Vec<BudgetSummary> = covered.values().map(|(budget, entries)| summarize(budget, entries)).collect();
    found.sort_by_key(|one| one.verdict);
    found
}

/// Counts the pods whose eviction would use the budget, whether or not it currently allows one.
fn count_budgeted(entries: &[&PodEntry<'_>]) -> usize {
    entries
        .iter()
        .filter(|entry| !matches!(check_eviction(entry), EvictionCheck::Unrestricted | EvictionCheck::Unhealthy))
        .count()
}

fn summarize(budget: &PodDisruptionBudget, entries: &[&PodEntry<'_>]) -> BudgetSummary {
    let pods = count_budgeted(entries);
    let operator = Operator::of_budget(budget).or_else(|| entries.iter().find_map(|entry| entry.operator));
    let allowed = budget.disruptions_allowed;
    let (verdict, why, advice) = if pods == 0 {
        (BudgetVerdict::Free, "no pod on this node counts against it".to_owned(), String::new())
    } else {
        evaluate(budget, entries, operator)
    };
    let rounds = match verdict {
        BudgetVerdict::Waves => i64::try_from(pods).ok().map(|pods| (pods - 1) / allowed.max(1) + 1),
        BudgetVerdict::Free => Some(0),
        BudgetVerdict::Permanent | BudgetVerdict::Now => None,
    };
    #[cfg(test)]
    assert!(!budget.metadata.name.is_empty(), "a budget has a name");
    BudgetSummary {
        namespace: budget.metadata.namespace.clone(),
        name: budget.metadata.name.clone(),
        verdict,
        operator,
        pods,
        allowed,
        rounds,
        why,
        advice,
    }
}

fn evaluate(
    budget: &PodDisruptionBudget,
    entries: &[&PodEntry<'_>],
    operator: Option<Operator>,
) -> (BudgetVerdict, String, String) {
    let (expected, desired, healthy) = (budget.expected_pods, budget.desired_healthy, budget.current_healthy);
    let name = budget.metadata.full_name();
    match refusal(budget, &name, operator) {
        None => {
            let pods = count_budgeted(entries);
            let pods = crate::text::count(pods, "pod");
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
            Some(one) => {
                let primary = entries.iter().any(|entry| operator::is_primary(entry.pod));
                let held = if primary {
                    "it protects the primary until the switchover"
                } else {
                    "it currently protects all of its pods"
                };
                (BudgetVerdict::Now, format!("{held}; {one} relaxes it automatically"), one.advice().to_owned())
            }
            None => (
                BudgetVerdict::Permanent,
                format!("it requires all of its pods ({expected}) to be healthy"),
                remedy(budget),
            ),
        },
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
            (BudgetVerdict::Now, why, "it allows evictions again when the pods recover".to_owned())
        }
        Some(other) => (BudgetVerdict::Now, other.detail(), String::new()),
    }
}

/// Returns the remedy for a budget that never allows an eviction.
fn remedy(budget: &PodDisruptionBudget) -> String {
    let (expected, metadata) = (budget.expected_pods, &budget.metadata);
    if let Some(most) = &budget.max_unavailable {
        return format!("maxUnavailable is {most}: set it to 1, or remove the budget during the maintenance");
    }
    let least = budget.min_available.as_deref().unwrap_or("?");
    if expected == 1 {
        return format!(
            "scale the workload to 2, set maxUnavailable: 1 (causes brief downtime), or move the pod after the \
             cordon: kubectl -n {} rollout restart",
            metadata.namespace
        );
    }
    format!("minAvailable is {least} with {expected} pods: set maxUnavailable: 1, or scale the workload up")
}

#[cfg(test)]
mod tests;
