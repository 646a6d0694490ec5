//! Gate `disruption-budgets`: every eviction that the drain needs can eventually succeed.
//!
//! Checks:
//! - Two budgets on one pod block, as does a budget that never allows an eviction, or fewer than its pinned pods need.
//!   Several pinned pods of a StatefulSet without a budget block too.
//! - A pod that stays because a move would harm it counts like a pinned one.
//! - A budget does not block a pod that surges, unless it forbids all evictions.
//! - A budget that is only exhausted right now warns, because the drain waits for it until its deadline. Budgets that
//!   Longhorn, CloudNativePG and KubeVirt keep at zero by design are left to their own gates.
//! - A budget blocks if it is used up by failing pods: those on other nodes, and those that it keeps on the target.
//! - A budget that an operator must relax blocks if the operator will not.
//! - A workload's last Ready replica blocks if the others are failing. So does a released pod in a stuck rollout.
//! - A pod that is stuck terminating blocks if a drain would wait for it.
//!
//! Why: a node that can never be drained would be cordoned, partly drained and rolled back every night
//! (kubernetes#66811, #93476, #75957; CloudNativePG#2570).
//!
//! Source of truth: `policy/v1` PodDisruptionBudgets, pods and PersistentVolumes. See [`crate::drain`].
//!
//! Scopes: those with strategy drain, at start only.
//!
//! When unknown: pods, budgets or the volumes of pods that wait for each other could not be read.
//!
//! Runbook: `runbooks/reasons/DisruptionBudget*.md`, `StatefulSetPinned.md`, `PodStuckTerminating.md`,
//! `RookBlocksDrain.md`, `OperatorCannotMovePod.md`, `LastReadyReplicaOnTarget.md`

pub(super) mod operators;
mod stuck;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use super::support::drain;
use super::support::listing::{read_built_in, report_missing_field};
use super::support::other_pods::may_have_failing_replica;
use super::support::reading::require_readable;
use super::{Check, GateInput, GateSpec, Options, Problem, spec_of};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Strategy, Subject};
use crate::drain::{
    BudgetSummary, BudgetVerdict, DrainPlan, DrainView, EvictionCheck, Leftover, Operator, PodEntry, Refusal, Surge,
    check_eviction, failing_sibling, rule_in_words,
};
use crate::facts::working::{is_failing, is_in_crash_loop};
use crate::facts::{Facts, Pod, PodDisruptionBudget};

pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::DisruptionBudgets,
    moments: &[Moment::Start],
    reads: &[
        SourceId::Nodes,
        SourceId::TargetPods,
        SourceId::PodDisruptionBudgets,
        SourceId::DaemonSets,
        SourceId::PersistentVolumes,
        SourceId::OtherPods,
    ],
    reasons: &[
        Reason::DisruptionBudgetsOverlap,
        Reason::DisruptionBudgetPermanent,
        Reason::DisruptionBudgetExhausted,
        Reason::StatefulSetPinned,
        Reason::LastReadyReplicaOnTarget,
        Reason::PodStuckTerminating,
        Reason::RookBlocksDrain,
        Reason::OperatorCannotMovePod,
    ],
    default_policy: Policy::Require,
    doc: "no PodDisruptionBudget permanently blocks an eviction from the node",
    check,
    options: Options::DEFAULT,
};

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::DisruptionBudgets, input);
    if input.strategy == Strategy::CordonOnly {
        return check
            .not_applicable(Reason::Passed, "cordon-only evicts no pods, so PodDisruptionBudgets do not apply");
    }
    let budgets = read_built_in(&mut check, SourceId::PodDisruptionBudgets, &input.facts.pod_disruption_budgets);
    for budget in budgets.iter().flat_map(|all| &all.items).filter(|budget| budget.metadata.namespace.is_empty()) {
        report_missing_field(&mut check, "PodDisruptionBudget", &budget.metadata, "metadata.namespace", "a namespace");
    }
    let Some(view) = drain::classify_pods(&mut check, input) else { return check.finish_early() };
    require_related(&mut check, input, &view);
    let has_unread = check.is_blocking();
    let plan = DrainPlan::from_view(&view, input.settings.run.drain_timeout_seconds);
    for pod in &plan.never {
        let (field, value, expected) = match pod.reason {
            Reason::DisruptionBudgetsOverlap => ("PodDisruptionBudgets that cover it", "2 or more", "1"),
            Reason::StatefulSetPinned => ("eligible nodes", input.target, "at least one other node"),
            _ => continue,
        };
        let name = format!("{}/{}", pod.namespace, pod.name);
        let evidence = Evidence::new(Subject::new("Pod", &name), field, value, expected);
        check.block(pod.reason, format!("{name} {}; {}", pod.why, pod.remedy), evidence);
    }
    for budget in plan.budgets_with(BudgetVerdict::Permanent) {
        if !(has_unread && may_be_met_by_surge(&view, budget)) {
            let message = format!("budget {}/{}: {}", budget.namespace, budget.name, budget.why);
            let problem = Problem::block(Reason::DisruptionBudgetPermanent, message, evidence(budget));
            check.push(problem.advising(&advice_with_rule(&view, budget), budget.fix.clone()));
        }
    }
    for budget in plan.budgets_with(BudgetVerdict::Now).chain(plan.budgets_with(BudgetVerdict::Waves)) {
        if let Some((reason, why)) = operators::obstacle(input, &view, budget) {
            check.block(reason, format!("budget {}/{}: {why}", budget.namespace, budget.name), evidence(budget));
        } else if let Some(pod) = lasting_cause(input, &view, budget) {
            let message =
                format!("{}; pod {} is failing ({})", describe(budget), pod.metadata.name, pod.not_ready_reason());
            check.block(Reason::DisruptionBudgetExhausted, message, evidence(budget));
        } else if budget.verdict == BudgetVerdict::Now && !is_checked_by_another_gate(input, budget) {
            check.warn(Reason::DisruptionBudgetExhausted, describe(budget), evidence(budget));
        }
    }
    check_last_replicas(&mut check, input, &view);
    check_leftovers(&mut check, input, &view);
    stuck::check(&mut check, input, &view);
    check.finish(plan.verdict_line())
}

