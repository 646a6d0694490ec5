//! What the service waits for after the power-on, before it lets pods start.

use std::collections::BTreeSet;

use super::spared::is_needed_by_pods;
use crate::api::{Shutdown, SourceId};
use crate::config::Settings;
use crate::facts::longhorn::ProcessState;
use crate::facts::{Facts, Node};
use crate::gates::other_pods::is_small_cluster;
use crate::post_check::{PodStatuses, unready_longhorn};
use crate::text::list;

/// The sources that [`awaited`] reads.
pub const SOURCES: [SourceId; 5] = [
    SourceId::Nodes,
    SourceId::DaemonSets,
    SourceId::WorkloadPods,
    SourceId::LonghornNodes,
    SourceId::LonghornInstanceManagers,
];

/// The most nodes that are named.
const MAX_NAMES: usize = 10;

/// Whether a node has booted since the shutdown.
pub fn has_booted(shutdown: &Shutdown, node: &Node) -> bool {
    shutdown.boots.get(&node.metadata.name).is_some_and(|boot| *boot != node.boot_id && !node.boot_id.is_empty())
}

/// The nodes of the shutdown that are Ready and have not booted since.
pub fn nodes_in_old_boot<'a>(shutdown: &Shutdown, facts: &'a Facts, settings: &Settings) -> Vec<&'a str> {
    let expected = facts.nodes.valid().filter(|node| shutdown.awaits(&node.metadata.name));
    let running = expected.filter(|node| node.is_ready() && !has_booted(shutdown, node) && !node.is_ignored(settings));
    running.map(|node| node.metadata.name.as_str()).collect()
}

/// The nodes of the shutdown that are not Ready in a new boot. One that was deleted is not waited for.
pub fn missing_nodes<'a>(shutdown: &Shutdown, facts: &'a Facts) -> Vec<&'a str> {
    let expected = facts.nodes.valid().filter(|node| shutdown.awaits(&node.metadata.name));
    expected
        .filter(|node| !node.is_ready() || !has_booted(shutdown, node))
        .map(|node| node.metadata.name.as_str())
        .collect()
}

/// What is not back yet. `None` if pods can start, and their volumes would find all replicas.
pub fn awaited(shutdown: &Shutdown, facts: &Facts, settings: &Settings) -> Option<String> {
    let missing = missing_nodes(shutdown, facts);
    if !missing.is_empty() {
        return Some(format!("a new boot of {}", list(missing, MAX_NAMES)));
    }

    let is_read = facts.nodes.is_complete()
        && facts.daemon_sets.is_complete()
        && facts.longhorn_nodes.is_complete_or_absent()
        && facts.longhorn_instance_managers.is_complete_or_absent()
        && (facts.workload_pods.is_complete() || !is_small_cluster(facts, settings));
    if !is_read {
        return Some("the state of the network and the storage to be read".to_owned());
    }

    let statuses = PodStatuses::from_facts(facts, settings);
    let mut nodes = facts.nodes.valid().filter(|node| has_booted(shutdown, node));
    nodes.find_map(|node| unready_service(node, &statuses, facts, settings).or_else(|| longhorn(node, facts)))
}

/// The nodes in a new boot that are known to have a service that is not Ready yet, or to have none.
pub fn without_ready_services<'a>(shutdown: &Shutdown, facts: &'a Facts, settings: &Settings) -> Vec<&'a Node> {
    if !(facts.daemon_sets.is_complete() && facts.workload_pods.is_complete()) {
        return Vec::new();
    }

    let sets = facts.daemon_sets.valid().filter(|set| is_needed_by_pods(set));
    let served: BTreeSet<&str> =
        sets.flat_map(|set| set.pods_by_node(facts.workload_pods.valid()).into_keys()).collect();
    let statuses = PodStatuses::from_facts(facts, settings);
    let booted = facts.nodes.valid().filter(|node| has_booted(shutdown, node));
    booted
        .filter(|node| {
            !served.contains(node.metadata.name.as_str()) || unready_service(node, &statuses, facts, settings).is_some()
        })
        .collect()
}

/// The first service of the node, for the network or the storage, whose pod is not Ready.
fn unready_service(node: &Node, statuses: &PodStatuses<'_>, facts: &Facts, settings: &Settings) -> Option<String> {
    node_service(node, statuses, facts).or_else(|| unready_longhorn(node, statuses, facts, settings))
}

fn node_service(node: &Node, statuses: &PodStatuses<'_>, facts: &Facts) -> Option<String> {
    let name = node.metadata.name.as_str();
    facts.daemon_sets.valid().filter(|set| is_needed_by_pods(set)).find_map(|set| {
        let pod = *set.pods_by_node(facts.workload_pods.valid()).get(name)?;
        (!statuses.is_ready(pod)).then(|| format!("DaemonSet {} on {name}", set.metadata.full_name()))
    })
}

/// Longhorn schedules an engine's replicas by these statuses.
fn longhorn(node: &Node, facts: &Facts) -> Option<String> {
    let name = &node.metadata.name;
    let member = facts.longhorn_nodes.valid().find(|member| member.metadata.name == name.as_str())?;
    let managers = || facts.longhorn_instance_managers.valid().filter(|manager| manager.node == *name);
    let has_manager =
        node.unschedulable || managers().next().is_none() || managers().any(|one| one.state == ProcessState::Running);
    (!member.is("Ready") || !has_manager).then(|| format!("Longhorn on {name}"))
}
