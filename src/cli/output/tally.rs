//! Counts findings for the first line of a report.

use std::fmt::Display;

use maint_core::api::{Reason, Status};
use maint_core::text::count;

/// The status, gate or check, and reason of each finding, in the order of the report.
pub(super) struct Tally<T>(pub(super) Vec<(Status, T, Reason)>);

impl<T: Display> Tally<T> {
    pub(super) fn count(&self, status: Status) -> usize {
        self.0.iter().filter(|(found, ..)| *found == status).count()
    }

    /// Names the first finding with a status and counts the others: `window (OutsideWindow), 2 more, 1 unknown`.
    pub(super) fn first(&self, status: Status) -> Option<String> {
        let (_, id, reason) = self.0.iter().find(|(found, ..)| *found == status)?;
        let unknown = if status == Status::Block { self.count(Status::Unknown) } else { 0 };
        let some = |number: usize, what: &str| if number > 0 { format!(", {number} {what}") } else { String::new() };
        Some(format!("{id} ({reason}){}{}", some(self.count(status) - 1, "more"), some(unknown, "unknown")))
    }

    /// The end of the line: `, 2 warnings`, or nothing.
    pub(super) fn warnings(&self) -> String {
        match self.count(Status::Warn) {
            0 => String::new(),
            warnings => format!(", {}", count(warnings, "warning")),
        }
    }
}
