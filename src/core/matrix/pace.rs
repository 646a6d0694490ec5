//! When probe `pod-log` may ask, so that its answer comes over a fresh connection.
//!
//! No request for a log forces a dial. But those with `insecureSkipTLSVerifyBackend` have a pool of their own in the API
//! server, which hardly anybody uses and which closes what was idle for 90 s. Every request keeps the connection alive, so
//! a pair is left alone for a period after each, and before the first too: another process may just have asked.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::classify::{Answer, dial_failed};

/// The 90 s of the pool, and a margin.
pub const LEAST_PERIOD_SECONDS: i64 = 95;

/// API server and node.
pub type Pair = (String, String);

/// An answer that stands until its pair may be asked again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kept {
    /// The answer.
    pub answer: Answer,
    /// When it was asked for.
    pub asked_at: Timestamp,
    /// The node's boot at that time.
    pub boot_id: String,
}

/// What to do about a pair.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Turn {
    /// No connection is left: ask.
    Ask,
    /// The last answer stands.
    Repeat(Kept),
    /// Nothing is known for so much longer.
    Wait(Duration),
}

/// Which pairs are left alone. Times are counted from any fixed instant, on a clock that nobody sets.
#[derive(Debug, Default)]
pub struct Pace {
    period: Duration,
    /// When the first probe may go; none until one is wanted.
    first: Option<Duration>,
    /// Until when, and what stands meanwhile.
    resting: BTreeMap<Pair, (Duration, Option<Kept>)>,
}

impl Pace {
    /// A pace that knows nothing yet.
    #[must_use]
    pub fn new(period: Duration) -> Self {
        Self { period, ..Self::default() }
    }

    /// How long the first probe still waits, if it does.
    #[must_use]
    pub fn first_in(&self, now: Duration) -> Option<Duration> {
        self.first?.checked_sub(now)
    }

    /// Says whether to ask. A probe that never reports back is taken to have used its connection up to its `limit`.
    pub fn turn(&mut self, pair: &Pair, boot_id: &str, now: Duration, limit: Duration) -> Turn {
        let first = *self.first.get_or_insert(now + self.period);
        let (until, kept) = self.resting.get(pair).map_or((first, None), |(until, kept)| (*until, kept.as_ref()));
        if now < until {
            let kept = kept.filter(|kept| kept.boot_id == boot_id).cloned();
            return kept.map_or(Turn::Wait(until.saturating_sub(now)), Turn::Repeat);
        }
        self.resting.insert(pair.clone(), (now + limit + self.period, None));
        Turn::Ask
    }

    /// A probe has ended. A failed dial leaves no connection, so that a heal is seen at once.
    pub fn answered(&mut self, pair: &Pair, kept: Kept, now: Duration) {
        if dial_failed(&kept.answer) {
            self.resting.remove(pair);
        } else {
            self.resting.insert(pair.clone(), (now + self.period, Some(kept)));
        }
    }

    /// An API server was not ready: it may come back without its tunnels, so what it said stands no longer.
    pub fn doubt(&mut self, server: &str) {
        for (_, (_, kept)) in self.resting.iter_mut().filter(|(pair, _)| pair.0 == server) {
            *kept = None;
        }
    }

    /// Forgets the pairs whose rest is over, and with them nodes that are gone.
    pub fn prune(&mut self, now: Duration) {
        self.resting.retain(|_, (until, _)| now < *until);
    }
}
