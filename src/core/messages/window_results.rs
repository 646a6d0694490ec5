//! What a window did to each node, and its verdict. `report::window` collects this, and `messages::window` words it.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::api::v1alpha1::{DowntimeStatus, Maintenance, MaintenanceStatus, ReportedRun, SkippedNode, WindowSpan};
use crate::api::{Outcome, Phase};
use crate::config::{Mode, Settings};
use crate::mutant;
use crate::scheduling::windows::Occurrence;

/// Maximum number of workloads that a report lists.
const MAX_WORKLOADS: usize = 100;

crate::api::names! {
    /// The overall result of a window.
    WindowVerdict, "verdict", {
        /// No maintenance was requested.
        Quiet = "quiet",
        /// All requested nodes were maintained and verified.
        Done = "done",
        /// Some nodes were not maintained, or a run is still in progress.
        Waiting = "waiting",
        /// The mode is `observe`, so no runs were started.
        Observed = "observed",
        /// A node's last run is held, failed or ended without verification, or the cluster is shut down.
        Attention = "attention",
    }
}

/// The input of a window report.
#[derive(Debug, Clone, Copy)]
pub struct WindowInput<'a> {
    /// The window occurrence.
    pub span: &'a WindowSpan,
    /// The settings.
    pub settings: &'a Settings,
    /// All Maintenances, in any order.
    pub maintenances: &'a [Maintenance],
    /// The leader's term.
    pub term: i64,
    /// The current time.
    pub now: Timestamp,
}

impl WindowInput<'_> {
    pub(crate) fn next_window(&self) -> Option<Occurrence> {
        self.settings.schedule().next(self.now, 1).pop()
    }
}

/// Returns the name of the report for an occurrence. It is deterministic, so that each occurrence has only one report.
pub fn window_report_name(span: &WindowSpan) -> String {
    format!("window-{}", span.occurrence)
}

/// A waiting node.
pub(crate) struct Skipped {
    pub reported: SkippedNode,
    /// What the cause is about. Nodes with the same reason and object share their cause.
    pub object: String,
    /// The cause does not resolve by itself.
    pub is_stuck: bool,
    /// The node has waited too long, and no user has decided that.
    pub is_overdue: bool,
}

/// What a window did to a node, worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NodeResult {
    Held,
    Failed,
    Unverified,
    Cancelled,
    InProgress,
    Verified,
    WouldHaveStarted,
    Waiting,
}

impl NodeResult {
    pub(crate) fn from_run(run: &ReportedRun) -> Self {
        let phase = run.phase.effective();
        mutant!(ReportsAllVerified if phase.is_terminal() => return Self::Verified);
        match phase {
            Phase::Held => Self::Held,
            Phase::Failed => Self::Failed,
            _ if run.outcome == Outcome::AcceptedUnproven.as_str() => Self::Unverified,
            Phase::Cancelled => Self::Cancelled,
            Phase::Succeeded => Self::Verified,
            _ => Self::InProgress,
        }
    }
}

/// A run of the window, and its Maintenance.
pub(crate) struct WindowRun<'a> {
    pub reported: ReportedRun,
    pub maintenance: &'a Maintenance,
}

/// What happened in a window.
pub(crate) struct Results<'a> {
    /// In start order.
    pub runs: Vec<WindowRun<'a>>,
    /// Oldest first.
    pub skipped: Vec<Skipped>,
    pub notes: Vec<String>,
    /// The applications are stopped, so that no result is good news.
    pub is_shut_down: bool,
    /// Some pods wait for their nodes after a shutdown, and the others run.
    pub is_starting: bool,
    /// The nodes of which it is unknown whether an update needs their reboot, each with the reason.
    pub unread: Vec<(String, String)>,
}

impl<'a> Results<'a> {
    /// The last run of each node, in start order.
    pub(crate) fn last_runs(&self) -> Vec<&WindowRun<'a>> {
        let mut seen = BTreeSet::new();
        let mut last: Vec<_> = self.runs.iter().rev().filter(|run| seen.insert(run.reported.node.clone())).collect();
        last.reverse();
        last
    }

    /// The downtime of all runs. One that did not get past the cordon stopped no pod.
    pub(crate) fn downtime(&self) -> Option<DowntimeStatus> {
        let statuses = self
            .runs
            .iter()
            .filter_map(|run| run.maintenance.status.as_ref())
            .filter(|status| status.downtime.is_some() || got_past_cordon(status));
        DowntimeStatus::total(statuses.map(MaintenanceStatus::reported_downtime))
            .map(|all| all.truncated(MAX_WORKLOADS))
    }

    pub(crate) fn verdict(&self, mode: Mode) -> WindowVerdict {
        match self.last_runs().iter().map(|run| NodeResult::from_run(&run.reported)).min() {
            Some(NodeResult::Held | NodeResult::Failed | NodeResult::Unverified) => WindowVerdict::Attention,
            _ if self.is_shut_down || self.is_starting => WindowVerdict::Attention,
            _ if mode == Mode::Observe => WindowVerdict::Observed,
            _ if !self.unread.is_empty() => WindowVerdict::Waiting,
            None if self.skipped.is_empty() => WindowVerdict::Quiet,
            Some(NodeResult::Verified) if self.skipped.is_empty() => WindowVerdict::Done,
            _ => WindowVerdict::Waiting,
        }
    }

    /// Whether the window has nothing to report, not even a node that could not be read.
    pub(crate) const fn is_empty(&self) -> bool {
        let has_nodes = !self.runs.is_empty() || !self.skipped.is_empty() || !self.unread.is_empty();
        !has_nodes && !self.is_shut_down && !self.is_starting
    }
}

fn got_past_cordon(status: &MaintenanceStatus) -> bool {
    let mut phases = status.timeline.iter().map(|entry| entry.phase.effective());
    phases.any(|phase| phase.is_in_flight() && !matches!(phase, Phase::Pending | Phase::Cordoning | Phase::BackingOut))
}

impl WindowRun<'_> {
    pub(crate) fn is_verified(&self) -> bool {
        NodeResult::from_run(&self.reported) == NodeResult::Verified
    }
}
