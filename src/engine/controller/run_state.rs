//! What the reconcilers of one leader share: their reads, the lock that serializes starts, and the changes that bring a
//! waiting request's turn (decision 0013).

use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use maint_core::api::v1alpha1::{Maintenance, MaintenanceStatus};
use maint_core::api::{Phase, SourceId};
use maint_core::facts::Facts;
use maint_core::run;
use tokio::sync::{Mutex, Notify};

use super::crd_check::CrdCheck;
use super::forecasts::SharedForecast;
use crate::observe::{Mark, SharedReads};
use crate::runtime::Instant;

/// The maximum age of a [`Snapshot`].
pub(super) const SNAPSHOT_AGE: Duration = Duration::from_secs(5);

/// The facts from which all requests check whether it is their turn.
pub(super) struct Snapshot {
    /// [`Changes::any`] before the read.
    pub(super) version: u64,
    pub(super) at: Instant,
    pub(super) facts: Facts,
}

/// The changes of this term so far.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Changes {
    /// The number of changes that may bring a request's turn.
    pub(super) any: u64,
    /// When a run last ended or became held.
    pub(super) ended: Mark,
    /// The number of changes to kured's lock.
    pub(super) locks: u64,
}

/// The state that the reconcilers share.
#[derive(Default)]
pub(super) struct SharedRunState {
    pub(super) reads: SharedReads,
    /// Held while a request checks its turn, and from the evaluation of a request or a retry to its start.
    pub(super) start: Arc<Mutex<Option<Snapshot>>>,
    /// Held while a request that cannot start updates its status, so that many of them do not delay a start.
    pub(super) background: Arc<Mutex<()>>,
    pub(super) forecast: SharedForecast,
    pub(super) crds: CrdCheck,
    changes: std::sync::Mutex<Changes>,
    /// Wakes in a fixed order. A watch channel wakes in a random one, so a simulation could not be repeated.
    changed: Notify,
}

impl SharedRunState {
    pub(super) fn changes(&self) -> Changes {
        *self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, change: impl FnOnce(&mut Changes)) {
        let mut changes = self.changes.lock().unwrap_or_else(PoisonError::into_inner);
        changes.any += 1;
        change(&mut changes);
    }

    fn announce(&self, change: impl FnOnce(&mut Changes)) {
        self.record(change);
        self.changed.notify_waiters();
    }

    /// Waits until the changes so far are relevant.
    pub(super) async fn wait_for(&self, mut is_relevant: impl FnMut(&Changes) -> bool) {
        loop {
            // Created before the check, so that no change is missed.
            let changed = self.changed.notified();
            if is_relevant(&self.changes()) {
                return;
            }
            changed.await;
        }
    }

    /// Reports an attempt to write a status. A write that failed may still have been applied. `has_turn` is whether a
    /// pending request was evaluated to start, or a Held run to retry.
    pub(super) fn on_write(&self, record: &Maintenance, status: &MaintenanceStatus, has_turn: bool) {
        let (from, Ok(to)) = (record.phase(), status.phase.get()) else { return };
        let is_retry = has_turn && from == Phase::Held && to != Phase::Held;
        if (from == Phase::Pending || is_retry) && to.is_in_flight() {
            // No later start, and no run that counts this one, rests on a view of the runs from before it.
            for source in run::overlap_sources() {
                self.reads.invalidate(source);
            }
            self.announce(|_| {});
        } else if from != to && (to.is_terminal() || to == Phase::Held) {
            self.on_end();
        } else if to == Phase::Pending
            && (has_turn || status.blocked_since.is_none())
            && record.status.as_ref().map_or_default(blockers) != blockers(status)
        {
            // The request joined the queue or gave up its place.
            self.reads.invalidate(SourceId::Maintenances);
            self.announce(|_| {});
        }
    }

    /// Reports that a run ended, became held or finished its cleanup.
    pub(super) fn on_end(&self) {
        let ended = self.reads.mark();
        self.announce(|changes| changes.ended = ended);
    }

    /// Reports a change to kured's lock.
    pub(super) fn on_lock_change(&self) {
        self.reads.invalidate(SourceId::DaemonSets);
        self.announce(|changes| changes.locks += 1);
    }

    /// Reports a new request. That brings no other request's turn, so none is woken.
    pub(super) fn on_request(&self) {
        self.reads.invalidate(SourceId::Maintenances);
        self.record(|_| {});
    }

    /// Frees the facts that are too old to be used.
    pub(super) fn prune(&self, now: Instant) {
        self.reads.prune(now);
        if let Ok(mut snapshot) = self.start.try_lock() {
            snapshot.take_if(|snapshot| now.duration_since(snapshot.at) > SNAPSHOT_AGE);
        }
    }
}

/// What the other requests see of a request: whether it is blocked, and by which gates.
fn blockers(status: &MaintenanceStatus) -> (bool, BTreeSet<&str>) {
    let gates = status.findings.iter().filter(|finding| finding.blocks()).map(|finding| finding.gate.as_str());
    (status.blocked_since.is_some(), gates.collect())
}
