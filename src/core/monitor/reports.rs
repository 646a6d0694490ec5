//! The one life cycle of the monitor's reports: creation, notification, clearing and expiry.
//!
//! A watcher only returns the [`Condition`] that it finds now, and [`follow`] compares that with the open report of its kind.
//! Each problem has a key, and `status.check.told` has the keys of those that the user knows and that have not ended. A key
//! that it lacks is news. Keys are a stored format: after a change, the next leader would repeat every open alert.

use std::sync::LazyLock;

use jiff::Timestamp;

use super::Input;
use crate::api::v1alpha1::{
    FindingStatus, GIVE_UP_SECONDS, MaintenanceReport, MaintenanceReportSpec, MaintenanceReportStatus, OutboxEntry,
};
use crate::api::{Acceptance, CheckStatus, ReportKind, Time, Verdict, after};
use crate::config::Severity;
use crate::failures::Failure;
use crate::messages::Notification;
use crate::messages::alerts::{Alert, Repeat};

/// Number of clear reports to retain per kind. A cluster with node churn creates one every few minutes.
const MAX_RETAINED: usize = 20;

/// What a watcher finds now.
#[expect(clippy::large_enum_variant, reason = "a poll has one for each kind of report")]
pub(super) enum Condition {
    /// It cannot tell, or it is not its turn. Nothing opens, and nothing is resolved.
    Unknown,
    Wrong(AlertCause),
    /// It finds nothing wrong, but has not seen the end of the problems with these keys.
    Unsettled(Vec<String>),
    /// Nothing is wrong. The notification is sent if an alert is open.
    Fine(Notification),
}

/// What is wrong, and its alert.
pub(super) struct AlertCause {
    pub alert: Notification,
    /// The keys of what the alert is about. A problem without any key is news when its verdict changes.
    pub keys: Vec<String>,
    /// Further keys to store, which are no news.
    pub already_notified: Vec<String>,
    /// `None` for the usual reminders, which count from the creation of the report.
    pub repeat: Option<Repeat>,
    /// Whether the alert is about this failure, which then leads it.
    pub is_subject: Box<dyn Fn(&Failure) -> bool>,
    pub verdict: Verdict,
    /// When it began, if that is stored elsewhere.
    pub started: Option<Timestamp>,
    /// The next fields are those of the report's status.
    pub findings: Vec<FindingStatus>,
    pub cause: String,
    pub deadline: Option<Time>,
}

impl AlertCause {
    pub(super) fn new(alert: Notification, keys: Vec<String>) -> Self {
        Self {
            alert,
            keys,
            already_notified: Vec::new(),
            repeat: None,
            is_subject: Box::new(|_| false),
            verdict: Verdict::Blocked,
            started: None,
            findings: Vec::new(),
            cause: String::new(),
            deadline: None,
        }
    }
}

/// A change of a report.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Update {
    /// The report as read.
    pub report: MaintenanceReport,
    /// Its desired status, without `check`.
    pub status: MaintenanceReportStatus,
    pub check: CheckStatus,
}

/// The others are about windows. A new kind thus needs no entry here.
const fn is_of_monitor(kind: ReportKind) -> bool {
    !matches!(kind, ReportKind::Window | ReportKind::Night)
}

/// Whether the monitor writes this kind of report.
pub fn is_monitor_report(report: &MaintenanceReport) -> bool {
    report.spec.kind.parse().is_ok_and(is_of_monitor)
}

/// The report's verdict, or `None` while it is running. An unrecognized value counts as unknown.
pub fn verdict_of(report: &MaintenanceReport) -> Option<Verdict> {
    let value = report.status.as_ref().map(|status| &status.verdict).filter(|value| !value.is_empty())?;
    Some(value.parse().unwrap_or(Verdict::Unknown))
}

