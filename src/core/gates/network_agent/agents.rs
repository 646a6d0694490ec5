//! Checks the network agents and network taints of each node.

use std::collections::{BTreeMap, BTreeSet};

use crate::api::{Evidence, GateId, Moment, Reason, Status, Subject};
use crate::facts::network::{Plugin, is_cilium, plugin_of};
use crate::facts::working::readiness_changed;
use crate::facts::{CiliumNode, Condition, DaemonSet, Node, Pod};
use crate::gates::support::baseline::was_failing;
use crate::gates::support::nodes;
use crate::gates::support::nodes::is_other_worker;
use crate::gates::support::parallel::tolerated_failures;
use crate::gates::{Check, GateInput, Problem};

/// How long the target's agent must be Ready after the node returns, in seconds (cilium#29405).
const READY_SECONDS: i64 = 30;

/// Taints that mark a node's network as not ready: Cilium's, and the one for the NetworkUnavailable condition.
const TAINTS: [&str; 2] = ["node.cilium.io/agent-not-ready", "node.kubernetes.io/network-unavailable"];

/// The nodes to check at this moment, and the agent pods of all nodes.
pub(super) struct AgentChecker<'a> {
    input: &'a GateInput<'a>,
    /// Keyed by name. The target is included even if it is not Ready.
    checked: BTreeMap<&'a str, &'a Node>,
    pods: &'a [&'a Pod],
    target: Option<&'a Node>,
}

/// A problem on one node.
pub(super) struct NodeProblem<'a> {
    pub(super) node: &'a str,
    problem: Problem,
}

