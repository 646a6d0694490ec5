//! The life of the monitor's reports: begun, told, clear, expired.

use super::Input;
use crate::api::record::{
    FindingRecord, GIVE_UP_SECONDS, MaintenanceReport, MaintenanceReportSpec, MaintenanceReportStatus, OutboxEntry,
};
use crate::api::{Acceptance, MessageKind, ReportKind, Time, Verdict, after};
use crate::text::sanitize;

/// Clear reports of each kind that are kept. Where workers come and go there is a new one every few minutes.
const MAX_RETAINED: usize = 20;
/// Messages of faults in one report; the message that all is well again always has room.
const MAX_FAILURE_NOTIFICATIONS: usize = 20;
/// Faults that one message spells out.
const MAX_LINES: usize = 3;
/// Characters of each.
const MAX_LINE_LENGTH: usize = 600;

/// A report as it was read, and the status that it should have.
pub(super) type Update = (MaintenanceReport, MaintenanceReportStatus);

/// Whether it is the monitor that writes a report.
#[must_use]
pub fn is_monitor_report(report: &MaintenanceReport) -> bool {
    matches!(report.spec.kind.parse(), Ok(ReportKind::PostCheck | ReportKind::Sweep))
}

/// None while it runs; a word that this version does not know is unknown.
#[must_use]
pub fn verdict_of(report: &MaintenanceReport) -> Option<Verdict> {
    let value = report.status.as_ref().map(|status| &status.verdict).filter(|value| !value.is_empty())?;
    Some(value.parse().unwrap_or(Verdict::Unknown))
}

/// The report of a kind that is not clear; of several, one after the other.
#[must_use]
pub fn open(reports: &[MaintenanceReport], kind: ReportKind) -> Option<&MaintenanceReport> {
    of_kind(reports, kind).find(|report| verdict_of(report) != Some(Verdict::Clear))
}

/// A person's word that still holds.
#[must_use]
pub fn acceptance(report: &MaintenanceReport) -> Option<&Acceptance> {
    report.spec.accepted.as_ref().filter(|value| value.round == report.round())
}

pub(super) fn of_kind(reports: &[MaintenanceReport], kind: ReportKind) -> impl Iterator<Item = &MaintenanceReport> {
    reports.iter().filter(move |report| report.spec.kind == kind.as_str())
}

pub(super) fn is_failed(status: &MaintenanceReportStatus) -> bool {
    !status.verdict.is_empty() && status.verdict != Verdict::Clear.as_str()
}

/// The open report of a kind, or a new one.
pub(super) fn open_or_new(input: &Input<'_>, kind: ReportKind) -> Update {
    let report = open(input.reports, kind).cloned().unwrap_or_else(|| {
        let name = format!("{kind}-{}", input.now.strftime("%Y%m%d-%H%M%S"));
        MaintenanceReport::new(&name, MaintenanceReportSpec { kind: kind.to_string(), ..Default::default() })
    });
    let status = report.status.clone().unwrap_or_default();
    (report, status)
}

pub(super) fn stamp_status(status: MaintenanceReportStatus, input: &Input<'_>) -> MaintenanceReportStatus {
    MaintenanceReportStatus { term: input.term, made_at: Time::from(input.now), ..status }
}

/// Whether two looks found the same. Sentences have ages in them, and would make a write of every look.
pub(super) fn same_findings(old: &[FindingRecord], new: &[FindingRecord]) -> bool {
    fn key(one: &FindingRecord) -> (&str, &str, &str, Vec<(&String, &String)>) {
        (&one.gate, &one.status, &one.reason, one.evidence.iter().map(|entry| (&entry.object, &entry.field)).collect())
    }
    old.iter().map(key).eq(new.iter().map(key))
}

/// Queues the verdict line with the worst faults, in the write that makes it true.
pub(super) fn notify(
    (report, status): &mut Update,
    (kind, severity): (MessageKind, &str),
    failures: &[&FindingRecord],
    input: &Input<'_>,
) {
    if is_failed(status) && status.outbox.len() >= MAX_FAILURE_NOTIFICATIONS {
        return;
    }
    let name = report.metadata.name.as_deref().unwrap_or_default();
    let line = |failure: &&FindingRecord| {
        let message: String = failure.message.chars().take(MAX_LINE_LENGTH).collect();
        format!("- {} (maint explain {})", sanitize(&message), failure.reason)
    };
    let mut lines = vec![sanitize(&status.message)];
    lines.extend(failures.iter().take(MAX_LINES).map(line));
    lines.extend((failures.len() > MAX_LINES).then(|| format!("- and {} more", failures.len() - MAX_LINES)));
    lines.push(format!("maint report {name}"));
    status.outbox.push(OutboxEntry {
        id: format!("{}/{}/{kind}", report.metadata.uid.as_deref().unwrap_or(name), status.outbox.len()),
        kind: kind.to_string(),
        severity: severity.to_owned(),
        text: lines.join("\n"),
        created_at: Time::from(input.now),
        ..OutboxEntry::default()
    });
}

/// The oldest clear report of a kind that has too many, unless a message of it may still be on its way.
pub(super) fn expired<'a>(input: &Input<'a>) -> Option<&'a MaintenanceReport> {
    let is_expired =
        |entry: &OutboxEntry| entry.created_at.instant().is_none_or(|at| input.now > after(at, GIVE_UP_SECONDS));
    [ReportKind::PostCheck, ReportKind::Sweep].into_iter().find_map(|kind| {
        let mut clear: Vec<_> =
            of_kind(input.reports, kind).filter(|one| verdict_of(one) == Some(Verdict::Clear)).collect();
        clear.sort_by_key(|report| &report.metadata.creation_timestamp);
        clear.truncate(clear.len().saturating_sub(MAX_RETAINED));
        clear.into_iter().find(|report| report.status.iter().flat_map(|status| &status.outbox).all(is_expired))
    })
}
