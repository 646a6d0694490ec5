//! Creates and delivers window reports while this replica is the leader.

use std::sync::Arc;
use std::time::Duration;

use maint_core::api::record::{Maintenance, MaintenanceReport, WindowSpan};
use maint_core::config::Settings;
use maint_core::report::schedule;
use maint_core::report::{WindowInput, window_report, window_report_name};

use super::Ports;
use super::outbox::Dispatcher;
use super::records::Records;
use super::report_outboxes::ReportOutboxes;
use crate::execute::{Reports, WriteError};
use crate::leader::LeaseGuard;
use crate::runtime::Clock;

/// Interval between checks for windows that have ended.
const POLL_INTERVAL: Duration = Duration::from_secs(60);
/// The interval while a notification is pending.
const DELIVERY_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The dependencies for writing reports and sending their notifications.
#[derive(Clone)]
pub struct ReportContext {
    /// Reads and writes reports.
    pub reports: Arc<dyn Reports>,
    /// The Lease guard.
    pub guard: LeaseGuard,
    /// The clock.
    pub clock: Clock,
    /// Dispatches notifications.
    pub dispatcher: Arc<Dispatcher>,
}

/// Creates window reports.
pub struct Reporter<O, F, R> {
    /// Access to the cluster, used to read Maintenances.
    pub ports: Arc<Ports<O, F, R>>,
    /// Writes reports and sends notifications.
    pub context: ReportContext,
    /// The settings.
    pub settings: Arc<Settings>,
}

impl<O, F, R: Records> Reporter<O, F, R> {
    /// Polls until it is dropped.
    pub async fn run(self) {
        let mut outboxes = ReportOutboxes::default();
        loop {
            let wait = match self.poll(&mut outboxes).await {
                Ok(()) if outboxes.is_empty() => POLL_INTERVAL,
                Ok(()) => DELIVERY_POLL_INTERVAL,
                Err(error) => {
                    tracing::warn!(category = error.category(), %error, "failed to create window reports");
                    POLL_INTERVAL
                }
            };
            tokio::select! {
                biased;
                () = outboxes.wait_for_result() => {}
                () = self.context.clock.sleep(wait) => {}
            }
        }
    }

    async fn poll(&self, outboxes: &mut ReportOutboxes) -> Result<(), WriteError> {
        let spans = schedule::spans(&self.settings, self.context.clock.now());
        if spans.is_empty() && outboxes.is_empty() {
            return Ok(());
        }
        let mut known = self.context.reports.list().await?;
        known.retain(|report| report.spec.window.is_some());
        outboxes.retain_existing(&known);
        let is_complete =
            |report: &MaintenanceReport| report.status.as_ref().is_some_and(|status| !status.verdict.is_empty());
        let find = |span: &WindowSpan| {
            known.iter().find(|one| one.metadata.name.as_deref() == Some(&window_report_name(span)))
        };
        let missing: Vec<&WindowSpan> = spans.iter().filter(|span| !find(span).is_some_and(is_complete)).collect();
        if !missing.is_empty() {
            let records = self.ports.records.list(true).await?;
            for span in missing {
                self.create_report(span, find(span), &records, outboxes).await?;
            }
        }
        for report in known.iter_mut().filter(|report| is_complete(report)) {
            outboxes.deliver(&self.context, report).await?;
        }
        Ok(())
    }

    /// Creates one report, or completes one that another leader started.
    async fn create_report(
        &self,
        span: &WindowSpan,
        existing: Option<&MaintenanceReport>,
        records: &[Maintenance],
        outboxes: &mut ReportOutboxes,
    ) -> Result<(), WriteError> {
        let mode = self.settings.mode.as_str();
        let input =
            WindowInput { span, mode, records, term: self.context.guard.term().0, now: self.context.clock.now() };
        if !schedule::is_due(&input) {
            return Ok(());
        }
        let report = match existing {
            Some(report) => report.clone(),
            None => self.context.reports.create(&self.context.guard, &schedule::new_report(span)).await?,
        };
        let status = window_report(&input, &report);
        tracing::info!(
            report = window_report_name(span),
            verdict = status.verdict,
            message = status.message,
            "report created"
        );
        let mut written = self.context.reports.write_status(&self.context.guard, &report, &status).await?;
        outboxes.deliver(&self.context, &mut written).await
    }
}
