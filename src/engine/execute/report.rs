//! The leader's writes between runs: reports, verified boots, node conditions and the removal of expired runs.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use http::Method;
use maint_core::api::record::{MaintenanceReport, MaintenanceReportStatus};
use maint_core::facts::Metadata;
use maint_core::monitor::{ConditionChange, VerifiedBoot};
use maint_core::requests::TriggerMarks;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::{BodyFormat, Calls, KubeCalls, RECORDS, WRITE_LIMIT, WriteError, name_in, node, page_of};
use crate::leader::LeaseGuard;
use crate::runtime::Clock;

/// The API path of MaintenanceReports.
pub const REPORTS: &str = "/apis/maint.dev/v1alpha1/maintenancereports";
/// Page size of a list.
const PAGE: u32 = 100;
/// Maximum number of pages in one list.
const MAX_PAGES: usize = 50;

/// Reads and writes reports. It is used as a trait object, so that callers need no type parameter for it.
pub trait Reports: Send + Sync {
    /// Lists all reports. Malformed ones are logged and skipped.
    /// Fails if the list failed.
    fn list(&self) -> BoxFuture<'_, Result<Vec<MaintenanceReport>, WriteError>>;

    /// Creates a report. The API server ignores its status.
    ///
    /// # Errors
    /// [`WriteError::Conflict`] if a report with that name exists.
    fn create<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        report: &'a MaintenanceReport,
    ) -> BoxFuture<'a, Result<MaintenanceReport, WriteError>>;

    /// Writes the status of a report, guarded by its resourceVersion.
    ///
    /// # Errors
    /// [`WriteError::Conflict`] if the report changed since it was read.
    fn write_status<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        report: &'a MaintenanceReport,
        status: &'a MaintenanceReportStatus,
    ) -> BoxFuture<'a, Result<MaintenanceReport, WriteError>>;

    /// Deletes a report, guarded by its uid.
    fn delete<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        report: &'a MaintenanceReport,
    ) -> BoxFuture<'a, Result<(), WriteError>>;

    /// Marks a node's boot as verified by a post-check, guarded by the node's resourceVersion.
    fn mark_verified<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        verification: &'a VerifiedBoot,
    ) -> BoxFuture<'a, Result<(), WriteError>>;

    /// Records the boots of a node's triggers, guarded by its resourceVersion.
    fn mark_triggers<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        marks: &'a TriggerMarks,
    ) -> BoxFuture<'a, Result<(), WriteError>>;

    /// Changes a node's conditions, guarded by its resourceVersion.
    fn set_conditions<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        change: &'a ConditionChange,
    ) -> BoxFuture<'a, Result<(), WriteError>>;

    /// Deletes a finished Maintenance, guarded by its uid.
    fn delete_run<'a>(&'a self, guard: &'a LeaseGuard, run: &'a Metadata) -> BoxFuture<'a, Result<(), WriteError>>;
}

/// Implements [`Reports`] through [`Calls`], backed by a kube client or a fake.
#[derive(Clone)]
pub struct KubeReports<C = KubeCalls> {
    calls: C,
}

impl KubeReports {
    /// Creates an instance. The client must have retries disabled.
    pub const fn new(client: kube::Client, clock: Clock) -> Self {
        Self::with_calls(KubeCalls::new(client, clock))
    }
}

impl<C> KubeReports<C> {
    /// Creates an instance that uses `calls`.
    pub const fn with_calls(calls: C) -> Self {
        Self { calls }
    }
}

impl<C: Calls> KubeReports<C> {
    async fn call(
        &self,
        guard: &LeaseGuard,
        method: Method,
        path: &str,
        form: BodyFormat,
        body: Value,
    ) -> Result<Arc<Value>, WriteError> {
        guard.check(WRITE_LIMIT).map_err(|error| WriteError::NotLeading(error.to_string()))?;
        self.calls.call(method, path, form, body).await
    }

    async fn write(
        &self,
        guard: &LeaseGuard,
        method: Method,
        path: &str,
        report: &MaintenanceReport,
    ) -> Result<MaintenanceReport, WriteError> {
        let body = serde_json::to_value(report).map_err(|error| WriteError::Invalid(error.to_string()))?;
        let response = self.call(guard, method, path, BodyFormat::Json, body).await?;
        MaintenanceReport::deserialize(&*response)
            .map_err(|error| WriteError::Server(format!("invalid response: {error}")))
    }

