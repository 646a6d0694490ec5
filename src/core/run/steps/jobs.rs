//! Lets running Jobs finish before the drain, and names those that the run interrupts.
//!
//! The wait stores nothing. Its end follows from the start of Cordoning, so it is the same for every leader.

use std::ops::ControlFlow::Continue;

use jiff::Timestamp;

use super::drain;
use crate::api::v1alpha1::DrainStatus;
use crate::api::{Action, Phase, Strategy, Time, after};
use crate::drain::{DrainPlan, DrainView, JOB_WAIT_SECONDS, awaited_jobs, unfinished_job};
use crate::facts::working::is_in_future;
use crate::mutant;
use crate::run::state::{FAST_POLL_SECONDS, Run};
use crate::run::transition::{Flow, stay};
use crate::text::{list, plural};

/// Maximum number of Jobs that a message names.
const MAX_NAMED: usize = 5;

/// Cordoning: continues once no Job may finish any more.
pub fn let_finish(run: &mut Run<'_>) -> Flow {
    mutant!(InterruptsJobs => return Continue(()));
    let now = run.input.now;
    let since = run.status.step_started_at.as_ref().and_then(Time::instant);
    let Some(since) = since.filter(|since| !is_in_future(*since, now)) else { return Continue(()) };
    if run.strategy() != Strategy::Drain || now >= after(since, JOB_WAIT_SECONDS) {
        return Continue(());
    }
    let Ok(view) = drain::view(run) else {
        // The drain handles pods that stay unreadable.
        return if run.is_past_deadline() { Continue(()) } else { run.wait(FAST_POLL_SECONDS) };
    };

    let jobs = awaited_jobs(&view, since);
    if jobs.is_empty() {
        return Continue(());
    }
    let limit = after(since, JOB_WAIT_SECONDS);
    let until = latest_drain(run, &view).map_or(limit, |latest| latest.min(limit));
    if now >= until {
        return Continue(());
    }

    let (jobs, time) = (describe(&jobs), run.input.settings.local_time(until));
    let message = format!("cordoned; waiting for {jobs} to finish, until {time} at the latest");
    if run.status.timeline.iter().all(|entry| entry.message != message) {
        run.note(message.clone());
    }
    run.status.message = message;
    run.extend_deadline(until);
    run.wake_at = run.wake_at.min(until);
    stay()
}

/// When the drain must begin so that the hard stop, if there is one, does not end the run. That leaves the time that a run
/// needs to start, or more if its grace periods are long.
fn latest_drain(run: &Run<'_>, view: &DrainView<'_>) -> Option<Timestamp> {
    let hard_stop = run.status.window.as_ref()?.ends_at.instant()?;
    let limits = run.status.limits.clone().unwrap_or_default();
    let waves = DrainPlan::from_view(view, limits.drain_seconds).waves;

    let planned = waves.iter().map(|wave| wave.estimate_seconds).fold(limits.handover_seconds, i64::saturating_add);
    let longest = limits.drain_seconds.saturating_add(limits.handover_seconds);
    Some(after(hard_stop, -planned.max(run.input.settings.expected_duration_seconds).min(longest)))
}

/// Warns of the Jobs that the run interrupts, at the end of the drain or at the commit.
pub fn record_interruptions(run: &mut Run<'_>, phase: Phase) {
    let ends_drain = phase == Phase::Draining && run.status.phase != Phase::Draining;
    if ends_drain && let Some(jobs) = run.status.drain.as_ref().and_then(DrainStatus::interrupted_jobs) {
        run.warn(format!("the drain interrupted {jobs}"));
    }

    // A Job can itself be the external action.
    let commits = phase == Phase::Acting && run.status.phase == Phase::Returning;
    if commits && run.status.reboots && run.action() != Ok(Action::External) {
        warn_of_remaining(run);
    }
}

/// Names the Jobs whose pods were skipped, have passed the cordon, or are on a node that is not drained.
fn warn_of_remaining(run: &mut Run<'_>) {
    let node = run.node_name();
    let pods = run.input.facts.target_pods.valid().filter(|pod| pod.node_name.as_deref() == Some(node));
    let mut jobs: Vec<String> = pods.filter_map(unfinished_job).collect();
    jobs.sort();
    jobs.dedup();
    if !jobs.is_empty() {
        run.warn(format!("{} had not finished when the reboot of {node} began", describe(&jobs)));
    }
}

fn describe(jobs: &[String]) -> String {
    format!("{} {}", plural(jobs.len(), "Job", "Jobs"), list(jobs, MAX_NAMED))
}
