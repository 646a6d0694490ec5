//! Selects one running container on each node for the `pod-log` probe.

use std::collections::BTreeMap;

use crate::api::SourceId;
use crate::facts::{Fields, Listed, Malformed, Metadata, Node, OwnerReference, Pod, Source, SourceSpec};

/// The parts of a pod that a log request needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogPod {
    name: String,
    node: Option<String>,
    /// The first running container, or `None` if the pod is being deleted.
    container: Option<String>,
    of_daemon_set: bool,
}

impl Source for LogPod {
    /// Part of the matrix source. No gate reads it directly.
    const SPEC: SourceSpec = SourceSpec { id: SourceId::Matrix, ..Pod::OTHERS };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let metadata = Metadata::decode(root)?;
        let mut container = None;
        for status in root.object("status")?.objects("containerStatuses")? {
            if container.is_none() && status.object("state")?.optional_object("running")?.is_some() {
                container = Some(status.str("name")?.to_owned());
            }
        }
        let owners = OwnerReference::list(&root.object("metadata")?)?;
        Ok(Self {
            node: root.object("spec")?.optional_str("nodeName")?.map(str::to_owned),
            container: if metadata.deletion_timestamp.is_some() { None } else { container },
            of_daemon_set: owners.iter().any(|owner| owner.kind == "DaemonSet"),
            name: metadata.name,
        })
    }
}

/// The container whose log is requested to probe a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Log<'a> {
    /// The pod's namespace.
    pub namespace: &'a str,
    /// The pod.
    pub pod: &'a str,
    /// Its container.
    pub container: &'a str,
    /// The node's current boot ID. A result applies only to that boot.
    pub boot_id: &'a str,
}

/// The selected container of each node that has one.
#[derive(Debug, Clone)]
pub struct Logs<'a> {
    namespace: &'a str,
    by_node: BTreeMap<&'a str, Log<'a>>,
}

impl<'a> Logs<'a> {
    /// Selects pods from a namespace. DaemonSet pods are preferred because they survive a drain. Ties are broken by
    /// name.
    pub fn choose(namespace: &'a str, pods: &'a Listed<LogPod>, nodes: &'a Listed<Node>) -> Self {
        let boots: BTreeMap<&str, &str> =
            nodes.valid().map(|node| (node.metadata.name.as_str(), node.boot_id.as_str())).collect();
        let mut pods: Vec<&LogPod> = pods.valid().collect();
        pods.sort_by_key(|pod| (!pod.of_daemon_set, &pod.name));
        let mut by_node = BTreeMap::new();
        for pod in pods {
            if let (Some(node), Some(container)) = (pod.node.as_deref(), pod.container.as_deref())
                && let Some(boot_id) = boots.get(node)
            {
                by_node.entry(node).or_insert(Log { namespace, pod: &pod.name, container, boot_id });
            }
        }
        Self { namespace, by_node }
    }

    /// The selected container of a node.
    ///
    /// # Errors
    /// Returns a message for the user if the node has none.
    pub fn of(&self, node: &str) -> Result<Log<'a>, String> {
        self.by_node.get(node).copied().ok_or_else(|| {
            format!("no pod in namespace {} is running on {node}; apply deploy/pod-log to create one", self.namespace)
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::gates::testing::{NODES, node, valid};

    fn pod(name: &str, node: &str, owner: &str, state: &str) -> Value {
        let owner = json!({"apiVersion": "apps/v1", "kind": owner, "name": "o", "uid": "u", "controller": true});
        json!({
            "metadata": {"name": name, "ownerReferences": [owner]},
            "spec": {"nodeName": node},
            "status": {"containerStatuses": [
                {"name": "late", "state": {"waiting": {}}}, {"name": "main", "state": {state: {}}},
            ]},
        })
    }

    #[test]
    fn a_running_container_that_outlasts_a_drain_is_chosen() {
        let mut ending = pod("e", "worker3", "DaemonSet", "running");
        ending["metadata"]["deletionTimestamp"] = json!("2026-11-30T01:00:00Z");
        let pods = valid(&[
            pod("a", "worker1", "ReplicaSet", "running"),
            pod("b", "worker1", "DaemonSet", "running"),
            pod("c", "worker2", "DaemonSet", "terminated"),
            pod("d", "worker2", "ReplicaSet", "running"),
            ending,
        ]);
        let nodes = valid(&NODES.map(node));
        let logs = Logs::choose("probe", &pods, &nodes);
        let chosen = NODES.map(|node| logs.of(node).ok().map(|log| (log.pod, log.container)));
        assert_eq!(chosen, [Some(("b", "main")), Some(("d", "main")), None]);
    }
}
