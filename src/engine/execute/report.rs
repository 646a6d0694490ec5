//! The leader's writes between runs: reports, verified boots, node conditions, examinations of hosts, the end of a
//! shutdown and the removal of expired runs.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::Patch;
use kube::core::Request;
use maint_core::api::names::FIELD_MANAGER;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceReport, MaintenanceReportStatus};
use maint_core::config::Settings;
use maint_core::drain::LabelMove;
use maint_core::facts::{Metadata, Observation, ShutdownPolicy};
use maint_core::jiff::Timestamp;
use maint_core::monitor::{ConditionChange, NodePod, VerifiedBoot};
use maint_core::report::history::thin_reports;
use maint_core::run::Preflight;
use maint_core::scheduling::requests::TriggerMarks;
use maint_core::shutdown::Binding;
use serde_json::Value;

use super::{
    Calls, KubeCalls, WriteError, decode, fenced, label_request, node, preflight_pod, read_page, shutdown_policy,
    visit_pages,
};
use crate::client::api::{self, patch_as, post_as};
use crate::leader::LeaseGuard;
use crate::runtime::Clock;

/// The reports that were kept of a list.
#[derive(Debug, Default)]
pub struct ReportList {
    /// The reports. See [`thin_reports`].
    pub reports: Vec<MaintenanceReport>,
    /// An error message for each malformed report.
    pub malformed: Vec<String>,
    /// The number of stored reports that are not malformed.
    pub total: usize,
}

/// Reads and writes reports. It is used as a trait object, so that callers need no type parameter for it.
pub trait Reports: Send + Sync {
    /// Lists the reports that [`thin_reports`] keeps. Malformed ones are logged and skipped.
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

    /// Restores a released pod, guarded by its uid and resourceVersion.
    fn restore_pod<'a>(&'a self, guard: &'a LeaseGuard, change: &'a LabelMove)
    -> BoxFuture<'a, Result<(), WriteError>>;

    /// Reads the policy of a shutdown.
    fn shutdown_policy(&self, now: Timestamp) -> BoxFuture<'_, Observation<ShutdownPolicy>>;

    /// Returns a pod to its node, guarded by its uid.
    fn bind<'a>(&'a self, guard: &'a LeaseGuard, binding: &'a Binding) -> BoxFuture<'a, Result<(), WriteError>>;

    /// Removes the policy of a shutdown, guarded by its resourceVersion.
    fn lift<'a>(&'a self, guard: &'a LeaseGuard, policy: &'a ShutdownPolicy) -> BoxFuture<'a, Result<(), WriteError>>;

    /// Creates a pod that examines a host, or a canary.
    fn create_pod<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        settings: &'a Settings,
        of: &'a Preflight,
        pod: &'a NodePod,
    ) -> BoxFuture<'a, Result<(), WriteError>>;

    /// Deletes such a pod, guarded by its uid.
    fn delete_pod<'a>(&'a self, guard: &'a LeaseGuard, pod: &'a Metadata) -> BoxFuture<'a, Result<(), WriteError>>;

    /// Deletes a finished Maintenance, guarded by its uid.
    fn delete_run<'a>(&'a self, guard: &'a LeaseGuard, run: &'a Metadata) -> BoxFuture<'a, Result<(), WriteError>>;
}

/// Implements [`Reports`] through [`Calls`], backed by a kube client or a fake.
#[derive(Clone)]
pub struct KubeReports {
    calls: Arc<dyn Calls>,
}

impl KubeReports {
    /// Creates an instance. The client must have retries disabled.
    pub fn new(client: kube::Client, clock: Clock) -> Self {
        Self::with_calls(KubeCalls::new(client, clock))
    }

    /// Creates an instance that uses `calls`.
    pub fn with_calls(calls: impl Calls + 'static) -> Self {
        Self { calls: Arc::new(calls) }
    }

    async fn patch_node(&self, guard: &LeaseGuard, name: &str, patch: Value) -> Result<(), WriteError> {
        let request = api::all::<Node>().patch(name, &patch_as(FIELD_MANAGER), &Patch::Merge(patch))?;
        fenced(&*self.calls, guard, request).await.map(drop)
    }

    async fn delete_from(&self, guard: &LeaseGuard, objects: Request, name: &str, uid: &str) -> Result<(), WriteError> {
        fenced(&*self.calls, guard, objects.delete(name, &api::if_uid(uid))?).await.map(drop)
    }

