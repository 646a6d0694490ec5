//! kured's lock as a run sees it: whom it names, and our own entries in it.
//!
//! Where several DaemonSets run kured (pools of nodes), all their locks are meant: any of them may let a node go down.

use super::Effect;
use super::effect::{LockChange, SetLock};
use super::run::{FAST_POLL_SECONDS, POLL_SECONDS, Run};
use crate::api::{MessageKind, Phase, Time};
use crate::facts::{DaemonSet, Node, Observation};
use crate::kured::{LockLocation, LockLocations, find_locks, hold};
use crate::mutant;

/// Command that shows who holds kured's lock.
pub(super) const LOCK_HINT: &str = "look: maint lock show";
/// Stands behind the message of a record that is over and still has something in the cluster.
const CLEANUP_SEPARATOR: &str = "; still: ";

/// Whether kured's lock names the target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum LockNamesTarget {
    /// kured is not installed: there is no lock.
    NoLock,
    /// It does not.
    No,
    /// It does, expired or not; `created` of the entry, if it has one.
    Yes(String),
    /// It could not be read or understood.
    Unknown(String),
}

/// Our own entries in kured's lock.
pub(super) struct LockHold {
    /// No kured can take the lock, thanks to us.
    pub(super) held: bool,
    /// What would make it so, as far as it can be done now.
    pub(super) take: Vec<Effect>,
    /// Why it cannot be done now.
    pub(super) blocker: Option<String>,
}

impl Run<'_> {
    /// kured's locks, as fresh as a decision needs.
    pub(super) fn locks(&self) -> LockLocations {
        let daemon_sets = &self.input.facts.daemon_sets;
        let known = matches!(daemon_sets, Observation::Known { .. });
        if known && self.current(daemon_sets, <DaemonSet as crate::facts::Source>::SPEC.max_age_seconds).is_none() {
            return LockLocations::Unreadable("the DaemonSets were read too long ago".to_owned());
        }
        find_locks(self.input.facts)
    }

    /// Whether kured's lock names the target.
    pub(super) fn lock_names_target(&self) -> LockNamesTarget {
        let found = match self.locks() {
            LockLocations::NotInstalled => return LockNamesTarget::NoLock,
            LockLocations::Unreadable(why) => return LockNamesTarget::Unknown(why),
            LockLocations::Found(found) => found,
        };
        let mut unknown = None;
        for place in &found {
            match hold::read(place) {
                Ok(lock) => {
                    let mut entries = lock.iter().flat_map(|lock| &lock.entries);
                    if let Some(entry) = entries.find(|entry| entry.node_id == self.node_name()) {
                        return LockNamesTarget::Yes(entry.created.map(|at| at.to_string()).unwrap_or_default());
                    }
                }
                Err(error) => unknown = Some(format!("kured's lock on {} {error}", place.object())),
            }
        }
        unknown.map_or(LockNamesTarget::No, LockNamesTarget::Unknown)
    }

    /// Our entries in kured's lock.
    pub(super) fn lock_hold(&self) -> LockHold {
        let mut lock_hold = LockHold { held: true, take: Vec::new(), blocker: None };
        match self.locks() {
            // Nobody can take what is not there.
            LockLocations::NotInstalled => {}
            LockLocations::Unreadable(why) => {
                lock_hold.held = false;
                lock_hold.blocker = Some(why);
            }
            LockLocations::Found(found) => {
                for place in &found {
                    match hold::take(place, self.node_name(), self.uid(), self.input.now) {
                        Ok(None) => {}
                        Ok(Some(text)) => {
                            lock_hold.held = false;
                            lock_hold.take.push(change(place, Some(text), LockChange::Take));
                        }
                        Err(why) => {
                            lock_hold.held = false;
                            lock_hold.blocker = Some(format!("{why} on {}", place.object()));
                        }
                    }
                }
            }
        }
        lock_hold
    }

    /// With another action than kured: whether no kured can act meanwhile. What can be done about it is asked for.
    ///
    /// # Errors
    /// Why it is not so yet.
    pub(super) fn hold_lock(&mut self) -> Result<(), String> {
        if self.uses_kured() {
            return Ok(());
        }
        let lock_hold = self.lock_hold();
        self.note_hold(&lock_hold);
        if lock_hold.held {
            return Ok(());
        }
        let why = lock_hold.blocker.map_or_else(
            || "kured's lock is being taken".to_owned(),
            |why| format!("kured's lock cannot be taken: {why} ({LOCK_HINT})"),
        );
        self.effects.extend(lock_hold.take);
        Err(why)
    }

    /// Notes once that we hold the lock, and warns once if it went.
    fn note_hold(&mut self, lock_hold: &LockHold) {
        let installed = !matches!(self.locks(), LockLocations::NotInstalled);
        let before = self.status.kured.as_ref().is_some_and(|kured| kured.held_since.is_some());
        if lock_hold.held && installed && !before {
            let now = Time::from(self.input.now);
            self.kured_mut().held_since = Some(now);
        } else if !lock_hold.take.is_empty() && !before {
            // Written before it is taken, so that whoever comes after a crash looks for it.
            self.kured_mut();
        }
        if !lock_hold.held && before {
            self.warn(match &lock_hold.blocker {
                None => "our hold of kured's lock went while the run was in flight; it is taken again".to_owned(),
                Some(why) => {
                    format!(
                        "our hold of kured's lock went while the run was in flight, and cannot be taken again: {why}"
                    )
                }
            });
        }
    }

    /// After commit: our hold is taken again if it went, and kured's entry for the node says that it was cordoned
    /// before, so that kured leaves the uncordon to us. Neither holds the run up, and a halt holds up neither: both
    /// only keep things as they are.
    pub(super) fn keep_lock(&mut self, node: &Node) {
        let phase = self.input.record.phase();
        // In a new phase it is the next look's business, which comes at once.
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
        // A cordon that kured itself set is kured's to take off.
        if !cordoned || phase == Phase::Settling {
            return;
        }
        let LockLocations::Found(found) = self.locks() else { return };
        for place in &found {
            if let Ok(Some(text)) = hold::keep_cordon(place, self.node_name()) {
                self.emit(change(place, Some(text), LockChange::KeepCordon));
                self.requeue_in(FAST_POLL_SECONDS);
            }
        }
    }

    /// Asks for our entries to be taken out of kured's lock.
    ///
    /// # Errors
    /// Why it cannot be known whether some are in it.
    pub(super) fn release_lock(&mut self) -> Result<Released, String> {
        let found = match self.locks() {
            LockLocations::NotInstalled => return Ok(Released::Nothing),
            LockLocations::Unreadable(why) => return Err(why),
            LockLocations::Found(found) => found,
        };
        let mut released = Released::Nothing;
        for place in &found {
            match hold::release(place, self.node_name(), self.uid()) {
                Ok((false, _)) => {}
                Ok((true, after)) => {
                    self.emit(change(place, after, LockChange::Release));
                    released = Released::Requested;
                }
                Err(error) => return Err(format!("kured's lock on {} {error} ({LOCK_HINT})", place.object())),
            }
        }
        Ok(released)
    }

    /// The last act of a run: true once nothing of ours is in kured's lock.
    pub(super) fn finish_lock_release(&mut self) -> bool {
        mutant!(KeepsLock => return true);
        // A record that never came near a lock has nothing in it.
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
                "kured's lock stays ours until unhalt".to_owned()
            }
            Err(why) => format!("whether kured's lock is ours is not known: {why}"),
        };
        self.set_pending_cleanup(&pending);
        self.requeue_in(POLL_SECONDS);
        false
    }

    /// Says behind the message what is left; nothing once nothing is.
    pub(super) fn set_pending_cleanup(&mut self, what: &str) {
        let why = self.status.message.split(CLEANUP_SEPARATOR).next().unwrap_or_default().to_owned();
        self.status.message = if what.is_empty() { why } else { format!("{why}{CLEANUP_SEPARATOR}{what}") };
    }
}

