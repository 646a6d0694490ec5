//! Gates about the cluster say the same at the start to every worker that is well, but for its name.
//!
//! Nodes that stand out for a gate are asked one by one. Of the others two are asked, and only if their answers agree
//! the rest gets the same. A gate that is not listed here is asked for every node.

use std::collections::BTreeSet;

use super::super::reading::deletion_taint;
use super::super::{
    GateInput, GateSpec, backups, control_plane, coredns_spread, etcd, kubelet_reachability, network_agent, nodes,
    nodes_ready, static_pods,
};
use crate::api::names::ANNOTATION_HOLD;
use crate::api::{Finding, GateId, Phase, SourceId};
use crate::facts::Node;

/// The answer for each input; none where the gate has to be asked for each.
pub(super) fn check_each(gate: &GateSpec, nobody: &GateInput<'_>, inputs: &[GateInput<'_>]) -> Option<Vec<Finding>> {
    let apart = standing_out(gate, nobody)?;
    let workers = nobody.facts.nodes.good().filter(|node| is_plain(nobody, node));
    let plain: BTreeSet<&str> =
        workers.map(|node| node.metadata.name.as_str()).filter(|name| !apart.contains(name)).collect();
    // From the end, since sentences and evidence name the first nodes of a list.
    let mut samples = inputs.iter().rev().filter(|input| plain.contains(input.target));
    let (one, other) = (samples.next()?, samples.next()?);
    let (model, proof) = ((gate.check)(one), (gate.check)(other));
    let names_its_node = model != proof;
    let made_for = |target: &str| if names_its_node { readdressed(&model, one.target, target) } else { model.clone() };
    let answer =
        |input: &GateInput<'_>| if plain.contains(input.target) { made_for(input.target) } else { (gate.check)(input) };
    (made_for(other.target) == proof).then(|| inputs.iter().map(answer).collect())
}

/// A worker that counts like any other.
fn is_plain(nobody: &GateInput<'_>, node: &Node) -> bool {
    let ignored = nobody.settings.limits.ignore_nodes.contains(&node.metadata.name);
    !node.is_control_plane() && !etcd::is_marked(node) && !ignored
}

/// The plain workers for which a gate may answer otherwise; too many cost time only.
fn standing_out<'a>(gate: &GateSpec, nobody: &'a GateInput<'a>) -> Option<BTreeSet<&'a str>> {
    let facts = nobody.facts;
    let nodes_that = |are: &dyn Fn(&Node) -> bool| -> BTreeSet<&'a str> {
        facts.nodes.good().filter(|node| are(node)).map(|node| node.metadata.name.as_str()).collect()
    };
    let runs = facts.maintenances.good();
    Some(match gate.id {
        GateId::CorednsReplicas | GateId::CorednsHpa | GateId::Attachments | GateId::Upgrades => BTreeSet::new(),
        GateId::Control => nodes_that(&|node| node.metadata.annotations.contains_key(ANNOTATION_HOLD)),
        GateId::Window => runs
            .filter(|run| run.opening.is_some() && run.phase == Phase::Cancelled)
            .map(|run| run.node_name.as_str())
            .collect(),
        GateId::Exclusive => {
            let mut apart = nodes_that(&|node| node.is_cordoned() || deletion_taint(node).is_some());
            apart.extend(nodes_that(&|node| nodes::not_ready(node).is_some()));
            apart.extend(runs.filter(|run| run.in_flight()).map(|run| run.node_name.as_str()));
            // Holders of kured's lock, wherever it is and whatever its format.
            let texts = facts.daemon_sets.good().flat_map(|one| one.metadata.annotations.values());
            apart.extend(texts.flat_map(|text| text.split(ends_a_name)));
            apart
        }
        GateId::NodesReady => nodes_ready::unwell(nobody),
        GateId::CorednsSpread => coredns_spread::standing_out(nobody),
        GateId::Databases => {
            let mut apart = BTreeSet::new();
            for source in gate.reads {
                let pods = match source {
                    SourceId::Nodes | SourceId::CnpgClusters => continue,
                    SourceId::CnpgPods => &facts.cnpg_pods,
                    SourceId::DatabasePods => &facts.database_pods,
                    // It might tie a database to any node.
                    _ => return None,
                };
                apart.extend(pods.good().filter_map(|pod| pod.node_name.as_deref()));
            }
            apart
        }
        GateId::NetworkAgent => network_agent::standing_out(nobody),
        GateId::Backups => backups::standing_out(nobody),
        GateId::StaticPods => static_pods::standing_out(nobody),
        GateId::ControlPlane => {
            let servers = facts.api_servers.known().map_or(&[][..], Vec::as_slice);
            let mut apart = nodes_that(&|node| servers.iter().any(|server| control_plane::serves(server, node)));
            apart.extend(nobody.settings.control_plane.etcd_members.iter().map(String::as_str));
            let pods = facts.control_plane_pods.good().filter_map(|pod| pod.0.as_deref());
            apart.extend(pods.filter(|pod| pod.is_component("etcd")).filter_map(|pod| pod.node_name.as_deref()));
            apart
        }
        GateId::KubeletReachability => kubelet_reachability::standing_out(nobody),
        _ => return None,
    })
}

/// The finding of one node, said to another.
fn readdressed(finding: &Finding, from: &str, to: &str) -> Finding {
    let mut finding = finding.clone();
    let evidence = finding.evidence.iter_mut();
    let texts = evidence.flat_map(|one| [&mut one.object, &mut one.field, &mut one.value, &mut one.wanted]);
    for text in texts.chain([&mut finding.message]) {
        *text = renamed(text, from, to);
    }
    finding
}

/// Names of nodes are DNS subdomains.
fn ends_a_name(c: char) -> bool {
    !c.is_ascii_alphanumeric() && c != '-' && c != '.'
}

/// A text with another name wherever a node's name stands as a whole: `worker1` is not in `worker10`.
pub(crate) fn renamed(text: &str, from: &str, to: &str) -> String {
    let mut new = String::with_capacity(text.len());
    for word in text.split_inclusive(ends_a_name) {
        match word.strip_prefix(from).filter(|end| end.chars().all(ends_a_name)) {
            Some(end) => new.extend([to, end]),
            None => new.push_str(word),
        }
    }
    new
}
