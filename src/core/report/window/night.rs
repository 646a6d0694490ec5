//! The one message that a chat gets for a good night, in place of the start and the result of each routine run.
//!
//! What a chat still lacks follows from the stored runs and reports alone, and not from the windows. So a result is told
//! even after a change of the leader or of the settings.
//!
//! In mode `auto`, a chat gets neither `started` nor `finished` for an unattended run, with these exceptions:
//!
//! | Sent at once | When |
//! |---|---|
//! | `started` | the run takes the API or maint's only replica down, or can move a pod away from its host path |
//! | `finished` | the run had a warning, a skipped check or any other notification, or something is wrong now |
//!
//! The other results go into one message of kind `night`, within two minutes after the last run. It waits while a
//! request can still start, for at most 12 hours. A request cannot if the window is full, stopped or too short, if
//! maint is halted, or if its blocker does not resolve by itself. A node that reboots after that gets another message.
//! Each is stored as a report of kind `night`.
//!
//! The chat then gets the window's report only if that needs you, or has a run that no such message had. If the window
//! closes first, its report has the results. Webhooks, heartbeats and Alertmanager get no `night`, and everything else.

#[cfg(test)]
mod tests;

use jiff::{SignedDuration, Timestamp};

use super::{MAX_LISTED, Results, WindowInput, WindowRun, schedule};
use crate::api::v1alpha1::{
    FindingStatus, GIVE_UP_SECONDS, Maintenance, MaintenanceReport, MaintenanceReportSpec, MaintenanceReportStatus,
    WindowSpan,
};
use crate::api::{MessageKind, Phase, Reason, ReportKind, Time, Trigger, after};
use crate::config::Settings;
use crate::facts::Facts;
use crate::{messages, mutant};

/// The time after a result in which each waiting request is evaluated again.
const REEVALUATION_SECONDS: i64 = 45;
/// The longest wait for further runs. In a window that is always open, a blocked request can start at any time.
const MAX_WAIT: SignedDuration = SignedDuration::from_hours(12);
/// The reasons that keep a request from starting for the rest of a window, unless a user steps in.
const FINAL_REASONS: [Reason; 7] = [
    Reason::OutsideWindow,
    Reason::WindowTooShort,
    Reason::WindowFull,
    Reason::WindowStopped,
    Reason::WindowTried,
    Reason::Halted,
    Reason::NodeOnHold,
];

/// Whether an unattended run is in progress or can still start. A held run can stay so for days, and does not count.
pub fn goes_on(maintenances: &[Maintenance], settings: &Settings, now: Timestamp) -> bool {
    mutant!(TellsEachResult => return false);
    let is_open = schedule::open_span(settings, now).is_some();
    maintenances.iter().filter(|run| run.spec.trigger == Trigger::Unattended).any(|run| match run.phase() {
        Phase::Pending => is_open && !run.status.iter().flat_map(|status| &status.findings).any(is_final),
        Phase::Held => false,
        phase => phase.is_in_flight(),
    })
}

fn is_final(finding: &FindingStatus) -> bool {
    let is_lasting = finding.standing().is_lasting();
    finding.blocks() && (is_lasting || finding.reason.get().is_ok_and(|reason| FINAL_REASONS.contains(&reason)))
}

/// When the run queued a result that chats do not get, unless that is too long ago for any notification.
pub fn routine_result(run: &Maintenance, now: Timestamp) -> Option<Timestamp> {
    let result = run.status.as_ref()?.outbox.iter().find(|entry| entry.kind == MessageKind::Finished.as_str())?;
    result.created_at.instant().filter(|at| result.is_routine() && now.duration_since(*at).as_secs() < GIVE_UP_SECONDS)
}

/// Whether the chat's form of the report's notification has the run's result. That of an alert has only the problem.
fn tells(status: &MaintenanceReportStatus, run: &str) -> bool {
    let is_listed = status.runs.iter().any(|listed| listed.maintenance == run && listed.phase == Phase::Succeeded);
    is_listed && status.outbox.iter().flat_map(|entry| &entry.content).any(|content| content.short.is_none())
}

