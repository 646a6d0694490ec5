//! Records the delivery results of objects that no other task writes: finished runs, and everything at the end of a
//! term. One task serves all of them.

use std::sync::Arc;
use std::time::Duration;

use maint_core::api::v1alpha1::OutboxEntry;

use super::Ports;
use crate::execute::{Reports, WriteError};
use crate::leader::LeaseGuard;
use crate::notify::{Delivery, OutboxOwner};
use crate::runtime::Clock;

/// Minimum interval between writes.
const WRITE_INTERVAL: Duration = Duration::from_millis(250);
/// Delay before results that are still unwritten are tried again.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// How often the results are tried at the end of a term. A write of a stopped task may still cause a conflict.
const FINAL_ROUNDS: usize = 3;

/// Writes delivery results.
pub struct Receipts {
    /// Reads and writes Maintenances.
    pub ports: Arc<Ports>,
    /// Reads and writes reports, if they are enabled.
    pub reports: Option<Arc<dyn Reports>>,
    /// The Lease guard.
    pub guard: LeaseGuard,
    /// The clock.
    pub clock: Clock,
    /// The source of the results.
    pub delivery: Delivery,
}

impl Receipts {
    /// Runs until it is dropped.
    pub async fn run(&self) {
        loop {
            for (name, owner) in self.delivery.unwritten() {
                self.record(&name, &owner).await;
                self.clock.sleep(WRITE_INTERVAL).await;
            }
            if self.delivery.unwritten().is_empty() {
                self.delivery.wait_for_unwritten().await;
            } else {
                self.clock.sleep(RETRY_DELAY).await;
            }
        }
    }

    /// Ends delivery and records all results, so that the next leader repeats no notification. All other writers must
    /// have stopped. The caller sets a limit.
    pub async fn flush(&self) {
        self.delivery.pause().await;
        for _ in 0..FINAL_ROUNDS {
            for (name, owner) in self.delivery.unwritten() {
                self.record(&name, &owner).await;
            }
        }
    }

    async fn record(&self, name: &str, owner: &OutboxOwner) {
        let stored = if owner.node.is_some() { self.write_run(name).await } else { self.write_report(name).await };
        match stored {
            Ok(stored) => self.delivery.offer_detached(name, stored.as_deref()),
            Err(error) => {
                tracing::info!(record = name, category = error.category(), %error, "failed to record deliveries");
            }
        }
    }

    /// Returns the stored outbox, or `None` if the Maintenance is gone or belongs to a newer leader.
    async fn write_run(&self, name: &str) -> Result<Option<Vec<OutboxEntry>>, WriteError> {
        let term = self.guard.term().0;
        let Some(maintenance) = self.ports.maintenances.get(name).await? else { return Ok(None) };
        let Some(mut status) = maintenance.status.clone().filter(|status| status.term <= term) else { return Ok(None) };
        if self.delivery.mark(name, &mut status.outbox) {
            status.term = term;
            self.ports.fenced.write_status(&self.guard, &maintenance, &status).await?;
        }
        Ok(Some(status.outbox))
    }

    async fn write_report(&self, name: &str) -> Result<Option<Vec<OutboxEntry>>, WriteError> {
        let Some(reports) = &self.reports else { return Ok(None) };
        let found = reports.list().await?.into_iter().find(|report| report.metadata.name.as_deref() == Some(name));
        let Some(report) = found else { return Ok(None) };
        let mut status = report.status.clone().unwrap_or_default();
        if self.delivery.mark(name, &mut status.outbox) {
            reports.write_status(&self.guard, &report, &status).await?;
        }
        Ok(Some(status.outbox))
    }
}
