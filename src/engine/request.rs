//! Writes that need only operator permissions: creating a Maintenance, sending it commands, halting, and holding a
//! node.
//!
//! These writes need no lease and cannot change a cordon, a pod or a Maintenance's status. The leader manages kured's
//! lock. The only exception here is the operator command that removes a holder, by compare-and-swap.

mod dry_run;
mod events;
mod inspect;

use std::sync::Arc;

use http::Method;
use maint_core::api::record::{Maintenance, MaintenanceReport, OperatorCommand};
use maint_core::api::{Acceptance, LastQuery, Unhalt, names};
use maint_core::plan::{LockChange, SetLock};
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::execute::{BodyFormat, Calls, KubeCalls, RECORDS, REPORTS, WriteError, lock_patch};
use crate::runtime::Clock;

/// The spec fields that may change after creation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Field {
    /// Approve an unattended request.
    Approved,
    /// Verify again, or continue as if verification had passed.
    Resume,
    /// Cancel the run.
    Cancel,
    /// Claim the external action.
    Claimed,
    /// Report that the external action has finished.
    ActionDone,
}

impl Field {
    /// The field's name in the spec.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Approved => "approved",
            Self::Resume => "resume",
            Self::Cancel => "cancel",
            Self::Claimed => "claimed",
            Self::ActionDone => "actionDone",
        }
    }
}

/// The change to kured's lock when the user removes a holder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReleasedLock {
    /// Namespace of the DaemonSet.
    pub namespace: String,
    /// Name of the DaemonSet.
    pub daemon_set: String,
    /// The annotation key.
    pub key: String,
    /// The value that was read. Nothing is written if it has changed since.
    pub before: String,
    /// The remaining value. `None` removes the annotation.
    pub after: Option<String>,
}

/// Sends operator writes through a kube client or another [`Calls`] implementation.
#[derive(Clone)]
pub struct Requests<C = KubeCalls> {
    calls: C,
    clock: Clock,
    namespace: String,
}

impl Requests {
    /// Creates a client for maint's namespace.
    pub fn new(client: kube::Client, clock: Clock, namespace: String) -> Self {
        Self::with_calls(KubeCalls::new(client, clock.clone()), clock, namespace)
    }
}

impl<C> Requests<C> {
    /// Creates a client for maint's namespace that sends its requests through `calls`.
    pub const fn with_calls(calls: C, clock: Clock, namespace: String) -> Self {
        Self { calls, clock, namespace }
    }
}

impl<C: Calls> Requests<C> {
    async fn call(&self, method: Method, path: &str, form: BodyFormat, body: Value) -> Result<Arc<Value>, WriteError> {
        self.calls.call(method, path, form, body).await
    }

    /// Creates a Maintenance.
    ///
    /// # Errors
    /// [`WriteError::Conflict`] if the name is taken, [`WriteError::NotFound`] if the CRD is missing.
    pub async fn create(&self, record: &Maintenance) -> Result<Maintenance, WriteError> {
        let body = serde_json::to_value(record).map_err(|error| WriteError::Invalid(error.to_string()))?;
        let response =
            self.call(Method::POST, &format!("{RECORDS}?fieldManager=maint-cli"), BodyFormat::Json, body).await?;
        Maintenance::deserialize(&*response).map_err(|error| WriteError::Server(format!("invalid response: {error}")))
    }

