//! The canary's pod: without privilege, token or volume. Its result is its termination message.

use kube::Resource as _;
use maint_core::api::names;
use maint_core::api::record::Maintenance;
use maint_core::config::Canary;
use serde_json::{Value, json};

/// The kubelet ends the pod so many seconds after the run gave it up, which by then has noted why it was stuck.
const SPARE_SECONDS: i64 = 60;
/// The user of maint's image.
const USER: i64 = 65532;
const RESULT_FILE: &str = "/dev/termination-log";

/// The pod. It is bound to the node by name: the node is cordoned, the scheduler would not place it.
pub(super) fn manifest(canary: &Canary, record: &Maintenance, name: &str, node: &str, mark: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": name, "namespace": names::CANARY,
            "labels": {"app.kubernetes.io/managed-by": "maint", "app.kubernetes.io/name": names::CANARY},
            "annotations": {names::ANNOTATION_CANARY: mark},
            // So that it goes with a record whose finalizer somebody took off.
            "ownerReferences": Vec::from_iter(record.owner_ref(&())),
        },
        "spec": {
            "nodeName": node,
            "restartPolicy": "Never",
            "serviceAccountName": names::CANARY,
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "activeDeadlineSeconds": canary.timeout_seconds + SPARE_SECONDS,
            "tolerations": [{"operator": "Exists"}],
            "securityContext": {
                "runAsNonRoot": true, "runAsUser": USER, "runAsGroup": USER, "seccompProfile": {"type": "RuntimeDefault"},
            },
            "containers": [{
                "name": names::CANARY,
                "image": canary.image,
                "imagePullPolicy": if canary.always_pull { "Always" } else { "IfNotPresent" },
                "args": [
                    "canary", "--name", canary.name, "--queries", canary.queries.to_string(),
                    "--max-lost", canary.max_lost.to_string(), "--result-file", RESULT_FILE,
                ],
                "terminationMessagePath": RESULT_FILE,
                "terminationMessagePolicy": "FallbackToLogsOnError",
                "securityContext": {
                    "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]},
                },
                // It asks for nothing, or the kubelet of a full node would refuse it.
                "resources": {"requests": {"cpu": "0", "memory": "0"}, "limits": {"memory": "128Mi"}},
            }],
        },
    })
}
