//! Which reports are to be made: one for each opening of a window, whoever leads when it is over.

use jiff::{SignedDuration, Timestamp};

use super::{WindowInput, is_ready_to_report, window_report_name};
use crate::api::record::{MaintenanceReport, MaintenanceReportSpec, WindowSpan};
use crate::api::{ReportKind, Time};
use crate::config::Settings;
use crate::mutant;
use crate::windows;

/// How far back a missing report is still made: after that nobody waits for it.
const LOOKBACK: SignedDuration = SignedDuration::from_hours(24);
/// How long a report waits for a run that is still at work: a person at breakfast wants to know that much.
const MAX_DELAY: SignedDuration = SignedDuration::from_hours(2);

/// The openings that ended within the last day, the oldest first.
#[must_use]
pub fn spans(settings: &Settings, now: Timestamp) -> Vec<WindowSpan> {
    let from = now.saturating_sub(LOOKBACK).unwrap_or(now);
    let ended = windows::ended(&settings.windows, from, now);
    ended
        .into_iter()
        .map(|opening| WindowSpan {
            opening: opening.id(),
            starts_at: Time::from(opening.starts_at),
            ends_at: Time::from(opening.ends_at),
        })
        .collect()
}

/// A report that nobody has begun yet.
#[must_use]
pub fn new_report(span: &WindowSpan) -> MaintenanceReport {
    let spec =
        MaintenanceReportSpec { kind: ReportKind::Window.to_string(), window: Some(span.clone()), accepted: None };
    MaintenanceReport::new(&window_report_name(span), spec)
}

/// Whether the report of this opening is to be made now.
#[must_use]
pub fn is_due(input: &WindowInput<'_>) -> bool {
    let ended = input.span.ends_at.instant();
    let can_wait = ended.is_some_and(|ended| input.now.duration_since(ended) < MAX_DELAY);
    mutant!(NeverReports => return false);
    is_ready_to_report(input) || !can_wait
}
