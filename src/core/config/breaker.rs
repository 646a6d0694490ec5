//! `[breaker]`: when maint stops starting unattended runs.

use serde::{Deserialize, Serialize};

/// The table `[breaker]`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BreakerSettings {
    /// The number of consecutive failed or held unattended runs that opens the breaker. 0 disables it.
    pub max_failed_runs: usize,
}

impl BreakerSettings {
    /// The highest limit. The breaker stores each run that it counts.
    pub const MAX_FAILED_RUNS: usize = 100;

    /// Whether the breaker is disabled.
    pub const fn is_off(&self) -> bool {
        self.max_failed_runs == 0
    }
}
