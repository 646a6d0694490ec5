//! Periodic ticks that wake the controller. This is the only module that uses tokio-cron-scheduler.
//!
//! That crate polls the real clock twice a second, fixes a time zone's offset when a job is created, drops missed ticks
//! and lets jobs overlap. None of this matters here, because the schedule is in UTC and the controller evaluates
//! [`maint_core::windows`] itself when it wakes. Pending ticks are merged, and without ticks the controller checks just
//! as often.

use std::sync::Arc;

use tokio::sync::Notify;
use tokio_cron_scheduler::{Job, JobScheduler, JobSchedulerError};

/// Every half minute, in UTC: second, minute, hour, day, month, weekday.
const EVERY_30_SECONDS: &str = "0,30 * * * * *";
/// The capacity of the scheduler's internal channels. A single job needs little.
const CHANNEL_SIZE: usize = 16;

/// Ticks could not be started.
#[derive(Debug, Clone, thiserror::Error)]
#[error("cannot start the tick scheduler: {0}")]
pub struct TickError(#[from] JobSchedulerError);

impl TickError {
    /// The label for metrics and Events.
    pub const fn category(&self) -> &'static str {
        "ticks"
    }
}

/// A running scheduler. It ticks until it is stopped, or the runtime ends.
pub struct Ticks(JobScheduler);

impl Ticks {
    /// Starts the ticks. For production only, because they follow the real clock.
    /// Fails if the scheduler does not start. The caller can continue without ticks.
    pub async fn start(wake: Arc<Notify>) -> Result<Self, TickError> {
        Self::with_schedule(EVERY_30_SECONDS, wake).await
    }

    async fn with_schedule(schedule: &str, wake: Arc<Notify>) -> Result<Self, TickError> {
        let scheduler = JobScheduler::new_with_channel_size(CHANNEL_SIZE).await?;
        scheduler.add(Job::new(schedule, move |_, _| wake.notify_one())?).await?;
        scheduler.start().await?;
        Ok(Self(scheduler))
    }

    /// Stops the ticks within a second. A job that is already running completes.
    pub async fn stop(mut self) {
        if let Err(error) = self.0.shutdown().await {
            tracing::debug!(%error, "cannot stop the tick scheduler");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::runtime::Clock;

    #[tokio::test]
    async fn ticks_wake_repeatedly() {
        let (clock, wake) = (Clock::real(), Arc::new(Notify::new()));
        let ticks = Ticks::with_schedule("* * * * * *", Arc::clone(&wake)).await.expect("it starts");
        for tick in ["a first", "a second"] {
            clock.timeout(Duration::from_secs(20), wake.notified()).await.expect(tick);
        }
        ticks.stop().await;
    }

    #[tokio::test]
    async fn the_default_schedule_is_valid() {
        let ticks = Ticks::start(Arc::new(Notify::new())).await.expect("it starts");
        ticks.stop().await;
        let invalid = Ticks::with_schedule("every night", Arc::new(Notify::new())).await.map(drop);
        assert_eq!(invalid.map_err(|error| error.category()), Err("ticks"));
    }
}
