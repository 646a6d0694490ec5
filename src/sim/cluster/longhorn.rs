//! The parts of Longhorn that affect a reboot: instance managers, their budgets, and volumes that follow their pods.
//!
//! The model is independent of the store, and `objects` maps it to and from API objects. The rules are those of
//! longhorn-manager with default settings, and the delays were measured on v1.11.3. A state that is shorter than a
//! reconcile either lasts for one or is skipped.

mod member;
mod objects;
#[cfg(test)]
mod recording;
mod replicas;
#[cfg(test)]
mod tests;
mod volume;

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};

use member::{Member, Members, Observed};
pub(super) use objects::{claim_of, reconcile};
pub use volume::Volume;

/// Setting `node-drain-policy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DrainPolicy {
    /// A node can be drained if each of its replicas has a healthy counterpart elsewhere. The default.
    BlockIfLast,
    /// Like `BlockIfLast`, but ignores stopped replicas.
    AllowIfStopped,
    /// A cordon evicts all replicas, and the node can be drained when none is left.
    BlockForEviction,
    /// Like `BlockIfLast`, but a cordon evicts the replicas that block the drain.
    BlockForEvictionIfLast,
    /// A node can be drained once no volume is attached to it.
    AlwaysAllow,
}

impl DrainPolicy {
    const fn as_str(self) -> &'static str {
        match self {
            Self::BlockIfLast => "block-if-contains-last-replica",
            Self::AllowIfStopped => "allow-if-replica-is-stopped",
            Self::BlockForEviction => "block-for-eviction",
            Self::BlockForEvictionIfLast => "block-for-eviction-if-contains-last-replica",
            Self::AlwaysAllow => "always-allow",
        }
    }
}

/// The delays that make up most of a recovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Delays {
    /// From the return of a node until its disk is Ready (36 to 45 s).
    disk: SignedDuration,
    /// From when a node accepts replicas again until one is rebuilt there (16 to 27 s from the uncordon).
    reuse: SignedDuration,
    /// From the start of a replica until it is in mode `WO` (13 to 15 s).
    sync: SignedDuration,
    /// How long an engine lists a failed replica in mode `ERR` (20 to 25 s).
    error: SignedDuration,
}

impl Delays {
    /// As on a real cluster.
    pub const MEASURED: Self = Self::from_seconds([36, 18, 14, 21]);
    /// The same states in the same order, in less simulated time.
    pub const SHORT: Self = Self::from_seconds([12, 3, 3, 6]);

    const fn from_seconds([disk, reuse, sync, error]: [i64; 4]) -> Self {
        Self {
            disk: SignedDuration::from_secs(disk),
            reuse: SignedDuration::from_secs(reuse),
            sync: SignedDuration::from_secs(sync),
            error: SignedDuration::from_secs(error),
        }
    }
}

/// Longhorn settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// Determines when an instance manager's budget is removed.
    pub policy: DrainPolicy,
    /// `replica-replenishment-wait-interval`: how long to wait for a failed replica before creating a new one.
    pub replenishment: SignedDuration,
    /// Rebuild progress per reconcile, in percent (1 to 100).
    pub rebuild_step: u8,
    /// Whether rebuilds start at all.
    pub rebuilds: bool,
    /// Short by default, because simulated time costs real time.
    pub delays: Delays,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            policy: DrainPolicy::BlockIfLast,
            replenishment: SignedDuration::from_secs(600),
            rebuild_step: 25,
            rebuilds: true,
            delays: Delays::SHORT,
        }
    }
}

/// The Longhorn model.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Longhorn {
    /// May be changed at any time.
    pub settings: Settings,
    /// Volumes by name, which is also the name of their claim.
    pub volumes: BTreeMap<String, Volume>,
    /// Nodes on which no engine can start. A volume that is requested there attaches and detaches in a loop.
    pub without_iscsi: BTreeSet<String>,
    /// Whether a volume whose replicas have all failed gets one back. Otherwise it stays faulted.
    pub salvages: bool,
    members: Members,
}

/// What a volume sees in one reconcile.
#[derive(Clone, Copy)]
struct Input<'a> {
    members: &'a Members,
    without_iscsi: &'a BTreeSet<String>,
    salvages: bool,
    settings: Settings,
    now: Timestamp,
}

impl Input<'_> {
    fn is(&self, node: &str, test: impl FnOnce(Member) -> bool) -> bool {
        self.members.get(node).copied().is_some_and(test)
    }
}

impl Longhorn {
    /// An installation that has not seen a node yet.
    pub const fn new(settings: Settings, volumes: BTreeMap<String, Volume>) -> Self {
        Self { settings, volumes, without_iscsi: BTreeSet::new(), salvages: true, members: Members::new() }
    }

    /// Advances the model by one step, given the nodes and the node of each volume's pod.
    fn advance(&mut self, nodes: &[(&str, Observed)], claims: &BTreeMap<&str, &str>, now: Timestamp) {
        let next = |(name, observed): &(&str, Observed)| {
            ((*name).to_owned(), Member::next(self.members.get(*name).copied(), *observed, self.settings.delays, now))
        };
        self.members = nodes.iter().map(next).collect();
        let Self { members, without_iscsi, salvages, settings, .. } = self;
        let input = Input { members, without_iscsi, salvages: *salvages, settings: *settings, now };
        for (name, volume) in &mut self.volumes {
            volume.advance(claims.get(name.as_str()).copied(), input);
        }
    }

    /// Whether the instance manager of a node has its budget (`canDeleteInstanceManagerPDB`).
    fn protects(&self, node: &str) -> bool {
        let Some(member) = self.members.get(node).filter(|member| member.is_running()) else { return false };
        let keeps = |volume: &Volume| {
            let last = || volume.replicas.is_on(node) && !volume.replicas.has_protected(&self.members);
            volume.runs_engine_on(node)
                || match self.settings.policy {
                    DrainPolicy::AlwaysAllow => false,
                    DrainPolicy::BlockForEviction => volume.replicas.is_on(node),
                    DrainPolicy::AllowIfStopped => volume.runs_replica_on(node) && last(),
                    DrainPolicy::BlockIfLast | DrainPolicy::BlockForEvictionIfLast => last(),
                }
        };
        !member.cordoned || self.volumes.values().any(keeps)
    }
}
