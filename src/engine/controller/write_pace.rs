//! Limits the rate of a run's status writes.
//!
//! A run passes several phases before its first eviction, and writes its status in each. A burst lets it do so without
//! waiting, while a run that keeps changing is limited to one write per second.

use std::time::Duration;

use crate::runtime::Instant;

/// The interval between writes once the burst is used up, and between writes that only report progress.
const INTERVAL: Duration = Duration::from_secs(1);
/// The number of writes that may follow a write without waiting.
const BURST: u32 = 7;

/// The recent writes of one run.
#[derive(Debug, Default)]
pub(super) struct WritePace {
    last: Option<Instant>,
    /// When the writes so far would have ended at one per [`INTERVAL`].
    busy_until: Option<Instant>,
}

impl WritePace {
    /// How long the next write must wait.
    pub(super) fn delay(&self, now: Instant) -> Duration {
        self.busy_until.map_or(Duration::ZERO, |until| until.duration_since(now).saturating_sub(BURST * INTERVAL))
    }

    /// How long a write that only reports progress should wait.
    pub(super) fn progress_delay(&self, now: Instant) -> Duration {
        self.last.map_or(Duration::ZERO, |last| (last + INTERVAL).duration_since(now)).max(self.delay(now))
    }

    /// Records a write.
    pub(super) fn record(&mut self, now: Instant) {
        self.last = Some(now);
        self.busy_until = Some(self.busy_until.map_or(now, |until| until.max(now)) + INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::Clock;

    #[tokio::test]
    async fn a_burst_is_followed_by_one_write_per_second_and_returns_after_a_pause() {
        let (mut pace, mut now) = (WritePace::default(), Clock::real().instant());
        for round in 0..2 {
            let mut delays = Vec::new();
            for _ in 0..11 {
                let delay = pace.delay(now);
                delays.push(delay.as_secs());
                now = now + delay;
                pace.record(now);
                assert_eq!(pace.progress_delay(now), INTERVAL);
            }
            assert_eq!(delays, [0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1], "round {round}");
            now = now + Duration::from_secs(8);
        }
    }
}
