//! Validation rules for `[matrix]`.

use super::{Violations, path, within};
use crate::config::Settings;
use crate::matrix::Probe;
use crate::matrix::rate_limit::MIN_PERIOD_SECONDS;

/// The maximum age of a probe result for a path, in seconds.
const MAX_PERIOD_SECONDS: i64 = 600;

pub(super) fn period(s: &Settings) -> Violations {
    within(
        &["matrix", "pod_log_period_seconds"],
        s.matrix.pod_log_period_seconds,
        MIN_PERIOD_SECONDS,
        MAX_PERIOD_SECONDS,
    )
}

pub(super) fn deadlines(s: &Settings) -> Violations {
    let run = &s.run;
    let sweep = s.matrix.pod_log_period_seconds.saturating_add(run.sweep_interval_seconds);
    [
        // A leader on the target waits for one sweep and hands over. The next leader then waits for another.
        ("start_timeout_seconds", run.start_timeout_seconds, sweep.saturating_mul(2)),
        ("handover_timeout_seconds", run.handover_timeout_seconds, sweep),
        ("verify_timeout_seconds", run.verify_timeout_seconds, sweep.saturating_mul(run.sweeps.saturating_add(1))),
    ]
    .into_iter()
    .filter(|(_, seconds, min)| s.matrix.probe == Probe::PodLog && seconds < min)
    .map(|(key, _, min)| (path(&["matrix", "probe"]), format!("is pod-log, which needs `run.{key}` >= {min}")))
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn period_exceeds_the_idle_connection_timeout() {
        for (seconds, violations) in [(94, 1), (95, 0), (600, 0), (601, 1)] {
            let mut settings = Settings::default();
            settings.matrix.pod_log_period_seconds = seconds;
            assert_eq!(period(&settings).len(), violations, "{seconds}");
        }
    }

    #[test]
    fn timeouts_leave_time_for_sweeps() {
        let rows = [(Probe::PodLog, 250, 500, 0), (Probe::PodLog, 249, 499, 2), (Probe::NodeProxy, 124, 499, 0)];
        for (probe, start, verify, violations) in rows {
            let mut settings = Settings::default();
            settings.matrix.probe = probe;
            settings.run.sweep_interval_seconds = 30;
            (settings.run.start_timeout_seconds, settings.run.verify_timeout_seconds) = (start, verify);
            assert_eq!(deadlines(&settings).len(), violations, "{probe} {start} {verify}");
        }
    }
}