/// Whether the monitor writes it, and it is not clear.
pub fn is_open_report(report: &MaintenanceReport) -> bool {
    is_monitor_report(report) && verdict_of(report) != Some(Verdict::Clear)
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

fn name(kind: ReportKind, at: Timestamp) -> String {
    format!("{kind}-{}", at.strftime("%Y%m%d-%H%M%S"))
}

/// The name for the time at which its subject `started`, unless that is unknown or a report has that name.
fn new_name(input: &Input<'_>, kind: ReportKind, started: Option<Timestamp>) -> String {
    if let Some(wanted) = started.map(|at| name(kind, at))
        && input.reports.iter().all(|other| other.metadata.name.as_ref() != Some(&wanted))
    {
        return wanted;
    }
    name(kind, input.now)
}

impl<'a> Input<'a> {
    /// What the open report of this kind has stored, or else nothing.
    pub(super) fn stored(&self, kind: ReportKind) -> &'a CheckStatus {
        static EMPTY: LazyLock<CheckStatus> = LazyLock::new(CheckStatus::default);
        open(self.reports, kind).and_then(|report| report.status.as_ref()?.check.as_ref()).unwrap_or(&EMPTY)
    }

    /// The name of the open report of this kind, or of a new one.
    pub(super) fn report_name(&self, kind: ReportKind) -> String {
        open(self.reports, kind).and_then(|report| report.metadata.name.clone()).unwrap_or_else(|| name(kind, self.now))
    }
}

/// Opens, changes or closes the report of this kind.
pub(super) fn follow(input: &Input<'_>, kind: ReportKind, condition: Condition) -> Option<Update> {
    match condition {
        Condition::Unknown => None,
        Condition::Unsettled(keys) => {
            let mut update = Update::of_open(input, kind)?;
            update.check.notified = keys;
            Some(update)
        }
        Condition::Fine(end) => {
            let mut update = Update::of_open(input, kind)?;
            (update.status.verdict, update.status.message) = (Verdict::Clear.to_string(), end.report_message());
            update.check.findings.clear();
            update.send(Alert::Ended(end), |_| false, input);
            Some(update)
        }
        Condition::Wrong(mut problem) => {
            let mut update = Update::begin(input, kind, problem.started);
            let Update { status, check, .. } = &mut update;
            let is_changed = if problem.keys.is_empty() && problem.already_notified.is_empty() {
                status.verdict != problem.verdict.as_str()
            } else {
                check.cause != problem.cause || check.deadline != problem.deadline
            };
            (status.verdict, status.message) = (problem.verdict.to_string(), problem.alert.report_message());
            (check.cause, check.deadline) = (std::mem::take(&mut problem.cause), problem.deadline.take());
            update.set_findings(&problem.findings);
            update.alert_if(is_changed, problem, input);
            Some(update)
        }
    }
}

impl Update {
    /// The open report of a kind, or a new one. That is named after the start of its subject, if known, so that a delayed
    /// request cannot create a second report.
    pub(super) fn begin(input: &Input<'_>, kind: ReportKind, started: Option<Timestamp>) -> Self {
        let report = open(input.reports, kind).cloned().unwrap_or_else(|| {
            let name = new_name(input, kind, started);
            MaintenanceReport::new(&name, MaintenanceReportSpec { kind: kind.to_string(), ..Default::default() })
        });
        let mut status = report.status.clone().unwrap_or_default();
        Self { check: status.check.take().unwrap_or_default(), report, status }
    }

    /// The open report of a kind, if there is one.
    fn of_open(input: &Input<'_>, kind: ReportKind) -> Option<Self> {
        open(input.reports, kind)?;
        Some(Self::begin(input, kind, None))
    }

    /// Whether no leader has stored a status in the report.
    pub(super) fn is_first(&self) -> bool {
        self.report.status.as_ref().is_none_or(|status| status.check.is_none())
    }

    fn desired(&self) -> MaintenanceReportStatus {
        MaintenanceReportStatus { check: Some(self.check.clone()), ..self.status.clone() }
    }

    pub(super) fn set_findings(&mut self, findings: &[FindingStatus]) {
        if !same_findings(&self.check.findings, findings) {
            self.check.findings = findings.to_vec();
        }
    }

    /// Stores the keys of a problem, and queues its alert if one of them is new or a reminder is due. The post-check and
    /// the shutdown call this themselves, because their reports outlast their alerts.
    pub(super) fn alert(&mut self, problem: AlertCause, input: &Input<'_>) {
        self.alert_if(false, problem, input);
    }

