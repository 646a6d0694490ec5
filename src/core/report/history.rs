//! Reduces a history of any length to the runs and reports that decisions depend on.
//!
//! Each object belongs to several *series*, such as a node's successful runs, and each series keeps its first few
//! members. The result does not depend on the order in which the objects arrive, and its size depends on the number of
//! nodes but not on the length of the history. A rule that reads finished runs needs a series in [`FinishedRuns`].

mod reports;
mod runs;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

pub use reports::thin_reports;
pub use runs::{FinishedRuns, shown_runs};

/// Collects the members of each series, and selects those with the highest ranks.
struct Selection<S, R> {
    /// The limit of each series, and the rank and position of its members.
    series: BTreeMap<S, (usize, Vec<(R, usize)>)>,
}

impl<S: Ord, R: Ord> Selection<S, R> {
    const fn new() -> Self {
        Self { series: BTreeMap::new() }
    }

    fn add(&mut self, series: S, limit: usize, rank: R, position: usize) {
        self.series.entry(series).or_insert((limit, Vec::new())).1.push((rank, position));
    }

    /// For each of `count` positions, whether a series keeps it.
    fn kept(self, count: usize) -> Vec<bool> {
        let mut kept = vec![false; count];
        for (limit, mut members) in self.series.into_values() {
            members.sort_unstable();
            for (_, position) in members.into_iter().rev().take(limit) {
                if let Some(is_kept) = kept.get_mut(position) {
                    *is_kept = true;
                }
            }
        }
        kept
    }
}

/// The rank of a time in a series that keeps the newest.
fn newest(at: Option<jiff::Timestamp>) -> Option<i64> {
    at.map(jiff::Timestamp::as_second)
}

/// The rank of a time in a series that keeps the oldest.
fn oldest(at: Option<jiff::Timestamp>) -> Option<i64> {
    at.map(|at| -at.as_second())
}
