//! Monitors the cluster between runs while this replica is the leader. [`maint_core::monitor`] decides what to report.

use std::sync::Arc;
use std::time::Duration;

use maint_core::api::v1alpha1::{MaintenanceReport, MaintenanceReportStatus};
use maint_core::api::{Moment, names};
use maint_core::config::Settings;
use maint_core::facts::Facts;
use maint_core::monitor::retention;
use maint_core::monitor::{self, Input, MonitorState, Step, VerifiedBoot};
use maint_core::report::events;
use maint_core::report::metrics;
use maint_core::run::LeaderPlacement;
use maint_core::scheduling::breaker;
use maint_core::state::ObservedState;
use maint_core::state::receivers::ReceiverKeys;
use tokio::sync::Notify;

use super::forecasts;
use super::heartbeat::NodePatches;
use super::housekeeping::Housekeeping;
use super::report_outboxes::ReportOutboxes;
use super::watch::{WatchTarget, Watches, watch};
use super::{Ports, ReportContext, Sinks};
use crate::execute::{StateWrite, WriteError};
use crate::metrics::Group;
use crate::ports::Wanted;

/// Delay after a failure to record a delivery.
const RETRY_DELAY: Duration = Duration::from_secs(15);
/// Delay after a node changed while its conditions were written, or after the circuit breaker could not be stored.
const CONFLICT_DELAY: Duration = Duration::from_secs(5);
/// Minimum interval between polls.
const MIN_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The longest delay of a poll after a run has changed. The delay doubles while many runs keep changing.
const MAX_RUN_DELAY: Duration = Duration::from_secs(10);
/// How long after a poll nodes may be marked as verified. The poll showed that there was no halt.
const VERIFY_WITHIN: Duration = Duration::from_secs(5);

/// Runs post-checks and sweeps.
pub struct Monitor {
    /// Access to the cluster, for reading and for new requests.
    pub ports: Arc<Ports>,
    /// Writes reports and verifications, and sends notifications.
    pub context: ReportContext,
    /// The settings.
    pub settings: Arc<Settings>,
    /// The watches that trigger a poll; `None` if watching is unavailable.
    pub watches: Option<Arc<dyn Watches>>,
    /// Where this pod runs, if known.
    pub placement: Option<LeaderPlacement>,
    /// The destinations of Events and observations.
    pub sinks: Sinks,
}

impl Monitor {
    /// Runs until it is dropped.
    pub async fn run(self) {
        let changed = Notify::new();
        let polls = Box::pin(self.poll_loop(&changed));
        tokio::join!(biased; self.watch_servers(&changed), self.watch_shutdown(&changed), polls);
    }

    /// Triggers a poll when the EndpointSlice `kubernetes` changes. An API server is missing from it while stopped or
    /// starting, so this catches restarts that are shorter than the poll interval.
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

    /// Triggers a poll when the document of a shutdown changes. On a battery, the nodes go off seconds after its failure.
    async fn watch_shutdown(&self, changed: &Notify) {
        let Some(watches) = &self.watches else { return };
        let mut known = None;
        watch(&**watches, &self.context.clock, &WatchTarget::Control(self.settings.namespace.clone()), |control| {
            if std::mem::replace(&mut known, control.shutdown) != known {
                changed.notify_one();
            }
        })
        .await;
    }

    async fn poll_loop(&self, changed: &Notify) {
        let (clock, mut memory, mut outboxes) =
            (&self.context.clock, MonitorState::default(), ReportOutboxes::default());
        let (mut housekeeping, mut run_delay) = (Housekeeping::default(), MIN_POLL_INTERVAL);
        loop {
            let wait =
                Box::pin(self.poll(&mut memory, &mut outboxes, &mut housekeeping)).await.unwrap_or_else(|error| {
                    tracing::warn!(category = error.category(), %error, "failed to run post-checks and sweeps");
                    let no_response = matches!(
                        error,
                        WriteError::Transport(_) | WriteError::NotRead(_) | WriteError::TimedOut { .. }
                    );
                    memory.record_failed_poll(no_response.then(|| clock.now()))
                });
            Box::pin(housekeeping.restore_pods(&self.ports, &self.context, &self.settings)).await;
            let (soonest, mut next) = (clock.instant() + MIN_POLL_INTERVAL, clock.instant() + wait);
            let (after_run, mut is_busy) = (clock.instant() + run_delay, false);
            loop {
                tokio::select! {
                    biased;
                    () = clock.sleep_until(next) => break,
                    () = changed.notified() => next = soonest,
                    () = self.sinks.run_changed.notified() => {
                        is_busy |= clock.instant() < after_run;
                        next = next.min(after_run);
                    }
                    () = outboxes.wait_for_result() => if self.reports(&mut outboxes).await.is_err() {
                        next = next.min(clock.instant() + RETRY_DELAY);
                    },
                }
            }
            run_delay = if is_busy { MAX_RUN_DELAY.min(2 * run_delay) } else { MIN_POLL_INTERVAL };
        }
    }

