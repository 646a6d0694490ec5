//! `maint report [NAME]`: what came of a window, of the service's post-check, or of its sweep.

use clap::Args;
use maint_core::api::record::MaintenanceReport;
use maint_core::api::{Acceptance, ReportKind, Time, Verdict};
use maint_core::monitor::{acceptance, is_monitor_report, verdict_of};
use maint_core::report::WindowVerdict;

use crate::cli::cluster::{Permission, Requester, Session, conflict, explain, warn_skipped};
use crate::cli::output::{ReportDocument, report_text};
use crate::cli::{Common, Exit, Failure, Output, terminal};

/// Names that an error spells out.
const MAX_NAMES_IN_ERROR: usize = 10;

/// Arguments of `report`.
#[derive(Debug, Args)]
pub struct Report {
    /// The report, or `post-check` or `sweep` for the latest of that kind; without a name the latest of a window
    name: Option<String>,
    /// Let runs start although this post-check is not clear, until something else comes back; every gate is still asked
    #[arg(long, value_name = "WHY", requires = "name")]
    accept: Option<String>,
    #[command(flatten)]
    who: Requester,
}

impl Report {
    /// Runs it: 0, 3 if something is broken, 5 if a run needs a person, 4 if there is no verdict that can be understood.
    ///
    /// # Errors
    /// If there is no such report, or they cannot be read.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let session = Session::open(common).await?;
        let (reports, malformed) = session.reports().await?;
        warn_skipped(&malformed)?;
        let mut report = match self.choose(reports) {
            // The one that is meant may be among those.
            Err(failure) if !malformed.is_empty() => return Err(Failure { exit: Exit::Unknown, ..failure }.into()),
            chosen => chosen?,
        };
        if let Some(reason) = &self.accept {
            report = accept(&session, &report, self.who.name()?, reason).await?;
        }
        match common.output {
            Output::Text => terminal::stdout(&report_text(&report, common.style(), session.now()))?,
            Output::Json => terminal::json(&ReportDocument::new(&report, session.now()))?,
        }
        if self.accept.is_some() {
            return Ok(Exit::Success);
        }
        // A newer one may be among those that cannot be understood.
        let is_sure = malformed.is_empty() || self.name == report.metadata.name;
        if is_monitor_report(&report) {
            let verdict = verdict_of(&report).filter(|verdict| is_sure || *verdict != Verdict::Clear);
            return Ok(verdict.map_or(Exit::Unknown, Exit::from));
        }
        Ok(match report.status.as_ref().map(|status| status.verdict.parse()) {
            Some(Ok(WindowVerdict::Attention)) => Exit::NeedsAttention,
            Some(Ok(_)) if is_sure => Exit::Success,
            // Not made yet, or a verdict that this version does not know.
            Some(_) | None => Exit::Unknown,
        })
    }

    fn choose(&self, mut reports: Vec<MaintenanceReport>) -> Result<MaintenanceReport, Failure> {
        // One that is open is the latest, whatever the clocks said.
        let is_open =
            |report: &MaintenanceReport| is_monitor_report(report) && verdict_of(report) != Some(Verdict::Clear);
        reports.sort_by_key(|report| (is_open(report), report.metadata.creation_timestamp.as_ref().map(|time| time.0)));
        let name = |report: &MaintenanceReport| report.metadata.name.clone().unwrap_or_default();
        let newest: Vec<String> = reports.iter().rev().take(MAX_NAMES_IN_ERROR).map(name).collect();
        let wanted = |report: &MaintenanceReport| match &self.name {
            Some(wanted) => name(report) == *wanted || report.spec.kind == *wanted,
            None => report.spec.window.is_some(),
        };
        reports.into_iter().rfind(wanted).ok_or_else(|| match &self.name {
            Some(wanted) if newest.is_empty() => Failure::usage(format!("there is no report {wanted}, nor any other")),
            Some(wanted) => {
                Failure::usage(format!("there is no report {wanted}; the newest are {}", newest.join(", ")))
            }
            None => Failure::usage(
                "there is no report yet\n  what helps: one is made at the end of each window; maint windows shows when",
            ),
        })
    }
}

async fn accept(
    session: &Session,
    report: &MaintenanceReport,
    by: String,
    reason: &str,
) -> anyhow::Result<MaintenanceReport> {
    let name = report.metadata.name.as_deref().unwrap_or_default();
    if reason.trim().is_empty() {
        return Err(Failure::usage("--accept is empty: say why, for whoever finds it").into());
    }
    if report.spec.kind != ReportKind::PostCheck.as_str() || verdict_of(report) == Some(Verdict::Clear) {
        return Err(conflict(format!("{name} stops no run: there is nothing to accept")));
    }
    let accepted = Acceptance { by, at: Time::from(session.now()), reason: reason.to_owned(), round: report.round() };
    let written = session.requests.accept(name, &accepted).await.map_err(|error| explain(error, Permission::ACCEPT))?;
    if acceptance(&written).is_none() {
        return Err(conflict(format!("{name} began anew meanwhile, and is not accepted: look at maint report {name}")));
    }
    Ok(written)
}
