//! Aggregates simulation outcomes, independently of their order.

use std::collections::BTreeMap;

use super::Outcome;
use crate::faults::{Family, FaultKind};

/// The totals of a batch of simulations.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tally {
    /// The number of simulations per family.
    pub simulations: BTreeMap<Family, u64>,
    /// How runs ended.
    pub ends: BTreeMap<String, u64>,
    /// How often each kind was hit.
    pub hits: BTreeMap<FaultKind, u64>,
    /// The number of simulations in which each fault kind occurred.
    pub simulations_hit: BTreeMap<FaultKind, u64>,
    /// Total steps.
    pub steps: u64,
    /// Total virtual seconds.
    pub seconds: i64,
    /// The failed simulations, by seed.
    pub failed: BTreeMap<u64, Outcome>,
}

impl Tally {
    /// Adds an outcome.
    pub fn add(&mut self, outcome: Outcome) {
        *self.simulations.entry(outcome.case.family).or_insert(0) += 1;
        for end in &outcome.ends {
            *self.ends.entry(end.clone()).or_insert(0) += 1;
        }
        for (kind, count) in &outcome.hits {
            *self.hits.entry(*kind).or_insert(0) += count;
            *self.simulations_hit.entry(*kind).or_insert(0) += 1;
        }
        self.steps += outcome.steps as u64;
        self.seconds += outcome.seconds;
        if !outcome.failures.is_empty() {
            self.failed.insert(outcome.case.seed, outcome);
        }
    }

    /// The number of simulations.
    pub fn total(&self) -> u64 {
        self.simulations.values().sum()
    }

    /// The total number of failed checks.
    pub fn violations(&self) -> usize {
        self.failed.values().map(|outcome| outcome.failures.len()).sum()
    }

    /// The fault kinds that never occurred.
    pub fn missed(&self) -> Vec<FaultKind> {
        FaultKind::ALL.iter().copied().filter(|kind| !self.hits.contains_key(kind)).collect()
    }
}
