//! The stored DNS availability of a run.

use std::fmt;

use crate::api::Time;
use crate::text::{count, duration};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Ready DNS endpoints from the cordon to the end of the run.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DnsStatus {
    /// The lowest number of ready endpoints observed. Absent if they could never be counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_ready: Option<i64>,
    /// The last observed number of ready endpoints.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_ready: Option<i64>,
    /// How many times the number of ready endpoints changed.
    pub changes: i64,
    /// Seconds without a ready endpoint, rounded up.
    pub zero_ready_seconds: i64,
    /// Seconds without data, rounded up, because reads failed or the leader changed.
    pub unknown_seconds: i64,
    /// Seconds in which endpoints were polled but not watched, rounded down. A short outage might have been missed.
    pub unwatched_seconds: i64,
    /// The end of the measured period, RFC 3339 UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub counted_until: Option<Time>,
    /// The initial count and each change, oldest first. A long list is truncated in the middle.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<DnsEvent>,
    /// The number of events omitted.
    #[serde(skip_serializing_if = "super::is_zero")]
    pub events_left_out: i64,
}

/// A change in the number of ready DNS endpoints.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DnsEvent {
    /// When the change was observed, RFC 3339 UTC.
    pub at: Time,
    /// The number of ready endpoints. Absent if unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready: Option<i64>,
}

impl DnsStatus {
    /// The number of events retained from the start of a run, and also from its end.
    pub const EVENTS_AT_EACH_END: usize = 16;

    /// Whether DNS was observed without a ready endpoint.
    pub fn had_outage(&self) -> bool {
        self.min_ready == Some(0)
    }

    /// Whether even a short result mentions DNS: it had an outage, or was never read.
    pub fn is_notable(&self) -> bool {
        self.had_outage() || self.min_ready.is_none()
    }
}

/// A short summary for messages.
impl fmt::Display for DnsStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.min_ready {
            None => return f.write_str("DNS could not be read"),
            Some(0) if self.zero_ready_seconds == 0 => f.write_str("NO DNS for an unknown duration")?,
            Some(0) if self.last_ready == Some(0) => {
                write!(f, "NO DNS for {}, no recovery observed", duration(self.zero_ready_seconds))?;
            }
            Some(0) => write!(f, "NO DNS for {}", duration(self.zero_ready_seconds))?,
            Some(min) if self.unknown_seconds > 0 || self.unwatched_seconds > 0 => {
                write!(f, "DNS had at least {} at each successful check", count(min, "ready pod"))?;
            }
            Some(min) => write!(f, "DNS always had at least {}", count(min, "ready pod"))?,
        }
        match self.unknown_seconds {
            0 => Ok(()),
            seconds => write!(f, " (unknown for {})", duration(seconds)),
        }
    }
}
