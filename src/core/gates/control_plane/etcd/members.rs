//! Discovers the nodes that run an etcd member.

use crate::api::{Evidence, Part, Reason, SourceId};
use crate::facts::{Distribution, Node, Pod};
use crate::gates::support::listing::Listing;
use crate::gates::support::reading::{mirror_pods, node_exists};
use crate::gates::{Check, GateInput, control_plane};

/// An etcd member.
#[derive(Clone, Copy)]
pub(super) struct Member<'a> {
    pub node: &'a Node,
    pub signal: Signal<'a>,
}

/// The indicator of a member's health, in addition to the health of its node.
#[derive(Clone, Copy)]
pub(super) enum Signal<'a> {
    /// The node condition of k3s and RKE2.
    Condition,
    /// kubeadm's static pod, or `None` if it is missing.
    StaticPod(Option<&'a Pod>),
    /// No indicator, because etcd is a system service. On Talos, each API server uses only its local member, so
    /// `/readyz` covers it.
    NodeOnly,
}

/// Finds the members. Returns `None` and adds an unknown to the check if the list may be incomplete.
pub(super) fn find<'a>(
    check: &mut Check<'a>,
    input: &'a GateInput<'a>,
    nodes: &Listing<'a, Node>,
) -> Option<Vec<Member<'a>>> {
    let declared = &input.settings.control_plane.etcd_members;
    if let Some(name) = declared.iter().find(|name| !node_exists(input, name)) {
        let message = format!("[control_plane] etcd_members names {name}, which is not a node of this cluster");
        let evidence = Evidence::new(Part::Configuration, "control_plane.etcd_members", name, "node names");
        check.unknown(Reason::EtcdMembersUnknown, message, evidence);
        return None;
    }
    let mut pods = Vec::new();
    if !nodes.items.iter().any(|node| node.has_voter_condition()) {
        pods = mirror_pods(check, SourceId::ControlPlanePods, &input.facts.control_plane_pods)
            .filter(|pods| pods.complete)?
            .items;
        pods.retain(|pod| pod.is_component("etcd"));
    }
    // A member whose manifest was lost has no pod but still counts toward quorum.
    let is_stacked = nodes.items.iter().any(|node| node.is_control_plane() && pod_on(node, &pods).is_some());
    let mut members = Vec::new();
    for &node in &nodes.items {
        if let Some(signal) = signal_of(node, &pods, declared, is_stacked) {
            members.push(Member { node, signal });
        }
    }
    Some(members)
}

fn pod_on<'a>(node: &Node, pods: &[&'a Pod]) -> Option<&'a Pod> {
    pods.iter().copied().find(|pod| pod.node_name.as_ref() == Some(&node.metadata.name))
}

/// The indicator of the node's member, or `None` if it has no member. `is_stacked` says whether any control-plane node
/// has one of etcd's `pods`.
fn signal_of<'a>(node: &Node, pods: &[&'a Pod], declared: &[String], is_stacked: bool) -> Option<Signal<'a>> {
    let is_declared = declared.contains(&node.metadata.name);
    match pod_on(node, pods) {
        _ if node.has_voter_condition() => Some(Signal::Condition),
        // A former member that is still declared must not pass as a healthy one.
        _ if is_declared && node.condition(Node::VOTER_CONDITION).is_some() => Some(Signal::Condition),
        Some(pod) => Some(Signal::StaticPod(Some(pod))),
        None if is_declared && pods.is_empty() => Some(Signal::NodeOnly),
        None if is_declared => Some(Signal::StaticPod(None)),
        None if !declared.is_empty() => None,
        None if node.is_control_plane() && is_stacked => Some(Signal::StaticPod(None)),
        None if node.is_control_plane() && node.distribution == Distribution::Talos => Some(Signal::NodeOnly),
        None if node.is_etcd() => Some(Signal::Condition),
        None => None,
    }
}

/// Explains why no member was found, and warns if the nodes may still run etcd. Returns `None` for a managed control
/// plane.
pub(super) fn explain_absence(
    check: &mut Check<'_>,
    input: &GateInput<'_>,
    nodes: &Listing<'_, Node>,
) -> Option<String> {
    let servers: Vec<&Node> = nodes.items.iter().copied().filter(|node| is_server(input, node)).collect();
    match servers.as_slice() {
        [] => None,
        _ if input.settings.control_plane.external_datastore => Some("the datastore is declared external".to_owned()),
        [only] if only.distribution == Distribution::K3s => {
            Some("a single k3s server without etcd has no quorum to lose".to_owned())
        }
        _ => {
            let message = "etcd quorum was not checked, because no member was found: set etcd_members or external_datastore \
                           under [control_plane]";
            check.warn(
                Reason::EtcdMembersUnknown,
                message,
                Evidence::new(Part::Etcd, "members", "not found", "found or declared"),
            );
            Some(String::new())
        }
    }
}

/// Whether the node is a server by its role, or because an API server runs on it.
fn is_server(input: &GateInput<'_>, node: &Node) -> bool {
    let servers = input.facts.api_servers.known().map_or(&[][..], Vec::as_slice);
    node.is_server(input.settings) || servers.iter().any(|server| control_plane::serves(server, node))
}
