//! Checks the DaemonSets that a new pod needs on its node: CSI node plugins, Longhorn's engine images, the DNS
//! cache and the Service proxy.
//!
//! The scheduler ignores their health, so one broken node among healthy ones can still receive the replacement.

use std::collections::{BTreeMap, BTreeSet};

use super::Pods;
use crate::api::{Evidence, Reason, SourceId};
use crate::facts::{Constraints, DaemonSet, Node, PersistentVolume, Pod, Taints};
use crate::gates::support::node_services::{
    is_csi_plugin, is_node_service, serves_all_pods, serves_volumes, settings, words,
};
use crate::gates::support::parallel::{OtherRuns, tolerated_failures};
use crate::gates::support::reading::required;
use crate::gates::support::storage;
use crate::gates::{Check, GateInput};

/// Parts of a CSI driver's name that do not identify it.
const GENERIC_WORDS: [&str; 10] = ["csi", "driver", "storage", "k8s", "kube", "io", "com", "org", "net", "dev"];

/// The name of Longhorn's CSI driver.
pub(super) const LONGHORN_DRIVER: &str = crate::facts::PersistentVolume::LONGHORN_DRIVER;

/// How well a plugin matches a driver. A path or argument with the driver's name outranks any similarity of names.
fn similarity(set: &DaemonSet, driver: &str) -> usize {
    if settings(set).any(|text| text.split(['/', '=']).any(|part| part == driver)) {
        return usize::MAX;
    }
    let name = set.metadata.full_name();
    words(driver).filter(|word| !GENERIC_WORDS.contains(word) && name.contains(word)).count()
}

/// The node services that have fewer Ready pods than desired.
pub(super) fn read<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Vec<&'a DaemonSet> {
    let mut sets = required(check, SourceId::DaemonSets, &input.facts.daemon_sets).unwrap_or_default();
    sets.retain(|set| set.lacks_pods() && is_node_service(set));
    sets
}

pub(super) fn check<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, sets: &[&DaemonSet], pods: Pods<'_, 'a>) {
    if sets.is_empty() {
        return;
    }
    let Some(all_nodes) = required(check, SourceId::Nodes, &input.facts.nodes) else { return };
    let Some(daemons) = required(check, SourceId::DaemonPods, &input.facts.daemon_pods) else { return };
    let mut volumes = Vec::new();
    if sets.iter().any(|set| serves_volumes(set)) {
        volumes = required(check, SourceId::PersistentVolumes, &input.facts.persistent_volumes).unwrap_or_default();
    }
    let (other_runs, limit) = (OtherRuns::from_input(input), tolerated_failures(input));
    let checked: Vec<&Node> = all_nodes
        .into_iter()
        .filter(|node| !node.is_down() && !node.is_ignored(input.settings) && !other_runs.has(&node.metadata.name))
        .collect();
    for set in sets {
        let served = served_volumes(input, set, &volumes);
        if !serves_all_pods(set) && served.is_empty() {
            continue;
        }
        let broken = broken_nodes(set, &daemons, &checked);
        let is_tolerated = u32::try_from(broken.len()).unwrap_or(u32::MAX) < limit;
        let alternatives = if is_tolerated { checked.as_slice() } else { &[] };
        for (node, why) in &broken {
            let (object, name) = (set.metadata.subject("DaemonSet"), &node.metadata.name);
            let message = format!("{object} is not Ready on node {name} ({why})");
            let evidence = Evidence::new(object, format!("Ready pods on {name}"), "none", "1");
            let effect = match pods {
                Pods::Any if is_tolerated => None,
                Pods::Any => Some("new pods cannot work there".to_owned()),
                Pods::Evicted(evicted) => evicted
                    .iter()
                    .map(|entry| entry.pod)
                    .filter(|pod| serves_all_pods(set) || served.iter().any(|volume| volume.is_used_by(pod)))
                    .find(|pod| may_be_stranded_on(input, pod, node, healthy_nodes(alternatives, &broken)))
                    .map(|pod| format!("the replacement of pod {} could not work there", pod.metadata.full_name())),
            };
            if let Some(effect) = effect {
                super::block(check, input, Reason::NodeServiceNotReady, format!("{message}: {effect}"), evidence);
            } else {
                check.warn(Reason::NodeServiceNotReady, message, evidence);
            }
        }
    }
}

fn healthy_nodes<'n>(nodes: &[&'n Node], broken: &[(&Node, String)]) -> impl Iterator<Item = &'n Node> {
    nodes.iter().copied().filter(|node| broken.iter().all(|(other, _)| other.metadata.name != node.metadata.name))
}

/// Whether the pod's replacement fits on the broken node, and on none of the alternatives.
fn may_be_stranded_on<'n>(
    input: &GateInput<'_>,
    pod: &Pod,
    broken: &Node,
    mut alternatives: impl Iterator<Item = &'n Node>,
) -> bool {
    let constraints = Constraints::for_pod(pod, input.facts);
    let fits = |node: &Node| takes_evicted_pods(input, node) && constraints.allow(node, Taints::All);
    fits(broken) && !alternatives.any(fits)
}

fn takes_evicted_pods(input: &GateInput<'_>, node: &Node) -> bool {
    node.metadata.name != input.target && !node.is_cordoned()
}

/// The volumes that run this engine image, or whose driver matches this DaemonSet at least as well as any other.
fn served_volumes<'a>(
    input: &GateInput<'_>,
    set: &DaemonSet,
    volumes: &[&'a PersistentVolume],
) -> Vec<&'a PersistentVolume> {
    if storage::is_engine_image(set) {
        let users = input.facts.longhorn_volumes.valid().filter(|volume| storage::runs_engine_image(volume, set));
        let names: BTreeSet<&String> = users.map(|volume| &*volume.persistent_volume).collect();
        return volumes.iter().copied().filter(|volume| names.contains(&volume.name)).collect();
    }
    let plugins: Vec<&DaemonSet> =
        input.facts.daemon_sets.valid().filter(|set| serves_volumes(set) && is_csi_plugin(set)).collect();
    let mut drivers: BTreeSet<&str> = volumes.iter().filter_map(|volume| volume.csi_driver.as_deref()).collect();
    drivers.retain(|driver| {
        let own = similarity(set, driver);
        own > 0 && plugins.iter().all(|other| similarity(other, driver) <= own)
    });
    volumes
        .iter()
        .copied()
        .filter(|volume| volume.csi_driver.as_deref().is_some_and(|driver| drivers.contains(driver)))
        .collect()
}

/// The nodes that should have a Ready pod of the DaemonSet and do not, each with the cause.
fn broken_nodes<'a>(set: &DaemonSet, pods: &[&Pod], nodes: &[&'a Node]) -> Vec<(&'a Node, String)> {
    let by_node: BTreeMap<&str, &Pod> = set.pods_by_node(pods.iter().copied());
    // If all desired pods exist, a node without one is not selected by the DaemonSet.
    let is_missing_pods = usize::try_from(set.desired).unwrap_or(usize::MAX) > by_node.len();
    let mut broken = Vec::new();
    for &node in nodes {
        match by_node.get(node.metadata.name.as_str()) {
            Some(pod) if !pod.is_ready() => broken.push((node, pod.not_ready_reason())),
            None if is_missing_pods => broken.push((node, "no pod".to_owned())),
            _ => {}
        }
    }
    broken
}
