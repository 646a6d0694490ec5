//! Watches the pods on a node during a drain, and before an early uncordon. The watch triggers refreshes and is checked just before each eviction.
//!
//! Pods are selected from fresh lists, not from this watch. The check only prevents a stale eviction, which would
//! consume a disruption budget before the API server compares the UID.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::watch;

use super::triggers::RequeueTriggers;
use super::watch::{WatchEvent, WatchTarget, Watches, watch as watch_changes, watch_with_gaps};
use crate::runtime::Clock;

/// Maximum number of tracked pods. A node has a few hundred at most. Untracked pods are read individually.
const MAX_PODS: usize = 2000;

/// The state of a pod according to the watch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WatchedPodState {
    /// The pod exists and is not terminating.
    Present,
    /// It is being deleted.
    Terminating,
    /// The pod was deleted.
    Gone,
    /// The watch is not running or has not reported this UID.
    Unknown,
}

/// The watched pods of one node, by UID.
#[derive(Clone)]
pub(super) struct PodWatch {
    watches: Option<Arc<dyn Watches>>,
    node: String,
    enabled: watch::Sender<bool>,
    states: watch::Sender<BTreeMap<String, WatchedPodState>>,
}

impl PodWatch {
    /// Creates the watch for a node. It starts only after [`Self::set_enabled`].
    pub(super) fn new(watches: Option<Arc<dyn Watches>>, node: String) -> Self {
        Self { watches, node, enabled: watch::Sender::new(false), states: watch::Sender::default() }
    }

    /// The node.
    pub(super) fn node(&self) -> &str {
        &self.node
    }

    /// Starts or stops the watch.
    pub(super) fn set_enabled(&self, enabled: bool) {
        self.enabled.send_if_modified(|now| std::mem::replace(now, enabled) != enabled);
    }

    /// Returns the current state of a pod.
    pub(super) fn state_of(&self, uid: &str) -> WatchedPodState {
        self.states.borrow().get(uid).copied().unwrap_or(WatchedPodState::Unknown)
    }

    /// Waits until the pod is terminating or deleted.
    pub(super) async fn wait_until_leaving(&self, uid: &str) {
        if self.states.subscribe().wait_for(|states| is_leaving(states, uid)).await.is_err() {
            // Unreachable in practice, because `self` owns the sender.
            std::future::pending::<()>().await;
        }
    }

    /// Whether the watch currently reports pods.
    pub(super) fn is_watching(&self) -> bool {
        !self.states.borrow().is_empty()
    }

    /// Runs the watches while they are enabled, and forwards pod deletions and budget changes to `triggers`.
    pub(super) async fn run(&self, clock: &Clock, triggers: &RequeueTriggers) -> ! {
        let mut enabled = self.enabled.subscribe();
        loop {
            if enabled.wait_for(|enabled| *enabled).await.is_err() {
                std::future::pending::<()>().await;
            }
            let Some(watches) = &self.watches else { std::future::pending::<!>().await };
            let on_node = WatchTarget::PodsOn(self.node.clone());
            let budgets =
                watch_changes(&**watches, clock, &WatchTarget::Budgets, |budget| triggers.on_budget_changed(&budget));
            let pods = watch_with_gaps(&**watches, clock, &on_node, |event| self.handle_event(event, triggers));
            tokio::select! {
                biased;
                _ended = enabled.wait_for(|enabled| !*enabled) => {}
                () = pods => {}
                () = budgets => {}
            }
            self.handle_event(None, triggers);
        }
    }

    fn handle_event(&self, event: Option<WatchEvent>, triggers: &RequeueTriggers) {
        match &event {
            Some(pod) if pod.finished => triggers.on_pod_finished(&pod.name),
            Some(pod) if pod.has_exited => triggers.on_container_exited(&pod.name),
            _ => {}
        }
        self.states.send_if_modified(|states| {
            let Some(WatchEvent { uid, gone: went, revision: (_, deleting), .. }) = event else {
                let some = !states.is_empty();
                states.clear();
                triggers.on_watch_ended();
                return some;
            };
            let now = match (went, deleting) {
                (true, _) => WatchedPodState::Gone,
                (false, true) => WatchedPodState::Terminating,
                (false, false) => WatchedPodState::Present,
            };
            if uid.is_empty() || (states.len() >= MAX_PODS && !states.contains_key(&uid)) {
                return false;
            }
            if went {
                triggers.on_pod_deleted(&uid);
            }
            states.insert(uid, now) != Some(now)
        });
    }
}

fn is_leaving(states: &BTreeMap<String, WatchedPodState>, uid: &str) -> bool {
    matches!(states.get(uid), Some(WatchedPodState::Terminating | WatchedPodState::Gone))
}
