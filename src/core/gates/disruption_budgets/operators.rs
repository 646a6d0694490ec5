//! Checks that the operator that is expected to relax a budget will do so.

use crate::api::Reason;
use crate::drain::{BudgetSummary, Controller, DrainView, Operator, PodEntry};
use crate::facts::{Pod, PodDisruptionBudget};
use crate::gates::GateInput;

/// The name of the operator's controller whose labels or name the pod has.
pub(crate) fn resembled_operator(pod: &Pod) -> Option<&'static str> {
    let mut controllers = Operator::ALL.iter().flat_map(|operator| operator.controllers());
    controllers.find(|controller| controller.runs_in(pod)).map(|controller| controller.name)
}

/// The namespaces and label selectors of the pods that [`obstacle`] needs for a budget that covers this pod.
pub(super) fn selections(budget: &PodDisruptionBudget, pod: &Pod) -> Vec<(String, String)> {
    if !budget.requires_all() && !Operator::is_osd(pod) {
        return Vec::new();
    }
    let Some(operator) = Operator::of_budget(budget).or_else(|| Operator::of_pod(pod)) else { return Vec::new() };
    let labels = operator.controllers().iter().flat_map(Controller::labels);
    let mut found: Vec<_> = labels.map(|(key, value)| (String::new(), format!("{key}={value}"))).collect();
    if operator == Operator::Zalando {
        // The standbys are in the namespace of their leader.
        found.push((pod.metadata.namespace.clone(), String::new()));
    }
    found
}

/// Returns why the budget's operator will not let its pods leave the target.
pub(super) fn obstacle(
    input: &GateInput<'_>,
    view: &DrainView<'_>,
    summary: &BudgetSummary,
) -> Option<(Reason, String)> {
    let operator = summary.operator?;
    let (entry, budget) = view.to_evict().find_map(|entry| Some((entry, budget_of(entry, summary)?)))?;
    // While OSDs are down or recovering, Rook sets `maxUnavailable: 0` on all other failure domains. A cordon does not
    // change that (`reconcilePDBsForOSDs` in Rook's `clusterdisruption/osd.go`).
    if operator == Operator::Rook && summary.allowed < 1 && budget.is_observed() {
        let why = "Rook allows no OSD on this node to go down until Ceph has recovered elsewhere";
        return Some((Reason::RookBlocksDrain, why.to_owned()));
    }
    let has_more_osds = operator == Operator::Rook && summary.rounds.is_some_and(|rounds| rounds > 1);
    if !budget.requires_all() && !has_more_osds {
        return None;
    }
    // The gate is already unknown if these pods are unreadable.
    input.facts.other_pods.known()?;
    let why = stopped_component(input, operator, &summary.namespace)
        .or_else(|| if operator == Operator::Zalando { switchover_obstacle(input, view, entry) } else { None })?;
    Some((Reason::OperatorCannotMovePod, format!("{operator} must move pod {}, but {why}", entry.pod.metadata.name)))
}

/// The summarized budget, if it covers the entry's pod.
fn budget_of<'a>(entry: &PodEntry<'a>, summary: &BudgetSummary) -> Option<&'a PodDisruptionBudget> {
    let mut budgets = entry.budgets.iter().copied();
    budgets.find(|budget| budget.metadata.namespace == summary.namespace && budget.metadata.name == summary.name)
}

/// An operator in the budget's own namespace needs no trust, because it decides only about that namespace's pods.
fn stopped_component(input: &GateInput<'_>, operator: Operator, namespace: &str) -> Option<String> {
    operator.controllers().iter().find_map(|component| {
        let pods: Vec<&Pod> = input
            .facts
            .other_pods
            .valid()
            .filter(|pod| !pod.metadata.is_untrusted || pod.metadata.namespace == namespace)
            .filter(|pod| component.runs_in(pod))
            .collect();
        match pods.first() {
            _ if pods.iter().any(|pod| pod.is_ready()) => None,
            Some(pod) => Some(format!("pod {} is not Ready ({})", pod.metadata.full_name(), pod.not_ready_reason())),
            // virt-operator restores a missing virt-controller.
            None if operator == Operator::KubeVirt => None,
            None => Some(format!("{} has no pod in a trusted namespace", component.name)),
        }
    })
}

/// Zalando's operator ignores the cordon of a node labeled `master=true` (`nodeIsReady`). It recreates a single
/// instance, and otherwise needs a standby that runs on another node or can move there (`MigrateMasterPod`).
fn switchover_obstacle(input: &GateInput<'_>, view: &DrainView<'_>, leader: &PodEntry<'_>) -> Option<String> {
    let node = input.facts.nodes.valid().find(|node| node.metadata.name == input.target)?;
    if node.metadata.labels.get("master").is_some_and(|value| value == "true") {
        return Some("it ignores the cordon of a node labeled master=true".to_owned());
    }
    let standbys: Vec<&Pod> = input.facts.other_pods.valid().filter(|pod| is_standby_of(leader.pod, pod)).collect();
    if standbys.is_empty() || standbys.iter().any(|pod| pod.is_ready() && !has_pinned_entry(view, pod)) {
        return None;
    }
    Some("no Ready standby can run on another node".to_owned())
}

fn is_standby_of(leader: &Pod, pod: &Pod) -> bool {
    pod.metadata.namespace == leader.metadata.namespace
        && pod.metadata.name != leader.metadata.name
        && pod.controller == leader.controller
}

fn has_pinned_entry(view: &DrainView<'_>, pod: &Pod) -> bool {
    view.entries.iter().any(|entry| entry.pinned && entry.pod.metadata == pod.metadata)
}
