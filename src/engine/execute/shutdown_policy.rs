//! Reads and removes the binding of the shutdown's policy, for the leader and for the commands.

use k8s_openapi::api::admissionregistration::v1::ValidatingAdmissionPolicyBinding;
use kube::api::{DeleteParams, GetParams, Preconditions};
use maint_core::api::names::SHUTDOWN_POLICY;
use maint_core::facts::{FailureKind, Fields, Observation, ShutdownPolicy};
use maint_core::jiff::Timestamp;

use super::{Calls, WriteError};
use crate::client::api::{self, ApiRequest};

/// The binding, which is absent if it does not exist.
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
