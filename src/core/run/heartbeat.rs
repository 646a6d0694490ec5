//! Decides whether a Node patch that met a conflict is still valid.
//!
//! A kubelet may report its status every few seconds. If the reads of a step take as long, a new step conflicts again.

use super::effect::Effect;
use crate::facts::{Facts, Node};

/// The node's new resourceVersion, if nothing that maint reads has changed but the times of its heartbeats.
pub fn version_after_heartbeat(before: &Node, facts: &Facts) -> Option<String> {
    let now = facts.nodes.named(&before.metadata.name)?;
    let version = &now.metadata.resource_version;
    if *version == before.metadata.resource_version || without_heartbeats(now) != without_heartbeats(before) {
        return None;
    }
    Some(version.clone())
}

fn without_heartbeats(node: &Node) -> Node {
    let mut node = node.clone();
    node.metadata.resource_version.clear();
    for condition in &mut node.conditions {
        condition.last_heartbeat = None;
    }
    node
}

impl Effect {
    /// The precondition of a patch of this version of the node. `None` for any other effect.
    pub fn precondition_on(&mut self, target: &Node) -> Option<&mut String> {
        match self {
            Self::Cordon { node, resource_version, .. }
            | Self::Uncordon { node, resource_version, .. }
            | Self::DropOwner { node, resource_version, .. }
            | Self::ExcludeFromLoadBalancers { node, resource_version, .. }
            | Self::IncludeInLoadBalancers { node, resource_version, .. }
            | Self::MarkVerified { node, resource_version, .. } => {
                let is_same = *node == target.metadata.name && *resource_version == target.metadata.resource_version;
                is_same.then_some(resource_version)
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::known;

    #[test]
    fn only_a_heartbeat_keeps_a_patch_valid() {
        let node = |version: &str, heartbeat: &str| {
            json!({"metadata": {"name": "n1", "uid": "u", "resourceVersion": version}, "spec": {},
                "status": {"nodeInfo": {"bootID": "b"},
                    "conditions": [{"type": "Ready", "status": "True", "lastHeartbeatTime": heartbeat}]}})
        };
        let before = known::<Node>(&[node("1", "2026-11-30T00:00:00Z")]);
        let before = before.named("n1").expect("a node");
        let after = |change: fn(&mut Value)| {
            let mut now = node("2", "2026-11-30T00:00:10Z");
            change(&mut now);
            version_after_heartbeat(before, &Facts { nodes: known::<Node>(&[now]), ..Facts::default() })
        };
        assert_eq!(after(|_| {}).as_deref(), Some("2"));
        assert_eq!(after(|node| node["metadata"]["resourceVersion"] = json!("1")), None);
        assert_eq!(after(|node| node["metadata"]["uid"] = json!("other")), None);
        assert_eq!(after(|node| node["metadata"]["labels"] = json!({"a": "b"})), None);
        assert_eq!(after(|node| node["metadata"]["annotations"] = json!({"maint.dev/hold": "x"})), None);
        assert_eq!(after(|node| node["spec"]["unschedulable"] = json!(true)), None);
        assert_eq!(after(|node| node["status"]["nodeInfo"]["bootID"] = json!("new")), None);
        assert_eq!(after(|node| node["status"]["conditions"][0]["status"] = json!("False")), None);
        assert_eq!(version_after_heartbeat(before, &Facts::default()), None);
    }
}