    fn alert_if(&mut self, is_changed: bool, problem: AlertCause, input: &Input<'_>) {
        let AlertCause { alert, keys, already_notified, repeat, is_subject, .. } = problem;
        let notified = &mut self.check.notified;
        let new: Vec<String> = keys.iter().filter(|key| !notified.contains(key)).cloned().collect();
        let is_new = is_changed || !new.is_empty();
        // The latest come first. The order of the others stays, so that a poll without news writes nothing.
        let earlier =
            std::mem::take(notified).into_iter().filter(|key| keys.contains(key) || already_notified.contains(key));
        for key in new.into_iter().chain(earlier).chain(already_notified.iter().cloned()) {
            if !notified.contains(&key) {
                notified.push(key);
            }
        }

        let created = self.report.metadata.creation_timestamp.as_ref().map_or(input.now, |created| created.0);
        let repeat = repeat.unwrap_or(Repeat::Since(created));
        self.send(if is_new { Alert::New(alert, repeat) } else { Alert::Notified(alert, repeat) }, is_subject, input);
    }

    /// Queues a notification that is never repeated. Like any other, it replaces the report's earlier ones.
    pub(super) fn announce(&mut self, news: Notification, input: &Input<'_>) {
        self.send(Alert::New(news, Repeat::Never), |_| false, input);
    }

    /// Queues what is due in the same write as the status. An alert also says what else is wrong now.
    fn send(&mut self, alert: Alert, is_subject: impl Fn(&Failure) -> bool, input: &Input<'_>) {
        let owner = self.report.metadata.uid.as_deref().or(self.report.metadata.name.as_deref()).unwrap_or_default();
        let mut outbox = self.status.outbox.clone();
        alert.update(&mut outbox, owner, |due| self.with_failures(due, is_subject, input), input.settings, input.now);
        self.status.outbox = outbox;
    }

    /// Adds the list of failures to a notification that needs the user or is critical, unless it has one.
    fn with_failures(
        &self,
        due: Notification,
        is_subject: impl Fn(&Failure) -> bool,
        input: &Input<'_>,
    ) -> Notification {
        let has_them = due.content.short.as_ref().is_some_and(|short| !short.failures.is_empty());
        if has_them || (!due.content.needs_action && due.severity != Severity::Critical) {
            return due;
        }
        let reports = super::with_updates(input.reports, &[(self.report.clone(), self.desired())]);
        Input { reports: &reports, ..*input }.failures().tell(due, is_subject)
    }
}

/// The updates that change a status, ready to be written.
pub(super) fn changed(
    input: &Input<'_>,
    updates: impl IntoIterator<Item = Option<Update>>,
) -> Vec<(MaintenanceReport, MaintenanceReportStatus)> {
    let mut changed = Vec::new();
    for update in updates.into_iter().flatten() {
        let status = update.desired();
        if update.report.status.as_ref() != Some(&status) {
            let made_at = Time::from(input.now);
            changed.push((update.report, MaintenanceReportStatus { term: input.term, made_at, ..status }));
        }
    }
    changed
}

/// Whether two polls produced the same findings. Messages are ignored, because they contain ages and would cause a
/// write on every poll.
fn same_findings(old: &[FindingStatus], new: &[FindingStatus]) -> bool {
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

/// The oldest clear report beyond the retention limit, unless one of its notifications may still be delivered.
pub(super) fn expired<'a>(input: &Input<'a>) -> Option<&'a MaintenanceReport> {
    ReportKind::ALL.iter().copied().filter(|kind| is_of_monitor(*kind)).find_map(|kind| {
        let mut clear: Vec<_> =
            of_kind(input.reports, kind).filter(|report| verdict_of(report) == Some(Verdict::Clear)).collect();
        clear.sort_by_key(|report| &report.metadata.creation_timestamp);
        clear.truncate(clear.len().saturating_sub(MAX_RETAINED));
        clear.into_iter().find(|report| {
            report.status.iter().flat_map(|status| &status.outbox).all(|entry| is_given_up(entry, input.now))
        })
    })
}

/// Whether the notification is too old to be delivered.
fn is_given_up(entry: &OutboxEntry, now: Timestamp) -> bool {
    entry.created_at.instant().is_none_or(|at| now > after(at, GIVE_UP_SECONDS))
}
