//! Gate `disruption-budgets`: every eviction that the drain needs can eventually succeed.
//!
//! Checks: the budgets that cover the target's pods. Two budgets on one pod block, as does a budget that never allows
//! an eviction. A budget that is only exhausted right now warns, because the drain waits for it until its deadline. So
//! does one that Rook or Strimzi relaxes by itself. Budgets that Longhorn, CloudNativePG and KubeVirt keep at zero by
//! design are left to their own gates.
//!
//! Why: a node that can never be drained would be cordoned, partly drained and rolled back every night
//! (kubernetes#66811, #93476, #75957; CloudNativePG#2570).
//!
//! Source of truth: `policy/v1` PodDisruptionBudgets and the target's pods. See [`crate::drain`].
//!
//! Scopes: those with strategy drain, at start only.
//!
//! When unknown: pods or budgets could not be read.
//!
//! Runbook: `runbooks/DisruptionBudget*.md`

#[cfg(test)]
mod tests;

use super::support::drain;
use super::support::listing::{read_built_in, report_missing_field};
use super::{Draft, GateInput, GateSpec, Options, spec_of};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Strategy};
use crate::drain::{BudgetSummary, BudgetVerdict, DrainPlan};

pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::DisruptionBudgets,
    moments: &[Moment::Start],
    reads: drain::READS,
    reasons: &[Reason::DisruptionBudgetsOverlap, Reason::DisruptionBudgetPermanent, Reason::DisruptionBudgetExhausted],
    default_policy: Policy::Require,
    doc: "no PodDisruptionBudget permanently blocks an eviction from the node",
    check,
    options: Options::DEFAULT,
};

fn check(input: &GateInput<'_>) -> Finding {
    let mut draft = Draft::new(GateId::DisruptionBudgets, input);
    if input.strategy == Strategy::CordonOnly {
        return draft
            .not_applicable(Reason::Passed, "cordon-only evicts no pods, so PodDisruptionBudgets do not apply");
    }
    let budgets = read_built_in(&mut draft, SourceId::PodDisruptionBudgets, &input.facts.pod_disruption_budgets);
    for budget in budgets.iter().flat_map(|all| &all.items).filter(|one| one.metadata.namespace.is_empty()) {
        report_missing_field(&mut draft, "PodDisruptionBudget", &budget.metadata, "metadata.namespace", "a namespace");
    }
    let Some(view) = drain::classify_pods(&mut draft, input) else { return draft.finish("") };
    let plan = DrainPlan::of(&view, input.settings.run.drain_timeout_seconds);
    for pod in plan.never.iter().filter(|pod| pod.reason == Reason::DisruptionBudgetsOverlap) {
        let name = format!("{}/{}", pod.namespace, pod.name);
        let evidence = Evidence::new(format!("Pod {name}"), "PodDisruptionBudgets that cover it", "2 or more", "1");
        draft.block(Reason::DisruptionBudgetsOverlap, format!("{name} {}; {}", pod.why, pod.remedy), evidence);
    }
    for budget in plan.budgets_with(BudgetVerdict::Permanent) {
        draft.block(Reason::DisruptionBudgetPermanent, describe(budget), evidence(budget));
    }
    for budget in plan.budgets_with(BudgetVerdict::Now).filter(|budget| !is_checked_by_another_gate(input, budget)) {
        draft.warn(Reason::DisruptionBudgetExhausted, describe(budget), evidence(budget));
    }
    draft.finish(plan.verdict_line())
}

/// Budgets that allow no disruptions in a healthy cluster: a selector label, its value (`None` matches any) and the
/// responsible gate.
const AT_ZERO_BY_DESIGN: &[(&str, Option<&str>, GateId)] = &[
    ("longhorn.io/component", Some("instance-manager"), GateId::LonghornSystem),
    ("cnpg.io/instanceRole", Some("primary"), GateId::Databases),
    ("kubevirt.io/created-by", None, GateId::VirtualMachines),
];

/// Whether the budget is at zero by design, has its desired healthy pods, and its responsible gate is enabled.
fn is_checked_by_another_gate(input: &GateInput<'_>, assessment: &BudgetSummary) -> bool {
    let mut all = input.facts.pod_disruption_budgets.good();
    let budget = all.find(|one| one.metadata.namespace == assessment.namespace && one.metadata.name == assessment.name);
    let satisfied = budget.filter(|one| one.is_observed() && one.current_healthy >= one.desired_healthy);
    let Some(selector) = satisfied.and_then(|one| one.selector.as_ref()) else { return false };
    AT_ZERO_BY_DESIGN.iter().any(|(key, value, gate)| {
        selector.match_labels.get(*key).is_some_and(|found| value.is_none_or(|value| found == value))
            && spec_of(*gate).is_some_and(|gate| gate.policy(input.settings) != Policy::Off)
    })
}

fn describe(budget: &BudgetSummary) -> String {
    let BudgetSummary { namespace, name, why, advice, .. } = budget;
    let advice = if advice.is_empty() { String::new() } else { format!("; {advice}") };
    format!("budget {namespace}/{name}: {why}{advice}")
}

fn evidence(budget: &BudgetSummary) -> Evidence {
    let object = format!("PodDisruptionBudget {}/{}", budget.namespace, budget.name);
    Evidence::new(object, "status.disruptionsAllowed", budget.allowed.to_string(), ">= 1")
}
