//! Renders the [list of failures](crate::failures) as problems.

use std::collections::BTreeSet;

use super::{HealthInput, Level, Problem, ProblemKind};
use crate::api::{NextStep, Phase, SourceId};
use crate::facts::HarmKind;
use crate::failures::{self, Failure, Failures, MACHINE_SOURCES, Object, Record, RunRecord, State, WORKLOAD_SOURCES};

fn with_input<T>(input: &HealthInput<'_>, read: impl FnOnce(&failures::Input<'_>) -> T) -> T {
    let HealthInput { facts, settings, reports, now, .. } = *input;
    let runs = input.maintenances.iter().filter_map(|run| Some(RunRecord::of(run, run.status.as_ref()?)));
    read(&failures::Input { facts, settings, runs: &runs.collect::<Vec<_>>(), reports, now })
}

/// The further sources that the list needs. There are none while no record names a failure.
pub(super) fn sources(input: &HealthInput<'_>) -> BTreeSet<SourceId> {
    let has_records = with_input(input, failures::has_records);
    let has_alert = input.maintenances.iter().any(|run| run.phase() == Phase::Held)
        || input.reports.iter().any(crate::monitor::has_open_call);

    let machines = MACHINE_SOURCES.into_iter().filter(|_| has_records || has_alert);
    machines.chain(WORKLOAD_SOURCES.into_iter().filter(|_| has_records)).collect()
}

pub(super) fn problems(input: &HealthInput<'_>) -> Vec<Problem> {
    // Outside a run, `nodes` tells a node that is down from one that kured reboots.
    let has_run =
        |name: &String| input.maintenances.iter().any(|run| run.spec.node_name == *name && run.phase().is_in_flight());
    let failures = with_input(input, Failures::of);
    let shown = failures.iter().filter(|failure| !matches!(&failure.object, Object::Node(name) if !has_run(name)));
    shown.map(problem).collect()
}

fn problem(failure: &Failure) -> Problem {
    let (kind, level) = match (&failure.object, &failure.record) {
        (Object::Node(_), _) => (ProblemKind::NodeUnavailable, Level::Warning),
        (Object::Volume(_), _) => (ProblemKind::VolumeFaulted, Level::Warning),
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
    let problem = Problem::new(kind, level, format!("{label}: {}", failure.headline()), next)
        .detail(&failure.cause)
        .detail(
            failure
                .accepted
                .as_ref()
                .map(|why| format!("maint does not wait for it: {}", why.description))
                .unwrap_or_default(),
        )
        .detail(failure.way_out().map(|step| step.to_string()).unwrap_or_default())
        .since(failure.since);
    Problem { is_cause: failure.is_machine(), ..problem }
}

/// An exemption or a policy has excused a regression. What cannot be checked again may be over.
const fn fails_status(failure: &Failure, kind: HarmKind) -> bool {
    let is_doubtful = matches!(failure.state, State::Unchecked) && !kind.is_kept_current();
    failure.accepted.is_none() && !is_doubtful && !matches!(kind, HarmKind::Regression)
}
