//! Estimates the duration of a run from the runs that succeeded.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::Serialize;

use crate::facts::MaintenanceSummary;
use crate::preview::Input;
use crate::scheduling::fleet::Fleet;

/// An estimate uses at most this many of the latest runs.
pub(crate) const ESTIMATE_RUNS: usize = 9;

crate::api::names! {
    /// Where an expected duration comes from.
    Basis, "basis", {
        /// Earlier runs of the node.
        Node = "node",
        /// Earlier runs of other nodes in its pool.
        Pool = "pool",
        /// Earlier runs of any other nodes.
        Cluster = "cluster",
        /// `expected_duration_seconds`.
        Configured = "configured",
    }
}

/// The expected duration of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Estimate {
    /// The median of the runs, or the configured value.
    pub seconds: i64,
    /// Where it comes from.
    pub basis: Basis,
    /// The number of runs that it is based on.
    pub runs: usize,
}

/// A scope, and a node, a pool or the cluster.
type Key<'a> = (&'a str, Basis, &'a str);

/// The durations of the latest runs.
pub(super) struct Durations<'a> {
    seconds: BTreeMap<Key<'a>, Vec<i64>>,
    configured: i64,
}

/// The keys of a run, the most specific first.
fn keys<'a>(fleet: &Fleet<'a>, node: &'a str, scope: &'a str) -> impl Iterator<Item = Key<'a>> + use<'a> {
    let pool = fleet.topology(node).pool_name().map(|pool| (scope, Basis::Pool, pool));
    [Some((scope, Basis::Node, node)), pool, Some((scope, Basis::Cluster, ""))].into_iter().flatten()
}

impl<'a> Durations<'a> {
    /// Collects the typical runs.
    pub(super) fn from_history(input: &Input<'a>, fleet: &Fleet<'a>) -> Self {
        let mut runs: Vec<&MaintenanceSummary> =
            input.facts.maintenances.valid().filter(|run| run.is_typical()).collect();
        runs.sort_by_key(|run| Reverse(run.ended()));
        let mut seconds: BTreeMap<Key<'a>, Vec<i64>> = BTreeMap::new();
        for run in runs {
            let (Some(start), Some(end)) = (run.started_at, run.ended()) else { continue };
            if end <= start {
                continue;
            }
            for key in keys(fleet, &run.node_name, &run.scope) {
                let known = seconds.entry(key).or_default();
                if known.len() < ESTIMATE_RUNS {
                    known.push(end.duration_since(start).as_secs());
                }
            }
        }
        for known in seconds.values_mut() {
            known.sort_unstable();
        }
        Self { seconds, configured: input.settings.expected_duration_seconds }
    }

    /// The estimate for a run of this scope on this node.
    pub(super) fn estimate(&self, fleet: &Fleet<'a>, node: &'a str, scope: &'a str) -> Estimate {
        let configured = Estimate { seconds: self.configured, basis: Basis::Configured, runs: 0 };
        keys(fleet, node, scope).find_map(|key| self.median(key)).unwrap_or(configured)
    }

    fn median(&self, key: Key<'a>) -> Option<Estimate> {
        let known = self.seconds.get(&key)?;
        Some(Estimate { seconds: *known.get(known.len() / 2)?, basis: key.1, runs: known.len() })
    }
}
