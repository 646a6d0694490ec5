//! The wall clock and the monotonic clock.
//!
//! Stored deadlines use wall time, and timeouts use monotonic time. In simulations both follow tokio's paused time. The
//! monotonic clock may stop while the machine is suspended, so nothing that must expire during a suspend relies on it
//! alone.

#![expect(clippy::disallowed_methods, reason = "the one place that reads clocks and sleeps")]

use std::future::Future;
use std::ops::Add;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

/// A source of time.
#[derive(Debug, Clone)]
pub struct Clock(Kind);

#[derive(Debug, Clone)]
enum Kind {
    Real,
    Simulated {
        start: Timestamp,
        origin: tokio::time::Instant,
    },
    /// It is off by this duration until it reaches that time.
    Wrong(Box<Clock>, SignedDuration, Timestamp),
}

/// A point of monotonic time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant(tokio::time::Instant);

/// An operation exceeded its timeout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("no response within {}s", limit.as_secs_f64())]
pub struct TimedOut {
    /// The timeout.
    pub limit: Duration,
}

impl Clock {
    /// The machine's clock.
    pub const fn real() -> Self {
        Self(Kind::Real)
    }

    /// A wall clock that starts at `start` and follows tokio's time, which tests pause.
    pub fn simulated(start: Timestamp) -> Self {
        Self(Kind::Simulated { start, origin: tokio::time::Instant::now() })
    }

    /// This clock with a wall time that is off by `error` until it is set, as on a machine without a real-time clock.
    #[must_use]
    pub fn wrong_until(self, error: SignedDuration, set_at: Timestamp) -> Self {
        Self(Kind::Wrong(Box::new(self), error, set_at))
    }

    /// The wall time.
    pub fn now(&self) -> Timestamp {
        match &self.0 {
            Kind::Real => Timestamp::now(),
            Kind::Simulated { start, origin } => {
                let elapsed = SignedDuration::try_from(origin.elapsed()).unwrap_or(SignedDuration::MAX);
                start.saturating_add(elapsed).unwrap_or(Timestamp::MAX)
            }
            Kind::Wrong(right, error, set_at) => match right.now() {
                now if now < *set_at => now.saturating_add(*error).unwrap_or(now),
                now => now,
            },
        }
    }

    /// The monotonic time.
    pub fn instant(&self) -> Instant {
        Instant(tokio::time::Instant::now())
    }

    /// Sleeps for `duration`.
    pub async fn sleep(&self, duration: Duration) {
        tokio::time::sleep(duration).await;
    }

    /// Sleeps until `instant`. Returns immediately if it is in the past.
    pub async fn sleep_until(&self, instant: Instant) {
        tokio::time::sleep_until(instant.0).await;
    }

    /// Awaits a future for at most `limit`, then drops it.
    /// Fails if the future times out.
    pub async fn timeout<F: Future>(&self, limit: Duration, future: F) -> Result<F::Output, TimedOut> {
        tokio::time::timeout(limit, future).await.map_err(|_| TimedOut { limit })
    }
}

impl Instant {
    /// The time since `earlier`, or zero if `earlier` is later.
    pub fn duration_since(self, earlier: Self) -> Duration {
        self.0.saturating_duration_since(earlier.0)
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        // On overflow, use an instant thirty years ahead.
        let far = Duration::from_hours(30 * 365 * 24);
        Self(self.0.checked_add(duration).unwrap_or_else(|| self.0 + far))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start() -> Timestamp {
        "2026-03-01T02:00:00Z".parse().expect("a time")
    }

    #[tokio::test(start_paused = true)]
    async fn the_simulated_wall_clock_follows_paused_time() {
        let clock = Clock::simulated(start());
        let started = clock.instant();
        clock.sleep(Duration::from_hours(3)).await;
        assert_eq!(clock.now().to_string(), "2026-03-01T05:00:00Z");
        assert_eq!(clock.instant().duration_since(started), Duration::from_hours(3));
        assert_eq!(started.duration_since(clock.instant()), Duration::ZERO, "never negative");
    }

    #[tokio::test(start_paused = true)]
    async fn a_wrong_clock_jumps_when_it_is_set() {
        let set_at = start() + SignedDuration::from_secs(20);
        let clock = Clock::simulated(start()).wrong_until(SignedDuration::from_hours(-1), set_at);
        assert_eq!(clock.now().to_string(), "2026-03-01T01:00:00Z");

        clock.sleep(Duration::from_secs(20)).await;
        assert_eq!(clock.now(), set_at);
    }

    #[tokio::test(start_paused = true)]
    async fn a_timeout_reports_its_limit() {
        let clock = Clock::simulated(start());
        let error = clock.timeout(Duration::from_millis(1_500), std::future::pending::<()>()).await.expect_err("late");
        assert_eq!(error.to_string(), "no response within 1.5s");
        assert_eq!(clock.timeout(Duration::from_secs(1), async { 7 }).await, Ok(7));
        clock.sleep_until(clock.instant() + Duration::from_secs(5)).await;
        assert_eq!(clock.now().to_string(), "2026-03-01T02:00:06.5Z");
    }
}
