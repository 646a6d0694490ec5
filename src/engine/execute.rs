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
mod pages;
mod pod;
mod port;
pub(crate) mod preflight_pod;
mod pull_pod;
mod report;
mod sentinel_pod;
pub(crate) mod shutdown_policy;
mod state;

use std::sync::Arc;

use async_trait::async_trait;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ConfigMap, Node, Pod};
use kube::api::{DeleteParams, Patch, PropagationPolicy};
use kube::core::Request;
use maint_core::api::names::{self, FIELD_MANAGER};
use maint_core::api::v1alpha1::{Maintenance, MaintenanceStatus};
use maint_core::config::Settings;
use maint_core::drain::{Eviction, EvictionResponse, LabelMove};
use maint_core::mutant;
use maint_core::run::{Effect, FINALIZER};
use maint_core::scheduling::steering::TaintChange;
use serde_json::{Value, json};

pub(crate) use call::decode;
use call::fenced;
pub use call::{Calls, KubeCalls, Reply, WRITE_LIMIT};
pub use error::WriteError;
pub(crate) use eviction::request as eviction_request;
pub use eviction::{EVICTION_LIMIT, PodPresence, classify_eviction};
pub(crate) use kured_lock::request as lock_request;
pub(crate) use node::taints_patch;
pub use pages::ObjectPage;
pub(crate) use pages::{read_page, visit_pages};
pub use port::Fenced;
pub use report::{KubeReports, ReportList, Reports};
pub use state::StateWrite;

use crate::client::api::{self, ApiRequest, patch_as, post_as};
use crate::leader::LeaseGuard;
use crate::runtime::Clock;

/// Performs fenced writes through [`Calls`], backed by a kube client or a fake.
pub struct KubeFenced {
    calls: Arc<dyn Calls>,
    settings: Settings,
}

impl KubeFenced {
    /// Creates a writer. The client must have retries disabled.
    pub fn new(client: kube::Client, clock: Clock, settings: Settings) -> Self {
        Self::with_calls(KubeCalls::new(client, clock), settings)
    }

    /// Creates a writer that uses `calls`.
    pub fn with_calls(calls: impl Calls + 'static, settings: Settings) -> Self {
        Self { calls: Arc::new(calls), settings }
    }

    async fn write(&self, guard: &LeaseGuard, request: ApiRequest) -> Result<(), WriteError> {
        fenced(&*self.calls, guard, request).await.map(drop)
    }

    async fn create(&self, guard: &LeaseGuard, objects: Request, object: Value) -> Result<(), WriteError> {
        match self.write(guard, objects.create(&post_as(FIELD_MANAGER), api::body(&object)?)?).await {
            // The object already exists. Its name derives from the Maintenance, so it belongs to this run.
            Err(WriteError::Conflict(_)) => Ok(()),
            other => other,
        }
    }

    /// Sends a write that is unnecessary if its object is gone.
    async fn remove(&self, guard: &LeaseGuard, request: ApiRequest) -> Result<(), WriteError> {
        match self.write(guard, request).await {
            Err(WriteError::NotFound(_)) => Ok(()),
            other => other,
        }
    }
}

/// Builds the pod or Job that an effect creates, and returns it with its collection. The admission policies in
/// `deploy/base/policies.yaml` must admit it.
///
/// # Errors
/// [`WriteError::Invalid`] if the effect creates nothing, or its hook is not configured as a Job.
pub fn creation(
    settings: &Settings,
    maintenance: &Maintenance,
    effect: &Effect,
) -> Result<(Request, Value), WriteError> {
    let mut pod = match effect {
        Effect::CreateActionPod { name, node, boot_id } => {
            mutant!(ActsOnAnyBoot => let boot_id = "");
            action_pod::manifest(settings, action_pod::RUN, name, node, boot_id)
        }
        Effect::CreateSentinelPod { name, node, path, mark, wanted_on } => {
            let request = sentinel_pod::SentinelRequest { name, node, path, mark, wanted_on: wanted_on.as_deref() };
            sentinel_pod::manifest(settings, &request)
        }
        Effect::CreatePreflightPod { name, node, of } => preflight_pod::of_run(settings, maintenance, of, name, node),
        Effect::CreateCanaryPod { name, node, mark } => canary_pod::manifest(settings, name, node, mark),
        Effect::CreateHookJob(attempt) => {
            let Some(job) = hook_job::manifest(settings, maintenance, attempt) else {
                return Err(WriteError::Invalid(format!("hook {} has no such Job", attempt.hook)));
            };
            return Ok((api::namespaced::<Job>(names::HOOKS), job));
        }
        _ => return Err(WriteError::Invalid(format!("{} creates nothing", effect.as_str()))),
    };
    if pod.metadata.namespace.as_deref() == Some(names::CANARY) {
        // The pod is garbage collected even if a user removes the finalizer of the Maintenance.
        pod.metadata.owner_references = Some(Vec::from_iter(kube::Resource::owner_ref(maintenance, &())));
    }
    Ok((api::namespaced::<Pod>(pod.metadata.namespace.as_deref().unwrap_or_default()), json!(pod)))
}

/// Builds the patch that releases or restores a pod.
fn label_request(change: &LabelMove) -> Result<ApiRequest, WriteError> {
    let pods = api::namespaced::<Pod>(&change.namespace);
    Ok(pods.patch(&change.name, &patch_as(FIELD_MANAGER), &Patch::Merge(change.patch()))?)
}