/// A surge would satisfy the budget of a pod that stays, so the rule that lets it move is another way out.
fn advice_with_rule(view: &DrainView<'_>, budget: &BudgetSummary) -> String {
    let Some(entry) = view.kept().find(|entry| entry.stays_despite_surge() && is_covered(entry, budget)) else {
        return budget.advice.clone();
    };
    let (pod, rule) = (&entry.pod.metadata.name, rule_in_words(view, entry));
    format!("pod {pod} stays, and does not surge; if its move is harmless, add {rule}; otherwise, {}", budget.advice)
}

fn is_covered(entry: &PodEntry<'_>, budget: &BudgetSummary) -> bool {
    entry.budgets.iter().any(|own| own.metadata.namespace == budget.namespace && own.metadata.name == budget.name)
}

/// Returns a failing pod, if such pods use up the budget even when all others are healthy.
fn lasting_cause<'a>(input: &GateInput<'a>, view: &DrainView<'a>, summary: &BudgetSummary) -> Option<&'a Pod> {
    let is_exhausted = summary.verdict == BudgetVerdict::Now && summary.operator.is_none();
    let budget = budget_of(input, summary).filter(|budget| is_exhausted && budget.is_observed())?;
    let others = input.facts.other_pods.valid();
    let mut failing: Vec<&Pod> =
        others.filter(|pod| is_failing_elsewhere(input, pod) && budget.covers(&pod.metadata)).collect();
    // Overlapping selectors list a pod twice.
    failing.sort_by(|first, other| first.metadata.name.cmp(&other.metadata.name));
    failing.dedup_by(|first, other| first.metadata.name == other.metadata.name);

    let spare = usize::try_from(budget.expected_pods - budget.desired_healthy).unwrap_or(0);
    if !failing.is_empty() && failing.len() >= spare {
        return failing.first().copied();
    }

    // A pod that is not Ready may leave once the budget is met. If the budget desires no pod, it needs a healthy one.
    let tolerated = if budget.desired_healthy > 0 { spare } else { spare.saturating_sub(1) };
    let kept = view.disrupted().filter(|entry| budget.covers(&entry.pod.metadata) && is_kept_failing(input, entry));
    let kept: Vec<&Pod> = kept.map(|entry| entry.pod).collect();
    if failing.len() + kept.len() > tolerated { kept.first().copied() } else { None }
}

fn is_failing_elsewhere(input: &GateInput<'_>, pod: &Pod) -> bool {
    pod.is_live() && pod.node_name.as_deref() != Some(input.target) && is_failing(pod, input.now)
}

/// Whether the pod keeps failing, and its budget refuses its eviction. A crashing pod without a readiness probe is Ready for
/// a moment after each restart.
fn is_kept_failing(input: &GateInput<'_>, entry: &PodEntry<'_>) -> bool {
    matches!(check_eviction(entry), EvictionCheck::Refused(Refusal::NoneAllowed { unready: true, .. }))
        && (is_failing(entry.pod, input.now) || is_in_crash_loop(entry.pod, input.now))
}

fn budget_of<'a>(input: &GateInput<'a>, summary: &BudgetSummary) -> Option<&'a PodDisruptionBudget> {
    let mut all = input.facts.pod_disruption_budgets.valid();
    all.find(|budget| budget.metadata.namespace == summary.namespace && budget.metadata.name == summary.name)
}

