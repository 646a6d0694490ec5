//! The requests that end a shutdown, for the leader and for the commands.

use k8s_openapi::api::admissionregistration::v1::ValidatingAdmissionPolicyBinding;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{DeleteParams, GetParams, PostParams, Preconditions};
use maint_core::api::names::SHUTDOWN_POLICY;
use maint_core::facts::{FailureKind, Fields, Observation, ShutdownPolicy};
use maint_core::jiff::Timestamp;
use maint_core::shutdown::Binding;

use super::{Calls, WriteError};
use crate::client::api::{self, ApiRequest};

/// The binding of the shutdown's policy, which is absent if it does not exist.
pub(crate) async fn read(calls: &dyn Calls, at: Timestamp) -> Observation<ShutdownPolicy> {
    let read = async {
        let request = api::all::<ValidatingAdmissionPolicyBinding>().get(SHUTDOWN_POLICY, &GetParams::default())?;
        let document = calls.read(request).await?;
        let decoded =
            Fields::root("ValidatingAdmissionPolicyBinding", &document).and_then(|root| ShutdownPolicy::decode(&root));
        decoded.map_err(|malformed| WriteError::Server(malformed.to_string()))
    };

    match read.await {
        Ok(value) => Observation::Known { value, at },
        Err(WriteError::NotFound(_)) => Observation::Absent { at },
        Err(WriteError::Forbidden(detail)) => Observation::Failed { kind: FailureKind::Forbidden, detail, at },
        Err(error) => Observation::Failed { kind: FailureKind::Server, detail: error.to_string(), at },
    }
}

/// Deletes the binding, guarded by the resourceVersion if one is given.
pub(crate) fn lift_request(resource_version: Option<&str>) -> Result<ApiRequest, WriteError> {
    let preconditions = Preconditions { uid: None, resource_version: resource_version.map(str::to_owned) };
    let parameters = DeleteParams::default().preconditions(preconditions);
    Ok(api::all::<ValidatingAdmissionPolicyBinding>().delete(SHUTDOWN_POLICY, &parameters)?)
}

/// Assigns a pending pod to a node. It fails with a conflict if the pod has one already.
pub(crate) fn bind_request(binding: &Binding) -> Result<ApiRequest, WriteError> {
    let (pods, body) = (api::namespaced::<Pod>(&binding.pod.namespace), api::body(&binding.object())?);
    Ok(pods.create_subresource("binding", &binding.pod.name, &PostParams::default(), body)?)
}
