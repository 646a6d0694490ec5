//! Writes the admission policies and the roles of a shutdown.

use k8s_openapi::api::admissionregistration::v1::{ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding};
use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, RoleBinding};
use kube::api::{GetParams, PostParams};
use kube::core::Request;
use maint_core::api::Denial;
use maint_core::api::names::{self, SHUTDOWN_POLICY};
use maint_core::jiff::Timestamp;
use maint_core::shutdown::Grant;
use maint_core::shutdown::policy::Rules;
use serde_json::{Value, json};

use super::Shutdowns;
use crate::client::api;
use crate::execute::{WriteError, shutdown_policy};

/// What a dry run shows of the shutdown's policy.
pub(super) enum PolicyEffect {
    /// The API server does not have it yet.
    None,
    /// It keeps pods from being scheduled.
    Blocks,
    /// It denies all Bindings, also those of the start.
    LacksParameter,
}

/// The resources of a policy and of its binding.
fn policy_resources() -> [Request; 2] {
    [api::all::<ValidatingAdmissionPolicy>(), api::all::<ValidatingAdmissionPolicyBinding>()]
}

impl Shutdowns<'_> {
    /// The UID of maint's ClusterRoleBinding, if it is installed.
    async fn owner(&self) -> Result<Option<String>, WriteError> {
        let request = api::all::<ClusterRoleBinding>().get(names::SERVICE_BINDING, &GetParams::default())?;
        match self.requests().calls.read(request).await {
            Ok(binding) => Ok(binding["metadata"]["uid"].as_str().map(str::to_owned)),
            Err(WriteError::NotFound(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Creates or updates each object in its resource.
    async fn apply(&self, resources: [Request; 2], objects: [Value; 2]) -> Result<(), WriteError> {
        for (resource, object) in resources.iter().zip(objects) {
            let name = object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
            match self.create(resource, &object).await {
                Err(WriteError::Conflict(_)) => self.requests().patch(resource, &name, object).await?,
                created => created?,
            }
        }
        Ok(())
    }

    pub(super) async fn block(&self, rules: &Rules) -> Result<(), WriteError> {
        let owner = self.owner().await?;
        self.apply(policy_resources(), [rules.policy(owner.as_deref()), rules.binding(owner.as_deref())]).await
    }

    /// Fails if a user has removed the policy meanwhile.
    pub(super) async fn extend(&self, rules: &Rules) -> Result<(), WriteError> {
        let owner = self.owner().await?;
        let objects = [rules.policy(owner.as_deref()), rules.binding(owner.as_deref())];
        for (resource, object) in policy_resources().iter().zip(objects) {
            self.requests().patch(resource, SHUTDOWN_POLICY, object).await?;
        }
        Ok(())
    }

    /// Confines the service before it gets any role. Tries all namespaces, and returns the last error.
    pub(super) async fn grant(&self, grant: &Grant, earlier: Option<&Grant>) -> Result<(), WriteError> {
        let own = &self.requests().namespace;
        if !grant.is_confined_by(earlier) {
            self.apply(policy_resources(), grant.policy(own, self.owner().await?.as_deref())).await?;
        }

        let mut result = Ok(());
        for (namespace, objects) in grant.roles(earlier, own) {
            let resources = [api::all::<ClusterRole>(), api::namespaced::<RoleBinding>(namespace)];
            result = self.apply(resources, objects).await.and(result);
        }
        result
    }

    /// Tries the policy of the shutdown with this start time by a dry run. Admission comes before the lookup of the
    /// pod, so this needs none.
    pub(super) async fn try_policy(&self, namespace: &str, since: Timestamp) -> Result<PolicyEffect, WriteError> {
        let name = "maint-dry-run";
        let binding =
            json!({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name}, "target": {"name": name}});
        let dry_run = PostParams { dry_run: true, ..PostParams::default() };
        let request =
            api::namespaced::<Pod>(namespace).create_subresource("binding", name, &dry_run, api::body(&binding)?)?;

        let error = match self.requests().calls.call(request).await {
            Ok(_) | Err(WriteError::NotFound(_)) => return Ok(PolicyEffect::None),
            Err(error) => error,
        };
        match error.rejection().filter(|message| message.contains(SHUTDOWN_POLICY)) {
            Some(denial) if denial.contains(&since.to_string()) => Ok(PolicyEffect::Blocks),
            Some(denial) if Denial::classify(denial) == Some(Denial::Policy { lacks_parameter: true }) => {
                Ok(PolicyEffect::LacksParameter)
            }
            // An API server can still have the policy of an earlier command, so this is tried again.
            Some(denial) => Err(WriteError::Server(denial.to_owned())),
            None => Err(error),
        }
    }

    /// Deletes the policy's binding. Returns whether it existed.
    pub(super) async fn lift(&self) -> Result<bool, WriteError> {
        match self.requests().calls.call(shutdown_policy::lift_request(None)?).await {
            Err(WriteError::NotFound(_)) => Ok(false),
            result => result.map(|_| true),
        }
    }

    /// Whether the service may end a shutdown after the power-on.
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn may_service_start(&self) -> Result<bool, WriteError> {
        let attributes = json!({"verb": "delete", "group": "admissionregistration.k8s.io",
            "resource": "validatingadmissionpolicybindings", "name": SHUTDOWN_POLICY});
        let user = format!("system:serviceaccount:{}:{}", self.requests().namespace, names::SERVICE_BINDING);
        let review = json!({"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview",
            "spec": {"user": user, "resourceAttributes": attributes}});
        let request = api::all::<SubjectAccessReview>().create(&PostParams::default(), api::body(&review)?)?;
        Ok(self.requests().calls.call(request).await?["status"]["allowed"] == true)
    }
}
