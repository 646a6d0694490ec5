//! Evaluates PodDisruptionBudgets, for a single eviction and for the preview of a drain.

pub(super) mod csi;
mod summary;

use super::operator::Operator;
use super::view::PodEntry;
use crate::facts::{PodDisruptionBudget, PodPhase, UnhealthyPolicy};

pub use summary::{BudgetSummary, BudgetVerdict};
pub(super) use summary::{count_disruptions, exceeded_limit, is_met_by_surge, is_static, summaries};

/// The API server refuses evictions if `status.disruptedPods` has more entries than this (`MaxDisruptedPodSize`).
const MAX_DISRUPTED_PODS: usize = 2000;

/// The remedy for pods that a budget holds although they are not Ready.
const ALLOW_UNHEALTHY: &str = "set unhealthyPodEvictionPolicy: AlwaysAllow to evict pods that are not Ready";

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
        /// Whether `unhealthyPodEvictionPolicy: AlwaysAllow` would allow the eviction.
        unready: bool,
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
            Self::NoneAllowed { desired, healthy, operator, unready, .. } => {
                let lifted = match operator {
                    Some(budget) => format!("; {}", budget.relaxation()),
                    None if *unready => format!("; {ALLOW_UNHEALTHY}"),
                    None => String::new(),
                };
                format!("it needs {} and has {healthy}{lifted}", crate::text::count(*desired, "healthy pod"))
            }
            Self::Spent(_) => String::new(),
            Self::TooManyDisrupted(_) => format!("it lists more than {MAX_DISRUPTED_PODS} disrupted pods"),
        }
    }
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
    let operator = operator.filter(|_| budget.requires_all());
    Some(Refusal::NoneAllowed { budget: name.to_owned(), desired, healthy, operator, unready })
}

#[cfg(test)]
mod tests;
