//! Whether the halt, the mode and the circuit breaker allow a request to start. Gate `control` explains a refusal.

use jiff::Timestamp;

use crate::api::Trigger;
use crate::config::{Mode, Settings};
use crate::facts::{Facts, MaintenanceSummary};
use crate::scheduling::breaker::Breaker;

/// What applies to all requests. A halt or a breaker that cannot be read allows none.
#[derive(Debug, Clone, Copy)]
pub struct Permission {
    mode: Mode,
    is_halted: bool,
    is_breaker_closed: bool,
}

impl Permission {
    /// Reads the halt and the breaker.
    pub fn from_facts(facts: &Facts, settings: &Settings, now: Timestamp) -> Self {
        Self {
            mode: settings.mode,
            is_halted: !facts.halt(settings, now).is_ok_and(|halt| !halt.is_set()),
            is_breaker_closed: Breaker::from_facts(facts, settings, now).is_ok_and(|breaker| !breaker.is_open()),
        }
    }

    /// Whether the request may start when its window and its other gates allow that.
    pub fn allows(self, request: &MaintenanceSummary) -> bool {
        let mode_allows = match self.mode {
            Mode::Observe => false,
            Mode::Approve => request.approved,
            Mode::Auto => true,
        };
        !self.is_halted && (request.trigger == Trigger::Manual || (mode_allows && self.is_breaker_closed))
    }
}
