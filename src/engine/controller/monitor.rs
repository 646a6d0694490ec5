//! Looks at the cluster between runs while leading: read, decide ([`maint_core::monitor`]), write, tell, wait.

use std::sync::Arc;
use std::time::Duration;

use maint_core::api::Moment;
use maint_core::api::record::{MaintenanceReport, MaintenanceReportStatus};
use maint_core::config::Settings;
use maint_core::monitor::{self, Input, MonitorState, VerifiedBoot};
use maint_core::report::events;
use maint_core::state::ObservedState;
use tokio::sync::Notify;

use super::report_outboxes::ReportOutboxes;
use super::watch::{WatchTarget, Watches, watch};
use super::{Ports, ReportContext, Sinks};
use crate::execute::WriteError;
use crate::notify::Metrics;
use crate::ports::{Observe, Wanted};

/// Pause after a delivery could not be written down.
const RETRY_DELAY: Duration = Duration::from_secs(15);
/// Least time between two looks, whatever wakes.
const MIN_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long after a look proofs are still written: it said that nobody has halted.
const VERIFY_WITHIN: Duration = Duration::from_secs(5);

/// Makes post-checks and sweeps.
pub struct Monitor<O, F, R> {
    /// The world; it is only observed.
    pub ports: Arc<Ports<O, F, R>>,
    /// Reports, proofs and messages.
    pub context: ReportContext,
    /// The settings.
    pub settings: Arc<Settings>,
    /// The watches that wake; none where nothing can be watched.
    pub watches: Option<Arc<dyn Watches>>,
    /// The leader's memory, and Events.
    pub sinks: Sinks,
    /// What `/metrics` shows.
    pub metrics: Arc<Metrics>,
}

impl<O: Observe, F, R> Monitor<O, F, R> {
    /// Never ends by itself.
    pub async fn run(self) {
        let servers_changed = Notify::new();
        tokio::join!(biased; self.watch_servers(&servers_changed), Box::pin(self.poll_loop(&servers_changed)));
    }

    /// An API server leaves the EndpointSlice `kubernetes` when it stops, and again when it starts, until it is ready. A
    /// look at that moment sees a restart that is over long before the next one.
    async fn watch_servers(&self, changed: &Notify) {
        let Some(watches) = &self.watches else { return };
        let mut known = None;
        watch(&**watches, &self.context.clock, &WatchTarget::ApiServers, |slice| {
            if known.replace(slice.revision).is_some_and(|before| before != slice.revision) {
                changed.notify_one();
            }
        })
        .await;
    }

    async fn poll_loop(&self, servers_changed: &Notify) {
        let (clock, mut memory, mut outboxes) =
            (&self.context.clock, MonitorState::default(), ReportOutboxes::default());
        loop {
            let wait = self.poll(&mut memory, &mut outboxes).await.unwrap_or_else(|error| {
                tracing::warn!(category = error.category(), %error, "could not look after post-checks and sweeps");
                let no_response =
                    matches!(error, WriteError::Transport(_) | WriteError::NotRead(_) | WriteError::TimedOut { .. });
                memory.record_failed_poll(no_response.then(|| clock.now()))
            });
            let (soonest, mut next) = (clock.instant() + MIN_POLL_INTERVAL, clock.instant() + wait);
            loop {
                tokio::select! {
                    biased;
                    () = clock.sleep_until(next) => break,
                    () = servers_changed.notified() => next = soonest,
                    () = outboxes.wait_for_result() => if self.reports(&mut outboxes).await.is_err() {
                        next = next.min(clock.instant() + RETRY_DELAY);
                    },
                }
            }
        }
    }

    /// Our reports, with what was delivered written down.
    async fn reports(&self, outboxes: &mut ReportOutboxes) -> Result<Vec<MaintenanceReport>, WriteError> {
        let mut reports = self.context.reports.list().await?;
        reports.retain(monitor::is_monitor_report);
        outboxes.retain_existing(&reports);
        for report in &mut reports {
            outboxes.deliver(&self.context, report).await?;
        }
        self.metrics.set_reports(&reports);
        Ok(reports)
    }

    /// One look; gives the time until the next.
    async fn poll(&self, memory: &mut MonitorState, outboxes: &mut ReportOutboxes) -> Result<Duration, WriteError> {
        let (ReportContext { clock, guard, .. }, settings) = (&self.context, &*self.settings);
        let reports = self.reports(outboxes).await?;
        let sources = memory.required_sources(&reports, settings, clock.now());
        let facts = self.ports.observe.observe(&Wanted { sources, target: None, all_paths: true }).await;
        let now = clock.now();
        let (step, next) =
            memory.step(&Input { facts: &facts, reports: &reports, settings, term: guard.term().0, now });
        if let Some(matrix) = facts.matrix.known() {
            self.metrics.set_matrix(matrix);
        }
        if step.finding.is_some() {
            self.sinks.pending_state.add(ObservedState::of(
                &facts,
                Some((Moment::Settle, step.finding.as_slice())),
                settings,
                now,
            ));
        }
        memory.retain_outages(&next);
        self.mark_verified(&step.verified_boots).await;
        for (report, status) in &step.reports {
            self.write(report, status).await?;
        }
        *memory = next;
        if !step.reports.is_empty() {
            self.reports(outboxes).await?;
        }
        if let Some(report) = &step.expired
            && let Err(error) = self.context.reports.delete(guard, report).await
        {
            tracing::warn!(category = error.category(), %error, "could not delete an old report");
        }
        Ok(step.next_poll_in)
    }

    async fn write(&self, report: &MaintenanceReport, status: &MaintenanceReportStatus) -> Result<(), WriteError> {
        let ReportContext { reports, guard, clock, .. } = &self.context;
        let stored = match report.metadata.uid {
            Some(_) => report.clone(),
            None => reports.create(guard, report).await?,
        };
        let written = reports.write_status(guard, &stored, status).await?;
        if written.status.as_ref().is_none_or(|status| status.check.is_none()) {
            let remedy = "the API dropped status.check, so its CRD is an older one: maint crds | kubectl apply -f -";
            return Err(WriteError::Invalid(remedy.to_owned()));
        }
        tracing::info!(report = written.metadata.name, verdict = status.verdict, message = status.message, "Reporting");
        if let Some(note) = events::of_report(report, &written, clock.now()) {
            self.sinks.events.offer(note);
        }
        Ok(())
    }

    /// What is not written now follows from the next look again.
    async fn mark_verified(&self, verifications: &[VerifiedBoot]) {
        let ReportContext { reports, guard, clock, .. } = &self.context;
        let until = clock.instant() + VERIFY_WITHIN;
        for verification in verifications {
            match reports.mark_verified(guard, verification).await {
                Ok(()) | Err(WriteError::Conflict(_) | WriteError::NotFound(_)) => {}
                Err(error) => {
                    tracing::warn!(node = verification.node, category = error.category(), %error, "did not write a proof");
                }
            }
            if clock.instant() >= until {
                return;
            }
        }
    }
}
