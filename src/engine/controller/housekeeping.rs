//! The monitor's writes that nothing waits for: node conditions, new requests, the pods that test nodes, released pods and
//! the removal of expired objects.

use std::time::Duration;

use maint_core::api::SourceId;
use maint_core::api::v1alpha1::MaintenanceReport;
use maint_core::config::Settings;
use maint_core::drain::{EvictionResponse, LEFTOVER_READS, Leftover, leftovers};
use maint_core::facts::{MaintenanceSummary, Pod};
use maint_core::monitor::{ConditionChange, MonitorState, Step};
use maint_core::run::Preflight;

use super::heartbeat::NodePatches;
use super::reboot_requests::RequestCreator;
use super::{Ports, ReportContext};
use crate::execute::{PodPresence, WriteError};
use crate::ports::Wanted;
use crate::runtime::Instant;

/// How long one poll may spend on the writes of each kind. The next poll continues.
const TIME_LIMIT: Duration = Duration::from_secs(5);
/// The least interval between two searches for released pods, which select from all pods of the cluster.
const POD_INTERVAL: Duration = Duration::from_secs(20);

/// Performs the writes, and warns only once about a failure that repeats.
#[derive(Default)]
pub(super) struct Housekeeping {
    /// The writes whose last attempt failed.
    failing: std::collections::BTreeSet<&'static str>,
    /// When to look for released pods again.
    pods_due: Option<Instant>,
    /// No pod is released, and none will be.
    has_no_more_pods: bool,
    /// Creates the requests that are due.
    pub(super) requests: RequestCreator,
}

impl Housekeeping {
    /// Writes node conditions. Returns whether a node changed since it was read, so that it must be read again.
    pub(super) async fn set_conditions(
        &mut self,
        context: &ReportContext,
        changes: &[ConditionChange],
        patches: &NodePatches<'_>,
    ) -> bool {
        let (until, mut has_conflict) = (context.clock.instant() + TIME_LIMIT, false);
        for change in changes.iter().take_while(|_| context.clock.instant() < until) {
            let result = write_conditions(context, change, patches).await;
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

    /// Creates and deletes the canaries and the pods that examine hosts.
    pub(super) async fn reconcile_pods(
        &mut self,
        context: &ReportContext,
        step: &Step,
        settings: &Settings,
        memory: &mut MonitorState,
    ) {
        let (ReportContext { reports, guard, clock, .. }, until) = (context, context.clock.instant() + TIME_LIMIT);
        for pod in step.examinations.iter().take_while(|_| clock.instant() < until) {
            let result = reports.create_pod(guard, settings, &Preflight::Host, pod).await;
            self.may_continue("create a pod that examines a host", result);
        }
        for pod in step.canaries.iter().take_while(|_| clock.instant() < until) {
            let result = reports.create_pod(guard, settings, &Preflight::Canary, pod).await;
            if let Some(why) = result.as_ref().err().and_then(WriteError::rejection) {
                memory.record_refused_canary(pod, why);
            }
            self.may_continue("create a canary", result);
        }
        for pod in step.ended_pods.iter().take_while(|_| clock.instant() < until) {
            self.may_continue("delete a pod that has tested a node", reports.delete_pod(guard, pod).await);
        }
    }

    /// Restores or evicts the released pods that no run is responsible for. Unless a rule sets `surge`, it
    /// stops searching once there are none.
    pub(super) async fn restore_pods(&mut self, ports: &Ports, context: &ReportContext, settings: &Settings) {
        let ReportContext { reports, guard, clock, .. } = context;
        if self.has_no_more_pods || self.pods_due.is_some_and(|due| clock.instant() < due) {
            return;
        }
        self.pods_due = Some(clock.instant() + POD_INTERVAL);
        let wanted = |sources: &[SourceId]| Wanted { sources: sources.iter().copied().collect(), ..Wanted::default() };
        let pods = Box::pin(ports.observe.observe(&wanted(&[SourceId::ReleasedPods]))).await.released_pods;
        if pods.valid().all(Pod::is_terminating) {
            self.has_no_more_pods = pods.known().is_some() && !settings.drain.has_surge();
            return;
        }
        let facts = Box::pin(ports.observe.observe_around(&wanted(&LEFTOVER_READS))).await;
        let (until, found) = (clock.instant() + TIME_LIMIT, leftovers(&pods, &facts, settings, clock.now()));
        for (pod, leftover) in found.iter().take_while(|_| clock.instant() < until) {
            let (what, result) = match leftover {
                Leftover::Keep | Leftover::Unknown => continue,
                Leftover::Restore(change) => ("restore a released pod", reports.restore_pod(guard, change).await),
                Leftover::Evict(eviction) => {
                    let node = pod.node_name.as_deref().unwrap_or_default();
                    let result = match ports.fenced.evict(guard, node, eviction, PodPresence::Present).await {
                        Ok(EvictionResponse::Accepted | EvictionResponse::Gone) => Ok(()),
                        Ok(other) => Err(WriteError::Refused(other.category().to_owned())),
                        Err(error) => Err(error),
                    };
                    ("evict a released pod that no ReplicaSet would adopt", result)
                }
            };
            if result.is_ok() {
                tracing::info!(pod = pod.metadata.full_name(), "cleaned up a released pod");
            }
            // A budget or a webhook that refuses one pod must not keep the others released.
            self.may_continue(what, result);
        }
    }

    /// Deletes expired objects.
    pub(super) async fn delete(
        &mut self,
        context: &ReportContext,
        runs: &[&MaintenanceSummary],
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

async fn write_conditions(
    context: &ReportContext,
    change: &ConditionChange,
    patches: &NodePatches<'_>,
) -> Result<(), WriteError> {
    patches
        .send(&change.node, &change.resource_version, |resource_version| async move {
            let change = ConditionChange { resource_version, ..change.clone() };
            context.reports.set_conditions(&context.guard, &change).await
        })
        .await
}
