//! Reads kured's lock and manages the run's entries in it.
//!
//! If several DaemonSets run kured (node pools), all their locks count, because any of them can allow a reboot.

use crate::api::{Phase, Time};
use crate::const_code;
use crate::facts::Node;
use crate::kured::{LockLocation, LockLocations, hold};
use crate::mutant;
use crate::run::effect::{Effect, LockChange, SetLock};
use crate::run::state::{FAST_POLL_SECONDS, POLL_SECONDS, Run};

/// Command that shows who holds kured's lock.
pub const LOCK_HINT: &str = concat!("see ", const_code!("maint lock show"));

/// Whether kured's lock names the target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockNamesTarget {
    /// kured is not installed: there is no lock.
    NoLock,
    /// It does not.
    No,
    /// It does, even if expired. Contains the entry's `created` value, if any.
    Yes(String),
    /// The lock is unreadable or malformed.
    Unknown(String),
}

/// The state of this run's entries in kured's lock.
pub struct LockHold {
    /// The run holds the lock, so kured cannot take it.
    pub held: bool,
    /// The effects that take the locks that are currently free.
    pub take: Vec<Effect>,
    /// Why a lock cannot be taken now.
    pub blocker: Option<String>,
}

impl Run<'_> {
    /// Whether kured's lock names the target.
    pub fn lock_names_target(&self) -> LockNamesTarget {
        let found = match self.locks() {
            LockLocations::NotInstalled => return LockNamesTarget::NoLock,
            LockLocations::Unreadable(why) => return LockNamesTarget::Unknown(why),
            LockLocations::Found(found) => found,
        };
        let mut unknown = None;
        for location in &found {
            match location.lock() {
                Ok(lock) => {
                    let mut entries = lock.iter().flat_map(|lock| &lock.entries);
                    if let Some(entry) = entries.find(|entry| entry.node_id == self.node_name()) {
                        return LockNamesTarget::Yes(entry.created.map_or_default(|at| at.to_string()));
                    }
                }
                Err(error) => unknown = Some(format!("kured's lock on {} {error}", location.object())),
            }
        }
        unknown.map_or(LockNamesTarget::No, LockNamesTarget::Unknown)
    }

    /// The state of this run's entries in kured's lock.
    pub fn lock_hold(&self) -> LockHold {
        let mut lock_hold = LockHold { held: true, take: Vec::new(), blocker: None };
        match self.locks() {
            // Without kured there is no lock to take.
            LockLocations::NotInstalled => {}
            LockLocations::Unreadable(why) => {
                lock_hold.held = false;
                lock_hold.blocker = Some(why);
            }
            LockLocations::Found(found) => {
                for location in &found {
                    match hold::take(location, self.node_name(), self.uid(), self.input.now) {
                        Ok(None) => {}
                        Ok(Some(text)) => {
                            lock_hold.held = false;
                            lock_hold.take.push(change(location, Some(text), LockChange::Take));
                        }
                        Err(why) => {
                            lock_hold.held = false;
                            lock_hold.blocker = Some(format!("{why} on {}", location.object()));
                        }
                    }
                }
            }
        }
        lock_hold
    }

    /// Ensures that kured cannot act during a run with another action. Requests the lock if needed.
    ///
    /// # Errors
    /// Why the lock is not held yet.
    pub fn hold_lock(&mut self) -> Result<(), String> {
        if self.uses_kured() {
            return Ok(());
        }
        let lock_hold = self.lock_hold();
        self.note_hold(&lock_hold);
        if lock_hold.held {
            return Ok(());
        }
        let why = match lock_hold.blocker {
            Some(why) => format!("cannot take kured's lock: {why} ({LOCK_HINT})"),
            None => "taking kured's lock".to_owned(),
        };
        self.effects.extend(lock_hold.take);
        Err(why)
    }

    /// Records when the run first holds the lock, and warns once if it loses it.
    fn note_hold(&mut self, lock_hold: &LockHold) {
        let installed = !matches!(self.locks(), LockLocations::NotInstalled);
        let before = self.status.kured.as_ref().is_some_and(|kured| kured.held_since.is_some());
        if lock_hold.held && installed && !before {
            let now = Time::from(self.input.now);
            self.kured_mut().held_since = Some(now);
        } else if !lock_hold.take.is_empty() && !before {
            // Persist this before taking the lock, so that the next leader checks the lock after a crash.
            self.kured_mut();
        }
        if !lock_hold.held && before {
            self.warn(match &lock_hold.blocker {
                None => "maint lost kured's lock during the run and is taking it again".to_owned(),
                Some(why) => {
                    format!("maint lost kured's lock during the run and cannot take it again: {why}")
                }
            });
        }
    }

    /// After commit: takes the lock again if it was lost, or marks the node as previously cordoned in kured's entry so
    /// that kured leaves the uncordon to maint. Both only preserve the current state, so they neither block the run nor
    /// wait for a halt.
    pub fn keep_lock(&mut self, node: &Node) {
        let phase = self.input.maintenance.phase();
        // After a phase change, leave this to the next step, which follows immediately.
        if !phase.is_committed() || self.status.phase != phase {
            return;
        }
        if self.status.kured.as_ref().is_some_and(|kured| kured.seen_lock.is_some()) {
            self.keep_cordon(node, phase);
        } else if !self.uses_kured() {
            let lock_hold = self.lock_hold();
            self.note_hold(&lock_hold);
            if !lock_hold.take.is_empty() {
                self.effects.extend(lock_hold.take);
                self.requeue_in(FAST_POLL_SECONDS);
            }
        }
    }

    fn keep_cordon(&mut self, node: &Node, phase: Phase) {
        let cordoned = self.owns_cordon(node) || (self.was_unschedulable() && node.unschedulable);
        // kured removes a cordon that it set itself.
        if !cordoned || phase == Phase::Settling {
            return;
        }
        let LockLocations::Found(found) = self.locks() else { return };
        for location in &found {
            if let Ok(Some(text)) = hold::keep_cordon(location, self.node_name()) {
                self.emit(change(location, Some(text), LockChange::KeepCordon));
                self.requeue_in(FAST_POLL_SECONDS);
            }
        }
    }

    /// Requests the removal of this run's entries from kured's lock.
    /// Fails if it is unknown whether the lock has such entries.
    pub fn release_lock(&mut self) -> Result<Released, String> {
        let found = match self.locks() {
            LockLocations::NotInstalled => return Ok(Released::Nothing),
            LockLocations::Unreadable(why) => return Err(why),
            LockLocations::Found(found) => found,
        };
        let mut released = Released::Nothing;
        for location in &found {
            match hold::release(location, self.node_name(), self.uid()) {
                Ok((false, _)) => {}
                Ok((true, after)) => {
                    self.emit(change(location, after, LockChange::Release));
                    released = Released::Requested;
                }
                Err(error) => return Err(format!("kured's lock on {} {error} ({LOCK_HINT})", location.object())),
            }
        }
        Ok(released)
    }

    /// Releases the lock at the end of a run. Returns true once the run has no entries in it.
    pub fn finish_lock_release(&mut self) -> bool {
        mutant!(KeepsLock => return true);
        // This run never touched a lock.
        if self.status.kured.is_none() {
            return true;
        }
        let effects = self.effects.len();
        let pending = match self.release_lock() {
            Ok(Released::Nothing) => {
                self.kured_mut().closing = None;
                self.set_pending_cleanup("");
                return true;
            }
            Ok(Released::Requested) if self.halt().is_free() => {
                self.requeue_in(0);
                return false;
            }
            Ok(Released::Requested) => {
                self.effects.truncate(effects);
                "maint holds kured's lock until unhalt".to_owned()
            }
            Err(why) => format!("cannot determine whether maint holds kured's lock: {why}"),
        };
        self.set_pending_cleanup(&pending);
        self.requeue_in(POLL_SECONDS);
        false
    }
}

/// The result of releasing the lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Released {
    /// The lock has no entries of this run.
    Nothing,
    /// The change was requested.
    Requested,
}

fn change(location: &LockLocation, after: Option<String>, why: LockChange) -> Effect {
    Effect::SetLock(SetLock {
        namespace: location.namespace.clone(),
        name: location.name.clone(),
        key: location.key.clone(),
        before: location.text.clone(),
        after,
        why,
    })
}
