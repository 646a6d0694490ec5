//! kured's ticker (`pkg/delaytick`) and the rate limiter of its client.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

/// Adds a duration to a timestamp, saturating at the maximum.
pub fn after(at: Timestamp, by: Duration) -> Timestamp {
    let by = SignedDuration::try_from(by).unwrap_or(SignedDuration::MAX);
    at.checked_add(by).unwrap_or(Timestamp::MAX)
}

/// A fraction in millionths. The caller draws it, so that there is only one source of randomness.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fraction(u32);

impl Fraction {
    /// Creates a fraction from `drawn` modulo one million.
    pub const fn millionths(drawn: u64) -> Self {
        Self((drawn % 1_000_000) as u32)
    }
}

/// The first tick comes after 0.5 to 1.5 periods, and later ticks at a fixed interval. While the loop is busy, two
/// ticks are buffered: one awaiting delivery and one in Go's ticker. Further ticks are dropped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ticker {
    period: Duration,
    next: Timestamp,
    buffered: u8,
}

/// How many ticks can wait.
const MAX_BUFFERED: u8 = 2;

impl Ticker {
    /// Starts a ticker at `now`.
    pub fn start(now: Timestamp, period: Duration, fraction: Fraction) -> Self {
        let drawn = period.mul_f64(f64::from(fraction.0) / 1e6);
        Self { period: period.max(Duration::from_millis(1)), next: after(now, period / 2 + drawn), buffered: 0 }
    }

    /// Consumes the next tick and returns the time at which the loop receives it.
    pub fn take(&mut self, now: Timestamp) -> Timestamp {
        if self.next <= now {
            let late = Duration::try_from(now.duration_since(self.next)).unwrap_or_default();
            let passed = u32::try_from(late.as_nanos() / self.period.as_nanos()).unwrap_or(u32::MAX - 1) + 1;
            self.buffered = u8::try_from(passed.min(u32::from(MAX_BUFFERED)))
                .unwrap_or(MAX_BUFFERED)
                .saturating_add(self.buffered)
                .min(MAX_BUFFERED);
            self.next = after(self.next, self.period.saturating_mul(passed));
        }
        if self.buffered > 0 {
            self.buffered -= 1;
            return now;
        }
        let at = self.next;
        self.next = after(at, self.period);
        at
    }
}

/// The rate limiter that a request uses. client-go has one per API group unless a rate is set, and kured sets none.
/// This matches the measured 110 pods in 25s and 101 rejected evictions in 20s.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Group {
    /// Nodes and pods.
    Core,
    /// DaemonSets.
    Apps,
    /// Evictions.
    Policy,
    /// Discovery has a limit that is never reached.
    Discovery,
}

/// client-go's defaults: five requests per second, with a burst of ten.
const EVERY: Duration = Duration::from_millis(200);
const BURST: u32 = 10;

/// A token bucket rate limiter.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Limiter {
    full_at: Option<Timestamp>,
}

impl Limiter {
    /// Reserves a token and returns the time at which the request may be sent.
    pub fn reserve(&mut self, now: Timestamp) -> Timestamp {
        let full_at = self.full_at.unwrap_or(now).max(now);
        let room = EVERY.saturating_mul(BURST - 1);
        let earliest = full_at.checked_sub(SignedDuration::try_from(room).unwrap_or_default()).unwrap_or(now);
        self.full_at = Some(after(full_at, EVERY));
        earliest.max(now)
    }
}
