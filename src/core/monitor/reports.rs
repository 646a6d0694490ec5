//! The life of the monitor's reports: begun, told, clear, expired.

use super::Input;
use crate::api::record::{
    FindingRecord, GIVE_UP_SECONDS, MaintenanceReport, MaintenanceReportSpec, MaintenanceReportStatus, OutboxEntry,
};
use crate::api::{Acceptance, MessageKind, ReportKind, Time, Verdict, after};
use crate::text::tame;

/// Clear reports of each kind that are kept. Where workers come and go there is a new one every few minutes.
const KEPT: usize = 20;
/// Messages of faults in one report; the message that all is well again always has room.
const MAX_FAULTS_TOLD: usize = 20;
/// Faults that one message spells out.
const LINES: usize = 3;
/// Characters of each.
const LINE_LENGTH: usize = 600;

/// A report as it was read, and the status that it should have.
pub(super) type Update = (MaintenanceReport, MaintenanceReportStatus);

/// Whether it is the monitor that writes a report.
#[must_use]
pub fn is_ours(report: &MaintenanceReport) -> bool {
    matches!(report.spec.kind.parse(), Ok(ReportKind::PostCheck | ReportKind::Sweep))
}

/// None while it runs; a word that this version does not know is unknown.
#[must_use]
pub fn verdict_of(report: &MaintenanceReport) -> Option<Verdict> {
    let word = report.status.as_ref().map(|status| &status.verdict).filter(|word| !word.is_empty())?;
    Some(word.parse().unwrap_or(Verdict::Unknown))
}

/// The report of a kind that is not clear; of several, one after the other.
#[must_use]
pub fn open(reports: &[MaintenanceReport], kind: ReportKind) -> Option<&MaintenanceReport> {
    of_kind(reports, kind).find(|report| verdict_of(report) != Some(Verdict::Clear))
}

/// A person's word that still holds.
#[must_use]
pub fn acceptance(report: &MaintenanceReport) -> Option<&Acceptance> {
    report.spec.accepted.as_ref().filter(|word| word.round == report.round())
}

pub(super) fn of_kind(reports: &[MaintenanceReport], kind: ReportKind) -> impl Iterator<Item = &MaintenanceReport> {
    reports.iter().filter(move |report| report.spec.kind == kind.as_str())
}

pub(super) fn is_red(status: &MaintenanceReportStatus) -> bool {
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

pub(super) fn signed(status: MaintenanceReportStatus, input: &Input<'_>) -> MaintenanceReportStatus {
    MaintenanceReportStatus { term: input.term, made_at: Time::from(input.now), ..status }
}

/// Whether two looks found the same. Sentences have ages in them, and would make a write of every look.
pub(super) fn are_alike(old: &[FindingRecord], new: &[FindingRecord]) -> bool {
    fn gist(one: &FindingRecord) -> (&str, &str, &str, Vec<(&String, &String)>) {
        (&one.gate, &one.status, &one.reason, one.evidence.iter().map(|seen| (&seen.object, &seen.field)).collect())
    }
    old.iter().map(gist).eq(new.iter().map(gist))
}

/// Queues the verdict line with the worst faults, in the write that makes it true.
pub(super) fn tell(
    (report, status): &mut Update,
    (kind, severity): (MessageKind, &str),
    faults: &[&FindingRecord],
    input: &Input<'_>,
) {
    if is_red(status) && status.outbox.len() >= MAX_FAULTS_TOLD {
        return;
    }
    let name = report.metadata.name.as_deref().unwrap_or_default();
    let line = |fault: &&FindingRecord| {
        let message: String = fault.message.chars().take(LINE_LENGTH).collect();
        format!("- {} (maint explain {})", tame(&message), fault.reason)
    };
    let mut lines = vec![tame(&status.message)];
    lines.extend(faults.iter().take(LINES).map(line));
    lines.extend((faults.len() > LINES).then(|| format!("- and {} more", faults.len() - LINES)));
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
    let is_over =
        |entry: &OutboxEntry| entry.created_at.instant().is_none_or(|at| input.now > after(at, GIVE_UP_SECONDS));
    [ReportKind::PostCheck, ReportKind::Sweep].into_iter().find_map(|kind| {
        let mut clear: Vec<_> =
            of_kind(input.reports, kind).filter(|one| verdict_of(one) == Some(Verdict::Clear)).collect();
        clear.sort_by_key(|report| &report.metadata.creation_timestamp);
        clear.truncate(clear.len().saturating_sub(KEPT));
        clear.into_iter().find(|report| report.status.iter().flat_map(|status| &status.outbox).all(is_over))
    })
}
