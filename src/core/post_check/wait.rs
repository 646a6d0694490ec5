//! Decides how long a post-check waits: until the cluster has stayed healthy, or until the timeout.

use crate::api::Verdict;
use std::time::Duration;

/// What to do next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// The cluster has stayed healthy.
    Done,
    /// Check again.
    Again,
    /// The timeout has passed.
    TimedOut,
}

/// The state of a wait. Times are measured from its start on a monotonic clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Wait {
    /// The maximum wait. Zero checks once.
    pub timeout: Duration,
    /// How long the cluster must be continuously healthy. Zero accepts the first healthy result.
    pub settle: Duration,
    clear_since: Option<Duration>,
}

impl Wait {
    /// Starts a wait.
    pub const fn new(timeout: Duration, settle: Duration) -> Self {
        Self { timeout, settle, clear_since: None }
    }

    /// Since when the cluster has been healthy.
    pub const fn clear_since(&self) -> Option<Duration> {
        self.clear_since
    }

    /// Records a verdict, or `None` if the API was unreachable. Anything but `Clear` restarts the settle period.
    pub fn observe(&mut self, verdict: Option<Verdict>, elapsed: Duration) -> Next {
        if verdict == Some(Verdict::Clear) {
            let since = *self.clear_since.get_or_insert(elapsed);
            let once = self.timeout.is_zero();
            if once || elapsed.saturating_sub(since) >= self.settle {
                return Next::Done;
            }
        } else {
            self.clear_since = None;
        }
        if elapsed >= self.timeout { Next::TimedOut } else { Next::Again }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_succeeds_only_after_a_continuous_healthy_period() {
        const CLEAR: Option<Verdict> = Some(Verdict::Clear);
        const BLOCKED: Option<Verdict> = Some(Verdict::Blocked);
        // Columns: name, timeout, settle, observations with their time in seconds, expected final result.
        type Row = (&'static str, u64, u64, &'static [(u64, Option<Verdict>)], Next);
        let rows: [Row; 12] = [
            ("healthy immediately, no settle period", 60, 0, &[(0, CLEAR)], Next::Done),
            ("single check, healthy, settle period ignored", 0, 30, &[(0, CLEAR)], Next::Done),
            ("single check, blocked", 0, 30, &[(0, BLOCKED)], Next::TimedOut),
            ("single check, API unreachable", 0, 30, &[(0, None)], Next::TimedOut),
            ("healthy, but not long enough", 60, 30, &[(0, CLEAR), (29, CLEAR)], Next::Again),
            ("healthy for long enough", 60, 30, &[(0, CLEAR), (30, CLEAR)], Next::Done),
            (
                "a failure restarts the settle period",
                90,
                30,
                &[(0, CLEAR), (20, BLOCKED), (25, CLEAR), (50, CLEAR)],
                Next::Again,
            ),
            (
                "an unreachable API restarts it too",
                90,
                30,
                &[(0, CLEAR), (20, None), (25, CLEAR), (55, CLEAR)],
                Next::Done,
            ),
            ("unknown restarts it too", 90, 30, &[(0, CLEAR), (20, Some(Verdict::Unknown)), (40, CLEAR)], Next::Again),
            ("blocked until the timeout", 60, 30, &[(0, BLOCKED), (60, BLOCKED)], Next::TimedOut),
            ("healthy too late", 60, 30, &[(0, BLOCKED), (40, CLEAR), (61, CLEAR)], Next::TimedOut),
            ("unreachable until the timeout", 60, 30, &[(0, None), (60, None)], Next::TimedOut),
        ];
        for (row, timeout, settle, observations, expected) in rows {
            let mut wait = Wait::new(Duration::from_secs(timeout), Duration::from_secs(settle));
            let mut last = Next::Again;
            for (seconds, verdict) in observations {
                assert_eq!(last, Next::Again, "{row}: ended early");
                last = wait.observe(*verdict, Duration::from_secs(*seconds));
            }
            assert_eq!(last, expected, "{row}");
        }
    }
}
