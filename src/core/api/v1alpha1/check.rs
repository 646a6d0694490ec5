//! The parts of a `MaintenanceReport` that describe a post-check or a sweep.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{FindingStatus, MaintenanceReport};
use crate::api::{Author, Time, Verified, names};

names! {
    /// `spec.kind` of a report.
    ReportKind, "kind of report", {
        /// One occurrence of a window.
        Window = "window",
        /// The routine runs of a night, as the chats were told of them.
        Night = "night",
        /// A health check of the cluster after a node or API server restarted outside a run.
        PostCheck = "post-check",
        /// Paths that broke outside a run, tracked until they recover.
        Sweep = "sweep",
        /// A halt, from its start to its end.
        Halt = "halt",
        /// A fault of cluster DNS outside a run, tracked until it recovers.
        Dns = "dns",
        /// The circuit breaker, from its opening to its reset.
        Breaker = "breaker",
        /// Lasting blockers that keep nodes from rebooting in the next window, tracked until they end.
        Forecast = "forecast",
        /// A shutdown, from `maint shutdown` until pods may start again.
        Shutdown = "shutdown",
        /// The nodes that have waited too long for their reboot.
        Overdue = "overdue",
        /// What has failed while another alert was open, tracked until it recovers.
        Incident = "incident",
        /// The nodes that have had no new kernel for a long time.
        Kernel = "kernel",
        /// A kured that would reboot nodes without a drain, tracked until its flags are corrected.
        Kured = "kured",
    }
}

/// The state of a post-check or a halt, or the results of sweeps.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CheckStatus {
    /// Why the post-check started or restarted, or who set the halt and why.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub cause: String,
    /// How many times the post-check has started. It restarts if another node or API server returns before it is clear.
    pub round: i64,
    /// When a running post-check fails if it is not clear, or when the halt expires. RFC 3339 UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline: Option<Time>,
    /// For how long leaders have waited for the nodes and the storage after a shutdown.
    #[serde(skip_serializing_if = "is_zero")]
    pub waited_seconds: i64,
    /// All nodes are checked, not only the control plane and the nodes in `boots`.
    pub all_nodes: bool,
    /// Workers joined or maint was installed, and nothing has restarted. The post-check blocks no run and sends no notification if it passes.
    pub routine: bool,
    /// The post-check follows the end of a shutdown.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub after_shutdown: bool,
    /// The boots that count as verified once the post-check is clear. They are stored as digests of node name and boot
    /// ID so that thousands fit.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub boots: Vec<String>,
    /// The first 100 nodes that rebooted outside maint, in any round of the post-check.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rebooted: Vec<String>,
    /// Those of `rebooted` for which kured held its lock at the time.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rebooted_by_kured: Vec<String>,
    /// The first 100 volumes that faulted after an unclean stop, in any round of the post-check.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faulted: Vec<String>,
    /// The same for the databases that changed their primaries.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed_over: Vec<String>,
    /// The findings as of the last change, worst first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<FindingStatus>,
    /// What was already reported in a notification: reasons, paths as `server -> node`, or the start of the halt.
    #[serde(rename = "told", skip_serializing_if = "Vec::is_empty")]
    pub notified: Vec<String>,
}

impl CheckStatus {
    /// The most nodes in `rebooted`.
    pub const MAX_REBOOTED: usize = 100;
    /// The entry in `told` for the notification of the workloads that a boot has broken.
    pub const NOTIFIED_BROKEN: &'static str = "broken workloads";
    /// The start of the entry in `told` for a check whose fault repeated tests have confirmed.
    pub const NOTIFIED_CONFIRMED: &'static str = "confirmed: ";
    /// The start of the entry in `told` for a workload that is away from its data.
    pub const NOTIFIED_AWAY: &'static str = "away from its data: ";
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(number: &i64) -> bool {
    *number == 0
}

/// A user's decision to allow runs although a post-check is not clear.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct Acceptance {
    /// The user who accepted the post-check. It is free text, and changes only together with `at`.
    pub by: String,
    /// The API server's name for the user, if the client recorded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verified: Option<Verified>,
    /// When the post-check was accepted, RFC 3339 UTC.
    pub at: Time,
    /// The reason given by the user.
    pub reason: String,
    /// The value of `status.check.round` that the user accepted. In later rounds, only the workloads that
    /// were failing stay accepted.
    pub round: i64,
}

impl Acceptance {
    /// Who accepted the post-check.
    pub fn author(&self) -> Author {
        Author::of_command(&self.by, &self.at, self.verified.as_ref())
    }
}

impl super::MaintenanceReportSpec {
    /// The user's acceptance, if it was given for this round.
    pub(crate) fn acceptance_of(&self, round: i64) -> Option<&Acceptance> {
        self.accepted.as_ref().filter(|acceptance| acceptance.round == round)
    }
}

impl MaintenanceReport {
    /// The user's acceptance, if it applies to the report's current round.
    pub fn acceptance(&self) -> Option<&Acceptance> {
        self.spec.acceptance_of(self.round())
    }

    /// Returns `status.check.round`, or 0 before the first round.
    pub fn round(&self) -> i64 {
        self.status.as_ref().and_then(|status| status.check.as_ref()).map_or(0, |check| check.round)
    }
}
