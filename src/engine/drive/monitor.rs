//! Looks at the cluster between runs while leading: read, decide ([`maint_core::monitor`]), write, tell, wait.

use std::sync::Arc;
use std::time::Duration;

use maint_core::api::Moment;
use maint_core::api::record::{MaintenanceReport, MaintenanceReportStatus};
use maint_core::config::Settings;
use maint_core::monitor::{self, Input, Memory, Proof};
use maint_core::report::events;
use maint_core::state::Look;
use tokio::sync::Notify;

use super::mail::Mail;
use super::watch::{Watched, Watches, watch};
use super::{Aside, Desk, Ports};
use crate::deliver::Metrics;
use crate::execute::WriteError;
use crate::ports::{Observe, Wanted};

/// Pause after a delivery could not be written down.
const PAUSE: Duration = Duration::from_secs(15);
/// Least time between two looks, whatever wakes.
const LEAST: Duration = Duration::from_secs(1);
/// How long after a look proofs are still written: it said that nobody has halted.
const PROVE_WITHIN: Duration = Duration::from_secs(5);

/// Makes post-checks and sweeps.
pub struct Monitor<O, F, R> {
    /// The world; it is only observed.
    pub ports: Arc<Ports<O, F, R>>,
    /// Reports, proofs and messages.
    pub desk: Desk,
    /// The settings.
    pub settings: Arc<Settings>,
    /// The watches that wake; none where nothing can be watched.
    pub watches: Option<Arc<dyn Watches>>,
    /// The leader's memory, and Events.
    pub aside: Aside,
    /// What `/metrics` shows.
    pub metrics: Arc<Metrics>,
}

impl<O: Observe, F, R> Monitor<O, F, R> {
    /// Never ends by itself.
    pub async fn run(self) {
        let servers_changed = Notify::new();
        tokio::join!(biased; self.watch_servers(&servers_changed), Box::pin(self.keep_looking(&servers_changed)));
    }

    /// An API server leaves the EndpointSlice `kubernetes` when it stops, and again when it starts, until it is ready. A
    /// look at that moment sees a restart that is over long before the next one.
    async fn watch_servers(&self, changed: &Notify) {
        let Some(watches) = &self.watches else { return };
        let mut known = None;
        watch(&**watches, &self.desk.clock, &Watched::ApiServers, |slice| {
            if known.replace(slice.asked).is_some_and(|before| before != slice.asked) {
                changed.notify_one();
            }
        })
        .await;
    }

    async fn keep_looking(&self, servers_changed: &Notify) {
        let (clock, mut memory, mut mail) = (&self.desk.clock, Memory::default(), Mail::default());
        loop {
            let wait = self.look(&mut memory, &mut mail).await.unwrap_or_else(|error| {
                tracing::warn!(category = error.category(), %error, "could not look after post-checks and sweeps");
                let unanswered =
                    matches!(error, WriteError::Transport(_) | WriteError::NotRead(_) | WriteError::TimedOut { .. });
                memory.interrupted(unanswered.then(|| clock.now()))
            });
            let (soonest, mut next) = (clock.instant() + LEAST, clock.instant() + wait);
            loop {
                tokio::select! {
                    biased;
                    () = clock.sleep_until(next) => break,
                    () = servers_changed.notified() => next = soonest,
                    () = mail.came_back() => if self.reports(&mut mail).await.is_err() {
                        next = next.min(clock.instant() + PAUSE);
                    },
                }
            }
        }
    }

    /// Our reports, with what was delivered written down.
    async fn reports(&self, mail: &mut Mail) -> Result<Vec<MaintenanceReport>, WriteError> {
        let mut reports = self.desk.reports.list().await?;
        reports.retain(monitor::is_ours);
        mail.keep(&reports);
        for report in &mut reports {
            mail.deliver(&self.desk, report).await?;
        }
        self.metrics.reported(&reports);
        Ok(reports)
    }

    /// One look; gives the time until the next.
    async fn look(&self, memory: &mut Memory, mail: &mut Mail) -> Result<Duration, WriteError> {
        let (Desk { clock, guard, .. }, settings) = (&self.desk, &*self.settings);
        let reports = self.reports(mail).await?;
        let sources = memory.wanted(&reports, settings, clock.now());
        let facts = self.ports.observe.observe(&Wanted { sources, target: None, every_pair: true }).await;
        let now = clock.now();
        let (step, next) =
            memory.step(&Input { facts: &facts, reports: &reports, settings, term: guard.term().0, now });
        if let Some(matrix) = facts.matrix.known() {
            self.metrics.swept(matrix);
        }
        if step.finding.is_some() {
            self.aside.notes.add(Look::of(&facts, Some((Moment::Settle, step.finding.as_slice())), settings, now));
        }
        memory.keep_sightings(&next);
        self.prove(&step.proofs).await;
        for (report, status) in &step.reports {
            self.write(report, status).await?;
        }
        *memory = next;
        if !step.reports.is_empty() {
            self.reports(mail).await?;
        }
        if let Some(report) = &step.expired
            && let Err(error) = self.desk.reports.delete(guard, report).await
        {
            tracing::warn!(category = error.category(), %error, "could not delete an old report");
        }
        Ok(step.again_in)
    }

    async fn write(&self, report: &MaintenanceReport, status: &MaintenanceReportStatus) -> Result<(), WriteError> {
        let Desk { reports, guard, clock, .. } = &self.desk;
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
            self.aside.events.offer(note);
        }
        Ok(())
    }

    /// What is not written now follows from the next look again.
    async fn prove(&self, proofs: &[Proof]) {
        let Desk { reports, guard, clock, .. } = &self.desk;
        let until = clock.instant() + PROVE_WITHIN;
        for proof in proofs {
            match reports.prove(guard, proof).await {
                Ok(()) | Err(WriteError::Conflict(_) | WriteError::NotFound(_)) => {}
                Err(error) => {
                    tracing::warn!(node = proof.node, category = error.category(), %error, "did not write a proof");
                }
            }
            if clock.instant() >= until {
                return;
            }
        }
    }
}
