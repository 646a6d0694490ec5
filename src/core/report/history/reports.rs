//! The reports that are kept of a long list.

use super::{Selection, newest, oldest};
use crate::api::v1alpha1::{MaintenanceReport, OutboxEntry};
use crate::monitor::is_open_report;

/// A list of at most this many reports stays complete.
const MAX_COMPLETE: usize = 500;
/// The size of a series of new reports. It exceeds the windows of a day, and the clear checks that are retained.
const NEWEST: usize = 100;
/// The size of a series of old reports. It is what one poll deletes.
const OLDEST: usize = 20;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Series<'a> {
    /// The checks that are not clear, and what the caller wants.
    Required,
    /// The next reports of a kind to expire.
    Oldest(&'a str),
    Newest(&'a str),
    /// The reports of the windows that ended last.
    Windows,
    Undelivered,
}

/// Drops the reports that are neither open, new, undelivered, next to expire nor wanted. Call it after each page.
pub fn thin_reports(reports: &mut Vec<MaintenanceReport>, is_wanted: impl Fn(&MaintenanceReport) -> bool) {
    if reports.len() <= MAX_COMPLETE {
        return;
    }
    let mut selection = Selection::new();
    for (position, report) in reports.iter().enumerate() {
        let created = report.metadata.creation_timestamp.as_ref().map(|created| created.0);
        let ended = report.spec.window.as_ref().and_then(|window| window.ends_at.instant());
        let mut add = |series, limit, rank| selection.add(series, limit, rank, position);
        if is_wanted(report) || is_open_report(report) {
            add(Series::Required, usize::MAX, None);
        }
        add(Series::Oldest(report.spec.kind.as_str()), OLDEST, oldest(ended.or(created)));
        add(Series::Newest(report.spec.kind.as_str()), NEWEST, newest(created));
        if ended.is_some() {
            add(Series::Windows, NEWEST, newest(ended));
        }
        let entries = report.status.iter().flat_map(|status| &status.outbox);
        if let Some(at) = entries.filter(|entry| is_undelivered(entry)).map(|entry| entry.created_at.instant()).max() {
            add(Series::Undelivered, NEWEST, newest(at));
        }
    }
    let mut kept = selection.kept(reports.len()).into_iter();
    reports.retain(|_| kept.next().unwrap_or(true));
}

fn is_undelivered(entry: &OutboxEntry) -> bool {
    entry.pending.iter().any(|pending| !pending.given_up) || (entry.pending.is_empty() && entry.delivered_to.is_empty())
}