fn check_last_replicas(check: &mut Check<'_>, input: &GateInput<'_>, view: &DrainView<'_>) {
    let may_fail = may_have_failing_replica(input.facts, input.settings);
    for entry in view.disrupted().filter(|entry| may_fail(entry.pod)) {
        let Some(other) = failing_sibling(view, entry, input.now) else { continue };
        let (name, cause) = (entry.pod.metadata.full_name(), other.not_ready_reason());
        let message = format!("{name} is the last Ready replica, and pod {} is failing ({cause})", other.metadata.name);
        let evidence = Evidence::new(Subject::new("Pod", &name), "Ready replicas on other nodes", "0", ">= 1");
        check.block(Reason::LastReadyReplicaOnTarget, message, evidence);
    }
}

/// A drain would wait for a rollout that has already outlasted a surge. It evicts a pod that keeps failing.
fn check_leftovers(check: &mut Check<'_>, input: &GateInput<'_>, view: &DrainView<'_>) {
    for pod in view.to_evict().map(|entry| entry.pod) {
        if Leftover::classify(pod, &input.facts.replica_sets) == Some(Leftover::Keep) && !is_failing(pod, input.now) {
            let name = pod.metadata.full_name();
            let message = format!("{name} is left from a surge, and no other pod serves; {}", Leftover::KEEP_REMEDY);
            let evidence =
                Evidence::new(Subject::new("Pod", &name), "available replicas of its Deployment", "0", ">= 1");
            let problem = Problem::block(Reason::LastReadyReplicaOnTarget, message, evidence);
            check.push(problem.needs("an available pod of its Deployment"));
        }
    }
}

/// The namespaces and label selectors of the pods on other nodes that the gate needs.
pub(super) fn related_pods(facts: &Facts) -> impl Iterator<Item = (String, String)> {
    let budgets = facts.pod_disruption_budgets.valid().filter(|budget| may_need_other_pods(budget));
    budgets.flat_map(|budget| {
        let covered = facts.target_pods.valid().filter(|pod| budget.covers(&pod.metadata));
        covered.flat_map(|pod| selections(budget, pod))
    })
}

/// Longhorn has a budget for each node, and none of them needs other pods.
fn may_need_other_pods(budget: &PodDisruptionBudget) -> bool {
    budget.may_be_inflated() || Operator::of_budget(budget) != Some(Operator::Longhorn)
}

/// The pods to list for a budget that covers this pod.
fn selections(budget: &PodDisruptionBudget, pod: &Pod) -> Vec<(String, String)> {
    let mut found = operators::selections(budget, pod);
    let is_used_up = budget.disruptions_allowed < 1 && budget.current_healthy < budget.expected_pods;
    if budget.may_be_inflated() || is_used_up {
        found.push((budget.metadata.namespace.clone(), String::new()));
    }
    found
}

/// Adds an unknown if pods on other nodes or volumes affect the result and cannot be read.
fn require_related<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, view: &DrainView<'_>) {
    if view.disrupted().any(needs_other_pods) {
        read_built_in(check, SourceId::OtherPods, &input.facts.other_pods);
    } else if view.disrupted().any(|entry| entry.guarded) {
        require_readable(check, SourceId::OtherPods, &input.facts.other_pods);
    }
    if view.to_evict().any(|entry| matches!(entry.surge, Surge::Unknown(_))) {
        require_readable(check, SourceId::SurgeDeployments, &input.facts.surge_deployments);
        require_readable(check, SourceId::SurgeServices, &input.facts.surge_services);
        require_readable(check, SourceId::DaemonSets, &input.facts.daemon_sets);
        require_readable(check, SourceId::Jobs, &input.facts.jobs);
        require_readable(check, SourceId::ReplicationControllers, &input.facts.replication_controllers);
    }
    let mut queues = BTreeSet::new();
    if view.to_evict().any(|entry| !entry.pod.placement.claims.is_empty() && !queues.insert(&entry.queue)) {
        read_built_in(check, SourceId::PersistentVolumes, &input.facts.persistent_volumes);
    }
}

fn needs_other_pods(entry: &PodEntry<'_>) -> bool {
    entry.budgets.iter().any(|budget| !selections(budget, entry.pod).is_empty())
}

/// Whether the budget covers a pod of which it is unknown whether it surges.
fn may_be_met_by_surge(view: &DrainView<'_>, budget: &BudgetSummary) -> bool {
    view.to_evict().any(|entry| matches!(entry.surge, Surge::Unknown(_)) && is_covered(entry, budget))
}

/// Whether the budget is at zero by design, has its desired healthy pods, and its responsible gate is enabled.
fn is_checked_by_another_gate(input: &GateInput<'_>, budget: &BudgetSummary) -> bool {
    budget.checked_by.and_then(spec_of).is_some_and(|gate| gate.policy(input.settings) != Policy::Off)
}

fn describe(budget: &BudgetSummary) -> String {
    let BudgetSummary { namespace, name, why, advice, .. } = budget;
    let advice = if advice.is_empty() { String::new() } else { format!("; {advice}") };
    format!("budget {namespace}/{name}: {why}{advice}")
}

fn evidence(budget: &BudgetSummary) -> Evidence {
    Evidence::new(budget.object(), "status.disruptionsAllowed", budget.allowed.to_string(), ">= 1")
}
