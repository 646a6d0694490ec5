//! All changes to nodes, pods and Maintenance status. Every write is fenced by the Lease.
//!
//! Each effect is one request with a precondition (a resourceVersion, a UID or a fixed name), so it fails if the
//! cluster has changed. Repeating an effect is harmless.

mod action_pod;
mod call;
mod canary_pod;
mod error;
mod eviction;
mod hook_job;
mod kured_lock;
mod node;
mod pod;
mod port;
pub(crate) mod preflight_pod;
mod report;
mod sentinel_pod;
mod state;

use std::sync::Arc;

use http::Method;
use k8s_openapi::api::core::v1::Pod;
use maint_core::api::names;
use maint_core::api::record::{Maintenance, MaintenanceStatus};
use maint_core::config::Settings;
use maint_core::drain::{Eviction, EvictionResponse};
use maint_core::mutant;
use maint_core::plan::{Effect, FINALIZER};
use serde::Deserialize as _;
use serde_json::{Value, json};

pub use call::{BodyFormat, Calls, KubeCalls, Reply, WRITE_LIMIT, message_of, send};
pub(crate) use call::{name_in, page_of};
pub use error::WriteError;
pub use eviction::{EVICTION_LIMIT, PodPresence, classify_eviction};
pub(crate) use kured_lock::patch as lock_patch;
pub use port::Fenced;
pub use report::{KubeReports, REPORTS, Reports};
pub use state::StateWrite;

use crate::leader::LeaseGuard;
use crate::runtime::Clock;

/// The API path of Maintenances.
pub const RECORDS: &str = "/apis/maint.dev/v1alpha1/maintenances";

/// Performs fenced writes through [`Calls`], backed by a kube client or a fake.
pub struct KubeFenced<C = KubeCalls> {
    calls: C,
    settings: Settings,
}

impl KubeFenced {
    /// Creates a writer. The client must have retries disabled.
    pub const fn new(client: kube::Client, clock: Clock, settings: Settings) -> Self {
        Self::with_calls(KubeCalls::new(client, clock), settings)
    }
}

impl<C> KubeFenced<C> {
    /// Creates a writer that uses `calls`.
    pub const fn with_calls(calls: C, settings: Settings) -> Self {
        Self { calls, settings }
    }
}

impl<C: Calls> KubeFenced<C> {
    async fn call(
        &self,
        guard: &LeaseGuard,
        method: Method,
        path: &str,
        form: BodyFormat,
        body: Value,
    ) -> Result<Arc<Value>, WriteError> {
        // The Lease must outlast the timeout of this request.
        guard.check(WRITE_LIMIT).map_err(|error| WriteError::NotLeading(error.to_string()))?;
        let response = self.calls.call(method.clone(), path, form, body).await;
        match &response {
            Ok(_) => tracing::debug!(%method, path, "write succeeded"),
            Err(error) => tracing::debug!(%method, path, category = error.category(), %error, "write failed"),
        }
        response
    }

