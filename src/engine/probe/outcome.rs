//! What came of one cell, before it is judged.

use jiff::Timestamp;
use maint_core::matrix::Cell;
use maint_core::matrix::classify::ProbeResult;

pub(super) enum Outcome {
    /// The answers; health is asked only where the fresh dial is whole.
    Proxy { dial: ProbeResult, health: Option<ProbeResult> },
    /// The answer of probe `pod-log`.
    Log(ProbeResult),
    /// Its answer to an earlier sweep, or why there is none yet.
    RateLimited { answer: ProbeResult, probed_at: Option<Timestamp> },
    /// The cell rests after a time-out: its last verdict stands.
    Backoff(Cell),
}

impl Outcome {
    /// The last answer that this very sweep got; there is a second one only after a good first.
    fn last_response(&self) -> Option<&ProbeResult> {
        match self {
            Self::Proxy { dial, health } => health.as_ref().or(Some(dial)),
            Self::Log(answer) => Some(answer),
            Self::RateLimited { .. } | Self::Backoff(_) => None,
        }
    }

    pub(super) fn timed_out(&self) -> bool {
        matches!(self.last_response(), Some(ProbeResult::TimedOut { .. }))
    }

    pub(super) fn got_no_response(&self) -> bool {
        self.timed_out() || matches!(self.last_response(), Some(ProbeResult::NoConnection { .. }))
    }
}
