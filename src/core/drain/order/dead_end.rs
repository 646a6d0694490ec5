//! Recognizes a drain that cannot finish unless a user intervenes.
//!
//! A drain that only a user could finish, as when a pod has no controller or two budgets, fails as `DrainDeadline`
//! after one minute. If you override the gate that checks this, you have until the timeout to move the pod.

use jiff::Timestamp;

use super::budgets::{BudgetSummary, BudgetVerdict, csi, is_static, summaries};
use crate::api::GateId;
use crate::drain::model::refusal::Refusal;
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::model::wait::WaitReason;

/// A pod is not expected to terminate this many seconds after the end of its grace period.
pub const PERMANENTLY_STUCK_SECONDS: i64 = 600;

/// Why a drain cannot finish.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadEnd {
    /// The gate that blocks for such a cause before the cordon.
    pub gate: GateId,
    /// The pod and what it waits for.
    pub why: String,
}

/// Returns the waits that no controller will end.
pub(in crate::drain) fn find(
    view: &DrainView<'_>,
    waiting: &[(&PodEntry<'_>, &WaitReason)],
    now: Timestamp,
) -> Vec<DeadEnd> {
    let budgets = if waiting.iter().any(|(_, why)| why.is_budget()) { summaries(view) } else { Vec::new() };
    let mut found = Vec::new();
    for &(entry, why) in waiting {
        let gate = match why {
            WaitReason::Returned { is_lasting: true, .. } => GateId::Workloads,
            WaitReason::Kept { is_lasting: true, .. } => GateId::DisruptionBudgets,
            // Any other pod can finish by itself.
            WaitReason::Unevictable(_) if entry.pod.restarts_always => GateId::Workloads,
            WaitReason::Budget(Refusal::TwoBudgets(_)) => GateId::DisruptionBudgets,
            WaitReason::Budget(_) if has_permanent_budget(entry, &budgets) => GateId::DisruptionBudgets,
            WaitReason::Unscheduled { .. } if entry.budgets.iter().copied().any(csi::is_of_sidecar) => continue,
            // The replacement has the same template, so it waits for the uncordon.
            WaitReason::Unscheduled { .. } if entry.pinned && entry.pod.is_controlled_by("ReplicaSet") => {
                GateId::DisruptionBudgets
            }
            WaitReason::Stuck { due, .. } if now.duration_since(*due).as_secs() >= PERMANENTLY_STUCK_SECONDS => {
                GateId::DisruptionBudgets
            }
            _ => continue,
        };
        found.push(DeadEnd { gate, why: format!("{} {why}", entry.pod.metadata.full_name()) });
    }
    found
}

fn has_permanent_budget(entry: &PodEntry<'_>, summaries: &[BudgetSummary]) -> bool {
    let mut budgets = entry.budgets.iter().filter(|budget| is_static(budget, entry));
    budgets.any(|budget| {
        summaries.iter().any(|summary| {
            summary.verdict == BudgetVerdict::Permanent
                && (&summary.namespace, &summary.name) == (&budget.metadata.namespace, &budget.metadata.name)
        })
    })
}
