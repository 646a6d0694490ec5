//! Draining a node, the pure half: which pods go, in which order, what each budget allows, which evictions are sent
//! next, and what the API's answers mean.
//!
//! [`View`] is one look at a node: every pod with what becomes of it. From it come the preview ([`DrainPlan`]) and the
//! next step ([`next`]), so that what is shown is what is done. Nothing is remembered here but [`Answers`], what the
//! API said to the evictions of this process; whoever takes over begins without it and asks the budgets anew.
//!
//! Budgets are asked before an eviction is sent, in the server's own order (`leave`): what would be refused is not
//! sent. Whatever could not be read, or is not understood, may not go.

mod budgets;
mod classify;
mod eviction;
mod history;
mod next;
mod operator;
mod plan;
mod rules;
mod triggers;
mod view;
mod wait;
mod warnings;
mod waves;

#[cfg(test)]
mod model;
#[cfg(test)]
mod testing;

pub use budgets::{BudgetSummary, BudgetVerdict, EvictionCheck, Refusal};
pub use classify::{Disposition, StayReason, UnevictableReason};
pub use eviction::{Eviction, EvictionQueue, EvictionResponse, EvictionResult, PodOrigin};
pub use history::EvictionHistory;
pub use next::{DrainStep, MAX_EVICTIONS_PER_STEP, next_step};
pub use operator::Operator;
pub use plan::length;
pub use plan::{DrainPlan, PlannedPod, PlannedWave, StayingPod, UnevictablePod};
pub use rules::{Treatment, TreatmentSource};
pub use triggers::DrainTriggers;
pub use view::{DrainInput, DrainView, PodEntry};
pub use wait::{BlockedBy, WaitReason, WaitingPod};
pub use warnings::{Warning, WarningKind};
pub use waves::{Wave, WaveKind};