/// Whether nobody can act any more on a grant that was withdrawn; until then the lock stays ours.
pub(super) fn may_end(run: &mut Run<'_>, node: Option<&Node>) -> bool {
    let Some(closing) = run.closing().cloned() else { return true };
    mutant!(NeverCloses => return true);
    if matches!(run.locks(), LockLocations::NotInstalled) || run.is_spent(&closing, node) {
        return true;
    }
    let lock_hold = run.lock_hold();
    if lock_hold.held {
        run.record_lock_taken();
    }
    run.effects.extend(lock_hold.take);
    let until = run.until_spent();
    let what = match lock_hold.blocker {
        None => format!("kured's lock stays ours {until}"),
        Some(why) => {
            format!("kured's lock cannot be taken to close the grant: {why} ({LOCK_HINT}); it waits {until}")
        }
    };
    run.set_pending_cleanup(&what);
    run.notify_if_closing_is_slow(MessageKind::BackedOut, "warning", &format!("no other node can start, {what}"));
    run.requeue_in(POLL_SECONDS);
    false
}

/// What came of giving the lock back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Released {
    /// None of its entries is ours.
    Nothing,
    /// The change is asked for.
    Requested,
}

fn change(place: &LockLocation, after: Option<String>, why: LockChange) -> Effect {
    Effect::SetLock(SetLock {
        namespace: place.namespace.clone(),
        name: place.name.clone(),
        key: place.key.clone(),
        before: place.text.clone(),
        after,
        why,
    })
}
