//! Evaluates the gates for many nodes without checking the entire cluster again for each node. A run never uses this,
//! because it evaluates only its own node.
//!
//! A small cluster is evaluated node by node. In a large one, at `start`, the Longhorn gates check
//! everything once, and cluster-wide gates share one finding among ordinary nodes (see `uniform`). All other gates, and
//! all gates at other moments, are evaluated per node on that node's part of the large lists (see `focus`).

mod focus;
mod index;
#[cfg(test)]
mod tests;
mod uniform;

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::other_pods::is_small_cluster;
use crate::api::{Finding, GateId, Moment, Policy, SourceId, Trigger};
use crate::config::{Scope, Settings};
use crate::facts::Facts;
use crate::gates::{Batch, GATES, GateInput, GateSpec, evaluate, evaluate_except};
use focus::Focus;

pub(crate) use index::{AffectedIndex, Affects};
pub use uniform::replace_node_name;
pub(crate) use uniform::{is_name_boundary, nodes_that};

/// An invalid node name. A problem that is found for this target applies to every node.
const NO_TARGET: &str = "(nobody)";
/// The gates that read workloads, budgets and volumes only for the pods of their target.
const DRAIN_GATES: [GateId; 2] = [GateId::DisruptionBudgets, GateId::Workloads];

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
        self.map(facts, targets, |_, _, findings| findings)
    }

    /// Like [`Self::findings`], but passes each target's position and findings to `convert`. The facts that `convert`
    /// gets are complete only for the target, its pods and their drain.
    pub(crate) fn map<T>(
        &self,
        facts: &mut Facts,
        targets: &[String],
        mut convert: impl FnMut(&Facts, usize, Vec<Finding>) -> T,
    ) -> Vec<T> {
        if let [only] = targets {
            return vec![convert(facts, 0, evaluate(&self.input(facts, only)))];
        }

        let is_small = is_small_cluster(facts, self.settings);
        let mut results = vec![Vec::new(); targets.len()];
        let mut done = Vec::new();
        if !is_small && self.moment == Moment::Start {
            for gate in self.enabled_gates() {
                let Some(findings) = self.evaluate_together(gate, facts, targets) else { continue };
                for (result, finding) in results.iter_mut().zip(findings) {
                    result.push(finding);
                }
                done.push(gate.id);
            }
        }

        let focus = if is_small {
            Focus::take_pods(facts)
        } else {
            Focus::take(facts, |source| self.is_for_drain(source, &done))
        };

        let mut converted = Vec::with_capacity(targets.len());
        for (position, (mut findings, target)) in results.into_iter().zip(targets).enumerate() {
            focus.show(facts, target);
            findings.extend(evaluate_except(&self.input(facts, target), &done));
            findings.sort_by_key(|finding| GATES.iter().take_while(|gate| gate.id != finding.gate).count());
            findings.shrink_to_fit();
            converted.push(convert(facts, position, findings));
        }
        focus.restore(facts);
        converted
    }

    /// Whether only the drain gates read this source, among the gates that are not `done`.
    fn is_for_drain(&self, source: SourceId, done: &[GateId]) -> bool {
        let mut readers = self.enabled_gates().filter(|gate| !done.contains(&gate.id) && gate.reads.contains(&source));
        self.moment == Moment::Start && readers.all(|gate| DRAIN_GATES.contains(&gate.id))
    }

    /// Returns one gate's finding for each target at moment `start`, or nothing if the gate is off.
    pub(crate) fn findings_of(&self, gate: GateId, facts: &Facts, targets: &[String]) -> Vec<Finding> {
        let Some(gate) = self.enabled_gates().find(|other| other.id == gate) else { return Vec::new() };
        if let Some(findings) = self.evaluate_together(gate, facts, targets) {
            return findings;
        }
        targets.iter().filter_map(|target| gate.evaluate(&self.input(facts, target))).collect()
    }

    fn enabled_gates(&self) -> impl Iterator<Item = &'static GateSpec> {
        let Self { settings, moment, .. } = *self;
        GATES.iter().filter(move |gate| gate.applies_at(moment, settings) && gate.policy(settings) != Policy::Off)
    }

    /// The input of the gates for one node.
    pub(crate) const fn input(&self, facts: &'a Facts, target: &'a str) -> GateInput<'a> {
        let Self { settings, scope, moment, trigger, now } = *self;
        GateInput {
            facts,
            settings,
            target,
            scope,
            strategy: scope.strategy,
            moment,
            trigger,
            action: None,
            run: None,
            now,
        }
    }

    /// Evaluates a gate for all targets at once, if it supports that.
    fn evaluate_together(&self, gate: &GateSpec, facts: &Facts, targets: &[String]) -> Option<Vec<Finding>> {
        let no_target = self.input(facts, NO_TARGET);
        let inputs: Vec<GateInput<'_>> = targets.iter().map(|target| self.input(facts, target)).collect();
        let findings = match gate.options.batch {
            Batch::PerNode => None,
            Batch::Uniform => uniform::check_each(gate, &no_target, &inputs, &BTreeSet::new()),
            Batch::UniformExcept(outliers) => uniform::check_each(gate, &no_target, &inputs, &outliers(&no_target)),
            Batch::Custom(check_each) => check_each(&no_target, &inputs),
        }?;
        let with_policy = findings.into_iter().map(|finding| gate.apply_policy(self.settings, finding));
        Some(with_policy.map(|finding| crate::gates::with_relayed_age(&no_target, finding)).collect())
    }
}
