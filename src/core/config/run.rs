//! `[run]`: the timeouts and intervals of a run.

use serde::{Deserialize, Serialize};

/// The timeouts and intervals of a run, in seconds. A timeout never lets a run proceed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RunSettings {
    /// A manual run that cannot start within this time ends as Cancelled.
    pub start_timeout_seconds: i64,
    /// Time allowed from the first eviction until the last pod is gone. After that, the run is rolled back.
    pub drain_timeout_seconds: i64,
    /// How long gates can block a cordoned node before the run is rolled back.
    pub handover_timeout_seconds: i64,
    /// Time allowed from the commit until the node is Ready with a new boot ID. After that, the run is held.
    pub return_timeout_seconds: i64,
    /// Time allowed from the node's return until all gates pass. After that, the run is held.
    pub verify_timeout_seconds: i64,
    /// Time allowed without progress after the uncordon. After that, the run is held.
    pub settle_timeout_seconds: i64,
    /// Consecutive sweeps that must pass before a node counts as verified. k3s tunnels can flap after a boot. The uncordon
    /// waits for them too, unless a workload is down that can run only on that node.
    pub sweeps: i64,
    /// Minimum interval between sweeps that are counted.
    pub sweep_interval_seconds: i64,
    /// How long the cluster must stay healthy before the run ends. A request that Longhorn has blocked starts only after
    /// Longhorn has been healthy for as long.
    pub settle_for_seconds: i64,
    /// Maximum number of concurrent eviction requests, 1 to 256. Terminating and waiting pods do not count.
    pub parallel_evictions: usize,
    /// How long the permission to begin the action is valid, such as the one that kured asks for.
    pub go_seconds: i64,
    /// What a held run does when its node recovers: `finish` or `wait`.
    pub when_healed: WhenHealed,
    /// Allows draining the node that hosts the only maint replica. That pod is evicted last, and its replacement
    /// continues the run.
    pub allow_self: bool,
}

impl Default for RunSettings {
    fn default() -> Self {
        Self {
            start_timeout_seconds: 600,
            drain_timeout_seconds: 1800,
            handover_timeout_seconds: 600,
            return_timeout_seconds: 1200,
            verify_timeout_seconds: 900,
            settle_timeout_seconds: 1800,
            sweeps: 3,
            sweep_interval_seconds: 25,
            settle_for_seconds: 60,
            parallel_evictions: 128,
            go_seconds: 30,
            when_healed: WhenHealed::Finish,
            allow_self: false,
        }
    }
}

/// What a held run does when its node recovers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WhenHealed {
    /// Verify the node and continue automatically.
    Finish,
    /// Wait for `maint resume`.
    Wait,
}
