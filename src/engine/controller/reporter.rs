//! Creates and delivers the reports of windows and nights while this replica is the leader.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use maint_core::api::v1alpha1::{Maintenance, MaintenanceReport, MaintenanceReportStatus, WindowSpan};
use maint_core::api::{Phase, ReportKind, SourceId};
use maint_core::config::Settings;
use maint_core::facts::Facts;
use maint_core::monitor::is_monitor_report;
use maint_core::report::delivery::Subscription;
use maint_core::report::night::{self, Night};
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
/// The same while a night can end at any moment.
const NIGHT_POLL_INTERVAL: Duration = Duration::from_secs(15);
/// While a night goes on, the interval between checks for results that have waited too long.
const COMPARISON_INTERVAL: SignedDuration = SignedDuration::from_hours(1);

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

/// What this leader knows of the results that the chats still lack.
#[derive(Default)]
struct Nights {
    /// The unfinished Maintenances at the last poll, if it left nothing to tell or to wait for.
    settled: Option<BTreeSet<String>>,
    /// When the results were last compared with the reports.
    compared_at: Option<Timestamp>,
    /// Whether a run was in progress at the last poll, or its message about to be due.
    is_near_end: bool,
}

impl Reporter {
    /// Polls until it is dropped.
    pub async fn run(self) {
        let mut outboxes = ReportOutboxes::default();
        let mut coverage = Coverage { since: self.context.clock.now(), is_complete: false, excluded: BTreeSet::new() };
        let mut nights = Nights::default();
        loop {
            if let Err(error) = self.poll(&mut coverage, &mut outboxes).await {
                tracing::warn!(category = error.category(), %error, "failed to create window reports");
            }
            // This comes second, because a window's report can tell the same results.
            if let Err(error) = self.poll_night(&mut nights, &mut outboxes).await {
                tracing::warn!(category = error.category(), %error, "failed to report the night");
            }
            tokio::select! {
                biased;
                () = outboxes.wait_for_result() => {}
                () = self.context.clock.sleep(if nights.is_near_end { NIGHT_POLL_INTERVAL } else { POLL_INTERVAL }) => {}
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
        spans.retain(|span| {
            !report_of(span, &known).is_some_and(has_verdict) && !coverage.excluded.contains(&span.occurrence)
        });
        if !spans.is_empty() {
            if !coverage.is_complete && spans.iter().any(|span| span.ends_at.instant() < Some(coverage.since)) {
                self.read_coverage(coverage).await;
            }
            let maintenances = self.maintenances(&mut spans).await?;
            for span in &spans {
                let (term, now) = (self.context.guard.term().0, self.context.clock.now());
                let input = WindowInput { span, settings: &self.settings, maintenances: &maintenances, term, now };
                let existing = report_of(span, &known);
                if existing.is_some() || schedule::was_covered(&input, coverage.since) {
                    self.create_report(&input, existing, &known, outboxes).await?;
                } else if coverage.is_complete {
                    coverage.excluded.insert(span.occurrence.clone());
                }
            }
        }
        for report in known.iter_mut().filter(|report| !is_monitor_report(report) && has_verdict(report)) {
            outboxes.deliver(&self.context, report).await?;
        }
        Ok(())
    }

    /// Tells the chats the routine results, once no request can still start.
    async fn poll_night(&self, nights: &mut Nights, outboxes: &mut ReportOutboxes) -> Result<(), WriteError> {
        let (settings, now) = (&*self.settings, self.context.clock.now());
        let mut receivers = self.context.dispatcher.delivery.receivers().iter();
        let has_chat = receivers.any(|receiver| matches!(receiver.subscription(), Subscription::Chat(_)));
        if !has_chat || (nights.settled.is_some() && schedule::open_span(settings, now).is_none()) {
            return Ok(());
        }

        let CurrentRuns { mut runs, is_complete } = self.ports.maintenances.current().await?;
        let unfinished: BTreeSet<String> =
            runs.iter().filter(|run| !run.phase().is_terminal()).map(|run| run.name().to_owned()).collect();
        let before = nights.settled.take();
        let goes_on = night::goes_on(&runs, settings, now);
        nights.is_near_end = goes_on && runs.iter().any(|run| run.phase().is_in_flight() && run.phase() != Phase::Held);
        if goes_on && nights.compared_at.is_some_and(|at| now.duration_since(at) < COMPARISON_INTERVAL) {
            return Ok(());
        }
        // A long history is read only if a run may have ended.
        if !is_complete && before.as_ref() != Some(&unfinished) {
            runs = self.ports.maintenances.filter(None, &|run| affects_night(run, now)).await?;
        }

        let mut known = Vec::new();
        if runs.iter().any(|run| night::routine_result(run, now).is_some()) {
            known = self.context.reports.list().await?;
        }
        // An earlier leader may have left one undelivered.
        for report in known.iter_mut().filter(|report| report.spec.kind == ReportKind::Night.as_str()) {
            outboxes.deliver(&self.context, report).await?;
        }
        match Night::untold(&runs, &known, now) {
            Some(night) if night.is_due(goes_on, now) => self.tell(&night, &runs, &known, outboxes).await?,
            _ if goes_on => {}
            Some(_) => nights.is_near_end = true,
            None => nights.settled = Some(unfinished),
        }
        nights.compared_at = Some(now);
        Ok(())
    }

    /// Creates the report of a night, or completes one that another leader started.
    async fn tell(
        &self,
        night: &Night<'_>,
        maintenances: &[Maintenance],
        earlier: &[MaintenanceReport],
        outboxes: &mut ReportOutboxes,
    ) -> Result<(), WriteError> {
        let (term, now) = (self.context.guard.term().0, self.context.clock.now());
        let input = WindowInput { span: &night.span, settings: &self.settings, maintenances, term, now };
        let new = night.new_report();
        let report = match earlier.iter().find(|report| report.metadata.name == new.metadata.name) {
            Some(report) => report.clone(),
            None => self.context.reports.create(&self.context.guard, &new).await?,
        };
        let status = night.status(&input, &report, earlier, &self.facts(&input, earlier).await);
        self.complete(&report, &status, outboxes).await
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
        self.ports.maintenances.filter(None, &|run| spans.iter().any(|span| affects_report(span, run))).await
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
        let status = window_report(input, &report, earlier, &self.facts(input, earlier).await);
        self.complete(&report, &status, outboxes).await
    }

    /// Reads what a report says about the present state of the cluster.
    async fn facts(&self, input: &WindowInput<'_>, earlier: &[MaintenanceReport]) -> Facts {
        let mut wanted = Wanted { sources: WINDOW_READS.into(), target: None, all_paths: false };
        let facts = self.ports.observe.observe(&wanted).await;
        let further = further_window_reads(input, earlier, &facts);
        if further.is_empty() {
            return facts;
        }
        wanted.sources.extend(further);
        self.ports.observe.observe(&wanted).await
    }

    /// Writes the status of a report, and submits its notification.
    async fn complete(
        &self,
        report: &MaintenanceReport,
        status: &MaintenanceReportStatus,
        outboxes: &mut ReportOutboxes,
    ) -> Result<(), WriteError> {
        tracing::info!(
            report = report.metadata.name,
            verdict = status.verdict,
            message = status.message,
            "report created"
        );
        let mut written = self.context.reports.write_status(&self.context.guard, report, status).await?;
        outboxes.deliver(&self.context, &mut written).await
    }
}

fn report_of<'a>(span: &WindowSpan, reports: &'a [MaintenanceReport]) -> Option<&'a MaintenanceReport> {
    reports.iter().find(|report| report.metadata.name.as_deref() == Some(&window_report_name(span)))
}

fn has_verdict(report: &MaintenanceReport) -> bool {
    report.status.as_ref().is_some_and(|status| !status.verdict.is_empty())
}

/// Whether a run is unfinished, or has a routine result for the report of the night.
fn affects_night(run: &Maintenance, now: Timestamp) -> bool {
    !run.phase().is_terminal() || night::routine_result(run, now).is_some()
}
