//! What the service looks at between runs.

use serde::{Deserialize, Serialize};

/// The table `[monitor]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct MonitorSettings {
    /// Whether a post-check begins by itself when a node or an API server came back without a run of ours.
    pub post_check: bool,
    /// Seconds after which such a post-check turns red.
    pub post_check_timeout_seconds: i64,
    /// Least seconds between two looks at boot IDs and API servers.
    pub look_seconds: i64,
    /// Least seconds between two sweeps of a matrix in which nothing changes; 0 for no sweeps.
    pub sweep_seconds: i64,
}

impl Default for MonitorSettings {
    fn default() -> Self {
        Self { post_check: true, post_check_timeout_seconds: 600, look_seconds: 60, sweep_seconds: 300 }
    }
}

impl MonitorSettings {
    /// Whether there is anything to look for.
    #[must_use]
    pub const fn is_enabled(&self) -> bool {
        self.post_check || self.sweep_seconds > 0
    }
}
