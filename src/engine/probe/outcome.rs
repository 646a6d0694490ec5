//! The raw result of probing one cell, before it is classified.

use jiff::Timestamp;
use maint_core::matrix::PathResult;
use maint_core::matrix::classify::ProbeResult;

pub(super) enum Outcome {
    /// The `node-proxy` responses. Health is checked only if the fresh dial succeeded.
    Proxy { dial: ProbeResult, health: Option<ProbeResult> },
    /// The `pod-log` response.
    Log(ProbeResult),
    /// The rate-limited `pod-log` probe repeats an earlier response, or explains why there is none yet.
    RateLimited { result: ProbeResult, probed_at: Option<Timestamp> },
    /// The cell is in backoff after a timeout and keeps its last verdict.
    Backoff(PathResult),
}

impl Outcome {
    /// The last response received in this sweep. A second request is sent only if the first succeeded.
    fn last_response(&self) -> Option<&ProbeResult> {
        match self {
            Self::Proxy { dial, health } => health.as_ref().or(Some(dial)),
            Self::Log(result) => Some(result),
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