    /// Lists all reports, with an error message for each malformed one.
    /// Fails if the list failed.
    pub async fn all(&self) -> Result<(Vec<MaintenanceReport>, Vec<String>), WriteError> {
        let (mut reports, mut malformed) = (Vec::new(), Vec::new());
        let mut next = String::new();
        for _ in 0..MAX_PAGES {
            let path = format!("{REPORTS}?limit={PAGE}{next}");
            let page = self.calls.read(&path).await?;
            let (items, token) = page_of(&page, "MaintenanceReportList")?;
            for item in items {
                match MaintenanceReport::deserialize(item) {
                    Ok(report) => reports.push(report),
                    Err(error) => malformed.push(format!("MaintenanceReport {}: {error}", name_in(item))),
                }
            }
            if token.is_empty() {
                return Ok((reports, malformed));
            }
            next = format!("&continue={token}");
        }
        Err(WriteError::Server(format!("the list of MaintenanceReports does not end after {MAX_PAGES} pages")))
    }

    async fn list_valid(&self) -> Result<Vec<MaintenanceReport>, WriteError> {
        let (reports, malformed) = self.all().await?;
        for why in malformed {
            tracing::error!(why, "skipped a malformed report");
        }
        Ok(reports)
    }
}

impl<C: Calls> Reports for KubeReports<C> {
    fn list(&self) -> BoxFuture<'_, Result<Vec<MaintenanceReport>, WriteError>> {
        Box::pin(self.list_valid())
    }

    fn create<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        report: &'a MaintenanceReport,
    ) -> BoxFuture<'a, Result<MaintenanceReport, WriteError>> {
        Box::pin(async move {
            let path = format!("{REPORTS}?fieldManager=maint");
            self.write(guard, Method::POST, &path, report).await
        })
    }

    fn write_status<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        report: &'a MaintenanceReport,
        status: &'a MaintenanceReportStatus,
    ) -> BoxFuture<'a, Result<MaintenanceReport, WriteError>> {
        Box::pin(async move {
            let name = report.metadata.name.as_deref().unwrap_or_default();
            let path = format!("{REPORTS}/{name}/status?fieldManager=maint");
            let mut next = report.clone();
            next.status = Some(status.clone());
            self.write(guard, Method::PUT, &path, &next).await
        })
    }

    fn delete<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        report: &'a MaintenanceReport,
    ) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(async move {
            let path = format!("{REPORTS}/{}", report.metadata.name.as_deref().unwrap_or_default());
            let body = json!({"preconditions": {"uid": report.metadata.uid}});
            self.call(guard, Method::DELETE, &path, BodyFormat::Json, body).await.map(drop)
        })
    }

    fn mark_verified<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        verification: &'a VerifiedBoot,
    ) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(async move {
            let path = format!("/api/v1/nodes/{}?fieldManager=maint", verification.node);
            let body = node::verified_patch(&verification.resource_version, &verification.boot_id, verification.at);
            self.call(guard, Method::PATCH, &path, BodyFormat::Merge, body).await.map(drop)
        })
    }

    fn mark_triggers<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        marks: &'a TriggerMarks,
    ) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(async move {
            let path = format!("/api/v1/nodes/{}?fieldManager=maint", marks.node);
            self.call(guard, Method::PATCH, &path, BodyFormat::Merge, node::triggers_patch(marks)).await.map(drop)
        })
    }

    fn set_conditions<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        change: &'a ConditionChange,
    ) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(async move {
            let path = format!("/api/v1/nodes/{}/status?fieldManager=maint", change.node);
            self.call(guard, Method::PATCH, &path, BodyFormat::Strategic, node::conditions_patch(change))
                .await
                .map(drop)
        })
    }

    fn delete_run<'a>(&'a self, guard: &'a LeaseGuard, run: &'a Metadata) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(async move {
            let (path, body) = (format!("{RECORDS}/{}", run.name), json!({"preconditions": {"uid": run.uid}}));
            self.call(guard, Method::DELETE, &path, BodyFormat::Json, body).await.map(drop)
        })
    }
}
