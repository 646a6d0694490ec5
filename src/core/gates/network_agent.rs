//! Gate `network-agent`: the agents of the network plugin (Cilium, Calico, flannel and others) are Ready. Applies to
//! all scopes.
//!
//! Checks:
//! - Start: no agent rollout is in progress, and every Ready node has a Ready agent and no network taint. In
//!   Cilium's IPAM mode `kubernetes`, or if configured, the pod CIDRs of each CiliumNode match its Node. Agents that reach the API server only through the
//!   target's address cause a warning.
//! - Handover: the same readiness checks, for the other nodes.
//! - Verify: the target's agent has been Ready for 30s since the node returned, and the taint is gone, even after an override. If the target is
//!   a control-plane node, a failing agent on another node warns. It blocks at settle.
//! - Settle: as at the start, but a failure that already existed then only warns.
//!
//! Gate `nodes-ready` handles nodes that are not Ready. Failing workers only warn while there are fewer of them than
//! `max_unavailable`.
//!
//! Why: a node can be Ready while its agent is not (cilium#37477). A taint that is removed too early lets pods start
//! without a network (cilium#29405, cilium#23394, terraform-hcloud-kube-hetzner#270). An agent restart can terminate
//! Longhorn's instance managers (cilium#16669). Agents can lose API access when a control-plane node goes down
//! (cilium#34653, cilium#38365, cilium#31033).
//!
//! Source of truth: `apps/v1` DaemonSets whose selector matches a known plugin, their pods, Nodes and `cilium.io/v2`
//! CiliumNodes. The flannel embedded in k3s has no agent pod. Plugin operators are not checked, because a drain moves
//! them like any other pod.
//!
//! When unknown: a list cannot be read, an object is malformed, or an agent does not report when it became Ready.
//!
//! Runbooks: `runbooks/reasons/NetworkAgent*.md`, `runbooks/reasons/NetworkPodCIDRMismatch.md`

mod agents;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use super::support::reading::{installed, required};
use super::support::storage;
use super::{Batch, Check, GateInput, GateSpec, Options, Read};
use crate::api::{Finding, GateId, Moment, Policy, Reason, SourceId};
use crate::facts::network::{Plugin, is_cilium, plugin_of};
use crate::facts::{DaemonSet, Node};
use agents::AgentChecker;

/// The registry entry of this gate.
pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::NetworkAgent,
    moments: &[Moment::Start, Moment::Handover, Moment::Verify, Moment::Settle],
    reads: &[
        SourceId::Nodes,
        SourceId::DaemonSets,
        SourceId::NetworkAgentPods,
        SourceId::CiliumNodes,
        SourceId::CiliumConfig,
    ],
    reasons: &[
        Reason::NetworkAgentNotReady,
        Reason::NetworkAgentJustReady,
        Reason::NetworkAgentRollingOut,
        Reason::NetworkAgentTaint,
        Reason::NetworkAgentPinnedToTarget,
        Reason::NetworkPodCIDRMismatch,
    ],
    default_policy: Policy::Require,
    doc: "network plugin agents (Cilium, Calico, flannel and others) are Ready",
    check,
    options: Options { batch: Batch::UniformExcept(outliers), ..Options::DEFAULT },
};

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::NetworkAgent, input);
    let Some(daemon_sets) = required(&mut check, SourceId::DaemonSets, &input.facts.daemon_sets) else {
        return check.finish_early();
    };
    let agents: Vec<(Plugin, &DaemonSet)> =
        daemon_sets.into_iter().filter_map(|set| Some((plugin_of(set)?, set))).collect();
    if agents.is_empty() {
        let message = "no network plugin DaemonSet was found (the flannel embedded in k3s has none)";
        return check.not_applicable(Reason::NotInstalled, message);
    }
    let pods = required(&mut check, SourceId::NetworkAgentPods, &input.facts.network_agent_pods);
    let nodes: Option<Vec<&Node>> = required(&mut check, SourceId::Nodes, &input.facts.nodes);
    let mut note = "";
    if let (Some(pods), Some(nodes)) = (pods, nodes) {
        let checker = AgentChecker::new(input, &nodes, &pods);
        let mut problems = checker.check_all(&mut check);
        problems.extend(checker.taints());
        if input.settings.network_agent.pod_cidrs_must_agree && input.moment != Moment::Verify {
            let because = "[network_agent] pod_cidrs_must_agree is set";
            let listed = storage::required(&mut check, SourceId::CiliumNodes, &input.facts.cilium_nodes, because);
            if let Some(listed) = listed {
                problems.extend(checker.pod_cidrs(&listed.items));
            }
        } else if input.moment != Moment::Verify {
            match uses_node_cidrs(&mut check, input, &agents) {
                Some(true) => {
                    let listed = installed(input, &mut check, SourceId::CiliumNodes, &input.facts.cilium_nodes);
                    problems.extend(checker.foreign_pod_cidrs(&listed.unwrap_or_default()));
                }
                Some(false) => {}
                None => note = "; pod CIDRs were not evaluated (no ConfigMap cilium-config)",
            }
        }
        checker.report(&mut check, problems);
    }
    let mut names: Vec<&str> = agents.iter().map(|(plugin, _)| plugin.name).collect();
    names.dedup();
    let names = names.join(", ");
    check.finish(match input.moment {
        Moment::Verify => format!("the {names} agent on {} is Ready", input.target),
        Moment::Handover => format!("the {names} agents are Ready on all other nodes"),
        _ => format!("the {names} agents are Ready on all nodes{note}"),
    })
}

