//! Shrinks a failing simulation by removing one fault kind at a time while the same rule still fails.

use super::{Outcome, SimulationCase, simulate};
use crate::faults::Family;
use crate::scenarios::Transport;

/// The maximum number of passes. Removing one fault kind can make another unnecessary.
const ROUNDS: usize = 3;

/// The result of shrinking.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shrunk {
    /// The smallest simulation found that fails the same rule.
    pub outcome: Outcome,
    /// The number of simulations run while shrinking.
    pub simulations: u64,
}

/// Shrinks a failing simulation. A year is returned unchanged, because each attempt would take minutes.
///
/// # Errors
/// See [`simulate`].
pub fn shrink(transport: Transport, failed: &Outcome) -> std::io::Result<Shrunk> {
    if failed.case.family == Family::Year {
        return Ok(Shrunk { outcome: failed.clone(), simulations: 0 });
    }
    shrink_by(failed, |case| simulate(transport, case, true))
}

/// Shrinks with the given simulation function.
pub(super) fn shrink_by(
    failed: &Outcome,
    mut simulate: impl FnMut(&SimulationCase) -> std::io::Result<Outcome>,
) -> std::io::Result<Shrunk> {
    let rule = failed.failures.first().map(|failure| failure.rule.clone());
    let (mut least, mut simulations) = (failed.clone(), 0);
    for _ in 0..ROUNDS {
        let kinds = least.case.kinds.clone();
        for kind in &kinds {
            let tried = simulate(&least.case.without(*kind))?;
            simulations += 1;
            if tried.failures.iter().any(|failure| Some(&failure.rule) == rule.as_ref()) {
                least = tried;
            }
        }
        if least.case.kinds == kinds {
            break;
        }
    }
    Ok(Shrunk { outcome: least, simulations })
}
