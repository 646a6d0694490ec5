//! Evaluates the gates for many nodes without checking the entire cluster again for each node. A run never uses this,
//! because it evaluates only its own node.
//!
//! At `start`, the Longhorn gates check everything once, and cluster-wide gates share one finding among ordinary nodes
//! (see `uniform`). All other gates, and all gates at other moments, are evaluated per node on that node's part of the
//! large lists.

mod index;
#[cfg(test)]
mod tests;
mod uniform;

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::api::{Finding, GateId, Moment, Policy, Trigger};
use crate::config::{Scope, Settings};
use crate::facts::{Facts, Item, Listed, Observation};
use crate::gates::{Batch, GATES, GateInput, evaluate};

pub(crate) use index::{AffectedIndex, Affects};
pub(crate) use uniform::{is_name_boundary, nodes_that, replace_node_name};

/// An invalid node name. A problem that is found for this target applies to every node.
const NO_TARGET: &str = "(nobody)";
/// The label that the budget of a Longhorn instance manager uses to select its pod.
const LONGHORN_NODE: &str = "longhorn.io/node";

/// An evaluation of the gates outside a run.
#[derive(Debug, Clone, Copy)]
pub struct BatchEvaluation<'a> {
    /// The settings.
    pub settings: &'a Settings,
    /// The kind of maintenance.
    pub scope: &'a Scope,
    /// The moment to evaluate.
    pub moment: Moment,
    /// What triggered the evaluation.
    pub trigger: Trigger,
    /// The current time.
    pub now: Timestamp,
}

impl<'a> BatchEvaluation<'a> {
    /// Returns the result of [`evaluate`] for each target, in order. `facts` is modified temporarily and restored
    /// before returning.
    pub fn findings(&self, facts: &mut Facts, targets: &[String]) -> Vec<Vec<Finding>> {
        if let [only] = targets {
            return vec![evaluate(&self.input(facts, only))];
        }
        let mut results = vec![Vec::new(); targets.len()];
        let mut rest = self.settings.clone();
        if self.moment == Moment::Start {
            let evaluated = self.evaluate_together(facts, targets, &mut results);
            rest.gates.extend(evaluated.into_iter().map(|gate| (gate, Policy::Off)));
        }
        BatchEvaluation { settings: &rest, ..*self }.evaluate_per_node(facts, targets, &mut results);
        for findings in &mut results {
            findings.sort_by_key(|finding| GATES.iter().take_while(|gate| gate.id != finding.gate).count());
        }
        results
    }

    const fn input(&self, facts: &'a Facts, target: &'a str) -> GateInput<'a> {
        let Self { settings, scope, moment, trigger, now } = *self;
        GateInput { facts, settings, target, scope, strategy: scope.strategy, moment, trigger, run: None, now }
    }

    /// Evaluates the gates that support all nodes at once, and returns their IDs.
    fn evaluate_together(&self, facts: &Facts, targets: &[String], results: &mut [Vec<Finding>]) -> Vec<GateId> {
        let no_target = self.input(facts, NO_TARGET);
        let inputs: Vec<GateInput<'_>> = targets.iter().map(|target| self.input(facts, target)).collect();
        let mut evaluated = Vec::new();
        for gate in GATES {
            if !gate.applies_at(self.moment, self.settings) || gate.policy(self.settings) == Policy::Off {
                continue;
            }
            let findings = match gate.options.batch {
                Batch::PerNode => None,
                Batch::Uniform => uniform::check_each(gate, &no_target, &inputs, &BTreeSet::new()),
                Batch::UniformExcept(outliers) => uniform::check_each(gate, &no_target, &inputs, &outliers(&no_target)),
                Batch::Custom(check_each) => check_each(&no_target, &inputs),
            };
            let Some(findings) = findings else { continue };
            for (result, finding) in results.iter_mut().zip(findings) {
                result.push(crate::gates::with_relayed_age(&no_target, gate.apply_policy(self.settings, finding)));
            }
            evaluated.push(gate.id);
        }
        evaluated
    }

    /// Evaluates each node with the pods and budgets of other nodes hidden.
    fn evaluate_per_node(&self, facts: &mut Facts, targets: &[String], results: &mut [Vec<Finding>]) {
        let all_pods = swap(&mut facts.target_pods, Vec::new());
        let all_kureds = swap(&mut facts.kured_pods, Vec::new());
        let all_budgets = swap(&mut facts.pod_disruption_budgets, Vec::new());
        let pods = by_node(&all_pods, |pod| pod.node_name.as_deref());
        // Keep one pod of each template visible, so that a rollout is still detected.
        let mut templates = BTreeSet::new();
        let kureds = by_node(&all_kureds, |pod| {
            let first = templates.insert((&pod.metadata.namespace, &pod.daemon_set, &pod.revision, pod.is_finished()));
            pod.node_name.as_deref().filter(|_| !first)
        });
        let budgets = by_node(&all_budgets, |budget| {
            let selector = budget.selector.as_ref()?;
            selector.match_labels.get(LONGHORN_NODE).map(String::as_str)
        });
        for (result, target) in results.iter_mut().zip(targets) {
            swap(&mut facts.target_pods, pods.of(target).into_iter().cloned().collect());
            swap(&mut facts.kured_pods, kureds.of(target).into_iter().cloned().collect());
            swap(&mut facts.pod_disruption_budgets, budgets.of(target).into_iter().cloned().collect());
            result.extend(evaluate(&self.input(facts, target)));
        }
        swap(&mut facts.target_pods, all_pods);
        swap(&mut facts.kured_pods, all_kureds);
        swap(&mut facts.pod_disruption_budgets, all_budgets);
    }
}

/// Replaces the items of a known list and returns the previous items.
fn swap<T>(listed: &mut Listed<T>, items: Vec<Item<T>>) -> Vec<Item<T>> {
    match listed {
        Observation::Known { value, .. } => std::mem::replace(value, items),
        _ => Vec::new(),
    }
}

/// Indexes items by node. An item that is malformed or has no node applies to all nodes.
fn by_node<'a, T>(
    items: &'a [Item<T>],
    mut node_of: impl FnMut(&'a T) -> Option<&'a str>,
) -> AffectedIndex<'a, &'a Item<T>> {
    AffectedIndex::new(items, |item| match item {
        Item::Good(good) => node_of(good).map_or(Affects::All, |node| Affects::Nodes(vec![node])),
        Item::Malformed(_) => Affects::All,
    })
}
