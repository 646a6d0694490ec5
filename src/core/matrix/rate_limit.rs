//! Rate-limits the `pod-log` probe so that each request uses a fresh connection.
//!
//! A log request cannot force a new connection. However, requests with `insecureSkipTLSVerifyBackend` use a separate,
//! rarely used pool in the API server, which closes connections after 90s of idleness. Each path is therefore left idle
//! for one period after every request. The first request also waits, because another process may have just used the
//! connection.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::classify::{ProbeResult, dial_failed};

/// The pool's idle timeout of 90s, plus a margin.
pub const MIN_PERIOD_SECONDS: i64 = 95;

/// A path, as API server and node.
pub type PathKey = (String, String);

/// A result that is reused until its path may be probed again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CachedResult {
    /// The result of the probe.
    pub result: ProbeResult,
    /// When the probe was sent.
    pub probed_at: Timestamp,
    /// The node's boot ID at that time.
    pub boot_id: String,
}

/// What to do for a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeDecision {
    /// No idle connection remains, so send a probe.
    Probe,
    /// Reuse the last result.
    Reuse(CachedResult),
    /// No result is available for this long.
    Wait(Duration),
}

/// Tracks which paths must stay idle. Times are offsets on a monotonic clock.
#[derive(Debug, Default)]
pub struct RateLimiter {
    period: Duration,
    /// The earliest time for the first probe. Set when a probe is first requested.
    first: Option<Duration>,
    /// For each idle path, when it may be probed again and its cached result.
    idle: BTreeMap<PathKey, (Duration, Option<CachedResult>)>,
}

impl RateLimiter {
    /// Creates a limiter with no history.
    pub fn new(period: Duration) -> Self {
        Self { period, ..Self::default() }
    }

    /// The remaining wait before the first probe, if any.
    pub fn first_probe_in(&self, now: Duration) -> Option<Duration> {
        self.first?.checked_sub(now)
    }

    /// Decides whether to probe a path. A probe that never reports back is assumed to use its connection for the full
    /// `limit`.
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

    /// Records the result of a probe. A failed dial leaves no connection, so the path can be probed again immediately.
    pub fn record(&mut self, path: &PathKey, cached: CachedResult, now: Duration) {
        if dial_failed(&cached.result) {
            self.idle.remove(path);
        } else {
            self.idle.insert(path.clone(), (now + self.period, Some(cached)));
        }
    }

    /// Discards the cached results of an API server that was not ready, because it may restart without its tunnels.
    pub fn invalidate(&mut self, server: &str) {
        for (_, (_, cached)) in self.idle.iter_mut().filter(|(path, _)| path.0 == server) {
            *cached = None;
        }
    }

    /// Removes paths whose idle period has ended, which also drops deleted nodes.
    pub fn prune(&mut self, now: Duration) {
        self.idle.retain(|_, (until, _)| now < *until);
    }
}