/// A merge patch would replace the whole list, and so remove a toleration that was added meanwhile.
fn tolerations_request(
    namespace: &str,
    name: &str,
    uid: &str,
    tolerations: &[maint_core::api::v1alpha1::TolerationSeconds],
) -> Result<ApiRequest, WriteError> {
    let mut operations = vec![json!({"op": "test", "path": "/metadata/uid", "value": uid})];
    for toleration in tolerations {
        let path = format!("/spec/tolerations/{}/tolerationSeconds", toleration.index);
        operations.push(json!({"op": "replace", "path": path, "value": toleration.seconds}));
    }

    let request = api::namespaced::<Pod>(namespace).patch(name, &patch_as(FIELD_MANAGER), &Patch::Merge(operations))?;
    Ok(api::as_json_patch(request))
}

/// Builds the patch that adds or removes maint's finalizer.
fn set_finalizer(maintenance: &Maintenance, present: bool) -> Result<ApiRequest, WriteError> {
    let mut finalizers = maintenance.metadata.finalizers.clone().unwrap_or_default();
    finalizers.retain(|finalizer| finalizer != FINALIZER);
    if present {
        finalizers.push(FINALIZER.to_owned());
    }
    let body = json!({
        "metadata": {"resourceVersion": maintenance.metadata.resource_version, "finalizers": finalizers},
    });
    let name = maintenance.metadata.name.as_deref().unwrap_or_default();
    Ok(api::all::<Maintenance>().patch(name, &patch_as(FIELD_MANAGER), &Patch::Merge(body))?)
}

#[async_trait]
impl Fenced for KubeFenced {
    async fn write_status(
        &self,
        guard: &LeaseGuard,
        maintenance: &Maintenance,
        status: &MaintenanceStatus,
    ) -> Result<Maintenance, WriteError> {
        let mut next = maintenance.clone();
        next.status = Some(status.clone());
        let (name, body) = (maintenance.metadata.name.as_deref().unwrap_or_default(), api::body(&next)?);
        let request = api::all::<Maintenance>().replace_subresource("status", name, &post_as(FIELD_MANAGER), body)?;
        decode(&*fenced(&*self.calls, guard, request).await?)
    }

    async fn write_state(&self, guard: &LeaseGuard, write: &StateWrite) -> Result<(), WriteError> {
        let config_maps = api::namespaced::<ConfigMap>(&self.settings.namespace);
        let body = state::body(write, &self.settings.namespace);
        let request = match write.resource_version {
            None => config_maps.create(&post_as(FIELD_MANAGER), api::body(&body)?),
            Some(_) => config_maps.patch(names::STATE_CONFIG_MAP, &patch_as(FIELD_MANAGER), &Patch::Merge(body)),
        };
        self.write(guard, request?).await
    }

    async fn set_taints(&self, guard: &LeaseGuard, change: &TaintChange) -> Result<(), WriteError> {
        let patch = Patch::Merge(node::taints_patch(change));
        self.write(guard, api::all::<Node>().patch(&change.node, &patch_as(FIELD_MANAGER), &patch)?).await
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

    async fn perform(&self, guard: &LeaseGuard, maintenance: &Maintenance, effect: &Effect) -> Result<(), WriteError> {
        match effect {
            Effect::AddFinalizer => self.write(guard, set_finalizer(maintenance, true)?).await,
            Effect::RemoveFinalizer => self.remove(guard, set_finalizer(maintenance, false)?).await,
            Effect::KeepRun(changes) => self.keep_run(guard, changes).await,
            // Evictions go through `evict`, so that no response is lost.
            Effect::Evict(_) => Err(WriteError::Invalid("evictions must be sent individually".to_owned())),
            Effect::MoveLabel(change) => self.remove(guard, label_request(change)?).await,
            Effect::SetTolerations { namespace, name, uid, tolerations } => {
                self.remove(guard, tolerations_request(namespace, name, uid, tolerations)?).await
            }
            Effect::CreateActionPod { .. }
            | Effect::CreateSentinelPod { .. }
            | Effect::CreatePreflightPod { .. }
            | Effect::CreateCanaryPod { .. }
            | Effect::CreateHookJob(_) => {
                let (objects, object) = creation(&self.settings, maintenance, effect)?;
                self.create(guard, objects, object).await
            }
            Effect::DeletePod { namespace, name, uid, .. } => {
                let options = api::if_uid(uid).grace_period(5);
                self.remove(guard, api::namespaced::<Pod>(namespace).delete(name, &options)?).await
            }
            Effect::DeleteHookJob { name, uid } => {
                // By default, the pods of a deleted Job keep running.
                let options =
                    DeleteParams { propagation_policy: Some(PropagationPolicy::Background), ..api::if_uid(uid) };
                self.remove(guard, api::namespaced::<Job>(names::HOOKS).delete(name, &options)?).await
            }
            Effect::CallHook(_) => Err(WriteError::Invalid("a hook's call is no API request".to_owned())),
            Effect::SetLock(set) => {
                match self.write(guard, lock_request(set, FIELD_MANAGER)?).await {
                    // The API server returns this, without details, for a failed `test`. It means that another client
                    // wrote first.
                    Err(WriteError::Invalid(message)) => Err(WriteError::Conflict(message)),
                    other => other,
                }
            }
            Effect::Cordon { node, .. }
            | Effect::Uncordon { node, .. }
            | Effect::DropOwner { node, .. }
            | Effect::ExcludeFromLoadBalancers { node, .. }
            | Effect::IncludeInLoadBalancers { node, .. }
            | Effect::MarkVerified { node, .. } => {
                let Some(body) = node::patch(effect) else { return Ok(()) };
                self.write(guard, api::all::<Node>().patch(node, &patch_as(FIELD_MANAGER), &Patch::Merge(body))?).await
            }
        }
    }
}

#[cfg(test)]
mod tests;
