//! What a reconciler keeps between the steps of a drain.

use std::sync::Arc;
use std::time::Duration;

use maint_core::drain::DrainTriggers;

use super::cached_facts::CachedFacts;
use super::evictions::Evictions;
use super::pods::PodWatch;
use super::steering::Steering;
use super::triggers::RequeueTriggers;
use crate::runtime::Clock;

/// The cordon alone starts the switchover of a database, and only the reads of steps show when its clients lose it.
const DATABASE_INTERVAL: Duration = Duration::from_secs(1);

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
        if !steers {
            self.is_steered = false;
            self.steering_ticket = None;
            return false;
        }
        !self.is_steered
    }

    /// Waits for the taints. They take time, so the next step reads all facts again.
    pub(super) async fn wait_for_taints(&mut self, clock: &Clock) {
        let has_database = self.awaits.as_ref().is_some_and(|awaits| awaits.databases);
        let taints = self.steering.before_drain(clock, &mut self.steering_ticket);
        self.is_steered =
            if has_database { clock.timeout(DATABASE_INTERVAL, taints).await.unwrap_or(false) } else { taints.await };
        self.cached = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_database_is_read_again_while_the_taints_are_written() {
        for (databases, seconds) in [(false, 10), (true, 1)] {
            let (env, _owner) = crate::testing::env();
            let mut drain = Drain::new(Evictions::default(), PodWatch::new(None, "n1".to_owned()), Arc::default());
            drain.awaits = Some(DrainTriggers { databases, ..DrainTriggers::default() });
            let started = env.clock.instant();
            drain.wait_for_taints(&env.clock).await;
            assert_eq!(env.clock.instant().duration_since(started).as_secs(), seconds);
            assert!(drain.awaits_taints(true), "no pod may move yet");
        }
    }
}
