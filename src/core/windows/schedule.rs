//! The schedule: everything that determines when an unattended run may start.

use jiff::SignedDuration;

use crate::config::{Settings, Window};

/// The windows, and the time that a run needs in them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schedule<'a> {
    pub(super) windows: Vec<&'a Window>,
    /// The expected duration of a run.
    pub(super) expected: SignedDuration,
}

impl Settings {
    /// The schedule with all configured windows.
    pub fn schedule(&self) -> Schedule<'_> {
        Schedule::new(&self.windows, SignedDuration::from_secs(self.expected_duration_seconds))
    }
}

impl<'a> Schedule<'a> {
    pub(super) fn new(windows: &'a [Window], expected: SignedDuration) -> Self {
        Self { windows: windows.iter().collect(), expected }
    }

    /// Keeps only the windows with these names. No names leave no window.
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
