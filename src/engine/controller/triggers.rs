//! Decides when an event justifies refreshing a drain.
//!
//! The last step states what the drain waits for ([`DrainTriggers`]), and watches and eviction responses report what happened.
//! Pods and budgets are always read again before a decision, so a missed event only causes a delay.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::FutureExt as _;
use maint_core::drain::{DrainTriggers, EvictionResponse};
use tokio::sync::Notify;

use super::watch::WatchEvent;

/// Maximum number of changed pods, and of changed budgets, tracked during one reconcile.
const MAX_TRACKED_CHANGES: usize = 2000;

/// How much of the cluster state to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Refresh {
    /// Everything that the step may need.
    Full,
    /// Only what is needed to select the next pods. The rest comes from the cache.
    Partial,
}

/// A handle that matches events against what a drain waits for.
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
    /// Whether the next refresh must be a full one.
    needs_full_refresh: bool,
    /// The pods that were deleted and the budgets that opened since the current reconcile started.
    gone: BTreeSet<String>,
    opened: BTreeSet<String>,
    /// The last known generation and deletion state of each budget.
    budgets: BTreeMap<String, (i64, bool)>,
    /// The run's own pods whose end it waits for, as `namespace/name`.
    own_pods: BTreeSet<String>,
}

impl RequeueTriggers {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn trigger(&self) {
        self.0.triggered.notify_one();
    }

    /// Marks the start of a reconcile. Earlier events are discarded, because its reads include them.
    pub(super) fn start_reconcile(&self) {
        let mut state = self.lock();
        state.needs_full_refresh = false;
        state.gone.clear();
        state.opened.clear();
        drop(state);
        // Consume a pending notification.
        let _pending = self.0.triggered.notified().now_or_never();
    }

    /// Sets what to wait for at the end of a reconcile. Events since its start are replayed, because its reads may have
    /// missed them.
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

    /// Waits for a trigger and returns the kind of refresh that it needs.
    pub(super) async fn triggered(&self) -> Refresh {
        self.0.triggered.notified().await;
        if self.lock().needs_full_refresh { Refresh::Full } else { Refresh::Partial }
    }

    /// Handles the deletion of a pod on the node.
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

    /// Triggers a full refresh once the pod of this name has finished.
    pub(super) fn wait_for_pod(&self, namespace: &str, name: &str) {
        self.lock().own_pods.insert(format!("{namespace}/{name}"));
    }

    /// Handles a pod on the node that has succeeded or failed. `pod` is `namespace/name`.
    pub(super) fn on_pod_finished(&self, pod: &str) {
        let mut state = self.lock();
        if state.own_pods.remove(pod) {
            state.needs_full_refresh = true;
            self.trigger();
        }
    }

    /// Handles a pod on the node that may have written its result, but has not finished yet.
    pub(super) fn on_container_exited(&self, pod: &str) {
        let mut state = self.lock();
        if state.own_pods.contains(pod) {
            state.needs_full_refresh = true;
            self.trigger();
        }
    }

    /// Handles a change to a budget.
    pub(super) fn on_budget_changed(&self, changed: &WatchEvent) {
        let WatchEvent { name, gone, revision, allows, .. } = changed;
        let mut state = self.lock();
        let known = if *gone { state.budgets.remove(name) } else { state.budgets.insert(name.clone(), *revision) };
        let spec_changed = known.is_some_and(|known| known != *revision);
        // A budget that is exhausted or not ready allows no eviction.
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

    /// Handles the response to an eviction, or `None` if it was not sent. `idle` means that no other eviction is
    /// pending or in flight.
    pub(super) fn on_response(&self, uid: &str, response: Option<&EvictionResponse>, idle: bool) {
        match response {
            Some(EvictionResponse::Accepted) => {}
            Some(EvictionResponse::Gone) => self.on_pod_deleted(uid),
            _ => return self.trigger(),
        }
        if idle && self.lock().awaits.as_ref().is_some_and(|awaits| awaits.more) {
            self.trigger();
        }
    }

    /// Handles the end of the pod watch, after which deletions may be missed.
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

    /// Builds a watch event for a budget.
    fn budget(name: &str, gone: bool, generation: i64, allows: bool) -> WatchEvent {
        let (name, uid) = (name.to_owned(), String::new());
        WatchEvent {
            name,
            uid,
            gone,
            revision: (generation, false),
            allows,
            finished: false,
            has_exited: false,
            annotations: BTreeMap::new(),
            node: NodeState::default(),
            slice: None,
            shutdown: None,
        }
    }

    fn uids(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    fn pending_refresh(triggers: &RequeueTriggers) -> Option<Refresh> {
        triggers.triggered().now_or_never()
    }

    #[test]
    fn exit_and_end_of_the_awaited_pod_each_trigger_one_refresh() {
        let triggers = RequeueTriggers::default();
        triggers.wait_for_pod("maint-actions", "preflight");
        triggers.wait_for_pod("maint-canary", "canary-preflight");
        triggers.on_pod_finished("default/preflight");
        triggers.on_container_exited("default/other");
        assert_eq!(pending_refresh(&triggers), None);
        triggers.on_container_exited("maint-actions/preflight");
        assert_eq!(pending_refresh(&triggers), Some(Refresh::Full));
        triggers.on_pod_finished("maint-actions/preflight");
        assert_eq!(pending_refresh(&triggers), Some(Refresh::Full));
        triggers.on_pod_finished("maint-actions/preflight");
        assert_eq!(pending_refresh(&triggers), None);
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
            ("an unexpected pod", &wave, &[("x", again), ("a", None)]),
            ("reported twice", &all, &[("a", None), ("a", again)]),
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

    /// An event during a reconcile may be too late for its reads and too early for `wait_for`.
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
            ("accepted, and more pods remain", &more, Some(EvictionResponse::Accepted), true, true),
            ("accepted, and others are in flight", &more, Some(EvictionResponse::Accepted), false, false),
            ("refused", &DrainTriggers::default(), Some(refused), false, true),
            ("not sent", &DrainTriggers::default(), None, false, true),
        ];
        for (row, awaits, response, idle, expected) in rows {
            let triggers = RequeueTriggers::default();
            triggers.wait_for(Some(awaits));
            triggers.on_response("a", response.as_ref(), idle);
            assert_eq!(pending_refresh(&triggers), expected.then_some(Refresh::Partial), "{row}");
        }
    }
}