fn is_told(run: &Maintenance, reports: &[MaintenanceReport]) -> bool {
    reports.iter().flat_map(|report| &report.status).any(|status| tells(status, run.name()))
}

/// The routine results that no report has told the chats.
#[derive(Debug)]
pub struct Night<'a> {
    /// Oldest first.
    runs: Vec<&'a Maintenance>,
    /// When the waiting requests, if any, have been evaluated after the last result.
    settled_at: Timestamp,
    /// From the start of the first run until now.
    pub span: WindowSpan,
}

impl<'a> Night<'a> {
    /// `None` if every result has been told.
    pub fn untold(maintenances: &'a [Maintenance], reports: &[MaintenanceReport], now: Timestamp) -> Option<Self> {
        mutant!(LosesRoutineResults => return None);
        let mut runs: Vec<&Maintenance> =
            maintenances.iter().filter(|run| routine_result(run, now).is_some() && !is_told(run, reports)).collect();
        runs.sort_by_cached_key(|run| (routine_result(run, now), run.name().to_owned()));
        // A report lists no more, so the rest gets another.
        runs.truncate(MAX_LISTED);

        let (first, last) = (runs.first()?, runs.last()?);
        let window = last.status.as_ref().and_then(|status| status.window.as_ref());
        let span = WindowSpan {
            occurrence: window.map_or_default(|window| window.occurrence.clone()),
            starts_at: Time::from(first.started().unwrap_or(now)),
            ends_at: Time::from(now),
        };
        let has_requests = maintenances.iter().any(|run| run.phase() == Phase::Pending);
        let settled_at = after(routine_result(last, now)?, if has_requests { REEVALUATION_SECONDS } else { 0 });
        Some(Self { runs, settled_at, span })
    }

    /// Whether to tell the results now. `goes_on` is the result of [`goes_on`].
    pub fn is_due(&self, goes_on: bool, now: Timestamp) -> bool {
        if goes_on {
            return self.span.starts_at.instant().is_none_or(|start| now.duration_since(start) >= MAX_WAIT);
        }
        now >= self.settled_at
    }

    /// A new, empty report. Its name follows from the last run, so that another leader completes the same one.
    pub fn new_report(&self) -> MaintenanceReport {
        let spec = MaintenanceReportSpec { kind: ReportKind::Night.to_string(), window: None, accepted: None };
        MaintenanceReport::new(&format!("night-{}", self.runs.last().map_or("", |run| run.name())), spec)
    }

    /// Builds the status with its notification, like [`super::window_report`].
    pub fn status(
        &self,
        input: &WindowInput<'_>,
        report: &MaintenanceReport,
        earlier: &[MaintenanceReport],
        facts: &Facts,
    ) -> MaintenanceReportStatus {
        let runs =
            self.runs.iter().map(|maintenance| WindowRun { reported: super::run(input, maintenance), maintenance });
        let results = Results::collect(input, runs.collect(), facts);
        let mut status = results.status(input);

        let name = report.metadata.name.as_deref().unwrap_or_default();
        let message = messages::window::night(input, results, name, &input.failures(earlier, facts), facts);
        message.queue(&mut status.outbox, report.metadata.uid.as_deref().unwrap_or_default(), input.now);
        status
    }
}

/// The receivers that have accepted the result of each of a window's runs in the message of a night.
pub(super) fn informed_receivers(results: &Results<'_>, earlier: &[MaintenanceReport]) -> Vec<String> {
    let mut informed = results.runs.first().map_or_default(|run| receivers_of(run, earlier));
    for run in &results.runs {
        let receivers = receivers_of(run, earlier);
        informed.retain(|name| receivers.contains(name));
    }
    informed
}

/// The receivers that have accepted the message of a night with this run's result.
fn receivers_of(run: &WindowRun<'_>, reports: &[MaintenanceReport]) -> Vec<String> {
    let nights = reports.iter().filter(|report| report.spec.kind == ReportKind::Night.as_str());
    let telling = nights.flat_map(|report| &report.status).filter(|status| tells(status, run.maintenance.name()));
    telling.flat_map(|status| &status.outbox).flat_map(|entry| entry.delivered_to.clone()).collect()
}
