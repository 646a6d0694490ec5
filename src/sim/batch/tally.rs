//! What many nights came to. The order in which they are added does not show.

use std::collections::BTreeMap;

use super::Outcome;
use crate::faults::{Family, FaultKind};

/// What many nights came to.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tally {
    /// Nights of each family.
    pub simulations: BTreeMap<Family, u64>,
    /// How runs ended.
    pub ends: BTreeMap<String, u64>,
    /// How often each kind was hit.
    pub hits: BTreeMap<FaultKind, u64>,
    /// In how many nights each kind was hit.
    pub simulations_hit: BTreeMap<FaultKind, u64>,
    /// Steps of all nights.
    pub steps: u64,
    /// Virtual seconds of all nights.
    pub seconds: i64,
    /// The bad nights, by seed.
    pub failed: BTreeMap<u64, Outcome>,
}

impl Tally {
    /// Adds a night.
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

    /// All nights.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.simulations.values().sum()
    }

    /// Rules that were broken, over all nights.
    #[must_use]
    pub fn violations(&self) -> usize {
        self.failed.values().map(|outcome| outcome.failures.len()).sum()
    }

    /// Kinds that nobody was hit by.
    #[must_use]
    pub fn missed(&self) -> Vec<FaultKind> {
        FaultKind::ALL.iter().copied().filter(|kind| !self.hits.contains_key(kind)).collect()
    }
}
