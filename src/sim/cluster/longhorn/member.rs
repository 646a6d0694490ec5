//! A node as Longhorn sees it: its conditions, its disk and its instance manager.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::Delays;

/// From the return of a node until Longhorn reports it as Ready (6 to 22 s).
const READY_DELAY: SignedDuration = SignedDuration::from_secs(6);

/// The state of an instance manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Manager {
    /// Its pod is terminating or gone.
    Error,
    Starting,
    Running,
    /// Its node is off, but still Ready in Kubernetes. It is reported as running, and nothing on it changes.
    Silent,
    /// Its node is not Ready.
    Unknown,
}

/// A node in Kubernetes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Observed {
    pub ready: bool,
    pub cordoned: bool,
    pub powered: bool,
    /// What the pod of the instance manager alone shows.
    pub manager: Manager,
}

/// The conditions of a Longhorn node and its disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Health {
    Ready,
    /// Off, but not yet noticed.
    Silent,
    Down,
    /// Back since this time, and longhorn-manager is starting.
    Starting(Timestamp),
    /// Back since this time and Ready, but the disk has not been checked.
    DiskNotReady(Timestamp),
}

/// A Longhorn node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Member {
    pub health: Health,
    pub cordoned: bool,
    pub manager: Manager,
    /// Since when it has been uncordoned with a running instance manager.
    open_since: Option<Timestamp>,
}

pub(super) type Members = BTreeMap<String, Member>;

impl Member {
    /// The state after a reconcile.
    pub fn next(before: Option<Self>, node: Observed, delays: Delays, now: Timestamp) -> Self {
        let health = match before.map_or(Health::Ready, |before| before.health) {
            _ if !node.ready => Health::Down,
            Health::Ready | Health::Silent if !node.powered => Health::Silent,
            _ if !node.powered => Health::Down,
            Health::Silent | Health::Down => Health::Starting(now),
            Health::Starting(at) if now >= at + READY_DELAY => Health::DiskNotReady(at),
            Health::DiskNotReady(at) if now >= at + delays.disk => Health::Ready,
            same => same,
        };
        let manager = match (health, node.manager, before.map(|before| before.manager)) {
            (_, Manager::Error, _) => Manager::Error,
            (Health::Silent, Manager::Running, _) => Manager::Silent,
            (Health::Down | Health::Starting(_), ..) => Manager::Unknown,
            // Its processes are gone, even if the pod restarted between two reconciles.
            (_, _, Some(Manager::Unknown)) => Manager::Starting,
            (_, pod, _) => pod,
        };
        let is_open = manager == Manager::Running && !node.cordoned;
        let open_since = is_open.then(|| before.and_then(|before| before.open_since).unwrap_or(now));
        Self { health, cordoned: node.cordoned, manager, open_since }
    }

    /// Condition `Ready`.
    pub const fn is_ready(self) -> bool {
        !matches!(self.health, Health::Down | Health::Starting(_))
    }

    /// Whether the instance manager is reported as running.
    pub const fn is_running(self) -> bool {
        matches!(self.manager, Manager::Running | Manager::Silent)
    }

    /// Whether the instance manager really runs.
    pub fn responds(self) -> bool {
        self.manager == Manager::Running
    }

    /// Nothing is rebuilt onto a cordoned node (`disable-scheduling-on-cordoned-node`).
    pub fn accepts_replicas(self, delays: Delays, now: Timestamp) -> bool {
        self.health == Health::Ready && self.open_since.is_some_and(|since| now >= since + delays.reuse)
    }
}
