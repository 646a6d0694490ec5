//! The parts of Longhorn that affect a reboot: instance managers, their budgets, and volumes that follow their pods.
//!
//! The model is independent of the store. `objects` maps it to and from API objects, and `volume` models replica
//! failure and rebuilds. The rules are those of longhorn-manager with default settings.

mod objects;
#[cfg(test)]
mod tests;
mod volume;

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

pub(super) use objects::{claim_of, reconcile};
pub use volume::Volume;

/// Setting `node-drain-policy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DrainPolicy {
    /// A node can be drained if each of its replicas has a healthy counterpart elsewhere. The default.
    BlockIfLast,
    /// Like `BlockIfLast`, but ignores replicas of detached volumes.
    AllowIfStopped,
    /// A cordon evicts all replicas, and the node can be drained when none is left.
    BlockForEviction,
    /// A node can be drained once no volume is attached to it.
    AlwaysAllow,
}

impl DrainPolicy {
    const fn as_str(self) -> &'static str {
        match self {
            Self::BlockIfLast => "block-if-contains-last-replica",
            Self::AllowIfStopped => "allow-if-replica-is-stopped",
            Self::BlockForEviction => "block-for-eviction",
            Self::AlwaysAllow => "always-allow",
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
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            policy: DrainPolicy::BlockIfLast,
            replenishment: SignedDuration::from_secs(600),
            rebuild_step: 25,
            rebuilds: true,
        }
    }
}

/// The pod of an instance manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Manager {
    Missing,
    Down,
    Running,
}

/// A node as Longhorn sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Member {
    ready: bool,
    cordoned: bool,
    manager: Manager,
}

impl Member {
    fn is_running(self) -> bool {
        self.manager == Manager::Running
    }

    /// Nothing is rebuilt onto a cordoned node (`disable-scheduling-on-cordoned-node`).
    fn accepts_replicas(self) -> bool {
        self.ready && !self.cordoned && self.is_running()
    }
}

type Members = BTreeMap<String, Member>;

/// The Longhorn model.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Longhorn {
    /// May be changed at any time.
    pub settings: Settings,
    /// Volumes by name, which is also the name of their claim.
    pub volumes: BTreeMap<String, Volume>,
    members: Members,
}

impl Longhorn {
    /// An installation that has not seen a node yet.
    pub const fn new(settings: Settings, volumes: BTreeMap<String, Volume>) -> Self {
        Self { settings, volumes, members: Members::new() }
    }

    /// Advances the model by one step, given the nodes and the node of each volume's pod.
    fn advance(&mut self, members: Members, claims: &BTreeMap<&str, &str>, now: Timestamp) {
        self.members = members;
        for (name, volume) in &mut self.volumes {
            volume.advance(claims.get(name.as_str()).copied(), &self.members, self.settings, now);
        }
    }

    /// Whether the instance manager of a node has its budget (`canDeleteInstanceManagerPDB`).
    fn protects(&self, node: &str) -> bool {
        let Some(member) = self.members.get(node).filter(|member| member.is_running()) else { return false };
        let keeps = |volume: &Volume| {
            let last = || volume.has_replica_on(node) && volume.safe_replicas(&self.members) == 0;
            volume.engine() == Some(node)
                || match self.settings.policy {
                    DrainPolicy::AlwaysAllow => false,
                    DrainPolicy::BlockForEviction => volume.has_replica_on(node),
                    DrainPolicy::AllowIfStopped => volume.engine().is_some() && last(),
                    DrainPolicy::BlockIfLast => last(),
                }
        };
        !member.cordoned || self.volumes.values().any(keeps)
    }
}
