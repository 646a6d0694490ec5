//! The state of a drain after one step.

use crate::api::Outcome;
use crate::drain::{DrainTriggers, Eviction, LabelMove};

/// The state of a drain.
pub enum DrainState {
    /// The pods could not be read, or one is malformed.
    Unknown,
    /// No pods are left to evict.
    Empty,
    /// The evictions to send now, possibly none, and what the drain waits for.
    InProgress(Vec<Eviction>, DrainTriggers),
    /// The drain waits for the replacements on other software, or keeps the pinned pods running, as the text says.
    Postponed(String),
    /// The sources for that decision must be read first.
    NeedsFacts,
    /// The pods to release or restore before any other is evicted. None while the intent is stored.
    Surging(Vec<LabelMove>),
    /// The drain cannot finish, so the run backs out with this outcome and message.
    Impossible(Outcome, String),
}
