//! Renders the [list of failures](crate::failures) as problems.

use std::collections::BTreeSet;

use super::{HealthEntry, HealthInput, Level, MAX_NAMES, ProblemKind};
use crate::api::v1alpha1::OpenCalls;
use crate::api::{NextStep, Outcome, Phase, Reason, SourceId};
use crate::facts::{HarmKind, RunRecord};
use crate::failures::{self, Failure, Failures, MACHINE_SOURCES, Object, Record, State, WORKLOAD_SOURCES};
use crate::text::list;

fn with_input<T>(input: &HealthInput<'_>, read: impl FnOnce(&failures::Input<'_>) -> T) -> T {
    let HealthInput { facts, settings, reports, now, .. } = *input;
    let mut runs = Vec::new();
    for run in input.maintenances {
        let (node, resume) = (&run.spec.node_name, run.spec.resume.as_ref());
        runs.extend(run.status.as_ref().map(|status| RunRecord::from_status(run.name(), node, status, resume)));
    }
    read(&failures::Input { facts, settings, runs: &Vec::from_iter(&runs), reports, now })
}

/// The further sources that the list needs. There are none while no record names a failure.
pub(super) fn sources(input: &HealthInput<'_>) -> BTreeSet<SourceId> {
    let has_records = with_input(input, failures::has_records);
    let has_alert = input.maintenances.iter().any(|run| run.phase() == Phase::Held)
        || !called_by_runs(input).is_empty()
        || input.reports.iter().any(crate::monitor::has_open_call);

    let mut sources = BTreeSet::new();
    if has_records || has_alert {
        sources.extend(MACHINE_SOURCES);
    }
    if has_records {
        sources.extend(WORKLOAD_SOURCES);
    }
    sources
}

/// The failures that an open alert of a run in flight names. The run may well go on, but the user is needed.
pub(super) fn called_by_runs(input: &HealthInput<'_>) -> Vec<Object> {
    let in_flight = input.maintenances.iter().filter(|run| run.phase().is_in_flight());
    let calls = in_flight.filter_map(|run| Some(OpenCalls::in_outbox(&run.status.as_ref()?.outbox)));
    calls.flat_map(|calls| calls.failures).filter_map(|key| Object::of_key(&key)).collect()
}

pub(super) fn find(input: &HealthInput<'_>) -> Failures {
    with_input(input, Failures::collect)
}

/// The problems of the list, by their place in the verdict.
#[derive(Default)]
pub(super) struct FailureProblems {
    /// The applications that are down.
    pub down: Vec<HealthEntry>,
    pub others: Vec<HealthEntry>,
    /// What a user has accepted.
    pub accepted: Vec<HealthEntry>,
}

pub(super) fn problems(input: &HealthInput<'_>, failures: &Failures) -> FailureProblems {
    let shown = failures.iter().filter(|failure| is_shown(input, failure));
    let (waiting, others): (Vec<&Failure>, Vec<&Failure>) =
        shown.partition(|failure| failure.waits_for_run() && failure.accepted.is_none());

    let called = called_by_runs(input);
    let mut all = FailureProblems { down: Vec::from_iter(waiting_for_runs(&waiting)), ..FailureProblems::default() };
    for failure in others {
        let group = if failure.is_accepted_by_user() {
            &mut all.accepted
        } else if failure.is_down() && failure.accepted.is_none() {
            &mut all.down
        } else {
            &mut all.others
        };
        group.push(problem(failure, called.contains(&failure.object)));
    }
    all
}

fn is_shown(input: &HealthInput<'_>, failure: &Failure) -> bool {
    match &failure.object {
        // Outside a run, `nodes` tells a node that is down from one that kured reboots.
        Object::Node(name) => {
            input.maintenances.iter().any(|run| run.spec.node_name == *name && run.phase().is_in_flight())
                && !is_held_for_absence(input, name)
        }
        Object::Volume(_) | Object::Workload(_) => true,
    }
}

/// Whether the problem of the node's run says that the node is down.
fn is_held_for_absence(input: &HealthInput<'_>, node: &str) -> bool {
    let runs = input.maintenances.iter().filter(|run| run.spec.node_name == node && run.phase() == Phase::Held);
    runs.flat_map(|run| &run.status)
        .any(|status| status.outcome == Outcome::NodeNotBack || status.outcome.reason() == Some(Reason::TargetNotReady))
}

/// One problem for all of them, because they have one cause, which follows.
fn waiting_for_runs(down: &[&Failure]) -> Option<HealthEntry> {
    let first = down.first()?;
    let summary = format!("DOWN: {}", list(down.iter().map(|failure| failure.full_name()), MAX_NAMES));
    let next = NextStep { required: false, ..first.next.clone() };
    Some(HealthEntry {
        details: down.iter().map(|failure| failure.cause.clone()).collect(),
        ..HealthEntry::new(ProblemKind::RunLeftProblem, Level::Attention, summary, next)
    })
}

fn problem(failure: &Failure, is_called: bool) -> HealthEntry {
    let of_machine = if is_called { Level::Attention } else { Level::Warning };
    let (kind, level) = match (&failure.object, &failure.record) {
        (Object::Node(_), _) => (ProblemKind::NodeUnavailable, of_machine),
        (Object::Volume(_), _) => (ProblemKind::VolumeFaulted, of_machine),
        (_, Some(Record::PostCheck)) => (ProblemKind::CheckFailed, Level::Broken),
        (_, Some(Record::Shutdown)) => (ProblemKind::ShutDown, Level::Warning),
        (_, Some(Record::Run { kind, .. })) if fails_status(failure, *kind) => {
            (ProblemKind::RunLeftProblem, Level::Attention)
        }
        _ => (ProblemKind::RunLeftProblem, Level::Warning),
    };
    let label = match failure.state {
        State::AwayFromData | State::LostAddress => "MOVED",
        _ if failure.accepted.is_some() => "NOT RECOVERED",
        State::Unreachable | State::NotReady | State::NotReturned => "NOT READY",
        State::Faulted => "FAULTED",
        State::Down(_) | State::WithoutPrimary | State::Stopped => "DOWN",
        State::Degraded { .. } => "DEGRADED",
        State::NotRecovered => "NOT RECOVERED",
        State::Unchecked => "RECOVERY UNKNOWN",
    };

    let next = NextStep { required: failure.accepted.is_none(), ..failure.next.clone() };
    let problem = HealthEntry::new(kind, level, format!("{label}: {}", failure.headline()), next)
        .detail(&failure.cause)
        .detail(failure.excuse().unwrap_or_default())
        .since(failure.since);
    HealthEntry { accept: failure.way_out(), is_cause: failure.is_machine() || failure.holds_run(), ..problem }
}

/// An exemption or a policy has excused a regression. What cannot be checked again may be over.
const fn fails_status(failure: &Failure, kind: HarmKind) -> bool {
    let is_doubtful = matches!(failure.state, State::Unchecked) && !kind.is_kept_current();
    failure.accepted.is_none() && !is_doubtful && !matches!(kind, HarmKind::Regression)
}
