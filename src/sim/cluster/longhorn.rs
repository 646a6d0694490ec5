//! Longhorn, as far as a reboot meets it: instance managers and their budgets, and volumes that follow their pods.
//!
//! The model is typed and knows no store: `objects` says what it sees of the cluster and what the API shows of it, `volume`
//! how copies fail and come back. The rules are longhorn-manager's with its default settings.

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
    /// A node may go if each of its copies has a healthy twin elsewhere; the default.
    BlockIfLast,
    /// The same, but copies of detached volumes do not count.
    AllowIfStopped,
    /// A cordon moves all copies away, and the node may go when none is left.
    BlockForEviction,
    /// A node may go once no volume is attached to it.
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

/// What can be set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// When the budget of an instance manager goes.
    pub policy: DrainPolicy,
    /// `replica-replenishment-wait-interval`: how long a failed copy is waited for before a new one is made.
    pub replenishment: SignedDuration,
    /// Percent of a copy that are rebuilt between two looks, 1 to 100.
    pub rebuild_step: u8,
}

impl Default for Settings {
    fn default() -> Self {
        Self { policy: DrainPolicy::BlockIfLast, replenishment: SignedDuration::from_secs(600), rebuild_step: 25 }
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

/// All of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Longhorn {
    /// May be changed at any time.
    pub settings: Settings,
    /// By name, which is that of their claim too.
    pub volumes: BTreeMap<String, Volume>,
    members: Members,
}

impl Longhorn {
    /// An installation that has not seen a node yet.
    #[must_use]
    pub const fn new(settings: Settings, volumes: BTreeMap<String, Volume>) -> Self {
        Self { settings, volumes, members: Members::new() }
    }

    /// One look at the nodes, and at the node that each volume's pod is on.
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
