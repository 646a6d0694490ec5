//! The last whole look of a drain, for as long as evictions may still rest on it.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use maint_core::api::record::Maintenance;
use maint_core::drain::DrainTriggers;
use maint_core::facts::Facts;
use maint_core::plan::Step;

use crate::runtime::{Clock, Instant};

/// How long who goes next may be chosen anew on it. What is chosen last still has two seconds to be sent.
const MAX_AGE: Duration = Duration::from_secs(8);
/// When the world is looked at as a whole again at the latest: the gates of `cordoned` are asked at least so often.
const FULL_REFRESH_INTERVAL: SignedDuration = SignedDuration::from_secs(10);

/// A whole look whose gates agreed to evictions.
pub(super) struct CachedFacts {
    /// What was seen, and over it what was read anew since.
    pub(super) facts: Facts,
    /// When the gates were asked.
    pub(super) at: Instant,
    /// When they are asked again at the latest.
    pub(super) refresh_at: Timestamp,
    /// What the drain waits for.
    pub(super) awaits: DrainTriggers,
    /// What people had said by then.
    generation: Option<i64>,
}

impl CachedFacts {
    /// Of a look and the step that was decided on it just now; none where its gates did not agree.
    pub(super) fn of(facts: Facts, record: &Maintenance, step: &Step, clock: &Clock) -> Option<Self> {
        let awaits = step.awaits.clone()?;
        let refresh_at = clock.now().saturating_add(FULL_REFRESH_INTERVAL).unwrap_or(Timestamp::MAX);
        Some(Self { facts, at: clock.instant(), refresh_at, awaits, generation: record.metadata.generation })
    }

    /// Whether it is young enough, and nobody has said anything since.
    pub(super) fn is_usable(&self, record: &Maintenance, now: Instant) -> bool {
        now.duration_since(self.at) < MAX_AGE && self.matches_generation(record)
    }

    /// Whether nobody has said anything since: a wish to cancel, or to delete the record, is a new generation.
    pub(super) fn matches_generation(&self, record: &Maintenance) -> bool {
        self.generation == record.metadata.generation
    }
}
