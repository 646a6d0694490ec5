//! Keeps an agent from starting a newer k3s than a server runs. See [`crate::scheduling::upgrades`].

use crate::api::{Evidence, Reason, Subject};
use crate::code;
use crate::facts::Node;
use crate::gates::{GateInput, Problem};
use crate::scheduling::upgrades::Upgrade;
use crate::text::{list, quoted};

/// The maximum number of servers in a message.
const MAX_NAMES: usize = 5;

/// The servers that must run the target's new release first, as a problem.
pub(super) fn problem(input: &GateInput<'_>) -> Option<Problem> {
    let (facts, settings) = (input.facts, input.settings);
    let upgrade = Upgrade::of_agent(facts.nodes.named(input.target)?, settings)?;
    let servers = upgrade.older_servers(facts.nodes.valid(), settings);
    let (first, Upgrade { label, version, .. }) = (&servers.first()?.metadata.name, upgrade);

    let running = servers.iter().map(|server| format!("{} runs {}", server.metadata.name, server.kubelet_version));
    let message = format!(
        "{} would start {version}, which the servers must run first: {}",
        input.target,
        list(running, MAX_NAMES)
    );
    let evidence: Vec<Evidence> = servers.iter().map(|server| version_evidence(server, version)).collect();
    let problem = Problem::block(Reason::ServerNotUpgraded, message, evidence);

    // A Plan labels one node after another, so it may not have reached a server yet.
    let is_installing =
        facts.upgrade_plans.valid().any(|plan| !plan.metadata.is_untrusted && !plan.applying.is_empty());
    let unrequested = servers.iter().filter(|server| !is_installing && !upgrade.is_requested_for(server, settings));
    let unrequested: Vec<&String> = unrequested.map(|server| &server.metadata.name).collect();
    if unrequested.is_empty() {
        let now = code!("maint reboot {}", quoted(first));
        return Some(problem.needs(format!("the servers to reboot, in a window or now with {now}")));
    }
    Some(problem.lasting().needs(format!(
        "{version} to be installed and started on {}, where no label {label} requests it",
        list(unrequested, MAX_NAMES)
    )))
}

fn version_evidence(server: &Node, expected: &str) -> Evidence {
    let object = Subject::node(&server.metadata.name);
    Evidence::new(object, "status.nodeInfo.kubeletVersion", server.kubelet_version.as_str(), expected)
}
