//! The admission of a pod's Binding. Of all admission policies, only that of a shutdown is modeled.

use maint_core::api::names::SHUTDOWN_POLICY;
use serde_json::json;

use super::object::At as _;
use super::select::Labels;
use super::{ObjectKey, Store, object};

/// Why no pod of the namespace may be scheduled, if so.
pub fn denial(store: &Store, namespace: &str) -> Option<String> {
    let stored =
        |resource| store.object(&ObjectKey::new("admissionregistration.k8s.io", resource, "", SHUTDOWN_POLICY));
    let (policy, binding) = (stored("validatingadmissionpolicies")?, stored("validatingadmissionpolicybindings")?);

    let selector = Labels::of_object(binding.at("/spec/matchResources/namespaceSelector"))?;
    selector.matches(&json!({"metadata": {"labels": {"kubernetes.io/metadata.name": namespace}}})).then(|| {
        let message = object::text(policy, "/spec/validations/0/message");
        format!(
            "ValidatingAdmissionPolicy '{SHUTDOWN_POLICY}' with binding '{SHUTDOWN_POLICY}' denied request: {message}"
        )
    })
}