    /// Lists the reports, and records the delivery results of the monitor's.
    async fn reports(&self, outboxes: &mut ReportOutboxes) -> Result<Vec<MaintenanceReport>, WriteError> {
        let mut reports = self.context.reports.list().await?;
        outboxes.retain_existing(&reports);
        for report in reports.iter_mut().filter(|report| monitor::is_monitor_report(report)) {
            outboxes.deliver(&self.context, report).await?;
        }
        self.sinks.metrics.set(Group::Reports, metrics::of_reports(&reports));
        Ok(reports)
    }

    /// Polls once and returns the delay until the next poll.
    async fn poll(
        &self,
        memory: &mut MonitorState,
        outboxes: &mut ReportOutboxes,
        housekeeping: &mut Housekeeping,
    ) -> Result<Duration, WriteError> {
        let (ReportContext { clock, guard, .. }, settings) = (&self.context, &*self.settings);
        let reports = self.reports(outboxes).await?;
        let sources = memory.required_sources(&reports, settings, clock.now());
        let mut facts = self.ports.observe.observe(&Wanted { sources, target: None, all_paths: true }).await;
        if facts.shutdown(settings).is_set() {
            facts.shutdown_policy = self.context.reports.shutdown_policy(clock.now()).await;
        }
        self.sinks.steering.on_nodes(&facts);
        let now = clock.now();
        let input = Input { facts: &facts, reports: &reports, settings, term: guard.term().0, now };
        let (step, next) = memory.step(&input);
        if let Some(keys) = ReceiverKeys::from_facts(&facts, settings) {
            // If the queue is full, the next poll reads the keys again.
            let _ = self.sinks.receiver_keys.try_send(keys);
        }
        if let Some(matrix) = facts.matrix.known() {
            self.sinks.metrics.set(Group::Matrix, metrics::of_matrix(matrix));
        }
        if let Some(dns) = &step.dns {
            self.sinks.metrics.set(Group::Dns, metrics::of_dns(dns));
        }
        self.sinks.metrics.set(Group::Cluster, metrics::of_cluster(&facts, settings, now));
        self.sinks.metrics.set_pools(&facts);
        if step.finding.is_some() {
            self.sinks.pending_state.add(ObservedState::from_facts(
                &facts,
                Some((Moment::Settle, step.finding.as_slice())),
                settings,
                now,
            ));
        }
        memory.retain_outages(&next);
        let is_stored = self.store_breaker(step.breaker.as_ref()).await;
        let patches = NodePatches { observe: &*self.ports.observe, clock, facts: &facts };
        self.mark_verified(&step.verified_boots, &patches).await;
        for (report, status) in &step.reports {
            self.write(report, status).await?;
        }
        *memory = next;
        Box::pin(self.store_and_start(&step, &facts)).await;
        if !step.reports.is_empty() {
            self.reports(outboxes).await?;
        }
        Box::pin(housekeeping.reconcile_pods(&self.context, &step, settings, memory)).await;
        let has_conflict = housekeeping.set_conditions(&self.context, &step.conditions, &patches).await;
        housekeeping.requests.update(&*self.ports.maintenances, &self.context, &patches, settings).await;
        for name in &step.reopened {
            // The next poll names it again if this read fails.
            if let Ok(Some(run)) = self.ports.maintenances.get(name).await {
                self.sinks.leftovers.push(run);
            }
        }
        let mut expired = retention::expired_reports(&reports, settings, now);
        expired.extend(&step.expired);
        // A run that the breaker has not stored must stay.
        let runs = if is_stored { retention::expired_runs(&facts, settings, now) } else { Vec::new() };
        housekeeping.delete(&self.context, &runs, &expired).await;
        for run in &runs {
            self.ports.observe.track_run(&run.metadata.name);
        }
        if step.wants_forecast {
            let forecast = forecasts::read(&*self.ports.observe, settings, self.placement.as_ref(), clock).await;
            if let Some((report, status)) = memory.on_forecast(&input, &forecast) {
                self.write(&report, &status).await?;
                self.reports(outboxes).await?;
            }
        }
        Ok(if has_conflict || !is_stored { step.next_poll_in.min(CONFLICT_DELAY) } else { step.next_poll_in })
    }

