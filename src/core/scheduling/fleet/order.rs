//! The order in which a fleet is maintained.
//!
//! Workers in pools are first, then other workers, then servers. A pool continues with the zone of its latest run, and
//! then takes the zones by name, starting over after the last. A node that requests another reboot before its zone is
//! finished waits for the other zones, so that none of them starves. A node that keeps failing is last of all, because
//! its failure ends the window.
//!
//! Manual requests go before unattended ones. A rolling reboot has an order of its own.
//!
//! Unattended requests start in this order:
//!
//! 1. All nodes that are not listed below, the oldest request first. With steering, the node with the fewest outages
//!    goes before one with an older request.
//! 2. The node of maint's leader.
//! 3. Nodes that rebooted unattended while another node waited, and asked again before that node had its turn. The
//!    leader's node has no special place among these.
//! 4. Nodes with a database's primary.
//! 5. Nodes that keep needing a reboot.
//!
//! maint skips a request that its own gates block.
//!
//! A kernel that does not boot would take the API with a control-plane node. So the first worker whose request can
//! start goes before those nodes, and tries the new software. That happens once: no further worker passes the requests
//! that were waiting then. A worker that keeps needing a reboot stays last.
//!
//! An agent whose request label names a newer k3s than a server runs waits for that server, also in a pool.
//!
//! With pools, the nodes go in these groups, and the order above applies within a zone or a group:
//!
//! 1. Workers in pools. A pool finishes the zone of its latest run, then takes the next zone by name.
//! 2. Other workers.
//! 3. Control-plane nodes.
//! 4. Nodes that keep needing a reboot.
//!
//! A later group gets no turn while the earlier ones fill every window, so leave room for all nodes between two
//! updates.
//!
//! In a pool without a limit per window, the order is only approximate while more than ten requests wait. A request in
//! a pool that was skipped gets its turn after the other zones.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::{Fleet, Topology, is_active};
use crate::api::Phase;
use crate::facts::MaintenanceSummary;
use crate::scheduling::repeats::{Rank, Repeats};

/// The kinds of nodes, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
enum Tier {
    Pool,
    #[default]
    Other,
    Server,
    Repeating,
}

/// The position of a zone relative to the pool's current zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
enum Lap {
    Current,
    #[default]
    Later,
    Wrapped,
    Again,
}

/// The stage of a request. Lower stages start first. Without pools, only nodes that repeat have their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Stage<'a> {
    tier: Tier,
    pool: Option<&'a str>,
    lap: Lap,
    zone: &'a str,
}

impl Stage<'_> {
    /// Whether this is the stage of the nodes that keep needing a reboot.
    pub fn is_repeating(&self) -> bool {
        self.tier == Tier::Repeating
    }

    /// Whether the requests of this stage must start before those of the other. Pools do not wait for each other,
    /// and neither do the nodes of one zone.
    pub fn precedes(&self, other: &Self) -> bool {
        self.tier < other.tier || (self.pool == other.pool && self.zone != other.zone && self < other)
    }
}

/// The zone that a pool is working on, and the nodes that it has finished there.
#[derive(Debug, Clone)]
struct Progress<'a> {
    zone: &'a str,
    done: BTreeSet<&'a str>,
}

/// Assigns stages to nodes, from the history of their pools.
#[derive(Debug, Clone)]
pub struct Order<'f, 'a> {
    fleet: &'f Fleet<'a>,
    progress: BTreeMap<&'a str, Progress<'a>>,
    repeats: Repeats<'a>,
}

impl<'f, 'a> Order<'f, 'a> {
    /// Finds the current zone of each pool.
    pub fn from_fleet(fleet: &'f Fleet<'a>, now: Timestamp) -> Self {
        let mut progress = BTreeMap::new();
        for pool in &fleet.settings.pools {
            let mut runs: Vec<&MaintenanceSummary> =
                fleet.runs_of(Some(pool)).filter(|run| is_progress(run, fleet)).collect();
            runs.sort_by_key(|run| Reverse((is_active(run), run.step_started)));
            let Some(zone) = runs.first().map(|latest| fleet.topology(&latest.node_name).zone) else { continue };
            let nodes = runs.into_iter().map(|run| run.node_name.as_str());
            let done = nodes.take_while(|node| fleet.topology(node).zone == zone).collect();
            progress.insert(pool.name.as_str(), Progress { zone, done });
        }
        Self { fleet, progress, repeats: Repeats::from_facts(fleet.facts, now) }
    }

    /// The stage of a node's request.
    pub fn stage(&self, node: &str) -> Stage<'a> {
        if self.fleet.settings.is_parallel() && self.repeats.rank(node) != Rank::default() {
            return Stage { tier: Tier::Repeating, ..Stage::default() };
        }
        if self.fleet.settings.pools.is_empty() {
            return Stage::default();
        }
        let topology @ Topology { zone, is_server, .. } = self.fleet.topology(node);
        if is_server {
            return Stage { tier: Tier::Server, ..Stage::default() };
        }
        let Some(pool) = topology.pool_name() else { return Stage { tier: Tier::Other, ..Stage::default() } };
        let lap = match self.progress.get(pool) {
            Some(current) if current.done.contains(node) => Lap::Again,
            Some(current) if zone == current.zone => Lap::Current,
            Some(current) if zone < current.zone => Lap::Wrapped,
            _ => Lap::Later,
        };
        Stage { tier: Tier::Pool, pool: Some(pool), lap, zone }
    }
}

/// Whether the run counts for its pool's progress: it is a worker's, and is active or has succeeded in a window.
fn is_progress(run: &MaintenanceSummary, fleet: &Fleet<'_>) -> bool {
    let has_run = is_active(run) || (run.phase == Phase::Succeeded && run.occurrence.is_some());
    has_run && !fleet.topology(&run.node_name).is_server
}
