//! What budgets allow: for one pod now, and for all of a node's pods in the preview.

use std::collections::BTreeMap;

use serde::Serialize;

use super::operator::{self, Operator};
use super::view::{DrainView, PodEntry};
use crate::facts::{PodDisruptionBudget, UnhealthyPolicy};

/// More entries in `status.disruptedPods` than this are refused (`MaxDisruptedPodSize`, Kubernetes).
const MAX_DISRUPTED_PODS: usize = 2000;

/// What the API server would say to an eviction now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EvictionCheck {
    /// Yes, and no budget is asked: there is none, or the pod is pending or ending.
    Unrestricted,
    /// Yes, and its budget has no part in it: the pod is not Ready, and the budget's policy lets such go.
    Unhealthy,
    /// Yes, and it takes one of what the budget allows.
    UsesBudget,
    /// No.
    Refused(Refusal),
}

/// Why it would say no.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    /// The budgets could not be read, or one of them not be understood.
    Unknown(String),
    /// More than one covers the pod.
    TwoBudgets(Vec<String>),
    /// Its status is older than its spec.
    BeingProcessed(String),
    /// Its controller cannot compute it.
    SyncFailed(String, String),
    /// Its controller could not compute it, and has not tried with the present spec yet.
    SyncFailedBefore(String, String),
    /// The pod is not Ready, and the budget says of such what this version does not know.
    UnknownPolicy(String, String),
    /// It allows none now.
    NoneAllowed {
        /// The budget.
        budget: String,
        /// `status.desiredHealthy`
        desired: i64,
        /// `status.currentHealthy`
        healthy: i64,
        /// Who lifts it by itself, where it wants all its pods healthy at any time.
        operator: Option<Operator>,
    },
    /// What it allowed was taken in this step, or just before.
    Spent(String),
    /// Too many evicted pods have not ended yet.
    TooManyDisrupted(String),
}

impl Refusal {
    /// The part that stays the same while the numbers change.
    #[must_use]
    pub fn summary(&self) -> String {
        match self {
            Self::Unknown(_) => "waits: its budgets are not known".to_owned(),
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

    /// The rest.
    #[must_use]
    pub fn detail(&self) -> String {
        match self {
            Self::Unknown(why) => why.clone(),
            Self::TwoBudgets(_) => "the API server refuses every eviction then".to_owned(),
            Self::BeingProcessed(_) => "which was changed and is not computed yet".to_owned(),
            Self::SyncFailed(_, message) => format!("which cannot be computed: {}", message.trim_end_matches('.')),
            Self::SyncFailedBefore(_, message) => format!(
                "which was changed and is not computed yet; before that it could not be computed: {}",
                message.trim_end_matches('.')
            ),
            Self::UnknownPolicy(_, policy) => {
                format!("which says `{policy}` of pods that are not Ready, and that is not known here")
            }
            Self::NoneAllowed { desired, healthy, operator, .. } => {
                let lifted = operator.map_or_else(String::new, |one| format!("; {one} lifts it by itself"));
                format!("which needs {desired} healthy pods and has {healthy}{lifted}")
            }
            Self::Spent(_) => String::new(),
            Self::TooManyDisrupted(_) => format!("which counts more than {MAX_DISRUPTED_PODS} evicted pods"),
        }
    }
}

/// What the API server would say to an eviction of this pod, in the order of its own checks (policy/v1, 1.36).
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

/// Why a budget allows none; `operator` is that of its pods, for a budget that does not tell its own.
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
    // One that lacks healthy pods waits for those, whoever made it.
    let all = budget.expected_pods > 0 && desired >= budget.expected_pods;
    let operator = Operator::of_budget(budget).or(operator).filter(|_| all);
    Some(Refusal::NoneAllowed { budget: name.to_owned(), desired, healthy, operator })
}

crate::api::names! {
    /// What a budget says of a drain.
    BudgetVerdict, "verdict", {
        /// It never allows an eviction until somebody changes something.
        Permanent = "permanent",
        /// It allows none now.
        Now = "now",
        /// It lets some go at a time.
        Waves = "waves",
        /// It has no part in it.
        Free = "free",
    }
}

/// What one budget says of a node's drain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BudgetSummary {
    /// Namespace of the budget.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// What it says.
    pub verdict: BudgetVerdict,
    /// The operator that lifts it by itself, where it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operator: Option<Operator>,
    /// Pods here that take one of what it allows.
    pub pods: usize,
    /// `status.disruptionsAllowed`
    pub allowed: i64,
    /// How many rounds the pods here need; none where it allows none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rounds: Option<i64>,
    /// Why, in words.
    pub why: String,
    /// What helps, where something has to.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub advice: String,
}

