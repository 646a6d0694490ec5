//! What a record keeps of its canary, and what the canary's program reports.

use std::collections::BTreeMap;
use std::fmt;

use crate::api::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The latest attempt of a run's canary; earlier ones are in the timeline.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CanaryRecord {
    /// Its number, from 1. Its pod says it too, so that the pod of an earlier one proves nothing.
    pub attempt: i64,
    /// The boot that it is about.
    pub boot_id: String,
    /// When it must have ended, RFC 3339 UTC.
    pub deadline: Time,
    /// When it ended; missing while it is at work.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Time>,
    /// `Passed`, `CanaryFailed` or `CanaryTimedOut`; empty while it is at work, and if it was called off.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// One sentence for people.
    pub message: String,
    /// What its program counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<CanaryResult>,
    /// A person said `resume` after it had failed: another attempt follows.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub resumed: bool,
}

/// What the canary's program counted.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct CanaryResult {
    /// The DNS server that it asked, with its port.
    pub server: String,
    /// Over UDP.
    pub udp: QueryCounts,
    /// Over TCP.
    pub tcp: QueryCounts,
}

/// DNS queries over one protocol.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct QueryCounts {
    /// Queries that were made; none is repeated.
    pub asked: i64,
    /// Those that were answered with an address in time.
    pub answered: i64,
    /// The others, by what became of them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lost: BTreeMap<String, i64>,
}

impl CanaryResult {
    /// Both protocols work, and neither lost more than so many queries.
    #[must_use]
    pub fn passes(&self, max_lost: u16) -> bool {
        let works = |of: &QueryCounts| of.answered > 0 && of.asked.saturating_sub(of.answered) <= max_lost.into();
        works(&self.udp) && works(&self.tcp)
    }
}

impl fmt::Display for CanaryResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DNS at {} answered UDP {} and TCP {}", self.server, self.udp, self.tcp)
    }
}

impl fmt::Display for QueryCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.answered, self.asked)?;
        let lost: Vec<String> = self.lost.iter().map(|(how, count)| format!("{count} {how}")).collect();
        if lost.is_empty() { Ok(()) } else { write!(f, " ({})", lost.join(", ")) }
    }
}
