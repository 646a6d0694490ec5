//! Virtual time: the start of the simulation plus the time elapsed on tokio's clock, which tests pause.

use jiff::{SignedDuration, Timestamp};
use tokio::time::Instant;

/// The clock of a simulated cluster.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    start: Timestamp,
    origin: Instant,
}

impl Clock {
    /// A clock that shows `start` now. Needs a tokio runtime; paused time makes it virtual.
    pub fn starting_at(start: Timestamp) -> Self {
        Self { start, origin: Instant::now() }
    }

    /// The current time.
    pub fn now(&self) -> Timestamp {
        let run = SignedDuration::try_from(self.origin.elapsed()).unwrap_or(SignedDuration::MAX);
        self.start.checked_add(run).unwrap_or(Timestamp::MAX)
    }

    /// The instant at which the clock shows `at`, but no earlier than its origin.
    pub fn instant(&self, at: Timestamp) -> Instant {
        let ahead = std::time::Duration::try_from(at.duration_since(self.start)).unwrap_or_default();
        self.origin + ahead
    }
}

/// Sleeps in virtual time. All sleeps of the simulated cluster use this function. Under paused time, no real time
/// passes.
#[expect(clippy::disallowed_methods, reason = "the simulated cluster models the external delays that maint waits for")]
pub fn sleep(duration: std::time::Duration) -> tokio::time::Sleep {
    tokio::time::sleep(duration)
}

/// Sleeps in real time, even when time is paused. Virtual time does not advance meanwhile, because tokio does not
/// auto-advance while a blocking task runs. Connections are still served.
pub async fn sleep_real_time(duration: std::time::Duration) {
    #[expect(clippy::disallowed_methods, reason = "paces the simulation for a human viewer")]
    let wait = tokio::task::spawn_blocking(move || std::thread::sleep(duration));
    // The task is canceled if the runtime is shutting down.
    let _ended = wait.await;
}
