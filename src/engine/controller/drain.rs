//! What a reconciler keeps between the steps of a drain.

use std::sync::Arc;

use maint_core::drain::DrainTriggers;

use super::cached_facts::CachedFacts;
use super::evictions::Evictions;
use super::pods::PodWatch;
use super::steering::Steering;
use super::triggers::RequeueTriggers;
use crate::runtime::Clock;

/// What a reconciler keeps between the steps of a drain.
pub(super) struct Drain {
    /// Pending and in-flight evictions.
    pub(super) evictions: Evictions,
    /// The watch on the node's pods.
    pub(super) pods: PodWatch,
    /// The requeue triggers.
    pub(super) triggers: RequeueTriggers,
    /// The last full refresh whose gates passed.
    pub(super) cached: Option<CachedFacts>,
    /// What the drain was waiting for at the last step.
    pub(super) awaits: Option<DrainTriggers>,
    /// Wakes the task that taints the waiting nodes.
    steering: Arc<Steering>,
    /// Whether the drain has waited for those taints since it began or was last halted.
    is_steered: bool,
    /// The drain's request for the taints.
    steering_ticket: Option<u64>,
}

impl Drain {
    pub(super) fn new(evictions: Evictions, pods: PodWatch, steering: Arc<Steering>) -> Self {
        let triggers = RequeueTriggers::default();
        Self {
            evictions,
            pods,
            triggers,
            cached: None,
            awaits: None,
            steering,
            is_steered: false,
            steering_ticket: None,
        }
    }

    /// Cancels the evictions that are not sent yet.
    pub(super) fn cancel_unsent(&self, clock: &Clock) {
        self.evictions.submit(&[], clock.instant(), clock);
    }

    /// Whether the evictions must wait for the taints. `steers` says whether the run drains with steering in this step.
    pub(super) fn awaits_taints(&mut self, steers: bool) -> bool {
        self.is_steered &= steers;
        self.steering_ticket = self.steering_ticket.filter(|_| steers);
        steers && !self.is_steered
    }

    /// Waits for the taints. They take time, so the next step reads all facts again.
    pub(super) async fn wait_for_taints(&mut self, clock: &Clock) {
        self.is_steered = self.steering.before_drain(clock, &mut self.steering_ticket).await;
        self.cached = None;
    }
}
