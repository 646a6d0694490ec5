//! The invariant that no agent gets a new k3s before the servers.

use serde_json::Value;

use super::views::{self, node_of};
use super::{History, Rules, Violation};
use crate::apiserver::object;
use crate::cluster::installed_k3s;

/// `servers-upgrade-first`: no run starts on an agent that would boot a k3s that a server does not run yet.
pub fn servers_upgrade_first(_: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    history.replay(|objects, step| {
        for run in views::started(step).filter(|run| !views::overrides_gate(run, "upgrades")) {
            let Some(agent) = views::node(objects, node_of(run)).filter(|node| !is_server(node)) else { continue };
            let Some(new) = installed_k3s(agent).filter(|new| new != running(agent)) else { continue };

            let mut nodes = views::all(objects, "", "nodes").map(|(_, node)| node);
            if let Some(server) = nodes.find(|node| is_server(node) && running(node) != new) {
                let what = format!("{} would boot {new} before {}", node_of(run), object::name(server));
                found.push(Violation { invariant: "servers-upgrade-first", step: step.number, what });
            }
        }
    });
    found
}

fn is_server(node: &Value) -> bool {
    views::label(node, "node-role.kubernetes.io/control-plane").is_some()
}

fn running(node: &Value) -> &str {
    object::text(node, "/status/nodeInfo/kubeletVersion")
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};
    use crate::cluster::K3S_LABEL;

    /// Installs a new k3s on agent n1, and starts its run while the servers run this version.
    fn start_agent(history: &mut HistoryBuilder, of_servers: &str) {
        history.edit("world", "n1", |node| node["metadata"]["labels"] = json!({K3S_LABEL: "v1.34.5-k3s1"}));
        for name in ["n2", "n3"] {
            history.edit("world", name, |node| {
                node["metadata"]["labels"] = json!({"node-role.kubernetes.io/control-plane": "true"});
                node["status"]["nodeInfo"] = json!({"kubeletVersion": of_servers});
            });
        }
        history.start("n1");
    }

    pub(crate) const SERVERS_UPGRADE_FIRST: &[Row] = &[
        ("the servers run it", false, |history| start_agent(history, "v1.34.5+k3s1")),
        ("they do not", true, |history| start_agent(history, "v1.34.4+k3s1")),
    ];
}
