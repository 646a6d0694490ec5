//! Tracks the notifications of reports for the task that writes those reports.

use std::collections::BTreeMap;
use std::sync::Arc;

use maint_core::api::v1alpha1::{MaintenanceReport, OutboxEntry};
use tokio::sync::Notify;

use super::outbox::Outbox;
use super::reporter::ReportContext;
use crate::execute::WriteError;
use crate::notify::OutboxOwner;
use maint_core::monitor::is_open_report;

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
        // The alerts of an open check are renewed, so its outbox stays submitted.
        let open = is_open_report(report);
        let is_done = |entries: &[OutboxEntry]| !open && context.dispatcher.delivery.is_settled(entries);
        if !self.boxes.contains_key(&name) && is_done(&status.outbox) {
            context.dispatcher.delivery.repeat_resolutions(&name, None, &status.outbox);
            return Ok(());
        }
        let mut status = status.clone();
        let outbox = self.boxes.entry(name.clone()).or_insert_with(|| {
            Outbox::new(Arc::clone(&context.dispatcher), name.clone(), Arc::clone(&self.result_ready))
        });
        if outbox.mark(&mut status.outbox) {
            *report = context.reports.write_status(&context.guard, report, &status).await?;
        }
        outbox.offer(OutboxOwner { node: None, open }, &status.outbox);
        if is_done(&status.outbox) {
            self.boxes.remove(&name);
        }
        Ok(())
    }
}