    /// Creates a pending Maintenance on behalf of the service. Returns false if another replica already created it.
    ///
    /// # Errors
    /// [`WriteError::NotFound`] if the CRD is missing. See [`WriteError`] for the rest.
    pub async fn create_pending(&self, record: &Maintenance) -> Result<bool, WriteError> {
        let body = serde_json::to_value(record).map_err(|error| WriteError::Invalid(error.to_string()))?;
        match self.call(Method::POST, &format!("{RECORDS}?fieldManager=maint"), BodyFormat::Json, body).await {
            Ok(_) => Ok(true),
            Err(WriteError::Conflict(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Records kured's query in a Maintenance annotation, with the resourceVersion as a precondition.
    ///
    /// # Errors
    /// [`WriteError::Conflict`] if the Maintenance changed since it was read. The next query retries the write.
    pub async fn record_query(&self, record: &Maintenance, query: &LastQuery) -> Result<(), WriteError> {
        let text = serde_json::to_string(query).map_err(|error| WriteError::Invalid(error.to_string()))?;
        let body = json!({"metadata": {
            "resourceVersion": record.metadata.resource_version,
            "annotations": {names::ANNOTATION_ASKED: text},
        }});
        let name = record.metadata.name.as_deref().unwrap_or_default();
        self.call(Method::PATCH, &format!("{RECORDS}/{name}?fieldManager=maint"), BodyFormat::Merge, body)
            .await
            .map(drop)
    }

    /// Accepts a post-check that did not pass, so that runs can start again.
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn accept(&self, report: &str, command: &Acceptance) -> Result<MaintenanceReport, WriteError> {
        let (path, body) =
            (format!("{REPORTS}/{report}?fieldManager=maint-cli"), json!({"spec": {"accepted": command}}));
        let response = self.call(Method::PATCH, &path, BodyFormat::Merge, body).await?;
        MaintenanceReport::deserialize(&*response)
            .map_err(|error| WriteError::Server(format!("invalid response: {error}")))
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
        let mut body = json!({"spec": {field.as_str(): command}});
        if let Some(version) = resource_version {
            body["metadata"] = json!({"resourceVersion": version});
        }
        self.call(Method::PATCH, &format!("{RECORDS}/{name}?fieldManager=maint-cli"), BodyFormat::Merge, body).await?;
        Ok(())
    }

    /// Marks a pending Maintenance as superseded by a newer one.
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn supersede(&self, name: &str, by: &str) -> Result<(), WriteError> {
        let body = json!({"spec": {"supersededBy": by}});
        self.call(Method::PATCH, &format!("{RECORDS}/{name}?fieldManager=maint-cli"), BodyFormat::Merge, body).await?;
        Ok(())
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
        let base = format!("/api/v1/namespaces/{}/configmaps", self.namespace);
        let text = document.map(Value::to_string);
        let patch = json!({"data": {key: text}});
        let one = format!("{base}/{}?fieldManager=maint-cli", names::CONTROL_CONFIG_MAP);
        match self.call(Method::PATCH, &one, BodyFormat::Merge, patch).await {
            Err(WriteError::NotFound(_)) if document.is_none() => Ok(()),
            Err(WriteError::NotFound(_)) => {
                let body = json!({
                    "apiVersion": "v1", "kind": "ConfigMap",
                    "metadata": {"name": names::CONTROL_CONFIG_MAP, "namespace": self.namespace},
                    "data": {key: text},
                });
                self.call(Method::POST, &format!("{base}?fieldManager=maint-cli"), BodyFormat::Json, body)
                    .await
                    .map(drop)
            }
            other => other.map(drop),
        }
    }

    /// Removes the halt and records who did, for the notification.
    pub async fn unhalt(&self, unhalt: &Unhalt) -> Result<(), WriteError> {
        let (namespace, name) = (&self.namespace, names::CONTROL_CONFIG_MAP);
        let path = format!("/api/v1/namespaces/{namespace}/configmaps/{name}?fieldManager=maint-cli");
        let patch =
            json!({"data": {names::CONTROL_HALT_KEY: null, names::CONTROL_UNHALT_KEY: json!(unhalt).to_string()}});
        match self.call(Method::PATCH, &path, BodyFormat::Merge, patch).await {
            Err(WriteError::NotFound(_)) => Ok(()),
            other => other.map(drop),
        }
    }

    /// Puts a node on hold, or releases it (`None`). Writes only the annotation.
    ///
    /// # Errors
    /// [`WriteError::NotFound`] if the node does not exist.
    pub async fn hold(&self, node: &str, hold: Option<&Value>) -> Result<(), WriteError> {
        let text = hold.map(Value::to_string);
        let body = json!({"metadata": {"annotations": {names::ANNOTATION_HOLD: text}}});
        let path = format!("/api/v1/nodes/{node}?fieldManager=maint-cli");
        self.call(Method::PATCH, &path, BodyFormat::Merge, body).await.map(drop)
    }

    /// Removes a holder from kured's lock.
    ///
    /// # Errors
    /// [`WriteError::Conflict`] if the lock changed since it was read.
    pub async fn release_kured_lock(&self, lock: &ReleasedLock) -> Result<(), WriteError> {
        let set = SetLock {
            namespace: lock.namespace.clone(),
            name: lock.daemon_set.clone(),
            key: lock.key.clone(),
            before: Some(lock.before.clone()),
            after: lock.after.clone(),
            why: LockChange::Release,
        };
        let path = format!(
            "/apis/apps/v1/namespaces/{}/daemonsets/{}?fieldManager=maint-cli",
            lock.namespace, lock.daemon_set
        );
        match self.call(Method::PATCH, &path, BodyFormat::Patch, lock_patch(&set)).await {
            // A failed JSON Patch `test` returns 422 without details. The patch itself is valid, so the lock must have
            // changed.
            Err(WriteError::Invalid(_)) => {
                Err(WriteError::Conflict("kured's lock changed since it was read".to_owned()))
            }
            other => other.map(drop),
        }
    }
}
