//! The lifecycle of the monitor's reports: creation, notification, clearing and expiry.

use jiff::Timestamp;

use super::Input;
use crate::api::v1alpha1::{
    FindingStatus, GIVE_UP_SECONDS, MaintenanceReport, MaintenanceReportSpec, MaintenanceReportStatus, OutboxEntry,
    open_entries,
};
use crate::api::{Acceptance, NextStep, ReportKind, Time, Verdict, after};
use crate::command;
use crate::config::Severity;
use crate::failures::Failure;
use crate::messages::blockers;
use crate::messages::{self, Notification, OtherProblem};

/// The kinds of report that the monitor writes.
const KINDS: [ReportKind; 11] = [
    ReportKind::PostCheck,
    ReportKind::Sweep,
    ReportKind::Halt,
    ReportKind::Dns,
    ReportKind::Breaker,
    ReportKind::Forecast,
    ReportKind::Shutdown,
    ReportKind::Overdue,
    ReportKind::Incident,
    ReportKind::Kernel,
    ReportKind::Kured,
];
/// Number of clear reports to retain per kind. A cluster with node churn creates one every few minutes.
const MAX_RETAINED: usize = 20;
/// Maximum failure notifications per report. Reminders and the recovery notification are always sent.
const MAX_FAILURE_NOTIFICATIONS: usize = 20;
/// Maximum failures listed in one notification.
const MAX_LINES: usize = 3;

/// A change of a report.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Update {
    /// The report as read.
    pub report: MaintenanceReport,
    /// Its desired status.
    pub status: MaintenanceReportStatus,
}

/// Whether the monitor writes this kind of report.
pub fn is_monitor_report(report: &MaintenanceReport) -> bool {
    report.spec.kind.parse().is_ok_and(|kind| KINDS.contains(&kind))
}

/// The report's verdict, or `None` while it is running. An unrecognized value counts as unknown.
pub fn verdict_of(report: &MaintenanceReport) -> Option<Verdict> {
    let value = report.status.as_ref().map(|status| &status.verdict).filter(|value| !value.is_empty())?;
    Some(value.parse().unwrap_or(Verdict::Unknown))
}

/// The first report of this kind that is not clear.
pub fn open(reports: &[MaintenanceReport], kind: ReportKind) -> Option<&MaintenanceReport> {
    of_kind(reports, kind).find(|report| verdict_of(report) != Some(Verdict::Clear))
}

/// The user's acceptance, if it applies to the report's current round.
pub fn acceptance(report: &MaintenanceReport) -> Option<&Acceptance> {
    report.acceptance()
}

pub(super) fn of_kind(reports: &[MaintenanceReport], kind: ReportKind) -> impl Iterator<Item = &MaintenanceReport> {
    reports.iter().filter(move |report| report.spec.kind == kind.as_str())
}

pub(super) fn is_failed(status: &MaintenanceReportStatus) -> bool {
    !status.verdict.is_empty() && status.verdict != Verdict::Clear.as_str()
}

pub(super) fn name(kind: ReportKind, at: Timestamp) -> String {
    format!("{kind}-{}", at.strftime("%Y%m%d-%H%M%S"))
}

/// The open report of a kind, or a new one.
pub(super) fn open_or_new(input: &Input<'_>, kind: ReportKind) -> Update {
    let report = open(input.reports, kind).cloned().unwrap_or_else(|| {
        MaintenanceReport::new(
            &name(kind, input.now),
            MaintenanceReportSpec { kind: kind.to_string(), ..Default::default() },
        )
    });
    let status = report.status.clone().unwrap_or_default();
    Update { report, status }
}

/// Names a new report after the start of its subject, so that a delayed request cannot create a second report.
pub(super) fn name_after(Update { report, .. }: &mut Update, kind: ReportKind, since: Timestamp, input: &Input<'_>) {
    let name = Some(name(kind, since));
    if report.metadata.uid.is_none() && input.reports.iter().all(|report| report.metadata.name != name) {
        report.metadata.name = name;
    }
}

/// The updates that change a status, ready to be written.
pub(super) fn changed(
    input: &Input<'_>,
    updates: impl IntoIterator<Item = Option<Update>>,
) -> Vec<(MaintenanceReport, MaintenanceReportStatus)> {
    let changed =
        updates.into_iter().flatten().filter(|Update { report, status }| report.status.as_ref() != Some(status));
    changed.map(|Update { report, status }| (report, stamp_status(status, input))).collect()
}

fn stamp_status(status: MaintenanceReportStatus, input: &Input<'_>) -> MaintenanceReportStatus {
    MaintenanceReportStatus { term: input.term, made_at: Time::from(input.now), ..status }
}

