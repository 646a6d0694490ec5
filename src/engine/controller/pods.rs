//! What a watch shows of the pods on a node while it is drained: asked right before each eviction, and what wakes.
//!
//! It decides nothing: which pods go is decided on fresh lists. It only keeps an eviction from being sent for a pod that
//! has changed since, since a stale one takes from a budget before its uid is looked at.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use tokio::sync::watch;

use super::triggers::RequeueTriggers;
use super::watch::{WatchEvent, WatchTarget, Watches, watch as watch_changes, watch_with_gaps};
use crate::runtime::Clock;

/// Pods kept at most. A node has a few hundred at the very most; beyond this they are read one by one.
const MAX_PODS: usize = 2000;

/// What the watch shows of a pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WatchedPodState {
    /// It is there, alive.
    Present,
    /// It is being deleted.
    Terminating,
    /// It is gone.
    Gone,
    /// The watch says nothing: it is not at work, or never showed this uid.
    Unknown,
}

/// The pods of one node, by uid.
#[derive(Clone)]
pub(super) struct PodWatch {
    watches: Option<Arc<dyn Watches>>,
    node: String,
    enabled: watch::Sender<bool>,
    states: watch::Sender<BTreeMap<String, WatchedPodState>>,
}

impl PodWatch {
    /// Those of this node; nothing is watched before [`Self::want`].
    pub(super) fn new(watches: Option<Arc<dyn Watches>>, node: String) -> Self {
        Self { watches, node, enabled: watch::Sender::new(false), states: watch::Sender::default() }
    }

    /// The node.
    pub(super) fn node(&self) -> &str {
        &self.node
    }

    /// Begins to watch, or ends it.
    pub(super) fn set_enabled(&self, enabled: bool) {
        self.enabled.send_if_modified(|now| std::mem::replace(now, enabled) != enabled);
    }

    /// What is shown of a pod now.
    pub(super) fn state_of(&self, uid: &str) -> WatchedPodState {
        self.states.borrow().get(uid).copied().unwrap_or(WatchedPodState::Unknown)
    }

    /// Waits until a pod is shown to be ending or gone.
    pub(super) async fn wait_until_leaving(&self, uid: &str) {
        let leaves = |states: &BTreeMap<String, WatchedPodState>| {
            matches!(states.get(uid), Some(WatchedPodState::Terminating | WatchedPodState::Gone))
        };
        if self.states.subscribe().wait_for(leaves).await.is_err() {
            // The sender lives in `self`: this cannot come before our own end.
            std::future::pending::<()>().await;
        }
    }

    /// Whether the watch shows the pods now.
    pub(super) fn is_watching(&self) -> bool {
        !self.states.borrow().is_empty()
    }

    /// Watches while it is wanted. What it shows is told on: each pod that went, each budget that changed.
    pub(super) async fn run(&self, clock: &Clock, triggers: &RequeueTriggers) -> Infallible {
        let mut enabled = self.enabled.subscribe();
        loop {
            if enabled.wait_for(|enabled| *enabled).await.is_err() {
                std::future::pending::<()>().await;
            }
            let Some(watches) = &self.watches else { return std::future::pending().await };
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
