//! `maint report [NAME]`: shows the report of a window, or of the service's post-check or sweep.

use clap::Args;
use maint_core::api::v1alpha1::MaintenanceReport;
use maint_core::api::{Acceptance, ReportKind, Time, Verdict};
use maint_core::health::{Health, Level};
use maint_core::monitor::{acceptance, is_monitor_report, verdict_of};
use maint_core::report::{WindowVerdict, report_so_far};
use maint_core::{code, command, const_code};
use maint_engine::execute::ReportList;

use crate::cli::author::Requester;
use crate::cli::cluster::{Permission, Session, conflict, explain, warn_skipped};
use crate::cli::health::Observed;
use crate::cli::output::{ReportDocument, problems, report_text};
use crate::cli::{Common, Exit, Failure};
use maint_core::monitor::is_open_report;

const MAX_NAMES_IN_ERROR: usize = 10;

/// Arguments of `report`.
#[derive(Debug, Args)]
pub struct Report {
    /// Name of the report or its window, or `post-check`, `sweep`, `halt` or `breaker` for the latest of that kind [default: the
    /// open window so far, or else the latest window report]
    name: Option<String>,
    /// Allow runs to start although this post-check has not passed, until the next post-check starts; all gates still
    /// apply
    #[arg(long, value_name = "WHY", requires = "name")]
    accept: Option<String>,
    #[command(flatten)]
    who: Requester,
}

impl Report {
    /// Runs the subcommand. Exits with 3 if something is broken, 4 if the verdict is unknown, and 5 if a run needs
    /// manual intervention. Without a name, the current health counts too.
    /// Fails if the report does not exist or the reports cannot be read.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let session =
            if self.accept.is_some() { Session::open_for_writes(common).await? } else { Session::open(common).await? };
        let ReportList { reports, malformed, .. } = session.reports(&|report| self.names(report)).await?;
        warn_skipped(&malformed)?;
        let observed = if self.name.is_none() { Some(Box::pin(Observed::read(&session)).await) } else { None };
        let so_far = observed.as_ref().and_then(|observed| {
            let input = observed.input(&session.settings);
            report_so_far(input.settings, input.maintenances, input.facts, input.now)
        });
        let is_past = so_far.is_none();
        let title = if is_past { "the last window" } else { "this window" };
        let chosen = match so_far {
            Some(report) => Ok(report),
            None => self.choose(reports),
        };
        let mut report = match chosen {
            // The requested report may be one of the malformed ones.
            Err(failure) if !malformed.is_empty() => return Err(Failure { exit: Exit::Unknown, ..failure }.into()),
            Err(failure) => return self.print_no_check(&session, common).unwrap_or_else(|| Err(failure.into())),
            Ok(report) => report,
        };
        if let Some(reason) = &self.accept {
            report = accept(&session, &report, self.who.name()?, reason).await?;
        }
        let health = observed.map(|observed| observed.health(&session));
        let now = session.now();
        let is_over = is_past && health.as_ref().is_some_and(|health| is_over(&report, health));
        let document = ReportDocument { health: health.clone(), ..ReportDocument::new(&report, now) };
        common.print(&document, |_, style| {
            let mut text = health.as_ref().map_or_default(|health| problems(health, style, now));
            if is_over {
                text.line("the last window, whose problems have ended");
            } else if !text.is_empty() {
                text.line(title);
            }
            text.append(report_text(&report, &text, style, now));
            text
        })?;
        if self.accept.is_some() {
            return Ok(Exit::Success);
        }
        // One of the malformed reports may be newer.
        let is_sure = malformed.is_empty() || self.name == report.metadata.name;
        if is_monitor_report(&report) {
            let verdict = verdict_of(&report).filter(|verdict| is_sure || *verdict != Verdict::Clear);
            return Ok(verdict.map_or(Exit::Unknown, Exit::from));
        }
        let level = match report.status.as_ref().map(|status| status.verdict.parse()) {
            Some(Ok(WindowVerdict::Attention)) if !is_over => Level::Attention,
            Some(Ok(_)) if is_sure => Level::Ok,
            // The report has no status yet, or this version does not know its verdict.
            Some(_) | None => Level::Unknown,
        };
        Ok(health.map_or(level, |Health { level: current, .. }| current.max(level)).into())
    }

    /// Says that the service has no report of the requested kind of check. Returns `None` for any other name.
    fn print_no_check(&self, session: &Session, common: &Common) -> Option<anyhow::Result<Exit>> {
        let (kind, what) = match self.name.as_deref()?.parse() {
            Ok(kind @ ReportKind::Sweep) => {
                (kind, format!("the service has reported no broken path; to check now: {}", command!("maint matrix")))
            }
            Ok(kind @ ReportKind::PostCheck) => (
                kind,
                format!(
                    "the service has run no post-check; to check now, without a report: {}",
                    command!("maint post-check")
                ),
            ),
            Ok(kind @ ReportKind::Halt) => (kind, "the service has reported no halt".to_owned()),
            Ok(kind @ ReportKind::Shutdown) => (kind, "the service has reported no shutdown".to_owned()),
            Ok(kind @ ReportKind::Dns) => (kind, "the service has reported no DNS fault".to_owned()),
            Ok(kind @ ReportKind::Incident) => (kind, "the service has reported no incident".to_owned()),
            Ok(kind @ ReportKind::Kernel) => (kind, "the service has reported no old kernel".to_owned()),
            Ok(kind @ ReportKind::Kured) => (kind, "the service has reported no fault in kured's flags".to_owned()),
            Ok(kind @ ReportKind::Breaker) => (kind, "the service has reported no open circuit breaker".to_owned()),
            Ok(kind @ ReportKind::Forecast) => (
                kind,
                format!("the service has warned of no blocked node; for the next window: {}", command!("maint status")),
            ),
            _ => return None,
        };
        if self.accept.is_some() {
            return Some(Err(conflict(format!("there is no {kind} to accept"))));
        }
        let mut empty = MaintenanceReport::default();
        kind.as_str().clone_into(&mut empty.spec.kind);
        let printed = common.print(&ReportDocument::new(&empty, session.now()), |_, _| what.into());
        Some(printed.map(|()| Exit::Success))
    }

    /// Whether the argument is the name of this report or of its window.
    fn names(&self, report: &MaintenanceReport) -> bool {
        let occurrence = report.spec.window.as_ref().map(|window| &window.occurrence);
        self.name.is_some() && (self.name == report.metadata.name || self.name.as_ref() == occurrence)
    }

    fn choose(&self, mut reports: Vec<MaintenanceReport>) -> Result<MaintenanceReport, Failure> {
        // An unresolved report counts as the latest, regardless of timestamps.
        reports.sort_by_key(|report| {
            (is_open_report(report), report.metadata.creation_timestamp.as_ref().map(|time| time.0))
        });
        let newest: Vec<String> = reports
            .iter()
            .rev()
            .take(MAX_NAMES_IN_ERROR)
            .map(|report| report.metadata.name.clone().unwrap_or_default())
            .collect();
        reports.into_iter().rfind(|report| self.is_wanted(report)).ok_or_else(|| match &self.name {
            Some(wanted) if newest.is_empty() => {
                Failure::usage(format!("report {wanted} not found; there are no reports"))
            }
            Some(wanted) => Failure::usage(format!("report {wanted} not found; the newest are {}", newest.join(", "))),
            None => Failure::usage(concat!(
                "there are no window reports yet\n  hint: maint creates one at the end of each window; see ",
                const_code!("maint windows")
            )),
        })
    }

    /// Whether a report has the given name or kind. Without a name, the reports of windows are wanted.
    fn is_wanted(&self, report: &MaintenanceReport) -> bool {
        match &self.name {
            Some(wanted) => self.names(report) || report.spec.kind == *wanted,
            None => report.spec.window.is_some(),
        }
    }
}

