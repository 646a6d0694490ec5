//! Evaluates PodDisruptionBudgets, for a single eviction and for the preview of a drain.

pub(in crate::drain) mod csi;
mod summary;

use crate::drain::model::refusal::{MAX_DISRUPTED_PODS, Refusal};
use crate::drain::model::view::PodEntry;
use crate::drain::pod::operator::Operator;
use crate::facts::{PodDisruptionBudget, PodPhase, UnhealthyPolicy};

pub use summary::{BudgetSummary, BudgetVerdict};
pub(in crate::drain) use summary::{count_disruptions, exceeded_limit, is_met_by_surge, is_static, summaries};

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

/// Predicts the response to an eviction of this pod, using the API server's order of checks (policy/v1, 1.36).
pub(crate) fn check_eviction(entry: &PodEntry<'_>) -> EvictionCheck {
    let pod = entry.pod;
    if !pod.is_live() || pod.phase == PodPhase::Pending {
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
                several.iter().map(|budget| budget.metadata.full_name()).collect(),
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
    match refusal(budget, &name, operator_of(budget, &[entry]), !pod.has_ready_condition()) {
        Some(why) => EvictionCheck::Refused(why),
        None => EvictionCheck::UsesBudget,
    }
}

/// Returns the operator that relaxes the budget. The pods identify it if the budget does not.
fn operator_of(budget: &PodDisruptionBudget, entries: &[&PodEntry<'_>]) -> Option<Operator> {
    let operator = Operator::of_budget(budget).or_else(|| entries.iter().find_map(|entry| entry.operator));
    operator.filter(|operator| operator.relaxes(budget, entries.iter().map(|entry| entry.pod)))
}

/// Returns why a budget allows no eviction.
fn refusal(budget: &PodDisruptionBudget, name: &str, operator: Option<Operator>, unready: bool) -> Option<Refusal> {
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
    let operator = if budget.requires_all() { operator } else { None };
    Some(Refusal::NoneAllowed { budget: name.to_owned(), desired, healthy, operator, unready })
}

#[cfg(test)]
mod tests;
