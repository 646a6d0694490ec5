//! Garbage collection of orphaned objects, and of pods on deleted or long-unreachable nodes.

use jiff::Timestamp;
use serde_json::Value;

use super::{State, Write, nodes, observe};
use crate::apiserver::{ObjectKey, Store, object};

/// The garbage collector for ReplicaSets, pods and roles, and the pod garbage collector.
pub fn collect(store: &Store) -> Vec<Write> {
    let mut writes = Vec::new();
    for (group, resource) in [("apps", "replicasets"), ("", "pods")] {
        for found in store.all(group, resource) {
            let key = ObjectKey::new(group, resource, object::namespace(found), object::name(found));
            let node = object::text(found, "/spec/nodeName");
            if !node.is_empty() && store.object(&ObjectKey::node(node)).is_none() {
                writes.push(Write::End(key));
            } else if observe::owner(&key, Some(found)).is_some_and(|owner| is_gone(store, &owner)) {
                writes.push(Write::Delete(key));
            }
        }
    }
    writes.extend(orphaned_roles(store).map(Write::Remove));
    writes
}

/// The owner of maint's own pods is never stored, because the scenario replaces them itself.
fn is_gone(store: &Store, owner: &ObjectKey) -> bool {
    store.object(owner).is_none() && *owner != ObjectKey::new("apps", "statefulsets", "maint", "maint")
}

/// The Roles and RoleBindings that belong to the binding of an admission policy that is gone.
fn orphaned_roles(store: &Store) -> impl Iterator<Item = ObjectKey> {
    const RBAC: &str = "rbac.authorization.k8s.io";
    let is_orphaned = |role: &Value| {
        let owner = object::text(role, "/metadata/ownerReferences/0/uid");
        let mut bindings = store.all("admissionregistration.k8s.io", "validatingadmissionpolicybindings");
        !owner.is_empty() && !bindings.any(|binding| object::uid(binding) == owner)
    };

    ["clusterroles", "rolebindings"].into_iter().flat_map(move |resource| {
        let orphaned = store.all(RBAC, resource).filter(move |role| is_orphaned(role));
        orphaned.map(move |role| ObjectKey::new(RBAC, resource, object::namespace(role), object::name(role)))
    })
}

/// Taint-based eviction. Pods on a node that stays unreachable are deleted, but terminate only when its kubelet
/// returns. DaemonSet pods tolerate the taint indefinitely.
pub fn unreachable(state: &State, store: &Store, node: &str, now: Timestamp) -> Vec<Write> {
    let found = store.object(&ObjectKey::node(node)).filter(|node| !object::is_true(node, "Ready"));
    let Some(ready) = found.and_then(|node| object::condition(node, "Ready")) else { return Vec::new() };
    let since = object::time(ready, "/lastTransitionTime");
    nodes::pods_on(store, node)
        .filter(|pod| !object::is_deleting(pod) && object::text(pod, "/metadata/ownerReferences/0/kind") != "DaemonSet")
        .filter(|pod| nodes::is_older(since, own_toleration(pod).unwrap_or(state.settings.toleration), now))
        .map(|pod| Write::Delete(ObjectKey::pod(object::namespace(pod), object::name(pod))))
        .collect()
}

/// For how long the pod says that it tolerates an unreachable node.
fn own_toleration(pod: &serde_json::Value) -> Option<std::time::Duration> {
    let tolerations = pod["spec"]["tolerations"].as_array()?;
    let own = tolerations.iter().find(|one| one["key"] == "node.kubernetes.io/unreachable")?;
    own["tolerationSeconds"].as_u64().map(std::time::Duration::from_secs)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_orphaned_pod_is_deleted_but_no_replica_of_maint() {
        let mut store = Store::new(1, Timestamp::UNIX_EPOCH);
        for name in ["maint", "gone"] {
            let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": name, "controller": true});
            let metadata = json!({"name": format!("{name}-1"), "namespace": "maint", "ownerReferences": [owner]});
            store.seed(json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata}), Timestamp::UNIX_EPOCH);
        }

        assert!(matches!(&collect(&store)[..], [Write::Delete(key)] if key.name == "gone-1"));
    }
}