    /// Performs the writes that the next poll repeats if they fail.
    async fn store_and_start(&self, step: &Step, facts: &Facts) {
        let ReportContext { reports, guard, .. } = &self.context;
        if !step.state.is_empty() {
            let stored = facts.config_map(&self.settings, names::STATE_CONFIG_MAP);
            let resource_version = stored.map(|map| map.metadata.resource_version.clone());
            match self.ports.fenced.write_state(guard, &StateWrite { resource_version, data: step.state.clone() }).await
            {
                Ok(()) | Err(WriteError::Conflict(_)) => {}
                Err(error) => {
                    tracing::warn!(category = error.category(), %error, "failed to store the monitor's state");
                }
            }
        }

        for binding in &step.bindings {
            let (pod, node) = (binding.pod.full_name(), &binding.node);
            match reports.bind(guard, binding).await {
                Ok(()) => tracing::info!(pod, node, "returned the pod to its node"),
                Err(error) => {
                    tracing::warn!(pod, node, category = error.category(), %error, "failed to return the pod to its node");
                }
            }
        }

        let Some(policy) = &step.lift else { return };
        match reports.lift(guard, policy).await {
            Ok(()) => tracing::info!("removed the policy of the shutdown"),
            Err(error) => {
                tracing::warn!(category = error.category(), %error, "failed to remove the policy of the shutdown");
            }
        }
    }

    /// Returns whether the stored circuit breaker is up to date.
    async fn store_breaker(&self, update: Option<&breaker::Update>) -> bool {
        let Some(breaker::Update { resource_version, text }) = update.cloned() else { return true };
        let write = StateWrite { resource_version, data: [(names::STATE_BREAKER_KEY, text)].into() };
        match self.ports.fenced.write_state(&self.context.guard, &write).await {
            Ok(()) => true,
            Err(WriteError::Conflict(_)) => false,
            Err(error) => {
                tracing::warn!(category = error.category(), %error, "failed to store the circuit breaker");
                false
            }
        }
    }

    async fn write(&self, report: &MaintenanceReport, status: &MaintenanceReportStatus) -> Result<(), WriteError> {
        let ReportContext { reports, guard, clock, .. } = &self.context;
        let stored = match report.metadata.uid {
            Some(_) => report.clone(),
            None => reports.create(guard, report).await?,
        };
        let written = reports.write_status(guard, &stored, status).await?;
        tracing::info!(
            report = written.metadata.name,
            verdict = status.verdict,
            message = status.message,
            "report updated"
        );
        if let Some(note) = events::of_report(report, &written, clock.now()) {
            self.sinks.events.offer(note);
        }
        Ok(())
    }

    /// Marks nodes as verified. The next poll retries any that are left.
    async fn mark_verified(&self, verifications: &[VerifiedBoot], patches: &NodePatches<'_>) {
        let clock = &self.context.clock;
        let until = clock.instant() + VERIFY_WITHIN;
        for verification in verifications {
            match self.mark_boot(verification, patches).await {
                Ok(()) => tracing::info!(
                    node = verification.node,
                    boot_id = verification.boot_id,
                    "marked the boot as verified"
                ),
                Err(WriteError::Conflict(_) | WriteError::NotFound(_)) => {}
                Err(error) => {
                    tracing::warn!(node = verification.node, category = error.category(), %error, "failed to mark the node as verified");
                }
            }
            if clock.instant() >= until {
                return;
            }
        }
    }

    async fn mark_boot(&self, boot: &VerifiedBoot, patches: &NodePatches<'_>) -> Result<(), WriteError> {
        let ReportContext { reports, guard, .. } = &self.context;
        patches
            .send(&boot.node, &boot.resource_version, |resource_version| async move {
                reports.mark_verified(guard, &VerifiedBoot { resource_version, ..boot.clone() }).await
            })
            .await
    }
}
