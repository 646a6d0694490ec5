//! A finding that blocks a node, and how long it lasts.

use std::cmp::Reverse;

use jiff::Timestamp;
use serde::Serialize;

use crate::api::{Finding, GateId, Reason, SelfResolving, Status};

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
    /// Whether it stays until a user acts.
    pub fn is_lasting(&self) -> bool {
        self.heals == SelfResolving::No
    }

    /// Whether a user chose it: a halt, a hold, mode `observe` or a missing approval.
    pub const fn is_intended(&self) -> bool {
        matches!(self.finding.reason, Reason::Halted | Reason::NodeOnHold) || self.is_mode()
    }

    pub(super) const fn is_mode(&self) -> bool {
        matches!(self.finding.reason, Reason::ObserveMode | Reason::ApprovalRequired)
    }

    /// The gate, the reason and the message.
    pub fn describe(&self) -> String {
        let Finding { status, gate, reason, message, .. } = &self.finding;
        let verdict = if *status == Status::Unknown { "unknown because of" } else { "blocked by" };
        format!("{verdict} {gate} ({reason}): {message}")
    }

    /// The mode is the last of the lasting blockers, because an approval does not help against the others.
    pub(super) fn rank(&self) -> impl Ord + use<> {
        (self.ends_in_time, Reverse(self.heals), self.is_mode(), Reverse(self.finding.status))
    }
}

/// Whether a finding ends without a user.
pub(super) fn heals(finding: &Finding) -> SelfResolving {
    finding.outlook.as_ref().map_or(SelfResolving::Perhaps, |outlook| outlook.heals)
}

/// When a finding ends, if that is known.
pub(super) fn wait_ends(finding: &Finding) -> Option<Timestamp> {
    finding.outlook.as_ref()?.wait_ends
}

/// Whether a finding only says that it is not the node's turn in the windows.
pub(super) fn is_about_windows(finding: &Finding) -> bool {
    finding.gate == GateId::Window && finding.status != Status::Unknown && finding.reason != Reason::ClockSkew
}

/// A sort key that puts the most lasting finding first, and those about the windows last.
pub fn precedence(finding: &Finding) -> impl Ord + use<> {
    (is_about_windows(finding), Reverse(heals(finding)))
}