/// What every budget that covers a pod of the node says of it, worst first.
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

/// Pods that take one of what the budget allows, whether it allows one now or not.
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
        (BudgetVerdict::Free, "no pod here takes one of what it allows".to_owned(), String::new())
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
            (
                BudgetVerdict::Waves,
                format!("{pods} here, {} may go at a time", budget.disruptions_allowed),
                String::new(),
            )
        }
        Some(why @ Refusal::SyncFailedBefore(..)) => {
            let advice = "it is looked at again; whether it can be computed now is known once its controller has tried";
            (BudgetVerdict::Now, why.detail().trim_start_matches("which ").to_owned(), advice.to_owned())
        }
        Some(why @ Refusal::SyncFailed(..)) => {
            let advice = "its pods' owner has no scale subresource: use minAvailable with a whole number";
            (BudgetVerdict::Permanent, why.detail().trim_start_matches("which ").to_owned(), advice.to_owned())
        }
        Some(Refusal::NoneAllowed { .. }) if expected > 0 && desired >= expected => match operator {
            Some(one) => {
                let primary = entries.iter().any(|entry| operator::is_primary(entry.pod));
                let held =
                    if primary { "it keeps the primary until that has moved" } else { "it keeps all of them for now" };
                (BudgetVerdict::Now, format!("{held}; {one} lifts it by itself"), one.advice().to_owned())
            }
            None => {
                (BudgetVerdict::Permanent, format!("it wants all {expected} pods healthy at any time"), remedy(budget))
            }
        },
        Some(Refusal::NoneAllowed { .. }) if expected == 0 => {
            (BudgetVerdict::Now, "it counts no pods yet".to_owned(), String::new())
        }
        Some(Refusal::NoneAllowed { .. }) => {
            let unready: Vec<String> = entries
                .iter()
                .filter(|entry| !entry.pod.has_ready_condition())
                .map(|entry| entry.pod.metadata.full_name())
                .collect();
            let here =
                if unready.is_empty() { String::new() } else { format!("; not Ready here: {}", unready.join(", ")) };
            let away = expected.saturating_sub(healthy).max(0);
            let why = format!("{away} of its {expected} pods are not healthy, and it needs {desired}{here}");
            (BudgetVerdict::Now, why, "it lets go again once they are".to_owned())
        }
        Some(other) => (BudgetVerdict::Now, other.detail().trim_start_matches("which ").to_owned(), String::new()),
    }
}

/// What would let a pod go.
fn remedy(budget: &PodDisruptionBudget) -> String {
    let (expected, metadata) = (budget.expected_pods, &budget.metadata);
    if let Some(most) = &budget.max_unavailable {
        return format!("it says maxUnavailable {most}: say 1, or take the budget away for the night");
    }
    let least = budget.min_available.as_deref().unwrap_or("?");
    if expected == 1 {
        return format!(
            "scale its workload to 2, say maxUnavailable: 1 (a short time without), or restart it elsewhere: kubectl -n {} \
             rollout restart, once the node is cordoned",
            metadata.namespace
        );
    }
    format!("it says minAvailable {least} of {expected}: say maxUnavailable: 1, or scale its workload up")
}

#[cfg(test)]
mod tests;