/// Whether Cilium takes its pod CIDRs from the Nodes (IPAM mode `kubernetes`). `None` if its ConfigMap was not read.
fn uses_node_cidrs<'a>(
    check: &mut Check<'a>,
    input: &'a GateInput<'a>,
    agents: &[(Plugin, &DaemonSet)],
) -> Option<bool> {
    let Some((_, cilium)) = agents.iter().find(|(_, set)| is_cilium(set)) else { return Some(false) };
    let Read::Known(configs) = check.read(SourceId::CiliumConfig, &input.facts.cilium_config) else { return None };
    let mut own = configs.into_iter().filter(|config| config.namespace == cilium.metadata.namespace);
    Some(own.any(|config| config.ipam.as_deref() == Some("kubernetes")))
}

/// Whether the target is known to lack a Ready agent. With most plugins, only pods with the node's network then start there.
pub fn is_failing_on_target(input: &GateInput<'_>) -> bool {
    if !input.facts.network_agent_pods.is_complete() {
        return false;
    }

    let nodes = Vec::from_iter(input.facts.nodes.valid());
    let pods = Vec::from_iter(input.facts.network_agent_pods.valid());
    let problems = AgentChecker::new(input, &nodes, &pods).check_all(&mut Check::new(GateId::NetworkAgent, input));
    problems.iter().any(|problem| problem.node == input.target)
}

/// The nodes whose finding at the start may differ from the rest: those that are not Ready, have a problem, or whose
/// address is in an agent's environment.
fn outliers<'a>(input: &'a GateInput<'a>) -> BTreeSet<&'a str> {
    let facts = input.facts;
    let all: Vec<&Node> = facts.nodes.valid().collect();
    let pods: Vec<_> = facts.network_agent_pods.valid().collect();
    let checker = AgentChecker::new(input, &all, &pods);
    let mut problems = checker.taints();
    problems.extend(checker.check_all(&mut Check::new(GateId::NetworkAgent, input)));
    let mut values = BTreeSet::new();
    for daemon_set in facts.daemon_sets.valid().filter(|set| plugin_of(set).is_some()) {
        values.extend(
            daemon_set.containers.iter().flat_map(|container| &container.env).filter_map(|(_, value)| value.as_ref()),
        );
    }
    if input.settings.network_agent.pod_cidrs_must_agree {
        problems.extend(checker.pod_cidrs(&facts.cilium_nodes.valid().collect::<Vec<_>>()));
    } else if facts.cilium_config.valid().any(|config| config.ipam.as_deref() == Some("kubernetes")) {
        problems.extend(checker.foreign_pod_cidrs(&facts.cilium_nodes.valid().collect::<Vec<_>>()));
    }
    let failing: BTreeSet<&str> = problems.iter().map(|problem| problem.node).collect();
    let mut outliers = BTreeSet::new();
    for node in facts.nodes.valid() {
        let name = node.metadata.name.as_str();
        if failing.contains(name) || !node.is_ready() || node.internal_ips.iter().any(|ip| values.contains(ip)) {
            outliers.insert(name);
        }
    }
    outliers
}
