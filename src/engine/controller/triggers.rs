//! When another look at a drain is worth its requests.
//!
//! The last step says what the drain waits for ([`Awaits`]); watches and answers say what happened. They decide
//! nothing: whatever they say, pods and budgets are read anew before anything is chosen. What they miss costs time
//! until the next look, never a wrong decision.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::FutureExt as _;
use maint_core::drain::{DrainTriggers, EvictionResponse};
use tokio::sync::Notify;

use super::watch::WatchEvent;

/// Pods and budgets that are kept at most of those that changed during one turn; beyond this all of them did.
const MAX_TRACKED_CHANGES: usize = 2000;

/// How much of the world is looked at.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Refresh {
    /// All that the step may ask.
    Full,
    /// What decides who goes next, where the rest was seen a few seconds ago.
    Partial,
}

/// What a drain waits for, and what came of it; a handle.
#[derive(Clone, Default)]
pub(super) struct RequeueTriggers(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    triggered: Notify,
}

#[derive(Default)]
struct State {
    awaits: Option<DrainTriggers>,
    /// Only a whole look is worth it.
    needs_full_refresh: bool,
    /// Pods that went, and budgets that opened, since the present turn began.
    gone: BTreeSet<String>,
    opened: BTreeSet<String>,
    /// What is known of the spec of each budget.
    budgets: BTreeMap<String, (i64, bool)>,
}

impl RequeueTriggers {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn trigger(&self) {
        self.0.triggered.notify_one();
    }

    /// A turn begins: what happened until now is in what it reads.
    pub(super) fn start_reconcile(&self) {
        let mut state = self.lock();
        state.needs_full_refresh = false;
        state.gone.clear();
        state.opened.clear();
        drop(state);
        // The permit of a nudge is taken.
        let _pending = self.0.triggered.notified().now_or_never();
    }

    /// A turn ends: what is waited for from now on. What happened since it began may not be in what it read.
    pub(super) fn wait_for(&self, awaits: Option<&DrainTriggers>) {
        let (gone, opened) = {
            let mut state = self.lock();
            state.awaits = awaits.cloned();
            (std::mem::take(&mut state.gone), std::mem::take(&mut state.opened))
        };
        for uid in gone {
            self.on_pod_deleted(&uid);
        }
        if opened.iter().any(|name| self.lock().waits_for(name)) {
            self.trigger();
        }
    }

    /// Waits for something that is worth a look.
    pub(super) async fn triggered(&self) -> Refresh {
        self.0.triggered.notified().await;
        if self.lock().needs_full_refresh { Refresh::Full } else { Refresh::Partial }
    }

    /// A pod of the node is gone.
    pub(super) fn on_pod_deleted(&self, uid: &str) {
        let mut locked = self.lock();
        let state = &mut *locked;
        if state.gone.len() < MAX_TRACKED_CHANGES {
            state.gone.insert(uid.to_owned());
        }
        let Some(awaits) = &mut state.awaits else { return };
        let expected = awaits.leaving.remove(uid);
        let before = awaits.groups.len();
        awaits.groups.retain_mut(|group| {
            group.remove(uid);
            !group.is_empty()
        });
        let drained = awaits.all_leaving && awaits.leaving.is_empty();
        state.needs_full_refresh |= drained;
        if drained || !expected || awaits.groups.len() < before {
            self.trigger();
        }
    }

    /// A budget changed.
    pub(super) fn on_budget_changed(&self, changed: &WatchEvent) {
        let WatchEvent { name, gone, revision, allows, .. } = changed;
        let mut state = self.lock();
        let known = if *gone { state.budgets.remove(name) } else { state.budgets.insert(name.clone(), *revision) };
        let spec_changed = known.is_some_and(|known| known != *revision);
        // What was spent, or cannot be spent yet, lets nobody go.
        if !(*gone || *allows || spec_changed) {
            return;
        }
        if state.opened.len() < MAX_TRACKED_CHANGES {
            state.opened.insert(name.clone());
        }
        if state.waits_for(name) {
            self.trigger();
        }
    }

    /// The API answered to an eviction, or it was not sent; `idle`: no other is on its way or will be sent.
    pub(super) fn on_response(&self, uid: &str, answer: Option<&EvictionResponse>, idle: bool) {
        match answer {
            Some(EvictionResponse::Accepted) => {}
            Some(EvictionResponse::Gone) => self.on_pod_deleted(uid),
            _ => return self.trigger(),
        }
        if idle && self.lock().awaits.as_ref().is_some_and(|awaits| awaits.more) {
            self.trigger();
        }
    }

    /// The watch on the node's pods ended: who went meanwhile is not told.
    pub(super) fn on_watch_ended(&self) {
        if self.lock().awaits.is_some() {
            self.trigger();
        }
    }
}

impl State {
    fn waits_for(&self, budget: &str) -> bool {
        self.awaits.as_ref().is_some_and(|awaits| awaits.any_budget || awaits.budgets.contains(budget))
    }
}

#[cfg(test)]
mod tests {
    use super::super::watch::NodeState;
    use super::*;

