//! The servers get a new k3s before the agents, because k3s supports no agent that is newer than a server, not even by a
//! patch release.
//!
//! A request label whose value is a release says that the program is installed. Every restart then starts it, so the rule
//! holds whatever has requested the run. Gate `upgrades` enforces it, and the queue, the roll and the forecast follow it.
//! No server waits for an agent that this rule blocks.

use std::collections::BTreeSet;

use super::requests::requesting_labels;
use crate::config::Settings;
use crate::facts::Node;
use crate::mutant;

/// What precedes the number of the build in a release of k3s or RKE2.
const DISTRIBUTIONS: [&str; 2] = ["k3s", "rke2r"];

/// A release of k3s or RKE2.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Release {
    distribution: &'static str,
    /// The minor version, the patch version and the build.
    numbers: (u32, u32, u32),
}

impl Release {
    /// Parses `v1.34.5+k3s1`, or `v1.34.5-k3s1`, since a label cannot have a plus sign. A release candidate counts as its
    /// release. The version of a kernel or of another program is none.
    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.strip_prefix('v').unwrap_or(text).strip_prefix("1.")?.split(['.', '+', '-']);
        let (minor, patch, last) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?, parts.next_back()?);
        let distribution = DISTRIBUTIONS.into_iter().find(|name| last.starts_with(name))?;
        let build = last.strip_prefix(distribution)?.parse().ok()?;
        Some(Self { distribution, numbers: (minor, patch, build) })
    }

    /// Whether the node runs an earlier release of the same distribution.
    fn is_newer_than_on(self, node: &Node) -> bool {
        let running = Self::parse(&node.kubelet_version).filter(|running| running.distribution == self.distribution);
        running.is_some_and(|running| running.numbers < self.numbers)
    }
}

/// The release that a node starts with its next reboot, and does not run yet.
#[derive(Debug, Clone, Copy)]
pub struct Upgrade<'a> {
    /// The key of the label that names it.
    pub label: &'a str,
    /// The value of that label.
    pub version: &'a str,
    release: Release,
}

impl<'a> Upgrade<'a> {
    /// The newest release that a label requests for the node. One that has outlasted a reboot has not been installed.
    pub fn requested_for(node: &'a Node, settings: &'a Settings) -> Option<Self> {
        let named = requesting_labels(node, settings)
            .filter_map(|(label, version)| Some(Self { label, version, release: Release::parse(version)? }));
        named.filter(|upgrade| upgrade.release.is_newer_than_on(node)).max_by_key(|upgrade| upgrade.release.numbers)
    }

    /// The same for an agent. `None` for a server.
    pub fn of_agent(node: &'a Node, settings: &'a Settings) -> Option<Self> {
        mutant!(UpgradesAgentFirst => return None);
        if node.is_server(settings) { None } else { Self::requested_for(node, settings) }
    }

    /// The servers among these nodes that run an earlier release.
    pub fn older_servers<'n>(&self, nodes: impl Iterator<Item = &'n Node>, settings: &Settings) -> Vec<&'n Node> {
        nodes.filter(|node| node.is_server(settings) && self.release.is_newer_than_on(node)).collect()
    }

    /// Whether a label requests this release for the server too, or a later one.
    pub fn is_requested_for(&self, server: &Node, settings: &Settings) -> bool {
        Upgrade::requested_for(server, settings).is_some_and(|own| own.release.numbers >= self.release.numbers)
    }
}

/// The agents among these nodes that wait for a server among them.
pub fn waiting_agents<'a>(nodes: impl Iterator<Item = &'a Node>, settings: &Settings) -> BTreeSet<&'a str> {
    let mut waiting = BTreeSet::new();
    if settings.requests.labels.is_empty() {
        return waiting;
    }
    let (servers, agents): (Vec<&Node>, Vec<&Node>) = nodes.partition(|node| node.is_server(settings));
    for agent in agents {
        let upgrade = Upgrade::requested_for(agent, settings);
        if upgrade.is_some_and(|upgrade| !upgrade.older_servers(servers.iter().copied(), settings).is_empty()) {
            waiting.insert(agent.metadata.name.as_str());
        }
    }
    waiting
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::api::names::ANNOTATION_TRIGGERS;
    use crate::testing::{node, settings, valid, worker};

    /// The setting under which [`run_k3s`] requests a reboot.
    pub(crate) const LABELS: &str = "requests.labels = ['k3s']";
    pub(crate) const OLD: &str = "v1.33.1+k3s1";
    pub(crate) const NEW: &str = "v1.33.13-k3s2";

    /// Sets the version that a node runs, and the one in its label.
    pub(crate) fn run_k3s(node: &mut Value, running: &str, installed: Option<&str>) {
        node["status"]["nodeInfo"]["kubeletVersion"] = json!(running);
        if let Some(version) = installed {
            node["metadata"]["labels"]["k3s"] = json!(version);
        }
    }

    fn waits(nodes: &[Value]) -> bool {
        !waiting_agents(valid::<Node>(nodes).valid(), &settings(LABELS)).is_empty()
    }

    #[test]
    fn an_agent_waits_only_for_a_release_that_would_put_it_ahead() {
        // What the server runs, what the agent runs, and its label.
        let rows = [
            ("a patch release", OLD, OLD, NEW, true),
            ("numbers are no text", "v1.33.9+k3s1", OLD, "v1.33.10-k3s1", true),
            ("another build", "v1.33.13+k3s1", OLD, NEW, true),
            ("a release candidate", OLD, OLD, "v1.34.0-rc2-k3s1", true),
            ("RKE2", "v1.33.1+rke2r1", "v1.33.1+rke2r1", "v1.33.2-rke2r1", true),
            ("the server runs it", "v1.33.13+k3s2", OLD, NEW, false),
            ("the server is further", "v1.34.0+k3s1", OLD, NEW, false),
            ("the agent is ahead already", OLD, "v1.33.13+k3s2", NEW, false),
            ("a kernel", OLD, OLD, "6.12.48", false),
            ("another program", OLD, OLD, "v1.40.2", false),
            ("another distribution", "v1.33.1", "v1.33.1", NEW, false),
            ("no version", OLD, OLD, "true", false),
        ];
        for (row, of_server, of_agent, label, expected) in rows {
            let mut nodes = [node("server"), worker("agent")];
            run_k3s(&mut nodes[0], of_server, None);
            run_k3s(&mut nodes[1], of_agent, Some(label));
            assert_eq!(waits(&nodes), expected, "{row}");

            let marks = json!({format!("label k3s={label}"): "an earlier boot"}).to_string();
            nodes[1]["metadata"]["annotations"] = json!({ANNOTATION_TRIGGERS: marks});
            assert!(!waits(&nodes), "{row}, although a reboot has not started it");
        }
    }
}