/// Whether a window needed its user only for runs that were held or have failed, and nothing does now.
fn is_over(report: &MaintenanceReport, health: &Health) -> bool {
    let Some(status) = &report.status else { return false };
    status.verdict == WindowVerdict::Attention.as_str()
        && health.level <= Level::Warning
        && status.runs.iter().any(|run| run.was_held || run.phase == maint_core::api::Phase::Failed)
        && status.skipped.iter().all(|request| !request.needs_action)
}

async fn accept(
    session: &Session,
    report: &MaintenanceReport,
    given: Option<&str>,
    reason: &str,
) -> anyhow::Result<MaintenanceReport> {
    let name = report.metadata.name.as_deref().unwrap_or_default();
    if reason.trim().is_empty() {
        return Err(Failure::usage("--accept needs a reason").into());
    }
    if report.spec.kind != ReportKind::PostCheck.as_str() || verdict_of(report) == Some(Verdict::Clear) {
        return Err(conflict(format!("{name} does not block any run, so there is nothing to accept")));
    }
    let (author, at) = (session.author(given).await, Time::from(session.now()));
    let accepted = Acceptance {
        verified: author.verified(&at),
        by: author.by,
        at,
        reason: reason.to_owned(),
        round: report.round(),
    };
    let written = session.requests.accept(name, &accepted).await.map_err(|error| explain(error, Permission::ACCEPT))?;
    if acceptance(&written).is_none() {
        return Err(conflict(format!(
            "{name} restarted in the meantime and was not accepted; see {}",
            code!("maint report {name}")
        )));
    }
    Ok(written)
}
