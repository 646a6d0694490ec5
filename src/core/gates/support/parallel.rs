//! What the gates must not hold against a run because another run causes it.
//!
//! While runs may overlap, a worker with an active run is expected to be drained or down. Its own run watches it and
//! becomes Held if it fails. From then on the node counts like any other that fails.

use std::collections::BTreeSet;

use crate::facts::MaintenanceSummary;
use crate::gates::GateInput;
use crate::scheduling::fleet::{self, Fleet};

/// The active runs of workers, which may include the target's. Empty if runs never overlap.
fn worker_runs<'a>(input: &GateInput<'a>) -> Vec<&'a MaintenanceSummary> {
    if !input.settings.is_parallel() || !input.facts.maintenances.valid().any(fleet::is_active) {
        return Vec::new();
    }
    input.facts.maintenances.valid().filter(|run| fleet::is_active(run) && is_worker(input, &run.node_name)).collect()
}

fn is_worker(input: &GateInput<'_>, name: &str) -> bool {
    input.facts.nodes.named(name).is_some_and(|node| !node.is_server(input.settings))
}

/// The workers with an active run, which may include the target.
pub(crate) fn busy_nodes<'a>(input: &GateInput<'a>) -> BTreeSet<&'a str> {
    worker_runs(input).into_iter().map(|run| run.node_name.as_str()).collect()
}

/// The active runs of the other workers.
#[derive(Debug, Clone)]
pub(crate) struct OtherRuns<'a>(Vec<&'a MaintenanceSummary>);

impl<'a> OtherRuns<'a> {
    pub(crate) fn from_input(input: &GateInput<'a>) -> Self {
        Self(worker_runs(input).into_iter().filter(|run| run.node_name != input.target).collect())
    }

    /// Whether one of them is on this node.
    pub(crate) fn has(&self, node: &str) -> bool {
        self.0.iter().any(|run| run.node_name == node)
    }

    /// Whether one of them evicts pods of this namespace.
    pub(crate) fn has_drained(&self, namespace: &str) -> bool {
        self.0.iter().any(|run| run.workload_namespaces.contains(namespace))
    }

    /// How many members of a group their nodes had at the start.
    pub(crate) fn members(&self, group: &str) -> i64 {
        self.0.iter().filter_map(|run| run.members.get(group)).fold(0, |sum, count| sum.saturating_add(*count))
    }

    /// A minimum for cluster DNS, without the replicas that these runs took. At least one must remain.
    pub(crate) fn dns_minimum(&self, configured: u32) -> usize {
        let left = i64::from(configured).saturating_sub(self.members(fleet::DNS)).max(configured.min(1).into());
        usize::try_from(left).unwrap_or(usize::MAX)
    }
}

/// Failing workers only warn while there are fewer of them than this. Other runs use up the same limit.
///
/// Most gates do not count by pool, so the highest limit applies to the nodes of every pool. Gate `exclusive` enforces
/// each pool's own limit.
pub(crate) fn tolerated_failures(input: &GateInput<'_>) -> u32 {
    let settings = input.settings;
    if !settings.is_parallel() {
        return settings.limits.max_unavailable;
    }
    let fleet = Fleet::from_facts(input.facts, settings);
    let topology = fleet.topology(input.target);
    let highest = match topology.pool {
        Some(_) => settings.pools.iter().map(|pool| fleet.limit(Some(pool))).max(),
        None => None,
    };
    let limit = highest.unwrap_or(settings.limits.max_unavailable);
    let others =
        OtherRuns::from_input(input).0.into_iter().filter(|run| topology.counts(&fleet.topology(&run.node_name)));
    limit.saturating_sub(u32::try_from(others.count()).unwrap_or(u32::MAX))
}
