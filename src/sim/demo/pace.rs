//! Limits the speed of virtual time so that a user can follow the demo.
//!
//! Virtual time still jumps from timer to timer, but never beyond what real time allows. The speed does not change the
//! result.

use std::cell::Cell;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use maint_engine::runtime::Clock as RealClock;

use crate::clock::{Clock, sleep, sleep_real_time};

/// The length of each real-time wait.
const TICK: Duration = Duration::from_millis(10);

/// How far virtual time advances before the speed limit is checked again.
const STEP: Duration = Duration::from_secs(1);

/// The speed limit for virtual time.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Pace {
    /// No limit.
    Unlimited,
    /// Virtual seconds per real second.
    Speed(f64),
    /// Follow the system clock, catching up immediately when behind.
    SystemClock,
}

/// Enforces the speed limit for virtual time.
#[derive(Debug)]
pub struct Pacer {
    clock: Clock,
    real: RealClock,
    pace: Cell<Pace>,
    /// The virtual and real time when the limit was set.
    since: Cell<(Timestamp, Timestamp)>,
}

impl Pacer {
    /// Creates a pacer for this clock.
    pub fn new(clock: Clock, pace: Pace) -> Self {
        let real = RealClock::real();
        let since = Cell::new((clock.now(), real.now()));
        Self { clock, real, pace: Cell::new(pace), since }
    }

    /// Changes the speed limit.
    pub fn set(&self, pace: Pace) {
        self.since.set((self.clock.now(), self.real.now()));
        self.pace.set(pace);
    }

    /// Whether virtual time lags behind its limit.
    pub fn is_behind(&self) -> bool {
        // Stored timestamps have a resolution of one second.
        let second = SignedDuration::from_secs(1);
        allowed(self.pace.get(), self.since.get(), self.real.now())
            .is_some_and(|to| to.duration_since(self.clock.now()) > second)
    }

    /// Enforces the limit. Never returns.
    pub async fn run(&self) {
        loop {
            let (now, real) = (self.clock.now(), self.real.now());
            let ahead = allowed(self.pace.get(), self.since.get(), real).map(|to| to.duration_since(now));
            match ahead {
                None => sleep(STEP).await,
                Some(ahead) if ahead.is_positive() => sleep(ahead.unsigned_abs().min(STEP)).await,
                Some(_) => sleep_real_time(TICK).await,
            }
        }
    }
}

/// The latest virtual time allowed at real time `real`, or `None` if there is no limit.
fn allowed(pace: Pace, (since, real_since): (Timestamp, Timestamp), real: Timestamp) -> Option<Timestamp> {
    match pace {
        Pace::Unlimited => None,
        Pace::SystemClock => Some(real),
        Pace::Speed(speed) => {
            let passed = real.duration_since(real_since).as_secs_f64() * speed;
            let passed = SignedDuration::try_from_secs_f64(passed).unwrap_or(SignedDuration::ZERO);
            Some(since.checked_add(passed).unwrap_or(Timestamp::MAX))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Timestamp {
        text.parse().expect("a time")
    }

    #[test]
    fn virtual_time_is_limited_by_real_time() {
        let since = (at("2026-11-30T02:00:00Z"), at("2026-12-24T18:00:00Z"));
        let rows = [
            ("one minute per second", Pace::Speed(60.0), "2026-12-24T18:00:01.5Z", Some("2026-11-30T02:01:30Z")),
            ("half speed", Pace::Speed(0.5), "2026-12-24T18:00:10Z", Some("2026-11-30T02:00:05Z")),
            ("no time elapsed", Pace::Speed(60.0), "2026-12-24T18:00:00Z", Some("2026-11-30T02:00:00Z")),
            ("a clock that was set back", Pace::Speed(1.0), "2026-12-24T17:59:59Z", Some("2026-11-30T01:59:59Z")),
            ("system clock", Pace::SystemClock, "2026-12-24T18:00:07Z", Some("2026-12-24T18:00:07Z")),
            ("unlimited", Pace::Unlimited, "2026-12-24T18:00:07Z", None),
        ];
        for (row, pace, real, expected) in rows {
            assert_eq!(allowed(pace, since, at(real)), expected.map(at), "{row}");
        }
    }

    #[test]
    fn speed_change_applies_immediately() {
        let ahead = crate::demo::runtime().expect("a runtime").block_on(async {
            let clock = Clock::starting_at(RealClock::real().now() - SignedDuration::from_mins(10));
            // Ten virtual hours per second, which is far more than the script needs.
            let pacer = Pacer::new(clock, Pace::Speed(36_000.0));
            let script = async {
                sleep_real_time(Duration::from_secs(1)).await;
                sleep(Duration::from_secs(60)).await;
                pacer.set(Pace::SystemClock);
                while pacer.is_behind() {
                    sleep(Duration::from_millis(500)).await;
                }
                sleep(Duration::from_secs(3)).await;
            };
            tokio::select! {
                biased;
                () = pacer.run() => {}
                () = script => {}
            }
            clock.now().duration_since(RealClock::real().now())
        });
        assert!(ahead < SignedDuration::from_secs(1), "virtual time is ahead of the system clock by {ahead:?}");
    }

    #[test]
    fn waits_for_real_time() {
        let runtime = crate::demo::runtime().expect("a runtime");
        let (virtual_seconds, real_seconds) = runtime.block_on(async {
            let clock = Clock::starting_at(at("2026-11-30T02:00:00Z"));
            let pacer = Pacer::new(clock, Pace::Speed(600.0));
            let real = RealClock::real().now();
            tokio::select! {
                biased;
                () = pacer.run() => {}
                () = sleep(Duration::from_secs(120)) => {}
            }
            let run = clock.now().duration_since(at("2026-11-30T02:00:00Z"));
            (run.as_secs(), RealClock::real().now().duration_since(real).as_secs_f64())
        });
        assert_eq!(virtual_seconds, 120);
        assert!(real_seconds > 0.15, "2m at 600x should take 0.2s, took {real_seconds}s");
    }
}
