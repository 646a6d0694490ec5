//! What came of one cell, before it is judged.

use jiff::Timestamp;
use maint_core::matrix::Cell;
use maint_core::matrix::classify::Answer;

pub(super) enum Outcome {
    /// The answers; health is asked only where the fresh dial is whole.
    Answers { dial: Answer, health: Option<Answer> },
    /// The answer of probe `pod-log`.
    Log(Answer),
    /// Its answer to an earlier sweep, or why there is none yet.
    Paced { answer: Answer, asked_at: Option<Timestamp> },
    /// The cell rests after a time-out: its last verdict stands.
    Resting(Cell),
}

impl Outcome {
    /// The last answer that this very sweep got; there is a second one only after a good first.
    fn answer(&self) -> Option<&Answer> {
        match self {
            Self::Answers { dial, health } => health.as_ref().or(Some(dial)),
            Self::Log(answer) => Some(answer),
            Self::Paced { .. } | Self::Resting(_) => None,
        }
    }

    pub(super) fn timed_out(&self) -> bool {
        matches!(self.answer(), Some(Answer::TimedOut { .. }))
    }

    pub(super) fn got_no_answer(&self) -> bool {
        self.timed_out() || matches!(self.answer(), Some(Answer::NoConnection { .. }))
    }
}
