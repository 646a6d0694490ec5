//! Times that are valid, but too short for a run to reach its reboot. They only warn, so that every file still loads.

use super::CheckResult;
use crate::api::Status;
use crate::config::Settings;
use crate::state::election::WRITE_LIMIT;

/// The time in which a pod of the run starts and the gates are checked, in seconds.
const MIN_HANDOVER_SECONDS: i64 = 20;
/// The default grace period of a pod, and the time to notice its end, in seconds.
const MIN_DRAIN_SECONDS: i64 = 40;

/// One warning for each time that is too short.
pub fn lint_timing(settings: &Settings) -> Vec<CheckResult> {
    let (run, election) = (&settings.run, &settings.election);
    let write = i64::try_from(WRITE_LIMIT.as_secs()).unwrap_or(i64::MAX);
    let limits = [
        (
            "election.renew_deadline_seconds",
            i64::from(election.renew_deadline_seconds),
            write.saturating_add(election.retry_seconds.into()),
            format!("the leader writes only while it leads for another {write}s"),
        ),
        (
            "run.handover_timeout_seconds",
            run.handover_timeout_seconds,
            MIN_HANDOVER_SECONDS,
            "the run's pods must start and the gates must pass in that time".to_owned(),
        ),
        (
            "run.drain_timeout_seconds",
            run.drain_timeout_seconds,
            MIN_DRAIN_SECONDS,
            "by default, an evicted pod may take 30s to stop".to_owned(),
        ),
    ];

    let too_short = limits.into_iter().filter(|(_, seconds, min, _)| seconds < min);
    too_short
        .map(|(key, seconds, min, why)| {
            CheckResult::new(Status::Warn, None, format!("with {key} = {seconds}, no node may ever reboot: {why}"))
                .help(format!("set it to at least {min}, or remove it to use the default"))
        })
        .collect()
}
