//! Writes that need only operator permissions: creating a Maintenance, sending it commands, halting, and holding a
//! node.
//!
//! These writes need no lease and cannot change a cordon, a pod or a Maintenance's status. The leader manages kured's
//! lock. The exceptions are the operator command that removes a holder, by compare-and-swap, the cleanup before
//! maint is uninstalled, and a shutdown, which needs an administrator.

mod cleanup;
mod dry_run;
mod events;
mod inspect;
mod shutdown;
mod stops;

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use k8s_openapi::api::core::v1::{ConfigMap, Node};
use kube::api::{Patch, PostParams};
use kube::core::Request;
use maint_core::api::names::FIELD_MANAGER;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceReport, OperatorCommand};
use maint_core::api::{Acceptance, LastQuery, Unhalt, names};
use maint_core::run::SetLock;
use serde_json::{Value, json};

use crate::client::api::{self, patch_as, post_as};
use crate::execute::{Calls, KubeCalls, WriteError, decode, lock_request};
use crate::runtime::Clock;

pub use shutdown::{Outcome, Shown, Shutdowns, StartError, Started};
pub use stops::{LEADER_TIMEOUT, Stops};

/// The field manager of a user's writes.
const USER_MANAGER: &str = "maint-cli";
/// The timeout for reading the caller's name.
const REVIEW_TIMEOUT: Duration = Duration::from_secs(3);

maint_core::api::names! {
    /// The spec fields that may change after creation.
    Field, "field", {
        /// Approve an unattended request.
        Approved = "approved",
        /// Verify again, or continue as if verification had passed.
        Resume = "resume",
        /// Cancel the run.
        Cancel = "cancel",
        /// Claim the external action.
        Claimed = "claimed",
        /// Report that the external action has finished.
        ActionDone = "actionDone",
    }
}

/// Sets the `optional` fields that a command lacks to null. A merge patch would keep those of the previous command.
fn replacing(mut command: Value, optional: &[&str]) -> Value {
    if let Some(fields) = command.as_object_mut() {
        for field in optional {
            fields.entry(*field).or_insert(Value::Null);
        }
    }
    command
}

fn command_patch(field: Field, command: &OperatorCommand) -> Value {
    json!({"spec": {field.as_str(): replacing(json!(command), &["verified", "accept", "failed", "exitCode"])}})
}

/// Sends operator writes through a kube client or another [`Calls`] implementation.
#[derive(Clone)]
pub struct Requests {
    calls: Arc<dyn Calls>,
    clock: Clock,
    namespace: String,
}

impl Requests {
    /// Creates a client for maint's namespace.
    pub fn new(client: kube::Client, clock: Clock, namespace: String) -> Self {
        Self::with_calls(KubeCalls::new(client, clock.clone()), clock, namespace)
    }

    /// Creates a client for maint's namespace that sends its requests through `calls`.
    pub fn with_calls(calls: impl Calls + 'static, clock: Clock, namespace: String) -> Self {
        Self { calls: Arc::new(calls), clock, namespace }
    }

    /// Sends a merge patch on behalf of a user.
    async fn patch(&self, objects: &Request, name: &str, patch: Value) -> Result<(), WriteError> {
        self.calls.call(objects.patch(name, &patch_as(USER_MANAGER), &Patch::Merge(patch))?).await.map(drop)
    }

    /// The API server's name for the caller.
    ///
    /// # Errors
    /// See [`WriteError`]. It times out early, so that it cannot delay a halt for long.
    pub async fn username(&self) -> Result<String, WriteError> {
        let body = api::body(&SelfSubjectReview::default())?;
        let request = api::all::<SelfSubjectReview>().create(&PostParams::default(), body)?;
        let response = self.clock.timeout(REVIEW_TIMEOUT, self.calls.call(request)).await;
        let review = response.map_err(|_| WriteError::NotRead(format!("no response within {REVIEW_TIMEOUT:?}")))??;
        let username = review["status"]["userInfo"]["username"].as_str().filter(|name| !name.is_empty());
        username.map(str::to_owned).ok_or_else(|| WriteError::Server("the response has no username".to_owned()))
    }

    /// Creates a Maintenance.
    ///
    /// # Errors
    /// [`WriteError::Conflict`] if the name is taken, [`WriteError::NotFound`] if the CRD is missing.
    pub async fn create(&self, maintenance: &Maintenance) -> Result<Maintenance, WriteError> {
        let request = api::all::<Maintenance>().create(&post_as(USER_MANAGER), api::body(maintenance)?)?;
        decode(&*self.calls.call(request).await?)
    }

