//! The monitor's writes that nothing waits for: node conditions, new requests and the removal of expired objects.

use std::time::Duration;

use maint_core::api::v1alpha1::MaintenanceReport;
use maint_core::facts::Maintenance;
use maint_core::monitor::ConditionChange;

use super::ReportContext;
use super::reboot_requests::RequestCreator;
use crate::execute::WriteError;

/// How long one poll may spend on the writes of each kind. The next poll continues.
const TIME_LIMIT: Duration = Duration::from_secs(5);

/// Performs the writes, and warns only once about a failure that repeats.
#[derive(Default)]
pub(super) struct Housekeeping {
    /// The writes whose last attempt failed.
    failing: std::collections::BTreeSet<&'static str>,
    /// Creates the requests that are due.
    pub(super) requests: RequestCreator,
}

impl Housekeeping {
    /// Writes node conditions. Returns whether a node changed since it was read, so that it must be read again.
    pub(super) async fn set_conditions(&mut self, context: &ReportContext, changes: &[ConditionChange]) -> bool {
        let (until, mut has_conflict) = (context.clock.instant() + TIME_LIMIT, false);
        for change in changes.iter().take_while(|_| context.clock.instant() < until) {
            let result = context.reports.set_conditions(&context.guard, change).await;
            has_conflict |= matches!(result, Err(WriteError::Conflict(_)));
            if result.is_ok() {
                tracing::info!(node = change.node, set = ?change.set, removed = ?change.remove, "wrote node conditions");
            }
            if !self.may_continue("set node conditions", result) {
                break;
            }
        }
        has_conflict
    }

    /// Deletes expired objects.
    pub(super) async fn delete(
        &mut self,
        context: &ReportContext,
        runs: &[&Maintenance],
        reports: &[&MaintenanceReport],
    ) {
        let (ReportContext { reports: api, guard, clock, .. }, until) = (context, context.clock.instant() + TIME_LIMIT);
        for run in runs.iter().take_while(|_| clock.instant() < until) {
            if !self.deleted(Some(&run.metadata.name), api.delete_run(guard, &run.metadata).await) {
                return;
            }
        }
        for report in reports.iter().take_while(|_| clock.instant() < until) {
            if !self.deleted(report.metadata.name.as_deref(), api.delete(guard, report).await) {
                return;
            }
        }
    }

    /// Logs the result of a deletion, and returns whether the next may follow.
    fn deleted(&mut self, name: Option<&str>, result: Result<(), WriteError>) -> bool {
        if result.is_ok() {
            tracing::info!(name, "deleted an expired record");
        }
        self.may_continue("delete an expired record", result)
    }

    fn may_continue(&mut self, what: &'static str, result: Result<(), WriteError>) -> bool {
        let Some(error) =
            result.err().filter(|error| !matches!(error, WriteError::Conflict(_) | WriteError::NotFound(_)))
        else {
            self.failing.remove(what);
            return true;
        };
        if self.failing.insert(what) {
            tracing::warn!(category = error.category(), %error, "failed to {what}");
        }
        false
    }
}