    async fn create_pod(&self, guard: &LeaseGuard, namespace: &str, pod: Pod) -> Result<(), WriteError> {
        let path = format!("/api/v1/namespaces/{namespace}/pods?fieldManager=maint");
        match self.call(guard, Method::POST, &path, BodyFormat::Json, json!(pod)).await {
            // The pod already exists. Its name derives from the Maintenance, so it belongs to this run.
            Ok(_) | Err(WriteError::Conflict(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn delete_pod(&self, guard: &LeaseGuard, namespace: &str, name: &str, uid: &str) -> Result<(), WriteError> {
        let path = format!("/api/v1/namespaces/{namespace}/pods/{name}");
        let body = json!({"preconditions": {"uid": uid}, "gracePeriodSeconds": 5});
        match self.call(guard, Method::DELETE, &path, BodyFormat::Json, body).await {
            Ok(_) | Err(WriteError::NotFound(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn set_finalizer(
        &self,
        guard: &LeaseGuard,
        record: &Maintenance,
        present: bool,
    ) -> Result<Arc<Value>, WriteError> {
        let mut finalizers = record.metadata.finalizers.clone().unwrap_or_default();
        finalizers.retain(|one| one != FINALIZER);
        if present {
            finalizers.push(FINALIZER.to_owned());
        }
        let body = json!({
            "metadata": {"resourceVersion": record.metadata.resource_version, "finalizers": finalizers},
        });
        let path = format!("{RECORDS}/{}?fieldManager=maint", record.metadata.name.as_deref().unwrap_or_default());
        self.call(guard, Method::PATCH, &path, BodyFormat::Merge, body).await
    }
}

impl<C: Calls> Fenced for KubeFenced<C> {
    async fn write_status(
        &self,
        guard: &LeaseGuard,
        record: &Maintenance,
        status: &MaintenanceStatus,
    ) -> Result<Maintenance, WriteError> {
        let mut next = record.clone();
        next.status = Some(status.clone());
        let body = serde_json::to_value(&next).map_err(|error| WriteError::Invalid(error.to_string()))?;
        let name = record.metadata.name.as_deref().unwrap_or_default();
        let path = format!("{RECORDS}/{name}/status?fieldManager=maint");
        let response = self.call(guard, Method::PUT, &path, BodyFormat::Json, body).await?;
        Maintenance::deserialize(&*response).map_err(|error| WriteError::Server(format!("invalid response: {error}")))
    }

    async fn write_state(&self, guard: &LeaseGuard, write: &StateWrite) -> Result<(), WriteError> {
        let base = format!("/api/v1/namespaces/{}/configmaps", self.settings.namespace);
        let body = state::body(write, &self.settings.namespace);
        if write.resource_version.is_none() {
            let path = format!("{base}?fieldManager=maint");
            return self.call(guard, Method::POST, &path, BodyFormat::Json, body).await.map(drop);
        }
        let path = format!("{base}/{}?fieldManager=maint", names::STATE_CONFIG_MAP);
        self.call(guard, Method::PATCH, &path, BodyFormat::Merge, body).await.map(drop)
    }

    async fn evict(
        &self,
        guard: &LeaseGuard,
        node: &str,
        eviction: &Eviction,
        presence: PodPresence,
    ) -> Result<EvictionResponse, WriteError> {
        self.evict_one(guard, node, eviction, presence).await
    }

    async fn perform(&self, guard: &LeaseGuard, record: &Maintenance, effect: &Effect) -> Result<(), WriteError> {
        match effect {
            Effect::AddFinalizer => self.set_finalizer(guard, record, true).await.map(drop),
            Effect::RemoveFinalizer => match self.set_finalizer(guard, record, false).await {
                Err(WriteError::NotFound(_)) => Ok(()),
                other => other.map(drop),
            },
            // Evictions go through `evict`, so that no response is lost.
            Effect::Evict(_) => Err(WriteError::Invalid("evictions must be sent individually".to_owned())),
            Effect::CreateActionPod { name, node, boot_id } => {
                mutant!(ActsOnAnyBoot => let boot_id = "");
                let pod = action_pod::manifest(&self.settings, action_pod::RUN, name, node, boot_id);
                self.create_pod(guard, &self.settings.action.pod.namespace, pod).await
            }
            Effect::DeleteActionPod { name, uid } => {
                self.delete_pod(guard, &self.settings.action.pod.namespace, name, uid).await
            }
            Effect::CreateSentinelPod { name, node, path, mark, wanted_on } => {
                let request = sentinel_pod::SentinelRequest { name, node, path, mark, wanted_on: wanted_on.as_deref() };
                let pod = sentinel_pod::manifest(&self.settings, &request);
                self.create_pod(guard, &self.settings.kured.sentinel.namespace, pod).await
            }
            Effect::DeleteSentinelPod { name, uid } => {
                self.delete_pod(guard, &self.settings.kured.sentinel.namespace, name, uid).await
            }
            Effect::CreatePreflightPod { name, node, of } => {
                let pod = preflight_pod::manifest(&self.settings, of, name, node);
                self.create_pod(guard, of.namespace(&self.settings), pod).await
            }
            Effect::DeletePreflightPod { namespace, name, uid } => self.delete_pod(guard, namespace, name, uid).await,
            Effect::CreateCanaryPod { name, node, mark } => {
                let pod = canary_pod::manifest(&self.settings, record, name, node, mark);
                self.create_pod(guard, names::CANARY, pod).await
            }
            Effect::DeleteCanaryPod { name, uid } => self.delete_pod(guard, names::CANARY, name, uid).await,
            Effect::CreateHookJob(attempt) => {
                let missing = || WriteError::Invalid(format!("hook {} has no such Job", attempt.hook));
                let job = hook_job::manifest(&self.settings, record, attempt).ok_or_else(missing)?;
                let path = format!("{}?fieldManager=maint", hook_job::path());
                match self.call(guard, Method::POST, &path, BodyFormat::Json, job).await {
                    Ok(_) | Err(WriteError::Conflict(_)) => Ok(()),
                    Err(error) => Err(error),
                }
            }
            Effect::DeleteHookJob { name, uid } => {
                // By default, the pods of a deleted Job keep running.
                let body = json!({"preconditions": {"uid": uid}, "propagationPolicy": "Background"});
                let path = format!("{}/{name}", hook_job::path());
                match self.call(guard, Method::DELETE, &path, BodyFormat::Json, body).await {
                    Ok(_) | Err(WriteError::NotFound(_)) => Ok(()),
                    Err(error) => Err(error),
                }
            }
            Effect::CallHook(_) => Err(WriteError::Invalid("a hook's call is no API request".to_owned())),
            Effect::SetLock(set) => {
                let path = kured_lock::path(set);
                match self.call(guard, Method::PATCH, &path, BodyFormat::Patch, kured_lock::patch(set)).await {
                    // The API server returns this, without details, for a failed `test`. It means that another client
                    // wrote first.
                    Err(WriteError::Invalid(message)) => Err(WriteError::Conflict(message)),
                    other => other.map(drop),
                }
            }
            Effect::Cordon { node, .. }
            | Effect::Uncordon { node, .. }
            | Effect::DropOwner { node, .. }
            | Effect::ExcludeFromLoadBalancers { node, .. }
            | Effect::IncludeInLoadBalancers { node, .. }
            | Effect::MarkVerified { node, .. } => {
                let Some(body) = node::patch(effect) else { return Ok(()) };
                let path = format!("/api/v1/nodes/{node}?fieldManager=maint");
                self.call(guard, Method::PATCH, &path, BodyFormat::Merge, body).await.map(drop)
            }
        }
    }
}
