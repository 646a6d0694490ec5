//! The report for one window occurrence: which nodes were maintained, and which are waiting and why. A window without
//! runs gets a report too.
//!
//! A run belongs to the window in which its node was cordoned. A held run appears in every report while it is held.
//! The verdict counts nodes, each with the result of its last run.

mod databases;
mod news;
pub mod night;
pub mod schedule;
mod skipped;
mod state;
mod summary;

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::api::v1alpha1::{
    DowntimeStatus, Maintenance, MaintenanceReport, MaintenanceReportStatus, ReportedRun, WindowSpan,
};
use crate::api::{Outcome, Phase, SourceId, Time, Trigger};
use crate::config::{Mode, Settings};
use crate::facts::Facts;
use crate::facts::RunRecord;
use crate::failures::{self, Failures, WORKLOAD_SOURCES};
use crate::gates::host::unread_hosts;
use crate::gates::other_pods::is_small_cluster;
use crate::mutant;
use crate::windows::Occurrence;

pub use databases::{WINDOW_READS, shared_nodes};
use skipped::Skipped;

/// Maximum number of runs, and of waiting nodes, that a report lists.
const MAX_LISTED: usize = 50;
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
    fn next_window(&self) -> Option<Occurrence> {
        self.settings.schedule().next(self.now, 1).pop()
    }

    /// What is wrong now. `earlier` has the stored reports of all kinds.
    fn failures(&self, earlier: &[MaintenanceReport], facts: &Facts) -> Failures {
        let (runs, Self { settings, now, .. }) = (RunRecord::all(facts), *self);
        Failures::of(&failures::Input { facts, settings, runs: &runs, reports: earlier, now })
    }
}

/// What a window did to a node, worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum NodeResult {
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
    fn of(run: &ReportedRun) -> Self {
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
struct WindowRun<'a> {
    reported: ReportedRun,
    maintenance: &'a Maintenance,
}

/// What happened in a window.
struct Results<'a> {
    /// In start order.
    runs: Vec<WindowRun<'a>>,
    /// Oldest first.
    skipped: Vec<Skipped>,
    notes: Vec<String>,
    /// The applications are stopped, so that no result is good news.
    is_shut_down: bool,
    /// Some pods wait for their nodes after a shutdown, and the others run.
    is_starting: bool,
    /// The nodes of which it is unknown whether an update needs their reboot, each with the reason.
    unread: Vec<(String, String)>,
}

impl<'a> Results<'a> {
    fn of(input: &WindowInput<'_>, runs: Vec<WindowRun<'a>>, facts: &Facts) -> Self {
        let unread = unread_hosts(facts, input.settings).into_iter();
        Self {
            notes: if runs.is_empty() { Vec::new() } else { shared_nodes(facts).take(MAX_LISTED).collect() },
            runs,
            skipped: skipped::find(input, facts),
            is_shut_down: facts.are_applications_stopped(input.settings),
            is_starting: facts.is_starting(input.settings),
            unread: unread.map(|(node, why)| (node.to_owned(), why)).collect(),
        }
    }

    /// The status of their report, without a notification.
    fn status(&self, input: &WindowInput<'_>) -> MaintenanceReportStatus {
        let verdict = self.verdict(input.settings.mode);
        MaintenanceReportStatus {
            verdict: verdict.as_str().to_owned(),
            message: summary::verdict_line(input, self, verdict),
            term: input.term,
            made_at: Time::from(input.now),
            mode: input.settings.mode.as_str().to_owned(),
            backlog: i64::try_from(self.skipped.len()).unwrap_or(i64::MAX),
            next_window_at: input.next_window().map(|next| Time::from(next.starts_at)).unwrap_or_default(),
            downtime: self.downtime(),
            runs: self.runs.iter().take(MAX_LISTED).map(|run| run.reported.clone()).collect(),
            skipped: self.skipped.iter().take(MAX_LISTED).map(|skipped| skipped.reported.clone()).collect(),
            notes: self.notes.clone(),
            check: None,
            outbox: Vec::new(),
        }
    }

    /// The last run of each node, in start order.
    fn last_runs(&self) -> Vec<&WindowRun<'a>> {
        let mut seen = BTreeSet::new();
        let mut last: Vec<_> = self.runs.iter().rev().filter(|run| seen.insert(run.reported.node.clone())).collect();
        last.reverse();
        last
    }

    /// The downtime of all runs. One that did not get past the cordon stopped no pod.
    fn downtime(&self) -> Option<DowntimeStatus> {
        let is_early = |phase| matches!(phase, Phase::Pending | Phase::Cordoning | Phase::BackingOut);
        let statuses = self.runs.iter().filter_map(|run| run.maintenance.status.as_ref()).filter(|status| {
            let mut phases = status.timeline.iter().map(|entry| entry.phase.effective());
            status.downtime.is_some() || phases.any(|phase| phase.is_in_flight() && !is_early(phase))
        });
        DowntimeStatus::total(statuses.map(crate::api::v1alpha1::MaintenanceStatus::reported_downtime))
            .map(|all| all.truncated(MAX_WORKLOADS))
    }

    fn verdict(&self, mode: Mode) -> WindowVerdict {
        match self.last_runs().iter().map(|run| NodeResult::of(&run.reported)).min() {
            Some(NodeResult::Held | NodeResult::Failed | NodeResult::Unverified) => WindowVerdict::Attention,
            _ if self.is_shut_down || self.is_starting => WindowVerdict::Attention,
            _ if mode == Mode::Observe => WindowVerdict::Observed,
            _ if !self.unread.is_empty() => WindowVerdict::Waiting,
            None if self.skipped.is_empty() => WindowVerdict::Quiet,
            Some(NodeResult::Verified) if self.skipped.is_empty() => WindowVerdict::Done,
            _ => WindowVerdict::Waiting,
        }
    }
}