impl<'a> AgentChecker<'a> {
    pub(super) fn new(input: &'a GateInput<'a>, all: &'a [&'a Node], pods: &'a [&'a Pod]) -> Self {
        let target = all.iter().copied().find(|node| node.metadata.name == input.target);
        let with_others = match input.moment {
            Moment::Verify => target.is_none_or(Node::is_control_plane),
            _ => true,
        };
        let mut checked = Vec::new();
        if with_others {
            checked.extend(nodes::idle_others(input, all).into_iter().filter(|node| !node.is_down()));
        }
        if input.moment != Moment::Handover {
            checked.extend(target);
        }
        let checked = checked.into_iter().map(|node| (node.metadata.name.as_str(), node)).collect();
        Self { input, checked, pods, target }
    }

    /// Checks all agent DaemonSets, like [`Self::check_daemon_set`].
    pub(super) fn check_all(&self, check: &mut Check<'_>) -> Vec<NodeProblem<'a>> {
        let mut problems = Vec::new();
        for daemon_set in self.input.facts.daemon_sets.valid() {
            if let Some(plugin) = plugin_of(daemon_set) {
                problems.extend(self.check_daemon_set(check, plugin, daemon_set));
            }
        }
        problems
    }

    /// Checks one agent DaemonSet. Adds DaemonSet problems to the check and returns per-node problems.
    fn check_daemon_set(&self, check: &mut Check<'_>, plugin: Plugin, daemon_set: &DaemonSet) -> Vec<NodeProblem<'a>> {
        let mut by_node: BTreeMap<&str, Vec<&Pod>> = BTreeMap::new();
        for pod in self.pods.iter().filter(|pod| is_agent_of(daemon_set, pod)) {
            if let Some(node) = pod.node_name.as_deref() {
                by_node.entry(node).or_default().push(pod);
            }
        }
        if self.input.moment != Moment::Verify {
            let agents = by_node.iter().flat_map(|(node, pods)| {
                let is_away = self.input.facts.is_away(node, self.input.settings);
                pods.iter().map(move |pod| (&pod.metadata, is_away))
            });
            check_rollout(check, plugin, daemon_set, daemon_set.lags_only_away(agents));
        }
        if self.input.moment == Moment::Start {
            self.warn_if_pinned(check, plugin, daemon_set);
        }
        // If all desired agents exist, a node without one is not selected by the DaemonSet.
        let lacking = usize::try_from(daemon_set.desired).unwrap_or(usize::MAX) > by_node.len();
        let mut problems = Vec::new();
        for name in self.checked.keys().copied() {
            match by_node.get(name) {
                Some(pods) => problems.extend(self.check_node(name, plugin, pods)),
                None if lacking => problems.push(missing(name, plugin, daemon_set)),
                None => {}
            }
        }
        problems
    }

    /// Checks that the node has a Ready agent. At verify, the target's agent must have been Ready for `READY_SECONDS`.
    fn check_node(&self, node: &'a str, plugin: Plugin, pods: &[&Pod]) -> Option<NodeProblem<'a>> {
        let Some(pod) = pods.iter().find(|pod| pod.is_ready()) else {
            let pod = pods.first()?;
            let (object, condition) = (pod.metadata.subject("Pod"), ready_condition(pod));
            let value = match condition {
                _ if pod.is_terminating() => "being deleted",
                Some(condition) => condition.status.as_str(),
                None => "missing",
            };
            let message = format!("the {} agent on node {node} is not Ready ({object})", plugin.name);
            let since = condition.and_then(|condition| condition.last_transition);
            let evidence = Evidence::new(object, "status.conditions[Ready]", value, "True");
            let problem = Problem::block(Reason::NetworkAgentNotReady, message, evidence).since(since);
            return Some(NodeProblem { node, problem });
        };
        if self.input.moment != Moment::Verify || node != self.input.target {
            return None;
        }
        let object = pod.metadata.subject("Pod");
        let returned = self.input.run.and_then(|run| run.returned_at);
        let since = readiness_changed(pod);
        let (Some(since), Some(returned)) = (since, returned) else {
            let message = format!("cannot determine when the {} agent on {node} became Ready", plugin.name);
            let evidence = Evidence::new(object, "status.conditions[Ready].lastTransitionTime", "missing", "a time");
            let (status, reason) = (Status::Unknown, Reason::ObservationMalformed);
            return Some(NodeProblem { node, problem: Problem::new(status, reason, message, evidence) });
        };
        // A Ready time before the node returned belongs to the previous boot, so count from the return.
        let since = since.max(returned);
        let age = self.input.now.duration_since(since).as_secs();
        if age >= READY_SECONDS {
            return None;
        }
        let message = format!(
            "the {} agent on node {node} has been Ready for only {} (minimum {})",
            plugin.name,
            crate::text::duration(age),
            crate::text::duration(READY_SECONDS)
        );
        let field = "status.conditions[Ready].lastTransitionTime";
        let evidence = Evidence::new(object, field, since.to_string(), format!(">= {READY_SECONDS}s ago"));
        Some(NodeProblem {
            node,
            problem: Problem::block(Reason::NetworkAgentJustReady, message, evidence).since(since),
        })
    }

    /// Warns about what the agents cannot do while the target is down, if they reach the API server only there.
    fn warn_if_pinned(&self, check: &mut Check<'_>, plugin: Plugin, daemon_set: &DaemonSet) {
        let Some(target) = self.target else { return };
        let (facts, name) = (self.input.facts, self.input.target);
        let object = daemon_set.metadata.subject("DaemonSet");

        // An agent answers ARP for an address only while it renews a Lease (`pkg/l2announcer` in Cilium).
        let mut configs =
            facts.cilium_config.valid().filter(|config| config.namespace == daemon_set.metadata.namespace);
        let announces = is_cilium(daemon_set) && configs.any(|config| config.has_l2_announcements);
        let addresses = "the load balancer addresses that they announce are unreachable";

        // With a single server, no other address can help.
        if target.is_control_plane() && facts.nodes.valid().filter(|node| node.is_control_plane()).count() == 1 {
            if announces {
                let message =
                    format!("the Cilium agents lose the only API server while {name} is down, so {addresses}");
                let evidence = Evidence::new(object, "API servers on other nodes", "0", ">= 1");
                let problem = Problem::warn(Reason::NetworkAgentPinnedToTarget, message, evidence);
                check.push(problem.needs_more_nodes("more control-plane nodes to keep the API available"));
            }
            return;
        }

        let hosts =
            daemon_set.containers.iter().flat_map(|container| &container.env).filter(|(key, _)| key == API_HOST);
        let Some(host) = hosts.filter_map(|(_, value)| value.as_ref()).find(|host| target.internal_ips.contains(host))
        else {
            return;
        };
        let also = if announces { format!(", and {addresses}") } else { String::new() };
        let message = format!(
            "the {} agents reach the API server only at {host} (node {name}); no agent can start while that node is \
             down{also}",
            plugin.name
        );
        let evidence =
            Evidence::new(object, format!("env {API_HOST}"), host, "127.0.0.1 or a highly available address");
        check.warn(Reason::NetworkAgentPinnedToTarget, message, evidence);
    }

    /// Reports taints that mark a node's network as not ready.
    pub(super) fn taints(&self) -> Vec<NodeProblem<'a>> {
        let mut problems = Vec::new();
        for (&name, &node) in &self.checked {
            for taint in node.taints.iter().filter(|taint| TAINTS.contains(&taint.key.as_str())) {
                let message = format!("node {name} has taint {}: its network is not ready", taint.key);
                let evidence = Evidence::new(Subject::node(name), "spec.taints", &taint.key, "removed");
                let (status, reason) = (Status::Block, Reason::NetworkAgentTaint);
                problems.push(NodeProblem { node: name, problem: Problem::new(status, reason, message, evidence) });
            }
        }
        problems
    }

    /// Checks that each agent allocates addresses from the pod CIDRs that Kubernetes assigned to its node.
    pub(super) fn pod_cidrs(&self, of_agents: &[&CiliumNode]) -> Vec<NodeProblem<'a>> {
        let of_agents: BTreeMap<&str, &[String]> =
            of_agents.iter().map(|node| (node.metadata.name.as_str(), node.pod_cidrs.as_slice())).collect();
        let mut problems = Vec::new();
        for (&name, &node) in &self.checked {
            let mut assigned = node.pod_cidrs.clone();
            let mut used = of_agents.get(name).map_or_else(Vec::new, |used| used.to_vec());
            assigned.sort_unstable();
            used.sort_unstable();
            if !assigned.is_empty() && assigned == used {
                continue;
            }
            let (assigned, used) = (format_cidrs(&assigned), format_cidrs(&used));
            let message = format!("the agent on node {name} uses pod CIDRs {used}, but the Node has {assigned}");
            let evidence = Evidence::new(Subject::new("CiliumNode", name), "spec.ipam.podCIDRs", used, assigned);
            let (status, reason) = (Status::Block, Reason::NetworkPodCIDRMismatch);
            problems.push(NodeProblem { node: name, problem: Problem::new(status, reason, message, evidence) });
        }
        problems
    }

    /// Like [`Self::pod_cidrs`], but only for agents that use a CIDR that their Node does not have. An agent may use
    /// one address family of a dual-stack Node, or take its CIDRs from annotations if the Node has none.
    pub(super) fn foreign_pod_cidrs(&self, of_agents: &[&CiliumNode]) -> Vec<NodeProblem<'a>> {
        let foreign: BTreeSet<&str> = of_agents
            .iter()
            .filter(|agent| self.has_foreign_cidr(agent))
            .map(|node| node.metadata.name.as_str())
            .collect();
        let mut problems = self.pod_cidrs(of_agents);
        problems.retain(|problem| foreign.contains(problem.node));
        problems
    }

    fn has_foreign_cidr(&self, agent: &CiliumNode) -> bool {
        let Some(node) = self.checked.get(agent.metadata.name.as_str()) else { return false };
        !node.pod_cidrs.is_empty() && agent.pod_cidrs.iter().any(|cidr| !node.pod_cidrs.contains(cidr))
    }

    /// Adds the per-node problems to the check. Their severity depends on how many workers fail, for any reason.
    pub(super) fn report(&self, check: &mut Check<'_>, problems: Vec<NodeProblem<'_>>) {
        let workers: BTreeSet<&str> =
            problems.iter().map(|problem| problem.node).filter(|name| self.is_other_worker(name)).collect();
        let limit = tolerated_failures(self.input);
        let tolerated = u32::try_from(workers.len()).unwrap_or(u32::MAX) < limit;
        let after = matches!(self.input.moment, Moment::Verify | Moment::Settle);
        // The cordon does not help another node. A run that leaves its node cordoned does not settle.
        let settles = self.input.moment == Moment::Verify && self.input.run.is_some_and(|run| !run.was_unschedulable);
        for NodeProblem { node, problem } in problems {
            // A user overrides the target's agent in order to repair it. Pods that moved there would have no network.
            let can_be_old = after && !(self.input.moment == Moment::Verify && node == self.input.target);
            let is_old =
                can_be_old && problem.evidence.iter().any(|one| was_failing(self.input, GateId::NetworkAgent, one));
            check.push(if tolerated && self.is_other_worker(node) {
                problem.excused(&format!("tolerated while fewer than {limit} workers are failing (max_unavailable)"))
            } else if is_old {
                problem.excused("already the case before the run")
            } else if settles && node != self.input.target {
                problem.excused("no other run starts until it recovers")
            } else {
                problem
            });
        }
    }

    fn is_other_worker(&self, name: &str) -> bool {
        self.checked.get(name).is_some_and(|node| is_other_worker(self.input, node))
    }
}

