//! Names the workload of a pod.

use crate::facts::Pod;

/// The kind and name of the pod's workload. `None` for a static pod, and for one that runs to completion.
pub fn workload_of(pod: &Pod) -> Option<(&str, &str)> {
    let own = ("Pod", pod.metadata.name.as_str());
    let (kind, name) = pod.controller.as_ref().map_or(own, |owner| (owner.kind.as_str(), owner.name.as_str()));
    let is_service = pod.restarts_always || matches!(kind, "ReplicaSet" | "StatefulSet" | "DaemonSet");
    (is_service && !pod.mirror).then(|| pod.deployment().map_or((kind, name), |name| ("Deployment", name)))
}
