//! One module for each phase. A phase returns a transition, and never calls another phase.

mod acting;
mod backing_out;
mod cordoning;
mod draining;
mod finished;
mod held;
mod pending;
mod returning;
mod settling;
mod uncordoning;
mod verifying;

use super::state::Run;
use super::transition::Next;
use crate::api::Phase;

/// Decides how the run continues from this phase.
pub fn step(run: &mut Run<'_>, phase: Phase) -> Next {
    match phase {
        Phase::Pending => pending::step(run),
        Phase::Cordoning => cordoning::step(run),
        Phase::Draining => draining::step(run),
        Phase::Acting => acting::step(run),
        Phase::Returning => returning::step(run),
        Phase::Verifying => verifying::step(run),
        Phase::Uncordoning => uncordoning::step(run),
        Phase::Settling => settling::step(run),
        Phase::Held => held::step(run),
        Phase::BackingOut => backing_out::step(run),
        Phase::Succeeded | Phase::Failed | Phase::Cancelled => finished::step(run),
    }
}
