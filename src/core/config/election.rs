//! `[election]`: leader election timing.

use serde::{Deserialize, Serialize};

/// Leader election timing. The defaults are longer than client-go's 15, 10 and 2 seconds, because rebooting a
/// control-plane node briefly interrupts the API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Election {
    /// Seconds for which the Lease must be observed unchanged before another replica can take it.
    pub lease_seconds: u32,
    /// Seconds after sending the last successful renewal at which the leader steps down. The gap to `lease_seconds`
    /// allows for clock drift.
    pub renew_deadline_seconds: u32,
    /// Seconds between renewals, and between polls by a standby replica.
    pub retry_seconds: u32,
}

impl Default for Election {
    fn default() -> Self {
        Self { lease_seconds: 30, renew_deadline_seconds: 20, retry_seconds: 4 }
    }
}