fn is_agent_of(daemon_set: &DaemonSet, pod: &Pod) -> bool {
    pod.is_owned_by("DaemonSet", &daemon_set.metadata) && !pod.is_finished()
}

fn ready_condition(pod: &Pod) -> Option<&Condition> {
    pod.conditions.iter().find(|condition| condition.kind == "Ready")
}

fn missing<'a>(node: &'a str, plugin: Plugin, daemon_set: &DaemonSet) -> NodeProblem<'a> {
    let object = daemon_set.metadata.subject("DaemonSet");
    let message = format!("node {node} has no {} agent ({object})", plugin.name);
    let evidence = Evidence::new(Subject::node(node), format!("pods of {object}"), "none", "1 Ready pod");
    let reason = Reason::NetworkAgentNotReady;
    NodeProblem { node, problem: Problem::block(reason, message, evidence) }
}

fn check_rollout(check: &mut Check<'_>, plugin: Plugin, daemon_set: &DaemonSet, lags_only_away: bool) {
    let generation = daemon_set.metadata.generation;
    let unobserved = generation != Some(daemon_set.observed_generation);
    // With OnDelete, outdated pods remain until they are deleted, so they do not indicate a rollout.
    let behind = !daemon_set.on_delete && daemon_set.updated < daemon_set.desired;
    if !unobserved && !behind {
        return;
    }
    let object = daemon_set.metadata.subject("DaemonSet");
    let (name, updated, desired) = (plugin.name, daemon_set.updated, daemon_set.desired);
    let (message, evidence) = if unobserved {
        let observed = daemon_set.observed_generation;
        let expected = generation.map_or_else(|| "a generation".to_owned(), |expected| expected.to_string());
        let message = format!("a rollout of the {name} agents is about to start ({object})");
        (message, Evidence::new(object, "status.observedGeneration", observed.to_string(), expected))
    } else {
        let message = format!("rollout in progress: {updated} of {desired} {name} agents updated ({object})");
        let field = "status.updatedNumberScheduled";
        (message, Evidence::new(object, field, updated.to_string(), desired.to_string()))
    };
    if lags_only_away {
        let message = format!("{message}; the others are on ignored nodes that are down");
        return check.warn(Reason::NetworkAgentRollingOut, message, evidence);
    }
    check.block(Reason::NetworkAgentRollingOut, message, evidence);
}

/// The API server address for agents that bypass the `kubernetes` Service (`k8sServiceHost` in Cilium's chart).
const API_HOST: &str = "KUBERNETES_SERVICE_HOST";

fn format_cidrs(cidrs: &[String]) -> String {
    if cidrs.is_empty() { "none".to_owned() } else { cidrs.join(", ") }
}