    /// Creates a pending Maintenance on behalf of the service. Returns false if another replica already created it.
    ///
    /// # Errors
    /// [`WriteError::NotFound`] if the CRD is missing. See [`WriteError`] for the rest.
    pub async fn create_pending(&self, maintenance: &Maintenance) -> Result<bool, WriteError> {
        match self.calls.call(api::all::<Maintenance>().create(&post_as(FIELD_MANAGER), api::body(maintenance)?)?).await
        {
            Ok(_) => Ok(true),
            Err(WriteError::Conflict(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Records kured's query in a Maintenance annotation, with the resourceVersion as a precondition.
    ///
    /// # Errors
    /// [`WriteError::Conflict`] if the Maintenance changed since it was read. The next query retries the write.
    pub async fn record_query(&self, maintenance: &Maintenance, query: &LastQuery) -> Result<(), WriteError> {
        let text = serde_json::to_string(query).map_err(|error| WriteError::Invalid(error.to_string()))?;
        let body = json!({"metadata": {
            "resourceVersion": maintenance.metadata.resource_version,
            "annotations": {names::ANNOTATION_LAST_QUERY: text},
        }});
        let name = maintenance.metadata.name.as_deref().unwrap_or_default();
        let request = api::all::<Maintenance>().patch(name, &patch_as(FIELD_MANAGER), &Patch::Merge(body))?;
        self.calls.call(request).await.map(drop)
    }

    /// Accepts a post-check that did not pass, so that runs can start again.
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn accept(&self, report: &str, command: &Acceptance) -> Result<MaintenanceReport, WriteError> {
        let patch = Patch::Merge(json!({"spec": {"accepted": replacing(json!(command), &["verified"])}}));
        decode(
            &*self.calls.call(api::all::<MaintenanceReport>().patch(report, &patch_as(USER_MANAGER), &patch)?).await?,
        )
    }

    /// Writes an operator command to a Maintenance's spec. With a resourceVersion this is a compare-and-swap: if two
    /// clients claim the same action, one gets [`WriteError::Conflict`].
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn send_command(
        &self,
        name: &str,
        field: Field,
        command: &OperatorCommand,
        resource_version: Option<&str>,
    ) -> Result<(), WriteError> {
        let mut body = command_patch(field, command);
        if let Some(version) = resource_version {
            body["metadata"] = json!({"resourceVersion": version});
        }
        self.patch(&api::all::<Maintenance>(), name, body).await
    }

    /// Marks a pending Maintenance as superseded by a newer one.
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn supersede(&self, name: &str, by: &str) -> Result<(), WriteError> {
        let body = json!({"spec": {"supersededBy": by}});
        self.patch(&api::all::<Maintenance>(), name, body).await
    }

    /// Halts all maintenance, or lifts the halt (`None`).
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn halt(&self, halt: Option<&Value>) -> Result<(), WriteError> {
        self.set_control(names::CONTROL_HALT_KEY, halt).await
    }

    /// Sets or removes (`None`) one key of the ConfigMap `maint-control`.
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn set_control(&self, key: &str, document: Option<&Value>) -> Result<(), WriteError> {
        let config_maps = api::namespaced::<ConfigMap>(&self.namespace);
        let text = document.map(Value::to_string);
        match self.patch(&config_maps, names::CONTROL_CONFIG_MAP, json!({"data": {key: text}})).await {
            Err(WriteError::NotFound(_)) if document.is_none() => Ok(()),
            Err(WriteError::NotFound(_)) => {
                let body = json!({
                    "apiVersion": "v1", "kind": "ConfigMap",
                    "metadata": {"name": names::CONTROL_CONFIG_MAP, "namespace": self.namespace},
                    "data": {key: text},
                });
                self.calls.call(config_maps.create(&post_as(USER_MANAGER), api::body(&body)?)?).await.map(drop)
            }
            other => other,
        }
    }

    /// Removes the halt and records who did, for the notification.
    pub async fn unhalt(&self, unhalt: &Unhalt) -> Result<(), WriteError> {
        let patch =
            json!({"data": {names::CONTROL_HALT_KEY: null, names::CONTROL_UNHALT_KEY: json!(unhalt).to_string()}});
        match self.patch(&api::namespaced::<ConfigMap>(&self.namespace), names::CONTROL_CONFIG_MAP, patch).await {
            Err(WriteError::NotFound(_)) => Ok(()),
            other => other,
        }
    }

    /// Puts a node on hold, or releases it (`None`). Writes only the annotation.
    ///
    /// # Errors
    /// [`WriteError::NotFound`] if the node does not exist, and [`WriteError::Conflict`] if it no longer has the given
    /// resourceVersion.
    pub async fn hold(&self, node: &str, hold: Option<&Value>, version: Option<&str>) -> Result<(), WriteError> {
        let text = hold.map(Value::to_string);
        let mut body = json!({"metadata": {"annotations": {names::ANNOTATION_HOLD: text}}});
        if let Some(version) = version {
            body["metadata"]["resourceVersion"] = json!(version);
        }
        self.patch(&api::all::<Node>(), node, body).await
    }

    /// Removes a holder from kured's lock.
    ///
    /// # Errors
    /// [`WriteError::Conflict`] if the lock changed since it was read.
    pub async fn release_kured_lock(&self, set: &SetLock) -> Result<(), WriteError> {
        match self.calls.call(lock_request(set, USER_MANAGER)?).await {
            // A failed JSON Patch `test` returns 422 without details. The patch itself is valid, so the lock must have
            // changed.
            Err(WriteError::Invalid(_)) => {
                Err(WriteError::Conflict("kured's lock changed since it was read".to_owned()))
            }
            other => other.map(drop),
        }
    }
}
