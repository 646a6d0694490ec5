//! The messages of reports, in the hands of the one task that writes them.

use std::collections::BTreeMap;
use std::sync::Arc;

use maint_core::api::record::MaintenanceReport;
use tokio::sync::Notify;

use super::outbox::Outbox;
use super::reporter::ReportContext;
use crate::execute::WriteError;

/// The outboxes of reports that still have something to tell.
#[derive(Default)]
pub(super) struct ReportOutboxes {
    boxes: BTreeMap<String, Outbox>,
    result_ready: Arc<Notify>,
}

impl ReportOutboxes {
    pub(super) fn is_empty(&self) -> bool {
        self.boxes.is_empty()
    }

    /// Waits until a try has ended, and there is something to write down.
    pub(super) async fn wait_for_result(&self) {
        self.result_ready.notified().await;
    }

    /// Forgets the reports that somebody deleted.
    pub(super) fn retain_existing(&mut self, reports: &[MaintenanceReport]) {
        self.boxes.retain(|name, _| reports.iter().any(|report| report.metadata.name.as_ref() == Some(name)));
    }

    /// Offers what is not delivered yet, and writes down what was; `report` is then what the API has.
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
