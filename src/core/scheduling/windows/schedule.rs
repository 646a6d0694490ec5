//! The schedule: everything that determines when an unattended run may start.

use jiff::{SignedDuration, Timestamp};

use crate::config::{Blackout, Settings, Window, Zone};
use crate::mutant;

/// The windows, the blackouts that close them, and the time that a run needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schedule<'a> {
    pub(super) windows: Vec<&'a Window>,
    pub(super) blackouts: &'a [Blackout],
    /// The expected duration of a run.
    pub(super) expected: SignedDuration,
}

impl Settings {
    /// The zone in which users read times: that of the first window.
    pub fn zone(&self) -> Option<&Zone> {
        self.windows.first().map(|window| &window.zone)
    }

    /// The zone of the times in messages and on the page: that one, or else UTC.
    pub fn display_zone(&self) -> Zone {
        self.zone().cloned().unwrap_or(Zone::UTC)
    }

    /// A time for a message.
    pub(crate) fn local_time(&self, at: Timestamp) -> String {
        super::local(at, &self.display_zone())
    }

    /// The schedule with all configured windows.
    pub fn schedule(&self) -> Schedule<'_> {
        let expected = SignedDuration::from_secs(self.expected_duration_seconds);
        mutant!(IgnoresBlackouts => return Schedule::new(&self.windows, expected));
        Schedule { blackouts: &self.blackouts, ..Schedule::new(&self.windows, expected) }
    }
}

impl<'a> Schedule<'a> {
    pub(super) fn new(windows: &'a [Window], expected: SignedDuration) -> Self {
        Self { windows: windows.iter().collect(), blackouts: &[], expected }
    }

    /// Keeps only the windows with these names. No names leave no window. All blackouts stay.
    #[must_use]
    pub fn only(mut self, names: &[String]) -> Self {
        self.windows.retain(|window| names.contains(&window.name));
        self
    }

    /// The windows, in configuration order.
    pub fn windows(&self) -> &[&'a Window] {
        &self.windows
    }

    /// Whether there is no window.
    pub fn is_empty(&self) -> bool {
        self.windows.is_empty()
    }
}
