//! Creates and delivers window reports while this replica is the leader.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::SourceId;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceReport, WindowSpan};
use maint_core::config::Settings;
use maint_core::report::schedule;
use maint_core::report::{
    WINDOW_READS, WindowInput, affects_report, further_window_reads, window_report, window_report_name,
};
use maint_core::state;

use super::Ports;
use super::maintenances::CurrentRuns;
use super::outbox::Dispatcher;
use super::report_outboxes::ReportOutboxes;
use crate::execute::{Reports, WriteError};
use crate::leader::LeaseGuard;
use crate::ports::Wanted;
use crate::runtime::Clock;

/// Interval between checks for windows that have ended.
const POLL_INTERVAL: Duration = Duration::from_secs(60);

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
pub struct Reporter {
    /// Access to the cluster, used to read Maintenances.
    pub ports: Arc<Ports>,
    /// Writes reports and sends notifications.
    pub context: ReportContext,
    /// The settings.
    pub settings: Arc<Settings>,
}

/// Which window occurrences this leader reports.
struct Coverage {
    /// Since when the windows are known to have been in effect. At first, the start of this leader.
    since: Timestamp,
    /// Whether `since` includes the time that an earlier leader stored.
    is_complete: bool,
    /// The occurrences that get no report. There are at most those of the day before this leader started.
    excluded: BTreeSet<String>,
}

impl Reporter {
    /// Polls until it is dropped.
    pub async fn run(self) {
        let mut outboxes = ReportOutboxes::default();
        let mut coverage = Coverage { since: self.context.clock.now(), is_complete: false, excluded: BTreeSet::new() };
        loop {
            if let Err(error) = self.poll(&mut coverage, &mut outboxes).await {
                tracing::warn!(category = error.category(), %error, "failed to create window reports");
            }
            tokio::select! {
                biased;
                () = outboxes.wait_for_result() => {}
                () = self.context.clock.sleep(POLL_INTERVAL) => {}
            }
        }
    }

    async fn poll(&self, coverage: &mut Coverage, outboxes: &mut ReportOutboxes) -> Result<(), WriteError> {
        let mut spans = schedule::spans(&self.settings, self.context.clock.now());
        if spans.is_empty() && outboxes.is_empty() {
            return Ok(());
        }
        let mut known = self.context.reports.list().await?;
        outboxes.retain_existing(&known);
        let is_complete =
            |report: &MaintenanceReport| report.status.as_ref().is_some_and(|status| !status.verdict.is_empty());
        let find = |span: &WindowSpan| {
            known.iter().find(|report| report.metadata.name.as_deref() == Some(&window_report_name(span)))
        };
        spans.retain(|span| !find(span).is_some_and(is_complete) && !coverage.excluded.contains(&span.occurrence));
        if !spans.is_empty() {
            if !coverage.is_complete && spans.iter().any(|span| span.ends_at.instant() < Some(coverage.since)) {
                self.read_coverage(coverage).await;
            }
            let maintenances = self.maintenances(&mut spans).await?;
            for span in &spans {
                let (term, now) = (self.context.guard.term().0, self.context.clock.now());
                let input = WindowInput { span, settings: &self.settings, maintenances: &maintenances, term, now };
                if find(span).is_some() || schedule::was_covered(&input, coverage.since) {
                    self.create_report(&input, find(span), &known, outboxes).await?;
                } else if coverage.is_complete {
                    coverage.excluded.insert(span.occurrence.clone());
                }
            }
        }
        for report in known.iter_mut().filter(|report| report.spec.window.is_some() && is_complete(report)) {
            outboxes.deliver(&self.context, report).await?;
        }
        Ok(())
    }

    /// Reads the Maintenances for these reports. A long history is read only for those that are due, and the others
    /// are removed.
    async fn maintenances(&self, spans: &mut Vec<WindowSpan>) -> Result<Vec<Maintenance>, WriteError> {
        let CurrentRuns { runs, is_complete } = self.ports.maintenances.current().await?;
        if is_complete {
            return Ok(runs);
        }
        let (settings, term, now) = (&*self.settings, self.context.guard.term().0, self.context.clock.now());
        spans.retain(|span| schedule::is_due(&WindowInput { span, settings, maintenances: &runs, term, now }));
        if spans.is_empty() {
            return Ok(runs);
        }
        let is_needed = |run: &Maintenance| spans.iter().any(|span| affects_report(span, run));
        self.ports.maintenances.filter(None, &is_needed).await
    }

    /// Reads since when earlier leaders have run with these windows. After a failure, the next poll tries again.
    async fn read_coverage(&self, coverage: &mut Coverage) {
        let wanted = Wanted { sources: BTreeSet::from([SourceId::ConfigMaps]), target: None, all_paths: false };
        let facts = self.ports.observe.observe(&wanted).await;
        let stored = state::data_of(&facts, &self.settings).and_then(|data| state::windows_since(data, &self.settings));
        coverage.since = stored.map_or(coverage.since, |stored| stored.min(coverage.since));
        coverage.is_complete = facts.config_maps.known().is_some();
    }

    /// Creates one report, or completes one that another leader started.
    async fn create_report(
        &self,
        input: &WindowInput<'_>,
        existing: Option<&MaintenanceReport>,
        earlier: &[MaintenanceReport],
        outboxes: &mut ReportOutboxes,
    ) -> Result<(), WriteError> {
        let span = input.span;
        if !schedule::is_due(input) {
            return Ok(());
        }
        let report = match existing {
            Some(report) => report.clone(),
            None => self.context.reports.create(&self.context.guard, &schedule::new_report(span)).await?,
        };
        let mut wanted = Wanted { sources: WINDOW_READS.into(), target: None, all_paths: false };
        let mut facts = self.ports.observe.observe(&wanted).await;
        let further = further_window_reads(input, earlier, &facts);
        if !further.is_empty() {
            wanted.sources.extend(further);
            facts = self.ports.observe.observe(&wanted).await;
        }

        let status = window_report(input, &report, earlier, &facts);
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
