//! The rules for runs in parallel: pools, their limits, zones, and which nodes may be down together.
//!
//! - A node belongs to the first pool that selects it. A pool's limit counts its own nodes and all servers. A node
//!   without a pool has `limits.max_unavailable`, which counts every node.
//! - A *server* is a control-plane node or an etcd member. Its run is alone in the cluster.
//! - Runs in pools share one zone, and do not overlap with runs of nodes that have no pool ([`Separation`]).
//! - Two runs never share what cannot lose both nodes ([`Quorums`]).
//! - Two runs share a hook only if it allows that ([`Fleet::shared_hook`]). This includes Held runs.
//! - kured's `--concurrency` limits all runs together ([`kured_concurrency`]).
//! - In each window occurrence, a pool's first run must succeed and soak before the next starts. Every node keeps its
//!   slot while it soaks.
//! - Requests start stage by stage ([`Stage`]).
//!
//! A run is *active* while it is in flight and not Held. A Held run counts as an unavailable node, like any failure, but
//! it reserves neither its zone nor the cluster. Before it retries its action, it waits for the active runs that it may
//! not overlap with ([`has_priority`]).

mod order;
mod quorums;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use crate::api::{Phase, SourceId, after};
use crate::config::{Hook, NodeLimit, Pool, Settings};
use crate::facts::{Facts, MaintenanceSummary, Node};
use crate::kured::{LockLocations, find_locks};
use crate::mutant;
use crate::scheduling::windows::Schedule;

pub use order::{Order, Stage};
pub use quorums::{Conflict, DNS, Members, Quorums, cnpg_group, database_group};

/// The sources of [`Quorums`].
pub const READS: [SourceId; 5] = [
    SourceId::TargetPods,
    SourceId::PodDisruptionBudgets,
    SourceId::StatefulSets,
    SourceId::ReplicaSets,
    SourceId::LonghornReplicas,
];

impl Settings {
    /// The first pool that selects the node.
    pub fn pool_of(&self, node: &Node) -> Option<&Pool> {
        self.pools.iter().find(|pool| pool.selector.selector().matches(&node.metadata.labels))
    }

    /// The schedule of a node: the windows of its pool, or else all windows.
    pub fn schedule_for(&self, node: &Node) -> Schedule<'_> {
        self.schedule_of(self.pool_of(node))
    }

    /// Each pool, and `None` for the nodes without one.
    pub fn pools_and_rest(&self) -> impl Iterator<Item = Option<&Pool>> {
        self.pools.iter().map(Some).chain([None])
    }

    /// The schedule of a pool, or of the nodes without one.
    pub fn schedule_of(&self, pool: Option<&Pool>) -> Schedule<'_> {
        match pool {
            Some(pool) if !pool.windows.is_empty() => self.schedule().only(&pool.windows),
            _ => self.schedule(),
        }
    }

    /// Whether the rules for runs in parallel apply.
    pub fn is_parallel(&self) -> bool {
        !self.pools.is_empty() || self.limits.max_unavailable > 1
    }
}

/// The pool of the node with this name. `None` also if the node is unknown.
pub fn pool_of<'a>(facts: &Facts, settings: &'a Settings, node: &str) -> Option<&'a Pool> {
    if settings.pools.is_empty() {
        return None;
    }
    settings.pool_of(facts.nodes.valid().find(|other| other.metadata.name == node)?)
}

/// The schedule of the node with this name.
pub fn schedule_of<'a>(facts: &Facts, settings: &'a Settings, node: &str) -> Schedule<'a> {
    settings.schedule_of(pool_of(facts, settings, node))
}

/// The lowest `--concurrency` of kured's locks. `None` if kured is not installed or its lock is unknown.
pub fn kured_concurrency(facts: &Facts) -> Option<usize> {
    let LockLocations::Found(locations) = find_locks(facts) else { return None };
    locations.iter().map(|location| location.concurrency).min()
}

/// Whether the run is in flight and not Held. A phase that this version does not know counts as Held.
pub fn is_active(run: &MaintenanceSummary) -> bool {
    run.phase.get().is_ok_and(|phase| phase.is_in_flight() && phase != Phase::Held)
}

/// Whether a new run must fit beside this one: it is active, or it is Held and waits to retry its action. A retry waits
/// only for active runs, so two retries never wait for each other, and new runs cannot keep one waiting.
pub fn has_priority(run: &MaintenanceSummary) -> bool {
    is_active(run) || (run.phase == Phase::Held && run.blocked)
}

/// Why the runs of two nodes may not overlap, whatever the nodes host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Separation {
    /// One of the nodes is a server.
    Server,
    /// Only one of the nodes is in a pool.
    Pool,
    /// The nodes are in different zones.
    Zone,
}

