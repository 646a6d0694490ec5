//! When probe `pod-log` may ask, so that its answer comes over a fresh connection.
//!
//! No request for a log forces a dial. But those with `insecureSkipTLSVerifyBackend` have a pool of their own in the API
//! server, which hardly anybody uses and which closes what was idle for 90 s. Every request keeps the connection alive, so
//! a pair is left alone for a period after each, and before the first too: another process may just have asked.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::classify::{ProbeResult, dial_failed};

/// The 90 s of the pool, and a margin.
pub const MIN_PERIOD_SECONDS: i64 = 95;

/// API server and node.
pub type PathKey = (String, String);

/// An answer that stands until its pair may be asked again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CachedResult {
    /// The answer.
    pub result: ProbeResult,
    /// When it was asked for.
    pub probed_at: Timestamp,
    /// The node's boot at that time.
    pub boot_id: String,
}

/// What to do about a pair.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeDecision {
    /// No connection is left: ask.
    Probe,
    /// The last answer stands.
    Reuse(CachedResult),
    /// Nothing is known for so much longer.
    Wait(Duration),
}

/// Which pairs are left alone. Times are counted from any fixed instant, on a clock that nobody sets.
#[derive(Debug, Default)]
pub struct RateLimiter {
    period: Duration,
    /// When the first probe may go; none until one is wanted.
    first: Option<Duration>,
    /// Until when, and what stands meanwhile.
    idle: BTreeMap<PathKey, (Duration, Option<CachedResult>)>,
}

impl RateLimiter {
    /// A pace that knows nothing yet.
    #[must_use]
    pub fn new(period: Duration) -> Self {
        Self { period, ..Self::default() }
    }

    /// How long the first probe still waits, if it does.
    #[must_use]
    pub fn first_probe_in(&self, now: Duration) -> Option<Duration> {
        self.first?.checked_sub(now)
    }

    /// Says whether to ask. A probe that never reports back is taken to have used its connection up to its `limit`.
    pub fn decide(&mut self, path: &PathKey, boot_id: &str, now: Duration, limit: Duration) -> ProbeDecision {
        let first = *self.first.get_or_insert(now + self.period);
        let (until, cached) = self.idle.get(path).map_or((first, None), |(until, cached)| (*until, cached.as_ref()));
        if now < until {
            let cached = cached.filter(|cached| cached.boot_id == boot_id).cloned();
            return cached.map_or(ProbeDecision::Wait(until.saturating_sub(now)), ProbeDecision::Reuse);
        }
        self.idle.insert(path.clone(), (now + limit + self.period, None));
        ProbeDecision::Probe
    }

    /// A probe has ended. A failed dial leaves no connection, so that a heal is seen at once.
    pub fn record(&mut self, path: &PathKey, cached: CachedResult, now: Duration) {
        if dial_failed(&cached.result) {
            self.idle.remove(path);
        } else {
            self.idle.insert(path.clone(), (now + self.period, Some(cached)));
        }
    }

    /// An API server was not ready: it may come back without its tunnels, so what it said stands no longer.
    pub fn invalidate(&mut self, server: &str) {
        for (_, (_, cached)) in self.idle.iter_mut().filter(|(path, _)| path.0 == server) {
            *cached = None;
        }
    }

    /// Forgets the pairs whose rest is over, and with them nodes that are gone.
    pub fn prune(&mut self, now: Duration) {
        self.idle.retain(|_, (until, _)| now < *until);
    }
}
