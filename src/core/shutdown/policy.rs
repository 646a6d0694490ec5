//! The admission policy that keeps pods from being scheduled. It changes no workload, so nothing has to be restored.

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::api::names::{ANNOTATION_SHUTDOWN, SERVICE_BINDING, SHUTDOWN_POLICY};
use crate::command;
use crate::command::Command;
use crate::facts::Namespace;

const API_VERSION: &str = "admissionregistration.k8s.io/v1";

/// The command that lets pods start without maint.
pub fn lift_command() -> Command {
    command!("kubectl delete validatingadmissionpolicybinding {SHUTDOWN_POLICY}")
}

/// The ValidatingAdmissionPolicy. The scheduler copies its message to each pending pod. `owner` is the UID of maint's
/// ClusterRoleBinding, with which the garbage collector removes it when maint is uninstalled.
pub fn policy(owner: Option<&str>) -> Value {
    let message = format!("the cluster is shut down; to end that, run maint start, or {}", lift_command().line());
    json!({
        "apiVersion": API_VERSION,
        "kind": "ValidatingAdmissionPolicy",
        "metadata": metadata(owner),
        "spec": {
            "failurePolicy": "Fail",
            "matchConstraints": {"resourceRules": [
                {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods/binding", "bindings"]},
            ]},
            "validations": [{"expression": "false", "reason": "Forbidden", "message": message}],
        },
    })
}

/// Its binding, which applies it to all namespaces but the spared ones.
pub fn binding(owner: Option<&str>, since: Timestamp, spared: &[String]) -> Value {
    let mut metadata = metadata(owner);
    metadata["annotations"] = json!({ANNOTATION_SHUTDOWN: since});
    let others = json!({"key": Namespace::NAME_LABEL, "operator": "NotIn", "values": spared});
    json!({
        "apiVersion": API_VERSION,
        "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": metadata,
        "spec": {
            "policyName": SHUTDOWN_POLICY,
            "validationActions": ["Deny"],
            "matchResources": {"namespaceSelector": {"matchExpressions": [others]}},
        },
    })
}

fn metadata(owner: Option<&str>) -> Value {
    let reference = |uid| json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding", "name": SERVICE_BINDING, "uid": uid});
    json!({"name": SHUTDOWN_POLICY, "ownerReferences": Vec::from_iter(owner.map(reference))})
}
