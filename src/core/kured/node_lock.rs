//! Whether kured holds its lock for a node. kured takes the lock before it cordons its node, and releases it after the
//! uncordon.

use jiff::Timestamp;

use super::lock::Entry;
use super::{LockLocations, find_locks, hold};
use crate::facts::Facts;

/// What kured's locks say about one node.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum NodeLock<'a> {
    /// kured is rebooting the node, and will uncordon it.
    Held(&'a Entry),
    /// The node's entry has expired. kured disowns it, and leaves the cordon.
    Expired,
    /// No lock names the node.
    Free,
    /// A lock cannot be read, so kured may be rebooting the node.
    Unreadable,
}

/// The entries that kured has written in its locks.
#[derive(Debug, Clone)]
pub struct NodeLocks {
    entries: Vec<Entry>,
    is_complete: bool,
    now: Timestamp,
}

impl NodeLocks {
    /// Reads the locks that a kured pod uses.
    pub fn from_facts(facts: &Facts, now: Timestamp) -> Self {
        let (locations, mut is_complete) = match find_locks(facts) {
            LockLocations::Found(locations) => (locations, true),
            LockLocations::NotInstalled => (Vec::new(), true),
            LockLocations::Unreadable(_) => (Vec::new(), false),
        };
        let mut entries = Vec::new();
        for location in locations.iter().filter(|location| !location.runners.is_empty()) {
            match location.lock() {
                Ok(lock) => entries.extend(lock.into_iter().flat_map(|lock| lock.entries)),
                Err(_) => is_complete = false,
            }
        }
        entries.retain(|entry| !hold::is_maint_entry(entry));
        Self { entries, is_complete, now }
    }

    /// Whether every lock could be read.
    pub const fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// The entries that kured acts on.
    pub fn held(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| !entry.is_expired(self.now))
    }

    /// The state for one node.
    pub fn of_node(&self, name: &str) -> NodeLock<'_> {
        match self.held().find(|entry| entry.node_id == name) {
            Some(entry) => NodeLock::Held(entry),
            None if !self.is_complete => NodeLock::Unreadable,
            None if self.entries.iter().any(|entry| entry.node_id == name) => NodeLock::Expired,
            None => NodeLock::Free,
        }
    }
}
