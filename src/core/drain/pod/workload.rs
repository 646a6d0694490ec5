//! Names the workload of a pod.

use crate::facts::{Pod, cnpg};

/// The kind and name of the pod's workload. `None` for a static pod, and for one that runs to completion.
pub fn workload_of(pod: &Pod) -> Option<(&str, &str)> {
    let own = ("Pod", pod.metadata.name.as_str());
    let (kind, name) = pod.controller.as_ref().map_or(own, |owner| (owner.kind.as_str(), owner.name.as_str()));
    let is_service = pod.restarts_always || matches!(kind, "ReplicaSet" | "StatefulSet" | "DaemonSet");
    if !is_service || pod.mirror {
        return None;
    }
    Some(pod.deployment().map_or((kind, name), |name| ("Deployment", name)))
}

/// The ReplicaSets of one Deployment count as one workload.
pub(in crate::drain) fn is_same_workload(first: &Pod, other: &Pod) -> bool {
    first.metadata.namespace == other.metadata.namespace
        && (first.controller == other.controller
            || first.deployment().is_some_and(|name| other.deployment() == Some(name)))
}

/// The pod's CloudNativePG cluster as `namespace/name`, if it is an instance.
pub(in crate::drain) fn cluster_of_instance(pod: &Pod) -> Option<String> {
    Some(format!("{}/{}", pod.metadata.namespace, cnpg::instance_of(pod)?))
}
