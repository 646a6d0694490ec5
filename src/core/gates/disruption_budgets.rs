//! Gate `disruption-budgets`: every eviction that the drain needs can succeed some time.
//!
//! # Checks
//! With strategy drain, the budgets that cover the target's pods: two on one pod, or one that allows no eviction until
//! somebody changes something, block. One that allows none just now warns, since the drain waits for it until its
//! deadline; so does one that Rook or Strimzi lifts by itself. Those that Longhorn, CloudNativePG and KubeVirt keep at zero
//! every night are left to the gates that foretell whether they will be lifted.
//!
//! # Why
//! A node that can never be drained is cordoned, half emptied and put back every night: kubernetes#66811, #93476,
//! #75957; CloudNativePG#2570 kept nodes draining for days.
//!
//! # Source of truth
//! `policy/v1` PodDisruptionBudgets and the target's pods, see [`crate::drain`].
//!
//! # Blocks which scopes
//! Those whose strategy is drain, at the start.
//!
//! # When unknown
//! Pods or budgets could not be read.
//!
//! # Runbook
//! `runbooks/DisruptionBudget*.md`

#[cfg(test)]
mod tests;

use super::support::drain;
use super::support::listing::{read_built_in, report_missing_field};
use super::{Draft, GateInput, GateSpec, Options, spec_of};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Strategy};
use crate::drain::{BudgetSummary, BudgetVerdict, DrainPlan};

/// The row of this gate.
pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::DisruptionBudgets,
    moments: &[Moment::Start],
    reads: drain::READS,
    reasons: &[Reason::DisruptionBudgetsOverlap, Reason::DisruptionBudgetPermanent, Reason::DisruptionBudgetExhausted],
    default_policy: Policy::Require,
    doc: "no budget keeps a pod on the node for ever",
    check,
    options: Options::DEFAULT,
};

fn check(input: &GateInput<'_>) -> Finding {
    let mut draft = Draft::new(GateId::DisruptionBudgets, input);
    if input.strategy == Strategy::CordonOnly {
        return draft.not_applicable(Reason::Passed, "cordon-only evicts no pod, so no budget is asked");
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

/// Budgets that stand at zero when all is well: a label that they select by, its value (none: any), and whose matter
/// they are.
const AT_ZERO_BY_DESIGN: &[(&str, Option<&str>, GateId)] = &[
    ("longhorn.io/component", Some("instance-manager"), GateId::LonghornSystem),
    ("cnpg.io/instanceRole", Some("primary"), GateId::Databases),
    ("kubevirt.io/created-by", None, GateId::VirtualMachines),
];

/// Whether it is one of those, has the healthy pods that it wants, and its gate is asked.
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
