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

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::api::v1alpha1::{Maintenance, MaintenanceReport, MaintenanceReportStatus, ReportedRun, WindowSpan};
use crate::api::{POWER_OFF_SCOPE, Phase, SourceId, Time, Trigger};
use crate::config::Settings;
use crate::facts::{Facts, RunRecord};
use crate::failures::{self, Failures, WORKLOAD_SOURCES};
use crate::gates::host::unread_hosts;
use crate::gates::other_pods::is_small_cluster;
use crate::messages;
use crate::messages::window_results::{Results, WindowRun};

pub use crate::messages::window_results::{WindowInput, WindowVerdict, window_report_name};
pub use databases::{WINDOW_READS, shared_nodes};

/// Maximum number of runs, and of waiting nodes, that a report lists.
const MAX_LISTED: usize = 50;

impl WindowInput<'_> {
    /// What is wrong now. `earlier` has the stored reports of all kinds.
    fn failures(&self, earlier: &[MaintenanceReport], facts: &Facts) -> Failures {
        let (runs, Self { settings, now, .. }) = (RunRecord::all(facts), *self);
        Failures::collect(&failures::Input { facts, settings, runs: &runs, reports: earlier, now })
    }
}

impl<'a> Results<'a> {
    fn collect(input: &WindowInput<'_>, runs: Vec<WindowRun<'a>>, facts: &Facts) -> Self {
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
            message: messages::window::verdict_line(input, self, verdict),
            term: input.term,
            made_at: Time::from(input.now),
            mode: input.settings.mode.as_str().to_owned(),
            backlog: i64::try_from(self.skipped.len()).unwrap_or(i64::MAX),
            next_window_at: input.next_window().map_or_default(|next| Time::from(next.starts_at)),
            downtime: self.downtime(),
            runs: self.runs.iter().take(MAX_LISTED).map(|run| run.reported.clone()).collect(),
            skipped: self.skipped.iter().take(MAX_LISTED).map(|skipped| skipped.reported.clone()).collect(),
            notes: self.notes.clone(),
            check: None,
            outbox: Vec::new(),
        }
    }
}

/// Whether the report can be created: no run that started in the window is still in progress. Held runs and nodes
/// that are switched off do not count, because they can stay so for days.
pub fn is_ready_to_report(input: &WindowInput<'_>) -> bool {
    !input.maintenances.iter().any(|maintenance| {
        let phase = maintenance.phase();
        let is_switched_off = phase == Phase::Returning && maintenance.spec.scope == POWER_OFF_SCOPE;
        phase.is_in_flight() && phase != Phase::Held && !is_switched_off && belongs_to(input.span, maintenance)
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
    if has_records && is_small_cluster(facts, settings) {
        WORKLOAD_SOURCES.into_iter().collect()
    } else {
        BTreeSet::new()
    }
}

/// Builds the report status. It includes the queued notification, so that one write stores both. `facts` has
/// [`WINDOW_READS`]. `earlier` has the stored reports of all kinds.
pub fn window_report(
    input: &WindowInput<'_>,
    report: &MaintenanceReport,
    earlier: &[MaintenanceReport],
    facts: &Facts,
) -> MaintenanceReportStatus {
    let (results, failures) = (Results::collect(input, runs(input), facts), input.failures(earlier, facts));
    let notification = messages::window::report(input, &results, &failures, facts);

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
    let results = Results::collect(&input, runs(&input), facts);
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
    match status.started_at() {
        None if has_failed => status.step_started_at.as_ref()?.instant(),
        started => started,
    }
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

#[cfg(test)]
mod tests;