/// The state of a pool's canary node, which is its first node in a window occurrence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CanaryNode<'a> {
    /// The next node to start is the canary.
    Next,
    /// Its run has not succeeded.
    Running(&'a str),
    /// It soaks until this time.
    Soaking(&'a str, Timestamp),
    /// It is not Ready after its run.
    Down(&'a str),
    /// It has passed, or the pool has no canary.
    Passed,
}

/// Where a node stands in the fleet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Topology<'a> {
    /// Its pool.
    pub pool: Option<&'a Pool>,
    /// The value of its pool's zone label. Empty without a pool or without that label.
    pub zone: &'a str,
    /// Whether it is a control-plane node or an etcd member.
    pub is_server: bool,
}

impl<'a> Topology<'a> {
    /// The place of a node.
    pub fn for_node(settings: &'a Settings, node: &'a Node) -> Self {
        let pool = settings.pool_of(node);
        let zone = pool.and_then(|pool| node.metadata.labels.get(&pool.zone_label)).map_or("", String::as_str);
        mutant!(MixesZones => let zone = "");
        Self { pool, zone, is_server: node.is_server(settings) }
    }

    /// The name of the pool.
    pub fn pool_name(&self) -> Option<&'a str> {
        self.pool.map(|pool| pool.name.as_str())
    }

    /// Whether the other node counts against this node's limit while it is unavailable.
    pub fn counts(&self, other: &Self) -> bool {
        self.pool.is_none() || other.is_server || self.pool_name() == other.pool_name()
    }

    /// Why the runs of the two nodes may not overlap, if so. Zones are compared only if they come from the same label.
    pub fn separation(&self, other: &Self) -> Option<Separation> {
        if self.is_server || other.is_server {
            return Some(Separation::Server);
        }
        match (self.pool, other.pool) {
            (Some(own), Some(theirs)) if own.zone_label == theirs.zone_label && self.zone != other.zone => {
                Some(Separation::Zone)
            }
            (Some(_), Some(_)) | (None, None) => None,
            _ => Some(Separation::Pool),
        }
    }
}

/// The nodes with their places, and the runs.
#[derive(Debug, Clone)]
pub struct Fleet<'a> {
    facts: &'a Facts,
    settings: &'a Settings,
    locations: BTreeMap<&'a str, Topology<'a>>,
    /// The number of nodes in each pool, without `ignore_nodes`.
    sizes: BTreeMap<&'a str, u32>,
}

impl<'a> Fleet<'a> {
    /// Indexes the nodes. Malformed nodes and Maintenances are left out; gate `exclusive` blocks on them.
    pub fn from_facts(facts: &'a Facts, settings: &'a Settings) -> Self {
        let (mut locations, mut sizes) = (BTreeMap::new(), BTreeMap::new());
        for node in facts.nodes.valid() {
            let topology = Topology::for_node(settings, node);
            if let Some(pool) = topology.pool_name()
                && !node.is_ignored(settings)
            {
                *sizes.entry(pool).or_insert(0) += 1;
            }
            locations.insert(node.metadata.name.as_str(), topology);
        }
        Self { facts, settings, locations, sizes }
    }

