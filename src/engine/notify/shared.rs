//! The state that the outboxes' writers share with the queues of the receivers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use jiff::Timestamp;
use maint_core::api::v1alpha1::OutboxEntry;
use tokio::sync::Notify;

use super::resolutions::Resolutions;

/// The object that contains an outbox.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OutboxOwner {
    /// The node of a Maintenance; `None` for a report.
    pub node: Option<String>,
    /// Whether the run or check is still going on.
    pub open: bool,
}

#[derive(Debug, Default)]
pub(super) struct Submitted {
    pub(super) owner: OutboxOwner,
    pub(super) entries: Vec<OutboxEntry>,
    /// Whether the stored object must be read, and updated with the results in `entries`.
    pub(super) unwritten: bool,
    /// Wakes the task that writes the object. Without one, the outbox is detached.
    pub(super) writer: Option<Arc<Notify>>,
}

impl Submitted {
    /// Whether the outbox is detached, and the cluster has all of its results.
    pub(super) fn is_stored(&self) -> bool {
        self.writer.is_none() && !self.unwritten
    }
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) outboxes: BTreeMap<String, Submitted>,
    pub(super) resolutions: Resolutions,
    /// No attempt may start.
    pub(super) paused: bool,
    /// The number of attempts in progress.
    pub(super) in_flight: usize,
    /// The receivers whose last attempt failed.
    pub(super) failing: BTreeSet<String>,
    /// The receivers that the configuration of this replica has added, and when it started. This outlasts a term.
    pub(super) added: BTreeMap<String, Timestamp>,
    /// Whether an unsettled outbox was dropped from memory.
    pub(super) overflowed: bool,
}

/// What [`Delivery`] shares with its queues.
#[derive(Debug, Default)]
pub(super) struct Shared {
    state: Mutex<State>,
    pub(super) attempt_ended: Notify,
    pub(super) detached_result: Notify,
}

impl Shared {
    pub(super) fn with<T>(&self, apply: impl FnOnce(&mut State) -> T) -> T {
        apply(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
