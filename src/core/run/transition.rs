//! What a phase returns. Only [`super::apply`] changes the phase of a run.

use std::ops::ControlFlow::{self, Break};

use crate::api::{Lenient, Outcome, Phase};
use crate::config::Severity;

/// How a step ends. `why` is the cause, for the status and its timeline.
#[derive(Debug)]
pub enum Transition {
    /// The run stays in its phase.
    Stay,
    /// A request enters Cordoning, and the user is notified.
    Start { why: String },
    /// The run enters a phase without a notification.
    Enter { phase: Phase, why: String },
    /// The action may have started, so the run enters Returning. With `notifies_go`, the user is told to perform it.
    Commit { why: String, notifies_go: bool },
    /// The rollback starts. `ends_as` is the final phase.
    BackOut { outcome: Lenient<Outcome>, ends_as: Phase, why: String },
    /// The run enters Held, which keeps the cordon, and the user is notified.
    Hold { outcome: Lenient<Outcome>, severity: Severity, why: String },
    /// The same because of a post-hook. The run remembers where it continues.
    HoldForHook { why: String },
    /// The run returns to the phase in which a post-hook failed.
    ResumeAfterHook { phase: Phase, why: String },
    /// The run ends, and the user is notified.
    End { phase: Phase, outcome: Lenient<Outcome>, why: String },
}

/// The result of a part of a phase: the phase continues with a `T`, or `?` ends the step with a transition.
pub type Flow<T = ()> = ControlFlow<Transition, T>;

/// The result of a phase, which is always a transition.
pub type Next = Flow<!>;

impl Transition {
    /// The cause, unless the run stays in its phase.
    pub fn why(&self) -> Option<&str> {
        match self {
            Self::Stay => None,
            Self::Start { why }
            | Self::Enter { why, .. }
            | Self::Commit { why, .. }
            | Self::BackOut { why, .. }
            | Self::Hold { why, .. }
            | Self::HoldForHook { why }
            | Self::ResumeAfterHook { why, .. }
            | Self::End { why, .. } => Some(why),
        }
    }
}

/// See [`Transition::Stay`].
pub const fn stay<T>() -> Flow<T> {
    Break(Transition::Stay)
}

/// Whether the step ends without a change of the phase.
pub const fn stays<T>(flow: &Flow<T>) -> bool {
    matches!(flow, Break(Transition::Stay))
}

/// Whether the step ends with a change of the phase.
pub const fn leaves<T>(flow: &Flow<T>) -> bool {
    matches!(flow, Break(_)) && !stays(flow)
}

/// See [`Transition::Enter`].
pub fn enter<T>(phase: Phase, why: impl Into<String>) -> Flow<T> {
    Break(Transition::Enter { phase, why: why.into() })
}

/// See [`Transition::Commit`].
pub fn commit<T>(why: &str) -> Flow<T> {
    Break(Transition::Commit { why: why.to_owned(), notifies_go: false })
}

/// See [`Transition::BackOut`].
pub fn back_out<T>(outcome: impl Into<Lenient<Outcome>>, ends_as: Phase, why: impl Into<String>) -> Flow<T> {
    Break(Transition::BackOut { outcome: outcome.into(), ends_as, why: why.into() })
}

/// See [`Transition::Hold`].
pub fn hold<T>(outcome: impl Into<Lenient<Outcome>>, severity: Severity, why: impl Into<String>) -> Flow<T> {
    Break(Transition::Hold { outcome: outcome.into(), severity, why: why.into() })
}

/// See [`Transition::End`].
pub fn end<T>(phase: Phase, outcome: impl Into<Lenient<Outcome>>, why: impl Into<String>) -> Flow<T> {
    Break(Transition::End { phase, outcome: outcome.into(), why: why.into() })
}