    /// The place of a node. An unknown node is a worker without a pool.
    pub fn topology(&self, node: &str) -> Topology<'a> {
        self.locations.get(node).copied().unwrap_or(Topology { pool: None, zone: "", is_server: false })
    }

    /// Whether the node exists.
    pub fn has(&self, node: &str) -> bool {
        self.locations.contains_key(node)
    }

    /// The number of nodes in a pool.
    pub fn size(&self, pool: &Pool) -> u32 {
        self.sizes.get(pool.name.as_str()).copied().unwrap_or(0)
    }

    /// How many nodes of a pool may be unavailable at once. Without a pool, this is `limits.max_unavailable`.
    pub fn limit(&self, pool: Option<&Pool>) -> u32 {
        pool.map_or(self.settings.limits.max_unavailable, |pool| pool.max_unavailable.of(self.size(pool)))
    }

    /// How many nodes may be unavailable at once in the entire cluster.
    pub fn total_limit(&self) -> u32 {
        let pools = self.settings.pools.iter().filter(|pool| self.size(pool) > 0).map(|pool| self.limit(Some(pool)));
        pools.fold(0, u32::saturating_add).max(self.limit(None))
    }

    /// The limit as text, such as `20 (10% of 200)`.
    pub fn describe_limit(&self, pool: &Pool) -> String {
        let limit = self.limit(Some(pool));
        match pool.max_unavailable {
            NodeLimit::Count(_) => limit.to_string(),
            percent @ NodeLimit::Percent(_) => format!("{limit} ({percent} of {})", self.size(pool)),
        }
    }

    /// How many nodes of a pool, or of those without one, may start in one window occurrence. `None` is no limit.
    pub fn nodes_per_window(&self, pool: Option<&Pool>) -> Option<u32> {
        mutant!(OverfillsWindows => return None);
        pool.map_or(Some(self.settings.max_nodes_per_window), |pool| pool.max_nodes_per_window)
    }

    /// The active runs of existing nodes.
    pub fn active(&self) -> impl Iterator<Item = &'a MaintenanceSummary> {
        self.facts.maintenances.valid().filter(|run| is_active(run) && self.has(&run.node_name))
    }

    /// A hook that keeps two runs from overlapping, each given by its node and scope. The post step of one would undo
    /// what the other still needs. Every hook may apply to an unknown node.
    pub fn shared_hook(&self, runs: [(&str, &str); 2]) -> Option<&'a Hook> {
        mutant!(SharesHooks => return None);
        let mut exclusive = self.settings.hooks.iter().filter(|hook| !hook.parallel);
        exclusive.find(|hook| runs.into_iter().all(|(node, scope)| self.may_apply(hook, node, scope)))
    }

    fn may_apply(&self, hook: &Hook, node: &str, scope: &str) -> bool {
        self.facts.nodes.named(node).is_none_or(|node| hook.applies(scope, &node.metadata.labels))
    }

    /// The runs of a pool's nodes, in any phase.
    pub fn runs_of(&self, pool: Option<&Pool>) -> impl Iterator<Item = &'a MaintenanceSummary> {
        let name = pool.map(|pool| pool.name.as_str());
        self.facts.runs_with_deleted(self.settings).filter(move |run| self.topology(&run.node_name).pool_name() == name)
    }

    /// The nodes of a pool whose run succeeded less than the soak ago, each with the end of its soak.
    pub fn soaking(&self, pool: &Pool, now: Timestamp) -> BTreeMap<&'a str, Timestamp> {
        let succeeded = self.runs_of(Some(pool)).filter(|run| pool.soak_seconds > 0 && run.phase == Phase::Succeeded);
        let ends =
            succeeded.filter_map(|run| Some((run.node_name.as_str(), after(run.step_started?, pool.soak_seconds))));
        ends.filter(|(_, end)| now < *end).collect()
    }

    /// What is left of this node's limit beside the other nodes that are in flight or soaking.
    pub fn free_slots(&self, node: &str, now: Timestamp) -> usize {
        let topology = self.topology(node);
        let in_flight = self.facts.maintenances.valid().filter(|run| run.in_flight()).map(|run| run.node_name.as_str());
        let soaking = topology.pool.into_iter().flat_map(|pool| self.soaking(pool, now).into_keys());
        self.free_slots_beside(node, in_flight, soaking)
    }

    /// What is left of this node's limit beside these nodes. A node that soaks keeps a slot only in its own pool.
    pub fn free_slots_beside<'n>(
        &self,
        node: &str,
        in_flight: impl Iterator<Item = &'n str>,
        soaking: impl Iterator<Item = &'n str>,
    ) -> usize {
        let topology = self.topology(node);
        let soaking = soaking.filter(|other| self.topology(other).pool_name() == topology.pool_name());
        let mut occupied = BTreeSet::new();
        for other in in_flight.chain(soaking) {
            let is_ignored = self.facts.nodes.named(other).is_some_and(|other| other.is_ignored(self.settings));
            if other != node && !is_ignored && topology.counts(&self.topology(other)) {
                occupied.insert(other);
            }
        }
        usize::try_from(self.limit(topology.pool)).unwrap_or(usize::MAX).saturating_sub(occupied.len())
    }

    /// The nodes of a pool, or those without one, whose run started in a window occurrence.
    pub fn started(&self, pool: Option<&Pool>, occurrence: &str) -> BTreeSet<&'a str> {
        let runs = self.runs_of(pool).filter(|run| run.occurrence.as_deref() == Some(occurrence));
        runs.map(|run| run.node_name.as_str()).collect()
    }

    /// The state of a pool's canary node in a window occurrence. If its run is cancelled, the next node takes its place.
    pub fn canary(&self, pool: &Pool, occurrence: &str, now: Timestamp) -> CanaryNode<'a> {
        mutant!(SkipsCanaryNode => return CanaryNode::Passed);
        if !pool.canary {
            return CanaryNode::Passed;
        }
        let of_occurrence = self.runs_of(Some(pool)).filter(|run| run.occurrence.as_deref() == Some(occurrence));
        let runs: Vec<&MaintenanceSummary> = of_occurrence.filter(|run| run.phase != Phase::Cancelled).collect();
        let succeeded = runs.iter().copied().filter(|run| run.phase == Phase::Succeeded);
        let Some(first) = succeeded.min_by_key(|run| run.step_started) else {
            return match runs.first().copied() {
                Some(run) => CanaryNode::Running(&run.node_name),
                None => CanaryNode::Next,
            };
        };
        let node = first.node_name.as_str();
        match first.step_started.map(|ended| after(ended, pool.soak_seconds)) {
            None => CanaryNode::Running(node),
            Some(until) if now < until => CanaryNode::Soaking(node, until),
            Some(_) if self.facts.nodes.named(node).is_some_and(|node| !node.is_ready()) => CanaryNode::Down(node),
            Some(_) => CanaryNode::Passed,
        }
    }
}
