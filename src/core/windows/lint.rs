//! Finds windows in which no run can ever start.

use jiff::Timestamp;

use super::{Schedule, WindowState};
use crate::config::Window;

/// The occurrences of a window that are examined for their length. This covers two months of a daily window.
const OCCURRENCES: usize = 62;

/// Why no run can start in a window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unusable {
    /// Its rule matches no date, such as February 30.
    NoDate,
    /// It is shorter than a run, even together with adjacent windows.
    TooShort,
    /// Blackouts cover it, or leave too little of it.
    BlackedOut,
}

impl Schedule<'_> {
    /// Why no run can start in one of the windows after `now`, or `None` if one can.
    pub fn unusable(&self, window: &Window, now: Timestamp) -> Option<Unusable> {
        let problem = self.problem(window, now)?;
        if self.blackouts.is_empty() {
            return Some(problem);
        }
        Some(Schedule { blackouts: &[], ..self.clone() }.problem(window, now).unwrap_or(Unusable::BlackedOut))
    }

    fn problem(&self, window: &Window, now: Timestamp) -> Option<Unusable> {
        let alone = self.clone().only(std::slice::from_ref(&window.name));
        let mut problem = Unusable::NoDate;
        for occurrence in alone.upcoming(now).take(OCCURRENCES) {
            if matches!(self.state(occurrence.starts_at), WindowState::Open(open) if open.latest_start >= open.since) {
                return None;
            }
            problem = Unusable::TooShort;
        }
        Some(problem)
    }
}
