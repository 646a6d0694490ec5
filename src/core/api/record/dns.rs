//! What a record keeps of DNS over its run.

use std::fmt;

use crate::api::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Ready DNS endpoints from the cordon to the end of the run.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DnsRecord {
    /// Lowest number seen; missing if they could never be counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_ready: Option<i64>,
    /// The last number seen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_ready: Option<i64>,
    /// How often the number changed.
    pub changes: i64,
    /// Seconds in which none was ready, rounded up.
    pub zero_ready_seconds: i64,
    /// Seconds of which nothing is known, rounded up: reads failed, or a leader went with what it had seen.
    pub unknown_seconds: i64,
    /// Whole seconds in which they were read now and then but not watched: a short gap may have been missed.
    pub unwatched_seconds: i64,
    /// Up to when all this is counted, RFC 3339 UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub counted_until: Option<Time>,
    /// The first number and each change, oldest first; cut in the middle.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<DnsEvent>,
    /// How many events were cut.
    #[serde(skip_serializing_if = "super::is_zero")]
    pub events_left_out: i64,
}

/// The number of ready DNS endpoints from an instant on.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DnsEvent {
    /// When it was seen, RFC 3339 UTC.
    pub at: Time,
    /// How many; missing where that is not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready: Option<i64>,
}

impl DnsRecord {
    /// Events that are kept of the beginning of a run, and as many of its end.
    pub const EVENTS_AT_EACH_END: usize = 16;

    /// The cluster was seen without DNS.
    #[must_use]
    pub fn had_outage(&self) -> bool {
        self.min_ready == Some(0)
    }

    /// What is added to a message so that it tells of an outage; empty without one, or where it does already.
    #[must_use]
    pub fn outage_suffix(&self, message: &str) -> String {
        if self.had_outage() && !message.contains(&self.to_string()) { format!("; {self}") } else { String::new() }
    }
}

/// In a few words, for messages.
impl fmt::Display for DnsRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.min_ready {
            None => return f.write_str("DNS could not be read"),
            Some(0) if self.zero_ready_seconds == 0 => f.write_str("NO DNS for a time that was not counted")?,
            Some(0) if self.last_ready == Some(0) => {
                write!(f, "NO DNS for {} s and not seen back", self.zero_ready_seconds)?;
            }
            Some(0) => write!(f, "NO DNS for {} s", self.zero_ready_seconds)?,
            Some(min) if self.unknown_seconds > 0 || self.unwatched_seconds > 0 => {
                write!(f, "DNS never seen below {min}")?;
            }
            Some(min) => write!(f, "DNS never below {min}")?,
        }
        match self.unknown_seconds {
            0 => Ok(()),
            seconds => write!(f, " (unknown for {seconds} s)"),
        }
    }
}
