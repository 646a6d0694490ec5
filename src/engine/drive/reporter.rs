//! Makes the reports of windows while leading, and has them delivered.

use std::sync::Arc;
use std::time::Duration;

use maint_core::api::record::{Maintenance, MaintenanceReport, WindowSpan};
use maint_core::config::Settings;
use maint_core::report::schedule;
use maint_core::report::{WindowInput, name_of, window_report};

use super::Ports;
use super::mail::Mail;
use super::outbox::Courier;
use super::records::Records;
use crate::execute::{Reports, WriteError};
use crate::lead::LeaseGuard;
use crate::runtime::Clock;

/// How often openings that ended are looked for: nobody waits for a report to the second.
const LOOK_EVERY: Duration = Duration::from_secs(60);
/// The same while a message is on its way.
const DELIVERY: Duration = Duration::from_secs(5);

/// What reports are written and told with.
#[derive(Clone)]
pub struct Desk {
    /// Reads and writes reports.
    pub reports: Arc<dyn Reports>,
    /// The lease.
    pub guard: LeaseGuard,
    /// Time.
    pub clock: Clock,
    /// Takes messages out.
    pub courier: Arc<Courier>,
}

/// Makes reports.
pub struct Reporter<O, F, R> {
    /// The world; records are read.
    pub ports: Arc<Ports<O, F, R>>,
    /// Reports and messages.
    pub desk: Desk,
    /// The settings.
    pub settings: Arc<Settings>,
}

impl<O, F, R: Records> Reporter<O, F, R> {
    /// Looks again and again; it never ends by itself.
    pub async fn run(self) {
        let mut mail = Mail::default();
        loop {
            let wait = match self.look(&mut mail).await {
                Ok(()) if mail.is_empty() => LOOK_EVERY,
                Ok(()) => DELIVERY,
                Err(error) => {
                    tracing::warn!(category = error.category(), %error, "could not make the reports of windows");
                    LOOK_EVERY
                }
            };
            tokio::select! {
                biased;
                () = mail.came_back() => {}
                () = self.desk.clock.sleep(wait) => {}
            }
        }
    }

    async fn look(&self, mail: &mut Mail) -> Result<(), WriteError> {
        let spans = schedule::spans(&self.settings, self.desk.clock.now());
        if spans.is_empty() && mail.is_empty() {
            return Ok(());
        }
        let mut known = self.desk.reports.list().await?;
        known.retain(|report| report.spec.window.is_some());
        mail.keep(&known);
        let told = |report: &MaintenanceReport| report.status.as_ref().is_some_and(|status| !status.verdict.is_empty());
        let find = |span: &WindowSpan| known.iter().find(|one| one.metadata.name.as_deref() == Some(&name_of(span)));
        let missing: Vec<&WindowSpan> = spans.iter().filter(|span| !find(span).is_some_and(told)).collect();
        if !missing.is_empty() {
            let records = self.ports.records.list(true).await?;
            for span in missing {
                self.make(span, find(span), &records, mail).await?;
            }
        }
        for report in known.iter_mut().filter(|report| told(report)) {
            mail.deliver(&self.desk, report).await?;
        }
        Ok(())
    }

    /// Makes one report; what another leader has begun is gone on with.
    async fn make(
        &self,
        span: &WindowSpan,
        begun: Option<&MaintenanceReport>,
        records: &[Maintenance],
        mail: &mut Mail,
    ) -> Result<(), WriteError> {
        let mode = self.settings.mode.as_str();
        let input = WindowInput { span, mode, records, term: self.desk.guard.term().0, now: self.desk.clock.now() };
        if !schedule::is_due(&input) {
            return Ok(());
        }
        let report = match begun {
            Some(report) => report.clone(),
            None => self.desk.reports.create(&self.desk.guard, &schedule::begun(span)).await?,
        };
        let status = window_report(&input, &report);
        tracing::info!(report = name_of(span), verdict = status.verdict, message = status.message, "Reporting");
        let mut written = self.desk.reports.write_status(&self.desk.guard, &report, &status).await?;
        mail.deliver(&self.desk, &mut written).await
    }
}