    /// Lists the reports that [`thin_reports`] keeps, including the wanted ones.
    /// Fails if the list failed.
    pub async fn read(
        &self,
        is_wanted: &(dyn Fn(&MaintenanceReport) -> bool + Sync),
    ) -> Result<ReportList, WriteError> {
        let (mut reports, mut total) = (Vec::new(), 0);
        let read = |token| read_page(&*self.calls, None, token);
        let malformed = visit_pages(read, |page: Vec<MaintenanceReport>| {
            total += page.len();
            reports.extend(page);
            thin_reports(&mut reports, is_wanted);
        })
        .await?;
        Ok(ReportList { reports, malformed, total })
    }

    async fn list_valid(&self) -> Result<Vec<MaintenanceReport>, WriteError> {
        let ReportList { reports, malformed, .. } = self.read(&|_| false).await?;
        for why in malformed {
            tracing::error!(why, "skipped a malformed report");
        }
        Ok(reports)
    }
}

impl Reports for KubeReports {
    fn list(&self) -> BoxFuture<'_, Result<Vec<MaintenanceReport>, WriteError>> {
        Box::pin(self.list_valid())
    }

    fn create<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        report: &'a MaintenanceReport,
    ) -> BoxFuture<'a, Result<MaintenanceReport, WriteError>> {
        Box::pin(async move {
            let request = api::all::<MaintenanceReport>().create(&post_as(FIELD_MANAGER), api::body(report)?)?;
            decode(&*fenced(&*self.calls, guard, request).await?)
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
            let body = api::body(&MaintenanceReport { status: Some(status.clone()), ..report.clone() })?;
            let request =
                api::all::<MaintenanceReport>().replace_subresource("status", name, &post_as(FIELD_MANAGER), body)?;
            decode(&*fenced(&*self.calls, guard, request).await?)
        })
    }

    fn delete<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        report: &'a MaintenanceReport,
    ) -> BoxFuture<'a, Result<(), WriteError>> {
        let (name, uid) = (report.metadata.name.as_deref(), report.metadata.uid.as_deref());
        Box::pin(self.delete_from(
            guard,
            api::all::<MaintenanceReport>(),
            name.unwrap_or_default(),
            uid.unwrap_or_default(),
        ))
    }

    fn mark_verified<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        verification: &'a VerifiedBoot,
    ) -> BoxFuture<'a, Result<(), WriteError>> {
        let patch = node::verified_patch(&verification.resource_version, &verification.boot_id, verification.at);
        Box::pin(self.patch_node(guard, &verification.node, patch))
    }

    fn mark_triggers<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        marks: &'a TriggerMarks,
    ) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(self.patch_node(guard, &marks.node, node::triggers_patch(marks)))
    }

    fn set_conditions<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        change: &'a ConditionChange,
    ) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(async move {
            let patch = Patch::Strategic(node::conditions_patch(change));
            let request =
                api::all::<Node>().patch_subresource("status", &change.node, &patch_as(FIELD_MANAGER), &patch)?;
            fenced(&*self.calls, guard, request).await.map(drop)
        })
    }

    fn restore_pod<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        change: &'a LabelMove,
    ) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(async move { fenced(&*self.calls, guard, label_request(change)?).await.map(drop) })
    }

    fn shutdown_policy(&self, now: Timestamp) -> BoxFuture<'_, Observation<ShutdownPolicy>> {
        Box::pin(shutdown_policy::read(&*self.calls, now))
    }

    fn bind<'a>(&'a self, guard: &'a LeaseGuard, binding: &'a Binding) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(async move { fenced(&*self.calls, guard, shutdown_policy::bind_request(binding)?).await.map(drop) })
    }

    fn lift<'a>(&'a self, guard: &'a LeaseGuard, policy: &'a ShutdownPolicy) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(async move {
            fenced(&*self.calls, guard, shutdown_policy::lift_request(Some(&policy.resource_version))?).await.map(drop)
        })
    }

    fn create_pod<'a>(
        &'a self,
        guard: &'a LeaseGuard,
        settings: &'a Settings,
        of: &'a Preflight,
        pod: &'a NodePod,
    ) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(async move {
            let manifest = preflight_pod::manifest(settings, of, &pod.name, &pod.node);
            let pods = api::namespaced::<Pod>(of.namespace(settings));
            fenced(&*self.calls, guard, pods.create(&post_as(FIELD_MANAGER), api::body(&manifest)?)?).await.map(drop)
        })
    }

    fn delete_pod<'a>(&'a self, guard: &'a LeaseGuard, pod: &'a Metadata) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(self.delete_from(guard, api::namespaced::<Pod>(&pod.namespace), &pod.name, &pod.uid))
    }

    fn delete_run<'a>(&'a self, guard: &'a LeaseGuard, run: &'a Metadata) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(self.delete_from(guard, api::all::<Maintenance>(), &run.name, &run.uid))
    }
}
