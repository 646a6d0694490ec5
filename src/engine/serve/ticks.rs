//! Ticks that wake the controller when a window opens. This is the only module that uses tokio-cron-scheduler.
//!
//! That crate fixes a time zone's offset when a job is created, and knows no blackouts. It therefore gets one job at a
//! time, for the next opening that [`maint_core::scheduling::windows`] computes. It follows the wall clock, so a tick is on time
//! even after the clock was set or the machine was suspended. The gate `window` still decides, and requests have their
//! own timers, so a late or missed tick changes nothing.

use std::sync::Arc;
use std::time::Duration;

use maint_core::config::Settings;
use maint_core::jiff::Timestamp;
use tokio::sync::Notify;
use tokio_cron_scheduler::{Job, JobScheduler, JobSchedulerError};

use crate::runtime::Env;

/// The capacity of the scheduler's internal channels. A single job needs little.
const CHANNEL_SIZE: usize = 16;
/// How long after its time a tick counts as missed, so that the next one is scheduled.
const MISSED_AFTER: Duration = Duration::from_secs(60);

/// Notifies the result at each opening until shutdown. For production only, because it follows the real clock.
pub(super) fn at_window_starts(env: &Env, settings: Arc<Settings>) -> Arc<Notify> {
    at_times(env, move |now| settings.schedule().upcoming(now).next().map(|next| next.starts_at))
}

/// Notifies the result at each time that `next` returns for the current time.
fn at_times(env: &Env, next: impl Fn(Timestamp) -> Option<Timestamp> + Send + Sync + 'static) -> Arc<Notify> {
    let wake = Arc::new(Notify::new());
    let (task_env, task_wake) = (env.clone(), Arc::clone(&wake));
    drop(env.tasks.spawn(async move {
        if let Err(error) = run(&task_env, &task_wake, next).await {
            tracing::warn!(category = "ticks", %error, "continuing without ticks; requests use their own timers");
        }
    }));
    wake
}

async fn run(env: &Env, wake: &Notify, next: impl Fn(Timestamp) -> Option<Timestamp>) -> Result<(), JobSchedulerError> {
    if next(env.clock.now()).is_none() {
        return Ok(());
    }
    let mut scheduler = JobScheduler::new_with_channel_size(CHANNEL_SIZE).await?;
    scheduler.start().await?;
    let ticking = async {
        loop {
            let now = env.clock.now();
            let Some(at) = next(now) else { return Ok::<(), JobSchedulerError>(()) };
            // The scheduler adds whole seconds to the current second, and removes the job after it has run.
            let wait = Duration::from_secs((at.as_second() - now.as_second()).max(1).unsigned_abs());
            let fired = Arc::new(Notify::new());
            let fire = Arc::clone(&fired);
            let job = Job::new_one_shot(wait, move |_, _| fire.notify_one())?;
            scheduler.add(job).await?;
            tracing::debug!(%at, "scheduled a tick for the next window");
            if env.clock.timeout(wait + MISSED_AFTER, fired.notified()).await.is_ok() {
                tracing::debug!(%at, "a window opens");
                wake.notify_one();
            }
        }
    };
    let stopping = env.tasks.stopping();
    let result = stopping.run_until_cancelled(ticking).await.unwrap_or(Ok(()));
    scheduler.shutdown().await.and(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn ticks_are_never_early_and_the_next_one_is_scheduled() {
        let (env, owner) = Env::production();
        let start = env.clock.now().as_second();
        let times = [2, 3].map(|seconds| Timestamp::from_second(start + seconds).expect("a time"));
        // After the listed times, a tick is due every second, so that a slow machine still gets two.
        let wake = at_times(&env, move |now| Some(times.into_iter().find(|at| *at > now).unwrap_or(now)));
        for at in times {
            env.clock.timeout(Duration::from_secs(20), wake.notified()).await.expect("a tick");
            assert!(env.clock.now() >= at);
        }
        owner.stop(&env.clock, Duration::from_secs(20)).await.expect("the ticks stop");
    }
}
