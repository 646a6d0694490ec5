//! The answers for many nodes at once, without judging the whole cluster anew for each.
//!
//! For a look only: a run always asks for its own node alone. At moment `start`
//! - Longhorn's gates judge all once, and for each node what is on it and what is wrong anyway;
//! - gates about the cluster have one answer for all nodes that do not stand out (see `alike`);
//! - every other gate is asked for each node, with that node's part of the long lists.
//!
//! At other moments only the last holds.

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

/// A target that no node can be called: what is wrong for it is wrong whoever asks.
const NO_TARGET: &str = "(nobody)";
/// The label by which the budget of one of Longhorn's instance managers selects its pod.
const LONGHORN_NODE: &str = "longhorn.io/node";

/// A question to the gates outside of any run.
#[derive(Debug, Clone, Copy)]
pub struct BatchEvaluation<'a> {
    /// The settings.
    pub settings: &'a Settings,
    /// Why nodes would be maintained.
    pub scope: &'a Scope,
    /// When in a run.
    pub moment: Moment,
    /// Who asks.
    pub trigger: Trigger,
    /// Now.
    pub now: Timestamp,
}

impl<'a> BatchEvaluation<'a> {
    /// What [`evaluate`] answers for each of these nodes, in their order. The facts are as before afterwards.
    #[must_use]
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

    /// Asks the gates that can answer for all nodes together, and says which these are.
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
                result.push(gate.apply_policy(self.settings, finding));
            }
            evaluated.push(gate.id);
        }
        evaluated
    }

    /// Asks for each node, with the pods and budgets of other nodes out of sight.
    fn evaluate_per_node(&self, facts: &mut Facts, targets: &[String], results: &mut [Vec<Finding>]) {
        let all_pods = swap(&mut facts.target_pods, Vec::new());
        let all_kureds = swap(&mut facts.kured_pods, Vec::new());
        let all_budgets = swap(&mut facts.pod_disruption_budgets, Vec::new());
        let pods = by_node(&all_pods, |pod| pod.node_name.as_deref());
        // One pod of each template stays in sight: a rollout is seen by them.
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

/// Puts other items into a list that was read, and returns those that it had.
fn swap<T>(listed: &mut Listed<T>, items: Vec<Item<T>>) -> Vec<Item<T>> {
    match listed {
        Observation::Known { value, .. } => std::mem::replace(value, items),
        _ => Vec::new(),
    }
}

/// Items by the node that they belong to. What has none, or is not understood, concerns all.
fn by_node<'a, T>(
    items: &'a [Item<T>],
    mut node_of: impl FnMut(&'a T) -> Option<&'a str>,
) -> AffectedIndex<'a, &'a Item<T>> {
    AffectedIndex::new(items, |item| match item {
        Item::Good(good) => node_of(good).map_or(Affects::All, |node| Affects::Nodes(vec![node])),
        Item::Malformed(_) => Affects::All,
    })
}
