//! The stored state and results of a run's canary.

use std::collections::BTreeMap;
use std::fmt;

use crate::api::{Lenient, Reason, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The latest canary attempt of a run. Earlier attempts appear in the timeline.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CanaryStatus {
    /// The attempt number, starting at 1. The pod is annotated with it, so that pods of earlier attempts are ignored.
    pub attempt: i64,
    /// The boot ID that the attempt verifies. Empty for an attempt before the cordon.
    pub boot_id: String,
    /// When the attempt times out, RFC 3339 UTC.
    pub deadline: Time,
    /// When the attempt ended. Absent while it is running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Time>,
    /// `Passed`, `CanaryFailed` or `CanaryTimedOut`. Empty while the attempt is running or if it was canceled or refused.
    #[serde(skip_serializing_if = "Lenient::is_empty")]
    pub reason: Lenient<Reason>,
    /// A human-readable summary.
    pub message: String,
    /// The DNS query results.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<CanaryResult>,
    /// The attempt started before the other checks of the node had passed, so a failure of it is repeated.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ahead: bool,
    /// This attempt failed and another one follows, as after a user has resumed the run.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub resumed: bool,
}

/// The results of the canary's DNS queries.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct CanaryResult {
    /// Address and port of the DNS server.
    pub server: String,
    /// Queries over UDP.
    pub udp: QueryCounts,
    /// Queries over TCP.
    pub tcp: QueryCounts,
}

/// DNS queries over one protocol.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct QueryCounts {
    /// The number of queries sent. Queries are not retried.
    #[serde(rename = "asked")]
    pub sent: i64,
    /// The number of queries that returned an address in time.
    pub answered: i64,
    /// The number of lost queries, by cause.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lost: BTreeMap<String, i64>,
}

impl CanaryResult {
    /// Whether both protocols work and neither lost more than `max_lost` queries.
    pub fn passes(&self, max_lost: u16) -> bool {
        self.udp.passes(max_lost) && self.tcp.passes(max_lost)
    }
}

impl QueryCounts {
    /// Whether the protocol works and lost no more than `max_lost` queries.
    pub fn passes(&self, max_lost: u16) -> bool {
        self.answered > 0 && self.sent.saturating_sub(self.answered) <= max_lost.into()
    }
}

impl fmt::Display for CanaryResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DNS at {} answered UDP {} and TCP {}", self.server, self.udp, self.tcp)
    }
}

impl fmt::Display for QueryCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.answered, self.sent)?;
        let lost: Vec<String> = self.lost.iter().map(|(how, count)| format!("{count} {how}")).collect();
        if lost.is_empty() { Ok(()) } else { write!(f, " ({})", lost.join(", ")) }
    }
}
