//! Many nights by seed: each is drawn, played and judged, and a bad one is shrunk to the troubles that it takes.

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
use crate::scenarios::{SimulationResult, Transport, kured, round};
use crate::trace::Step;

/// Steps of the service that a story shows before the step that broke a rule.
const STEPS_SHOWN: usize = 25;

/// What came of a night.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// What was played.
    pub case: SimulationCase,
    /// How each run ended.
    pub ends: Vec<String>,
    /// What is wrong; nothing as a rule.
    pub failures: Vec<FailedCheck>,
    /// How often each kind of trouble was hit.
    pub hits: BTreeMap<FaultKind, u64>,
    /// Hash over its trace: the same night has the same.
    pub hash: u64,
    /// Its steps.
    pub steps: usize,
    /// How long it was, in virtual seconds.
    pub seconds: i64,
    /// What a person would read of it; empty unless it was asked for, or something is wrong.
    pub details: String,
}

/// Plays a night, in a runtime of one thread whose time is paused. `tell` asks for its story.
///
/// # Errors
/// If such a runtime cannot be had.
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
    details: fn(&SimulationResult<E>) -> String,
) -> Outcome {
    let steps = &result.history.steps;
    let timeline = (with_details || !failures.is_empty())
        .then(|| format!("{}\n{}", details(&result), last_steps(steps, &failures)));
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

/// What was written up to the first step that broke a rule, the last of it; nothing where none did.
fn last_steps(steps: &[Step], failures: &[FailedCheck]) -> String {
    let Some(broken) = failures.iter().filter_map(|failure| failure.step).min() else { return String::new() };
    let writes = |step: &&Step| step.number <= broken && !step.changes.is_empty() || step.number == broken;
    // Leases of nodes and of the service are renewed all the time.
    let matters = |step: &&Step| step.resource != "leases" && !step.path.starts_with("Kubelet(");
    let lines: Vec<String> = steps.iter().filter(writes).filter(matters).map(Step::line).collect();
    let from = lines.len().saturating_sub(STEPS_SHOWN);
    lines.get(from..).unwrap_or_default().join("\n")
}
