//! The command that pins a workload to a node.

use serde_json::json;

use crate::api::Fix;
use crate::command;
use crate::config::Settings;
use crate::drain::placement::node_content::node_selector;
use crate::facts::Facts;
use crate::text::quoted;

/// The patch that gives all pods of a Deployment or StatefulSet a node selector for `node`. `None` for any other kind.
///
/// It suits only a workload that has no pod with data on another node. One that is away from its data is pinned to
/// the node with that data instead, so that no two messages contradict each other.
pub fn pin_to_node(
    kind: &str,
    namespace: &str,
    name: &str,
    node: &str,
    facts: &Facts,
    settings: &Settings,
) -> Option<Fix> {
    let resource = match kind {
        "Deployment" => "deployment",
        "StatefulSet" => "statefulset",
        _ => return None,
    };

    let left = facts.left_data(&format!("{kind} {namespace}/{name}"), settings);
    let node = match &left {
        Some(left) => left.only_node()?,
        None => node,
    };

    let selector = node_selector(node, facts);
    let (key, value) = selector.split_once('=')?;
    let mut patch = json!({"spec": {"template": {"spec": {"nodeSelector": {key: value}}}}});
    let mut change = format!("add {key}: {value} to its spec.template.spec.nodeSelector");

    // In a rolling update, two pods would write to one directory, or the new one would wait for the port, the device or
    // the volume of the old one.
    if kind == "Deployment" {
        patch["spec"]["strategy"] = json!({"type": "Recreate", "rollingUpdate": null});
        change.push_str(" and set its spec.strategy.type to Recreate");
    }

    let patch = patch.to_string();
    Some(Fix {
        purpose: "to pin such a workload to its node, which restarts its pod",
        command: command!("kubectl -n {} patch {resource} {} -p {}", quoted(namespace), quoted(name), quoted(&patch)),
        at_source: Some(format!(
            "if Flux, Argo CD, Helm or an operator applies {kind} {namespace}/{name}, {change} there"
        )),
    })
}
