//! Runs batches of seeded simulations. Each is generated, run and checked, and a failing one is shrunk to the faults
//! that reproduce it.

mod check;
mod generate;
mod shrink;
mod tally;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

pub use check::{FailedCheck, end_state_failures, eviction_hot_loops, kured_end_state_failures};
pub use generate::SimulationCase;
pub use shrink::{Shrunk, shrink};
pub use tally::Tally;

use crate::faults::{Family, FaultKind};
use crate::scenarios::kured::simulate_random;
use crate::scenarios::year::{Period, Site, YearResult};
use crate::scenarios::{SimulationResult, Transport, kured, one_server, round, year};
use crate::trace::Step;

/// How many steps the details show up to a violation.
const STEPS_SHOWN: usize = 25;

/// The outcome of a simulation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// The case that was simulated.
    pub case: SimulationCase,
    /// How each run ended.
    pub ends: Vec<String>,
    /// The failed checks; normally empty.
    pub failures: Vec<FailedCheck>,
    /// How often each kind of fault occurred.
    pub hits: BTreeMap<FaultKind, u64>,
    /// The hash of the trace, which is the same for the same case.
    pub hash: u64,
    /// The number of steps.
    pub steps: usize,
    /// The duration in virtual seconds.
    pub seconds: i64,
    /// A readable timeline. Empty unless it was requested or a check failed.
    pub details: String,
}

/// Runs a simulation on a single-threaded runtime with paused time, optionally rendering its details.
/// Fails if the runtime cannot be created.
pub fn simulate(transport: Transport, case: &SimulationCase, with_details: bool) -> std::io::Result<Outcome> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build()?;
    Ok(match case.plan() {
        Some((scenario, plan)) => {
            let result = runtime.block_on(crate::scenarios::simulate(transport, scenario, &plan));
            outcome(case, with_details, check::plain(&result), result.ends(), result, <SimulationResult>::details)
        }
        None if case.family == Family::Rounds => {
            let (shape, plan) = case.round();
            let round = runtime.block_on(round::simulate(transport, &shape, &plan));
            outcome(case, with_details, check::round(&round), round.ends(), round, round::RoundResult::details)
        }
        None if case.family == Family::OneServer => {
            let (shape, plan) = case.one_server();
            let result = runtime.block_on(one_server::simulate(transport, shape, &plan));
            let details = one_server::OneServerResult::details;
            outcome(case, with_details, check::one_server(&result), result.ends(), result, details)
        }
        None if case.family == Family::PowerCycles => {
            let (shape, plan) = case.power_cycle();
            let result = runtime.block_on(round::cycle::simulate(transport, &shape, &plan));
            let details = |result: &round::RoundResult| shape.details(result);
            outcome(case, with_details, check::power_cycle(&result), result.ends(), result, details)
        }
        None if case.family == Family::Year => {
            let result = runtime.block_on(year::simulate(transport, Site::of(case.seed), &Period::ALL, &case.year()));
            year_outcome(case, with_details, result)
        }
        None => {
            let result = runtime.block_on(simulate_random(transport, &case.chaos()));
            outcome(case, with_details, check::kured(&result), result.ends(), result, kured::KuredResult::details)
        }
    })
}

/// Summarizes a result. The details are rendered only if they were requested or something is wrong.
fn outcome<E>(
    case: &SimulationCase,
    with_details: bool,
    failures: Vec<FailedCheck>,
    ends: Vec<String>,
    result: SimulationResult<E>,
    details: impl FnOnce(&SimulationResult<E>) -> String,
) -> Outcome {
    let steps = &result.history.steps;
    let timeline = (with_details || !failures.is_empty())
        .then(|| format!("{}{}\n{}", switches(case), details(&result), last_steps(steps, &failures)));
    Outcome {
        case: case.clone(),
        ends,
        failures,
        hash: result.hash,
        steps: steps.len(),
        seconds: result.seconds,
        hits: result.kinds,
        details: timeline.unwrap_or_default(),
    }
}

/// A line for each switch that is on.
fn switches(case: &SimulationCase) -> String {
    let surge = case.surge.map_or_default(|surge| format!("with {surge:?}\n"));
    surge + if case.steers { "with steering\n" } else { "" } + if case.operator { "with an operator\n" } else { "" }
}

/// The same for a year, which keeps its history only where a check failed.
fn year_outcome(case: &SimulationCase, with_details: bool, result: YearResult) -> Outcome {
    let failures = check::year(&result);
    let timeline = (with_details || !failures.is_empty())
        .then(|| format!("{}\n{}", result.details(), last_steps(&result.failed_history.steps, &failures)));
    let YearResult { ends, kinds: hits, hash, steps, seconds, .. } = result;
    Outcome { case: case.clone(), ends, failures, hits, hash, steps, seconds, details: timeline.unwrap_or_default() }
}

/// The last writes up to the first violation. Empty if there is no violation.
fn last_steps(steps: &[Step], failures: &[FailedCheck]) -> String {
    let Some(broken) = failures.iter().filter_map(|failure| failure.step).min() else { return String::new() };
    let writes = |step: &&Step| step.number <= broken && !step.changes.is_empty() || step.number == broken;
    // Skip the constant lease renewals of the nodes and of maint.
    let matters = |step: &&Step| step.resource != "leases" && !step.path.starts_with("Kubelet(");
    let lines: Vec<String> = steps.iter().filter(writes).filter(matters).map(Step::line).collect();
    let from = lines.len().saturating_sub(STEPS_SHOWN);
    lines.get(from..).unwrap_or_default().join("\n")
}
