//! Shrinking: one kind of trouble after another is taken away as long as the same rule is still broken.

use super::{Outcome, SimulationCase, simulate};
use crate::scenarios::Transport;

/// How often all kinds are tried: what one kind hid may be needless once another one is gone.
const ROUNDS: usize = 3;

/// A bad night that was shrunk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shrunk {
    /// The night with as little trouble as breaks the same rule.
    pub outcome: Outcome,
    /// Nights that were played for it.
    pub simulations: u64,
}

/// Shrinks a bad night.
///
/// # Errors
/// As [`simulate`].
pub fn shrink(transport: Transport, bad: &Outcome) -> std::io::Result<Shrunk> {
    shrink_by(bad, |case| simulate(transport, case, true))
}

/// Shrinks with whatever plays nights.
pub(super) fn shrink_by(
    bad: &Outcome,
    mut simulate: impl FnMut(&SimulationCase) -> std::io::Result<Outcome>,
) -> std::io::Result<Shrunk> {
    let rule = bad.failures.first().map(|failure| failure.rule.clone());
    let (mut least, mut simulations) = (bad.clone(), 0);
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