    /// A change of a budget: whether it is gone, its generation, whether it allows a disruption.
    fn budget(name: &str, gone: bool, generation: i64, allows: bool) -> WatchEvent {
        let (name, uid) = (name.to_owned(), String::new());
        WatchEvent {
            name,
            uid,
            gone,
            revision: (generation, false),
            allows,
            annotations: BTreeMap::new(),
            node: NodeState::default(),
            slice: None,
        }
    }

    fn uids(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    fn pending_refresh(triggers: &RequeueTriggers) -> Option<Refresh> {
        triggers.triggered().now_or_never()
    }

    #[test]
    fn finished_wave_triggers_partial_and_finished_drain_full_refresh() {
        let all = DrainTriggers { leaving: uids(&["a", "b"]), all_leaving: true, ..DrainTriggers::default() };
        let wave = DrainTriggers {
            leaving: uids(&["a", "b", "c"]),
            groups: vec![uids(&["a", "b"])],
            ..DrainTriggers::default()
        };
        let again = Some(Refresh::Partial);
        let rows: [(&str, &DrainTriggers, &[(&str, Option<Refresh>)]); 4] = [
            ("all", &all, &[("a", None), ("b", Some(Refresh::Full))]),
            ("a wave", &wave, &[("c", None), ("a", None), ("b", again)]),
            ("one that was not to go", &wave, &[("x", again), ("a", None)]),
            ("told twice", &all, &[("a", None), ("a", again)]),
        ];
        for (row, awaits, went) in rows {
            let triggers = RequeueTriggers::default();
            triggers.start_reconcile();
            triggers.wait_for(Some(awaits));
            for (uid, expected) in went {
                triggers.on_pod_deleted(uid);
                assert_eq!(pending_refresh(&triggers), *expected, "{row}: {uid}");
            }
        }
    }

    #[test]
    fn awaited_budget_triggers_when_it_opens() {
        let waits = DrainTriggers { budgets: uids(&["shop/web"]), ..DrainTriggers::default() };
        let any = DrainTriggers { any_budget: true, ..DrainTriggers::default() };
        let rows = [
            ("it allows one", &waits, budget("shop/web", false, 1, true), true),
            ("it allows none", &waits, budget("shop/web", false, 1, false), false),
            ("it was changed", &waits, budget("shop/web", false, 2, false), true),
            ("it is gone", &waits, budget("shop/web", true, 1, false), true),
            ("another one", &waits, budget("shop/api", false, 1, true), false),
            ("any", &any, budget("shop/api", false, 1, true), true),
        ];
        for (row, awaits, change, expected) in rows {
            let triggers = RequeueTriggers::default();
            triggers.on_budget_changed(&budget("shop/web", false, 1, false));
            triggers.start_reconcile();
            triggers.wait_for(Some(awaits));
            triggers.on_budget_changed(&change);
            assert_eq!(pending_refresh(&triggers), expected.then_some(Refresh::Partial), "{row}");
        }
    }

    /// What happens while a turn reads may come too late for its lists, and too early for what it waits for.
    #[test]
    fn replays_events_during_a_reconcile_but_not_earlier_ones() {
        let awaits = DrainTriggers {
            budgets: uids(&["shop/web"]),
            leaving: uids(&["a"]),
            groups: vec![uids(&["a"])],
            ..DrainTriggers::default()
        };
        let happens: [(&str, fn(&RequeueTriggers)); 2] = [
            ("a pod goes", |triggers| triggers.on_pod_deleted("a")),
            ("a budget opens", |triggers| triggers.on_budget_changed(&budget("shop/web", false, 1, true))),
        ];
        for (row, happens) in happens {
            let triggers = RequeueTriggers::default();
            triggers.start_reconcile();
            happens(&triggers);
            triggers.wait_for(Some(&awaits));
            assert_eq!(pending_refresh(&triggers), Some(Refresh::Partial), "{row} during it");
            let triggers = RequeueTriggers::default();
            triggers.wait_for(Some(&awaits));
            happens(&triggers);
            triggers.start_reconcile();
            triggers.wait_for(Some(&awaits));
            assert_eq!(pending_refresh(&triggers), None, "{row} before it");
            let triggers = RequeueTriggers::default();
            triggers.start_reconcile();
            triggers.wait_for(None);
            happens(&triggers);
            assert_eq!(pending_refresh(&triggers), None, "{row} while nothing is drained");
        }
    }

    #[test]
    fn responses_trigger_unless_accepted_with_nothing_to_do() {
        let more = DrainTriggers { more: true, ..DrainTriggers::default() };
        let refused =
            EvictionResponse::RefusedByBudget { budget: None, message: "no".to_owned(), retry_after_seconds: None };
        let rows = [
            ("accepted", &DrainTriggers::default(), Some(EvictionResponse::Accepted), true, false),
            ("accepted, and more are to be asked", &more, Some(EvictionResponse::Accepted), true, true),
            ("accepted, and others are on their way", &more, Some(EvictionResponse::Accepted), false, false),
            ("refused", &DrainTriggers::default(), Some(refused), false, true),
            ("not sent", &DrainTriggers::default(), None, false, true),
        ];
        for (row, awaits, answer, idle, expected) in rows {
            let triggers = RequeueTriggers::default();
            triggers.wait_for(Some(awaits));
            triggers.on_response("a", answer.as_ref(), idle);
            assert_eq!(pending_refresh(&triggers), expected.then_some(Refresh::Partial), "{row}");
        }
    }
}
