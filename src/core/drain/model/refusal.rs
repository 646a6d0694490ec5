//! Why the API server would refuse an eviction.

use crate::drain::pod::operator::Operator;

/// The API server refuses evictions if `status.disruptedPods` has more entries than this (`MaxDisruptedPodSize`).
pub(in crate::drain) const MAX_DISRUPTED_PODS: usize = 2000;

/// The remedy for pods that a budget holds although they are not Ready.
pub(in crate::drain) const ALLOW_UNHEALTHY: &str =
    "set unhealthyPodEvictionPolicy: AlwaysAllow to evict pods that are not Ready";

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
