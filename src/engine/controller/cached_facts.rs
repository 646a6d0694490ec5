//! Caches the last full refresh of a drain for as long as evictions may be based on it.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use maint_core::api::v1alpha1::Maintenance;
use maint_core::drain::DrainTriggers;
use maint_core::facts::Facts;
use maint_core::run::Step;

use crate::runtime::{Clock, Instant};

/// How long partial refreshes may use the cache. This leaves two seconds to send the last evictions.
const MAX_AGE: Duration = Duration::from_secs(8);
/// Maximum interval between full refreshes, and so between evaluations of the gates at `cordoned`.
const FULL_REFRESH_INTERVAL: SignedDuration = SignedDuration::from_secs(10);

/// A full refresh whose gates allowed evictions.
pub(super) struct CachedFacts {
    /// The facts, updated by later partial refreshes.
    pub(super) facts: Facts,
    /// When the gates were evaluated, or when their facts were read for an earlier step.
    pub(super) at: Instant,
    /// When the next full refresh is due.
    pub(super) refresh_at: Timestamp,
    /// What the drain waits for.
    pub(super) awaits: DrainTriggers,
    /// The generation of the Maintenance at that time.
    generation: Option<i64>,
}

impl CachedFacts {
    /// Caches the facts that `step` was just decided on. Returns `None` if the gates did not pass. `reused` is the
    /// start of the oldest read that came from an earlier step.
    pub(super) fn after_step(
        facts: Facts,
        reused: Option<Instant>,
        maintenance: &Maintenance,
        step: &Step,
        clock: &Clock,
    ) -> Option<Self> {
        let awaits = step.awaits.clone()?;
        let refresh_at = clock.now().saturating_add(FULL_REFRESH_INTERVAL).unwrap_or(Timestamp::MAX);
        let at = reused.unwrap_or_else(|| clock.instant());
        Some(Self { facts, at, refresh_at, awaits, generation: maintenance.metadata.generation })
    }

    /// Whether the cache is recent enough and the Maintenance is unchanged.
    pub(super) fn is_usable(&self, maintenance: &Maintenance, now: Instant) -> bool {
        now.duration_since(self.at) < MAX_AGE && self.matches_generation(maintenance)
    }

    /// Whether the generation is unchanged. A cancel or a deletion increments it.
    pub(super) fn matches_generation(&self, maintenance: &Maintenance) -> bool {
        self.generation == maintenance.metadata.generation
    }
}
