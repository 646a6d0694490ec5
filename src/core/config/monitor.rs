//! `[monitor]`: what the service monitors between runs.

use serde::{Deserialize, Serialize};

/// The table `[monitor]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct MonitorSettings {
    /// Whether a post-check starts automatically when a node or API server restarts outside a run.
    pub post_check: bool,
    /// Seconds after which an automatic post-check fails.
    pub post_check_timeout_seconds: i64,
    /// Minimum seconds between polls of boot IDs and API servers.
    pub look_seconds: i64,
    /// Minimum seconds between sweeps while the matrix is unchanged. 0 disables sweeps.
    pub sweep_seconds: i64,
    /// Seconds until the first reminder of a critical problem that needs the user. 0 disables all reminders.
    pub reminder_seconds: i64,
    /// Days after which a reboot request that still waits is overdue. 0 means never.
    pub overdue_days: u32,
    /// Minimum seconds between checks of the DNS replicas and their autoscaler. 0 disables them.
    pub dns_seconds: i64,
    /// Whether the leader sets the node lifecycle conditions.
    pub node_conditions: bool,
}

impl Default for MonitorSettings {
    fn default() -> Self {
        Self {
            post_check: true,
            post_check_timeout_seconds: 600,
            look_seconds: 60,
            sweep_seconds: 300,
            reminder_seconds: 14_400,
            overdue_days: 7,
            dns_seconds: 300,
            node_conditions: true,
        }
    }
}

impl MonitorSettings {
    /// Whether post-checks or sweeps are enabled.
    pub const fn is_enabled(&self) -> bool {
        self.post_check || self.sweep_seconds > 0
    }
}
