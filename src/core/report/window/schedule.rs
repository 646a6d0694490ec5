//! Decides which window reports are due. The leader creates one for each window occurrence after it ends.

use jiff::{SignedDuration, Timestamp};

use super::{WindowInput, is_ready_to_report, was_evaluated_in, window_report_name};
use crate::api::v1alpha1::{Maintenance, MaintenanceReport, MaintenanceReportSpec, WindowSpan};
use crate::api::{ReportKind, Time};
use crate::config::Settings;
use crate::mutant;
use crate::scheduling::windows::{Occurrence, WindowState};

/// How far back a missing report is still created.
const LOOKBACK: SignedDuration = SignedDuration::from_hours(24);
/// How long a report waits for a run that is still in flight.
const MAX_DELAY: SignedDuration = SignedDuration::from_hours(2);

/// The window occurrences that ended within the last day, oldest first.
pub fn spans(settings: &Settings, now: Timestamp) -> Vec<WindowSpan> {
    let from = now.saturating_sub(LOOKBACK).unwrap_or(now);
    settings.schedule().ended(from, now).iter().map(span_of).collect()
}

/// The occurrence that is open now.
pub fn open_span(settings: &Settings, now: Timestamp) -> Option<WindowSpan> {
    match settings.schedule().state(now) {
        WindowState::Open(open) => Some(span_of(&open.occurrence)),
        WindowState::Closed(_) => None,
    }
}

fn span_of(occurrence: &Occurrence) -> WindowSpan {
    let (starts_at, ends_at) = (Time::from(occurrence.starts_at), Time::from(occurrence.ends_at));
    WindowSpan { occurrence: occurrence.id(), starts_at, ends_at }
}

/// A new, empty report for a window occurrence.
pub fn new_report(span: &WindowSpan) -> MaintenanceReport {
    let spec =
        MaintenanceReportSpec { kind: ReportKind::Window.to_string(), window: Some(span.clone()), accepted: None };
    MaintenanceReport::new(&window_report_name(span), spec)
}

/// Whether maint was responsible for the occurrence: it ended after `since`, when the configured windows took effect,
/// or a request was evaluated in it. An occurrence before the installation, or before its window was added, is not.
pub fn was_covered(input: &WindowInput<'_>, since: Timestamp) -> bool {
    input.span.ends_at.instant().is_some_and(|ended| ended >= since)
        || input.maintenances.iter().any(|run| was_evaluated_in(input.span, run) && existed_in(input.span, run))
}

/// Whether the run is no newer than the end of the occurrence. A window that was moved keeps its name, so the ID alone
/// may stand for other hours.
fn existed_in(span: &WindowSpan, run: &Maintenance) -> bool {
    let started = match &run.status {
        Some(status) if status.window.as_ref().is_some_and(|window| window.occurrence == span.occurrence) => {
            status.started_at()
        }
        _ => None,
    };
    started.or(run.created()) <= span.ends_at.instant()
}

/// Whether the report for this window occurrence is due.
pub fn is_due(input: &WindowInput<'_>) -> bool {
    let ended = input.span.ends_at.instant();
    let can_wait = ended.is_some_and(|ended| input.now.duration_since(ended) < MAX_DELAY);
    mutant!(NeverReports => return false);
    is_ready_to_report(input) || !can_wait
}
