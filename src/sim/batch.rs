//! Many nights by seed: each is drawn, played and judged, and a bad one is shrunk to the troubles that it takes.

mod draw;
mod judge;
mod shrink;
mod tally;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

pub use draw::Drawn;
pub use judge::{Wrong, hot, kured_wrongs, wrongs};
pub use shrink::{Shrunk, shrink};
pub use tally::Tally;

use crate::faults::{Family, FaultKind};
use crate::scenarios::kured::simulate_random;
use crate::scenarios::{SimulationResult, Transport, kured, round};
use crate::trace::Step;

/// Steps of the service that a story shows before the step that broke a rule.
const STEPS_TOLD: usize = 25;

/// What came of a night.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// What was played.
    pub drawn: Drawn,
    /// How each run ended.
    pub ends: Vec<String>,
    /// What is wrong; nothing as a rule.
    pub wrongs: Vec<Wrong>,
    /// How often each kind of trouble was hit.
    pub hits: BTreeMap<FaultKind, u64>,
    /// Hash over its trace: the same night has the same.
    pub hash: u64,
    /// Its steps.
    pub steps: usize,
    /// How long it was, in virtual seconds.
    pub seconds: i64,
    /// What a person would read of it; empty unless it was asked for, or something is wrong.
    pub story: String,
}

/// Plays a night, in a runtime of one thread whose time is paused. `tell` asks for its story.
///
/// # Errors
/// If such a runtime cannot be had.
pub fn simulate(transport: Transport, drawn: &Drawn, tell: bool) -> std::io::Result<Outcome> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build()?;
    Ok(match drawn.plan() {
        Some((scenario, plan)) => {
            let night = runtime.block_on(crate::scenarios::simulate(transport, scenario, &plan));
            outcome(drawn, tell, judge::plain(&night), night.ends(), night, <SimulationResult>::story)
        }
        None if drawn.family == Family::Rounds => {
            let (shape, plan) = drawn.round();
            let round = runtime.block_on(round::simulate(transport, &shape, &plan));
            outcome(drawn, tell, judge::round(&round), round.ends(), round, round::RoundResult::story)
        }
        None => {
            let night = runtime.block_on(simulate_random(transport, &drawn.chaos()));
            outcome(drawn, tell, judge::kured(&night), night.ends(), night, kured::KuredResult::story)
        }
    })
}

/// Summarizes a result. The details are rendered only if they were requested or something is wrong.
fn outcome<E>(
    drawn: &Drawn,
    tell: bool,
    wrongs: Vec<Wrong>,
    ends: Vec<String>,
    result: SimulationResult<E>,
    details: fn(&SimulationResult<E>) -> String,
) -> Outcome {
    let steps = &result.history.steps;
    let story = (tell || !wrongs.is_empty()).then(|| format!("{}\n{}", details(&result), last_steps(steps, &wrongs)));
    Outcome {
        drawn: drawn.clone(),
        ends,
        wrongs,
        hash: result.hash,
        steps: steps.len(),
        seconds: result.seconds,
        hits: result.kinds,
        story: story.unwrap_or_default(),
    }
}

/// What was written up to the first step that broke a rule, the last of it; nothing where none did.
fn last_steps(steps: &[Step], wrongs: &[Wrong]) -> String {
    let Some(broken) = wrongs.iter().filter_map(|wrong| wrong.step).min() else { return String::new() };
    let writes = |step: &&Step| step.number <= broken && !step.changes.is_empty() || step.number == broken;
    // Leases of nodes and of the service are renewed all the time.
    let matters = |step: &&Step| step.resource != "leases" && !step.path.starts_with("Kubelet(");
    let told: Vec<String> = steps.iter().filter(writes).filter(matters).map(Step::line).collect();
    let from = told.len().saturating_sub(STEPS_TOLD);
    told.get(from..).unwrap_or_default().join("\n")
}
