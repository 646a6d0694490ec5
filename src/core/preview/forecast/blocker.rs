//! A finding that blocks a node, and how long it lasts.

use jiff::Timestamp;
use serde::Serialize;

use crate::api::{Finding, SelfResolving, Standing, Status};

/// A finding that blocks a node. A closed window is never one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Blocker {
    /// The finding.
    pub finding: Finding,
    /// Whether it ends without a user. It is `yes` if the run of another node may be the cause.
    pub heals: SelfResolving,
    /// Whether it is expected to end in time for the node to start in its window.
    pub ends_in_time: bool,
}

impl Blocker {
    /// What it means for its node.
    pub fn standing(&self) -> Standing {
        self.finding.standing().healing(self.heals)
    }

    /// The gate, the reason and the message.
    pub fn describe(&self) -> String {
        let Finding { status, gate, reason, message, .. } = &self.finding;
        let verdict = if *status == Status::Unknown { "unknown because of" } else { "blocked by" };
        format!("{verdict} {gate} ({reason}): {message}")
    }

    pub(super) fn rank(&self) -> impl Ord + use<> {
        (self.ends_in_time, self.standing().precedence())
    }
}

/// When a finding ends, if that is known.
pub(super) fn wait_ends(finding: &Finding) -> Option<Timestamp> {
    finding.outlook.as_ref()?.wait_ends
}