/// Whether the report can be created: no run that started in the window is still in progress. Held runs do not count,
/// because they can stay held for days.
pub fn is_ready_to_report(input: &WindowInput<'_>) -> bool {
    !input.maintenances.iter().any(|maintenance| {
        let phase = maintenance.phase();
        phase.is_in_flight() && phase != Phase::Held && belongs_to(input.span, maintenance)
    })
}

/// Whether the report of an occurrence depends on this Maintenance.
pub fn affects_report(span: &WindowSpan, maintenance: &Maintenance) -> bool {
    !maintenance.phase().is_terminal()
        || !maintenance.unrecovered().is_empty()
        || belongs_to(span, maintenance)
        || was_evaluated_in(span, maintenance)
}

/// Whether the request started or waited in this occurrence.
fn was_evaluated_in(span: &WindowSpan, maintenance: &Maintenance) -> bool {
    maintenance.status.as_ref().is_some_and(|status| {
        status.window.as_ref().is_some_and(|window| window.occurrence == span.occurrence)
            || status.waited.as_ref().is_some_and(|waited| waited.occurrence == span.occurrence)
    })
}

/// The sources beyond [`WINDOW_READS`] that show what is still wrong. Usually there are none.
pub fn further_window_reads(
    input: &WindowInput<'_>,
    earlier: &[MaintenanceReport],
    facts: &Facts,
) -> BTreeSet<SourceId> {
    let (runs, WindowInput { settings, now, .. }) = (RunRecord::all(facts), *input);
    let has_records = failures::has_records(&failures::Input { facts, settings, runs: &runs, reports: earlier, now });
    WORKLOAD_SOURCES.into_iter().filter(|_| has_records && is_small_cluster(facts, settings)).collect()
}

/// Builds the report status. It includes the queued notification, so that one write stores both. `facts` has
/// [`WINDOW_READS`]. `earlier` has the stored reports of all kinds.
pub fn window_report(
    input: &WindowInput<'_>,
    report: &MaintenanceReport,
    earlier: &[MaintenanceReport],
    facts: &Facts,
) -> MaintenanceReportStatus {
    let (results, failures) = (Results::of(input, runs(input), facts), input.failures(earlier, facts));
    let notification = summary::notification(input, &results, &window_report_name(input.span));
    let notification = state::add(notification, input, &results, &failures, facts);

    let (mut status, uid) = (results.status(input), report.metadata.uid.as_deref().unwrap_or_default());
    news::mark(notification, input, &results, earlier, &failures).queue(&mut status.outbox, uid, input.now);
    status
}

/// The report that the open window would get now. `None` if no window is open, or it has no run or request.
pub fn report_so_far(
    settings: &Settings,
    maintenances: &[Maintenance],
    facts: &Facts,
    now: Timestamp,
) -> Option<MaintenanceReport> {
    let span = schedule::open_span(settings, now)?;
    let input = WindowInput { span: &span, settings, maintenances, term: 0, now };
    let results = Results::of(&input, runs(&input), facts);
    if results.runs.is_empty() && results.skipped.is_empty() {
        return None;
    }

    let mut status = results.status(&input);
    status.message.push_str("; the window is still open");
    Some(MaintenanceReport { status: Some(status), ..schedule::new_report(&span) })
}

/// When the run started, or when an unattended request failed before it could.
fn attempted_at(maintenance: &Maintenance) -> Option<Timestamp> {
    let status = maintenance.status.as_ref()?;
    let has_failed = maintenance.phase() == Phase::Failed && maintenance.spec.trigger == Trigger::Unattended;
    status.started_at().or_else(|| status.step_started_at.as_ref().filter(|_| has_failed)?.instant())
}

fn belongs_to(span: &WindowSpan, maintenance: &Maintenance) -> bool {
    match (span.starts_at.instant(), attempted_at(maintenance), span.ends_at.instant()) {
        (Some(from), Some(at), Some(to)) => from <= at && at < to,
        _ => false,
    }
}

fn runs<'a>(input: &WindowInput<'a>) -> Vec<WindowRun<'a>> {
    let mut maintenances: Vec<&Maintenance> = input
        .maintenances
        .iter()
        .filter(|maintenance| maintenance.phase() == Phase::Held || belongs_to(input.span, maintenance))
        .collect();
    maintenances.sort_by_cached_key(|maintenance| (attempted_at(maintenance), maintenance.metadata.name.clone()));
    maintenances.into_iter().map(|maintenance| WindowRun { reported: run(input, maintenance), maintenance }).collect()
}

fn run(input: &WindowInput<'_>, maintenance: &Maintenance) -> ReportedRun {
    let status = maintenance.status.clone().unwrap_or_default();
    let phase = maintenance.phase();
    ReportedRun {
        maintenance: maintenance.metadata.name.clone().unwrap_or_default(),
        node: maintenance.spec.node_name.clone(),
        request: maintenance.spec.own_request(),
        phase: phase.into(),
        seconds: maintenance.run_seconds(input.now).unwrap_or(0),
        was_held: phase != Phase::Held && status.earlier_hold().is_some(),
        outcome: status.outcome.to_string(),
        message: status.message,
        dns: status.dns,
    }
}

/// Returns the name of the report for an occurrence. It is deterministic, so that each occurrence has only one report.
pub fn window_report_name(span: &WindowSpan) -> String {
    format!("window-{}", span.occurrence)
}

#[cfg(test)]
mod tests;
