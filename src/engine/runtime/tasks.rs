//! Owned tasks. A replica owns every task that it spawns, so dropping the owner has the effect of a crash.

#![expect(clippy::disallowed_methods, reason = "the one place that spawns")]

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::Instrument as _;

use super::{Clock, TimedOut};

/// Spawns tasks of one owner. Clones are handles; they do not keep the tasks alive.
#[derive(Debug, Clone)]
pub struct Tasks {
    tracker: TaskTracker,
    stop: CancellationToken,
    crash: CancellationToken,
    pause: Pause,
}

/// Pauses and resumes an owner's tasks, like SIGSTOP and SIGCONT. Time passes, timers expire and responses arrive, but
/// the tasks see none of it until they resume.
#[derive(Debug, Clone, Default)]
pub struct Pause(Arc<Mutex<Paused>>);

#[derive(Debug, Default)]
struct Paused {
    paused: bool,
    waiting: Vec<Waker>,
}

impl Pause {
    fn with<T>(&self, update: impl FnOnce(&mut Paused) -> T) -> T {
        update(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Stops polling the owner's tasks. A poll in progress completes.
    pub fn pause(&self) {
        self.with(|state| state.paused = true);
    }

    /// Resumes the tasks in the order in which they were woken while paused.
    pub fn resume(&self) {
        let waiting = self.with(|state| {
            state.paused = false;
            std::mem::take(&mut state.waiting)
        });
        waiting.into_iter().for_each(Waker::wake);
    }

    /// Whether the tasks are paused. If so, registers `waker` to be woken on resume.
    pub fn poll_paused(&self, waker: &Waker) -> bool {
        self.with(|state| {
            if state.paused && !state.waiting.iter().any(|known| known.will_wake(waker)) {
                state.waiting.push(waker.clone());
            }
            state.paused
        })
    }
}

/// A future that is not polled while its owner is paused.
struct Pausable<F> {
    pause: Pause,
    future: Pin<Box<F>>,
}

impl<F: Future> Future for Pausable<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        if self.pause.poll_paused(context.waker()) {
            return Poll::Pending;
        }
        self.future.as_mut().poll(context)
    }
}

/// Owns all tasks spawned through its [`Tasks`]. Dropping it aborts them.
#[derive(Debug)]
pub struct TaskOwner(Tasks);

impl TaskOwner {
    /// Creates an owner without tasks.
    pub(super) fn new() -> Self {
        Self(Tasks {
            tracker: TaskTracker::new(),
            stop: CancellationToken::new(),
            crash: CancellationToken::new(),
            pause: Pause::default(),
        })
    }

    /// Returns a handle that pauses and resumes the tasks.
    pub fn pause(&self) -> Pause {
        self.0.pause.clone()
    }

    /// Returns a handle that spawns tasks.
    pub fn tasks(&self) -> Tasks {
        self.0.clone()
    }

    /// Aborts every task at its current await point, as if the process were killed, and waits until all are gone.
    pub async fn crash(self) {
        self.0.crash.cancel();
        self.0.tracker.close();
        self.0.tracker.wait().await;
    }

    /// Signals every task to stop and waits for them.
    /// Fails if tasks are still running after `limit`. They are then aborted.
    pub async fn stop(self, clock: &Clock, limit: Duration) -> Result<(), TimedOut> {
        self.0.stop.cancel();
        self.0.tracker.close();
        clock.timeout(limit, self.0.tracker.wait()).await
    }
}

impl Drop for TaskOwner {
    fn drop(&mut self) {
        self.0.crash.cancel();
    }
}

impl Tasks {
    /// Spawns a task in the current span. Its handle yields `None` if the owner is dropped before the task ends.
    pub fn spawn<F>(&self, future: F) -> JoinHandle<Option<F::Output>>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        let crash = self.crash.clone();
        let future = Pausable { pause: self.pause.clone(), future: Box::pin(future.in_current_span()) };
        tokio::spawn(self.tracker.track_future(async move { crash.run_until_cancelled_owned(future).await }))
    }

    /// A token that is cancelled when the owner signals its tasks to stop. Use a child token to stop only some of them.
    pub fn stopping(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// The number of running tasks.
    pub fn count(&self) -> usize {
        self.tracker.len()
    }
}

#[cfg(test)]
mod tests {
    use super::super::Env;
    use super::*;

    fn env() -> (Env, TaskOwner) {
        Env::simulated("2026-03-01T02:00:00Z".parse().expect("a time"), 1)
    }

    #[tokio::test(start_paused = true)]
    async fn dropping_the_owner_aborts_its_tasks() {
        let (env, owner) = env();
        let alive = Arc::new(());
        let held = Arc::clone(&alive);
        // Like every reconciler, the task holds a handle to its owner. That must not keep it alive.
        let inner = env.clone();
        let handle = env.tasks.spawn(async move {
            inner.clock.sleep(Duration::from_secs(60)).await;
            drop(held);
        });
        env.clock.sleep(Duration::from_secs(1)).await;
        assert_eq!((env.tasks.count(), Arc::strong_count(&alive)), (1, 2));
        drop(owner);
        assert_eq!(handle.await.expect("no panic"), None);
        assert_eq!((env.tasks.count(), Arc::strong_count(&alive)), (0, 1));
    }

    #[tokio::test(start_paused = true)]
    async fn paused_tasks_are_not_polled_until_resumed() {
        let (env, owner) = env();
        let (clock, pause) = (env.clock.clone(), owner.pause());
        let handle = env.tasks.spawn(async move {
            clock.sleep(Duration::from_secs(10)).await;
            clock.now()
        });
        env.clock.sleep(Duration::from_secs(1)).await;
        pause.pause();
        env.clock.sleep(Duration::from_secs(60)).await;
        assert!(!handle.is_finished());
        pause.resume();
        assert_eq!(handle.await.expect("no panic").expect("not crashed").to_string(), "2026-03-01T02:01:01Z");

        pause.pause();
        env.tasks.spawn(std::future::pending::<()>());
        let tasks = env.tasks.clone();
        owner.crash().await;
        assert_eq!(tasks.count(), 0, "a stopped process can be killed");
    }

    #[tokio::test(start_paused = true)]
    async fn stop_waits_for_tasks_and_reports_a_timeout() {
        let (env, owner) = env();
        let stopping = env.tasks.stopping();
        env.tasks.spawn(async move { stopping.cancelled().await });
        assert_eq!(owner.stop(&env.clock, Duration::from_secs(5)).await, Ok(()));

        let (env, owner) = self::env();
        env.tasks.spawn(std::future::pending::<()>());
        let limit = Duration::from_secs(5);
        assert_eq!(owner.stop(&env.clock, limit).await, Err(TimedOut { limit }));

        let (env, owner) = self::env();
        env.tasks.spawn(std::future::pending::<()>());
        owner.crash().await;
        assert_eq!(env.tasks.count(), 0);
    }
}