/// Whether two polls produced the same findings. Messages are ignored, because they contain ages and would cause a
/// write on every poll.
pub(super) fn same_findings(old: &[FindingStatus], new: &[FindingStatus]) -> bool {
    fn key(finding: &FindingStatus) -> (&str, &str, &str, Vec<(&String, &String)>) {
        (
            &finding.gate,
            finding.status.as_str(),
            finding.reason.as_str(),
            finding.evidence.iter().map(|entry| (&entry.object, &entry.field)).collect(),
        )
    }
    old.iter().map(key).eq(new.iter().map(key))
}

/// Queues a notification in the same write as the status change. It replaces the report's earlier notifications.
pub(super) fn queue(update: &mut Update, new: Notification, input: &Input<'_>) {
    queue_about(update, new, |_| false, input);
}

/// Like [`queue`]. An alert also says what is wrong now, and is about the first failure that `is_subject`, if any.
pub(super) fn queue_about(
    update: &mut Update,
    mut new: Notification,
    is_subject: impl Fn(&Failure) -> bool,
    input: &Input<'_>,
) {
    if new.content.needs_action || new.severity == Severity::Critical {
        let reports = super::with_updates(input.reports, &[(update.report.clone(), update.status.clone())]);
        new = Input { reports: &reports, ..*input }.failures().tell(new, is_subject);
    }

    let Update { report, status } = update;
    let owner = report.metadata.uid.as_deref().or(report.metadata.name.as_deref()).unwrap_or_default();
    new.resolves(open_entries(&status.outbox)).queue(&mut status.outbox, owner, input.now);
}

/// Adds the most severe failures and the command for the details.
pub(super) fn with_failures(mut new: Notification, update: &Update, failures: &[&FindingStatus]) -> Notification {
    let name = update.report.metadata.name.as_deref().unwrap_or_default();
    let Some((worst, others)) = failures.split_first() else {
        return new.next_step(NextStep::optional("Details", command!("maint report {name}")));
    };
    let line = |failure: &&FindingStatus| format!("also {}: {}", failure.reason, failure.cause());
    // A host's finding does not name its node in the evidence.
    let rebooted = update.status.check.as_ref().map(|check| check.rebooted.as_slice());
    let node = if let Some([only]) = rebooted { only.as_str() } else { "" };
    let short = blockers::of_finding(worst, node).step("Details", &command!("maint report {name}"));

    let other = |finding: &&FindingStatus| {
        let object = finding.evidence.first().map(|evidence| evidence.object.clone()).unwrap_or_default();
        OtherProblem { object, subject: blockers::of_finding(finding, node).subject }
    };
    new.others.extend(others.iter().map(other));

    new.short(short)
        .explained(worst.explain())
        .lines(others.iter().take(MAX_LINES - 1).map(line))
        .lines((failures.len() > MAX_LINES).then(|| format!("and {} more", failures.len() - MAX_LINES)))
        .reason(worst.reason.as_str())
        .next_step(NextStep::optional(format!("Details ({})", worst.reason), command!("maint report {name}")))
}

/// Queues `failure` if it is new, or as a reminder if it needs the user and one is due.
pub(super) fn notify_failure(update: &mut Update, failure: Notification, is_new: bool, input: &Input<'_>) {
    notify_about(update, failure, |_| false, is_new, input);
}

/// Like [`notify_failure`], with the subject of [`queue_about`].
pub(super) fn notify_about(
    update: &mut Update,
    failure: Notification,
    is_subject: impl Fn(&Failure) -> bool,
    is_new: bool,
    input: &Input<'_>,
) {
    let outbox = &update.status.outbox;
    if is_new && outbox.iter().filter(|entry| !messages::is_reminder(entry)).count() < MAX_FAILURE_NOTIFICATIONS {
        return queue_about(update, failure, is_subject, input);
    }
    let created = update.report.metadata.creation_timestamp.as_ref().map_or(input.now, |created| created.0);
    let is_due = open_entries(outbox).next_back().is_some_and(|last| {
        let first = messages::first_reminder_seconds(last, input.settings);
        messages::is_reminder_due(last, created, first, input.now)
    });
    if is_due && failure.content.needs_action {
        queue_about(update, failure.reminder(created, input.now), is_subject, input);
    }
}

/// The oldest clear report beyond the retention limit, unless one of its notifications may still be delivered.
pub(super) fn expired<'a>(input: &Input<'a>) -> Option<&'a MaintenanceReport> {
    let is_expired =
        |entry: &OutboxEntry| entry.created_at.instant().is_none_or(|at| input.now > after(at, GIVE_UP_SECONDS));
    KINDS.into_iter().find_map(|kind| {
        let mut clear: Vec<_> =
            of_kind(input.reports, kind).filter(|report| verdict_of(report) == Some(Verdict::Clear)).collect();
        clear.sort_by_key(|report| &report.metadata.creation_timestamp);
        clear.truncate(clear.len().saturating_sub(MAX_RETAINED));
        clear.into_iter().find(|report| report.status.iter().flat_map(|status| &status.outbox).all(is_expired))
    })
}
