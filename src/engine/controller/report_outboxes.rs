//! Tracks the notifications of reports for the task that writes those reports.

use std::collections::BTreeMap;
use std::sync::Arc;

use maint_core::api::record::MaintenanceReport;
use tokio::sync::Notify;

use super::outbox::Outbox;
use super::reporter::ReportContext;
use crate::execute::WriteError;

/// The outboxes of reports with undelivered notifications.
#[derive(Default)]
pub(super) struct ReportOutboxes {
    boxes: BTreeMap<String, Outbox>,
    result_ready: Arc<Notify>,
}

impl ReportOutboxes {
    pub(super) fn is_empty(&self) -> bool {
        self.boxes.is_empty()
    }

    /// Waits until a delivery attempt has a result to record.
    pub(super) async fn wait_for_result(&self) {
        self.result_ready.notified().await;
    }

    /// Drops the outboxes of deleted reports.
    pub(super) fn retain_existing(&mut self, reports: &[MaintenanceReport]) {
        self.boxes.retain(|name, _| reports.iter().any(|report| report.metadata.name.as_ref() == Some(name)));
    }

    /// Records delivery results and submits the undelivered notifications. Updates `report` to the stored version.
    pub(super) async fn deliver(
        &mut self,
        context: &ReportContext,
        report: &mut MaintenanceReport,
    ) -> Result<(), WriteError> {
        let (Some(name), Some(status)) = (report.metadata.name.clone(), report.status.as_ref()) else { return Ok(()) };
        if !self.boxes.contains_key(&name) && context.dispatcher.are_settled(&status.outbox, context.clock.now()) {
            return Ok(());
        }
        let mut status = status.clone();
        let outbox = self.boxes.entry(name.clone()).or_insert_with(|| {
            Outbox::new(Arc::clone(&context.dispatcher), name.clone(), Arc::clone(&self.result_ready))
        });
        outbox.mark(&mut status.outbox);
        if report.status.as_ref() != Some(&status) {
            *report = context.reports.write_status(&context.guard, report, &status).await?;
        }
        outbox.written();
        outbox.offer("", &status.outbox);
        if outbox.are_settled(&status.outbox, context.clock.now()) {
            self.boxes.remove(&name);
        }
        Ok(())
    }
}
