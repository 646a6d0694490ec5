//! Finds what can keep the replacement of a stopped pod from starting.

use std::cell::OnceCell;
use std::collections::BTreeSet;

use super::destination::destinations;
use super::{move_cost, node_content};
use crate::config::Then;
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::pod::classify::Disposition;
use crate::drain::pod::loss::Loss;
use crate::drain::pod::obstacle::{EvictionHarm, pod_security};
use crate::drain::pod::workload::workload_of;
use crate::facts::{Node, PersistentVolume, Pod};

/// Finds the obstacles to the replacements of a node's pods. They do not change the drain, so a view does not store them.
#[derive(Debug)]
pub struct ReplacementCheck<'v, 'a> {
    view: &'v DrainView<'a>,
    /// The known pods that are not on the node.
    elsewhere: Vec<&'v Pod>,
    /// The nodes that lack one of this node's CSI drivers. They are found once for all pods.
    lacking_drivers: OnceCell<Vec<&'a Node>>,
}

impl<'v, 'a> ReplacementCheck<'v, 'a> {
    /// `elsewhere` are the known pods that are not on the node.
    pub const fn new(view: &'v DrainView<'a>, elsewhere: Vec<&'v Pod>) -> Self {
        Self { view, elsewhere, lacking_drivers: OnceCell::new() }
    }

    /// Returns the obstacles for a pod that the drain removes.
    pub fn after_drain(&self, entry: &PodEntry<'a>) -> Vec<EvictionHarm> {
        if !is_replaced(entry) {
            return Vec::new();
        }
        let view = self.view;
        let found = [
            node_content::host_data(view, entry),
            node_content::host_device(view, entry),
            node_content::missing_image(view, entry),
            missing_driver(view, entry, &self.lacking_drivers),
            pod_security(view.facts, entry.pod, false),
            shared_claim(view, entry, &self.elsewhere),
        ];
        found.into_iter().flatten().chain(other_losses(view, entry)).collect()
    }

    /// Whether the pod must not be evicted until a user accepts the harm.
    pub fn needs_user(entry: &PodEntry<'_>, obstacle: &EvictionHarm) -> bool {
        obstacle.breaks_application() && entry.is_protected()
    }

    /// Returns the obstacles for a pod that goes down with the node. A graceful node shutdown ends the pod, and its
    /// controller creates another.
    pub fn after_reboot(&self, pod: &Pod) -> Vec<EvictionHarm> {
        if !pod.is_recreated() {
            return Vec::new();
        }
        pod_security(self.view.facts, pod, true).into_iter().collect()
    }
}

fn is_replaced(entry: &PodEntry<'_>) -> bool {
    let is_evicted = matches!(entry.disposition, Disposition::Evict(_)) && entry.treatment.then == Then::Evict;
    is_evicted && entry.pod.is_recreated()
}

/// The losses of a pod that cannot stay, except those that are also found for pods that the user lets move.
fn other_losses<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>) -> Vec<EvictionHarm> {
    let Some(why) = &entry.cannot_stay else { return Vec::new() };
    let selector = || node_content::node_selector(view.node, view.facts);
    let can_leave = || node_content::other_nodes(view, entry).next().is_some();

    let mut obstacles = Vec::new();
    for loss in move_cost::losses(view, entry) {
        let blocks = why.blocks(&loss, view.trigger);
        obstacles.push(match loss {
            Loss::OnlyNode(taint) => EvictionHarm::Tainted(taint),
            Loss::State(volumes) => EvictionHarm::State { volumes, blocks },
            Loss::PossibleState(volumes) => EvictionHarm::PossibleState(volumes),
            Loss::Certificates(volumes) => EvictionHarm::Certificates(volumes),
            Loss::SystemData(paths) if can_leave() => EvictionHarm::SystemData { paths, selector: selector() },
            Loss::Address(address) if can_leave() => EvictionHarm::Address { address, selector: selector() },
            Loss::Dependencies(_) | Loss::Admission | Loss::SystemData(_) | Loss::Address(_) => continue,
        });
    }
    obstacles
}

/// The scheduler does not check that a node has a volume's driver, and a pod stays on the node that it was bound to.
fn missing_driver<'a>(
    view: &DrainView<'a>,
    entry: &PodEntry<'a>,
    lacking: &OnceCell<Vec<&'a Node>>,
) -> Option<EvictionHarm> {
    let (facts, pod) = (view.facts, entry.pod);
    // Unless the pod's own node lists a driver, the input does not show where it runs.
    let here = facts.nodes.named(view.node).filter(|node| !node.csi_drivers.is_empty())?;
    // A new ephemeral volume with a topology is provisioned only where its driver runs.
    let anywhere = facts.volumes_in_use(pod).filter(|volume| volume.nodes.is_empty());
    let of_volumes = facts.volumes_of(pod).chain(anywhere).filter_map(|volume| volume.csi_driver.as_ref());
    let mut drivers: BTreeSet<&String> = of_volumes.chain(&pod.placement.inline_drivers).collect();
    drivers.retain(|driver| has_driver(here, driver));
    if drivers.is_empty() {
        return None;
    }
    let lacking = lacking.get_or_init(|| facts.nodes.valid().filter(|node| lacks_a_driver_of(node, here)).collect());
    let nodes: Vec<&Node> = destinations(view, entry, lacking.iter().copied()).collect();
    let driver = *drivers.iter().find(|driver| nodes.iter().any(|node| !has_driver(node, driver)))?;
    let can_work = destinations(view, entry, facts.nodes.valid())
        .any(|node| drivers.iter().all(|driver| has_driver(node, driver)));
    Some(EvictionHarm::MissingDriver {
        driver: driver.clone(),
        nodes: nodes.iter().filter(|node| !has_driver(node, driver)).map(|node| node.metadata.name.clone()).collect(),
        // `force` accepts the loss of the pod.
        is_certain: !can_work
            && !entry.treatment.force
            && entry.returns.is_none()
            && pod.placement.companions.is_empty(),
    })
}

fn has_driver(node: &Node, driver: &String) -> bool {
    node.csi_drivers.contains(driver)
}

fn lacks_a_driver_of(node: &Node, other: &Node) -> bool {
    other.csi_drivers.iter().any(|driver| !has_driver(node, driver))
}

/// A `ReadWriteOnce` volume serves the pods of one node. The first pod that gets it keeps the others waiting.
fn shared_claim<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>, elsewhere: &[&Pod]) -> Option<EvictionHarm> {
    let volumes = view
        .facts
        .volumes_of(entry.pod)
        .filter(|volume| volume.is_for_one_pod || (volume.exclusive && !volume.is_file_share));
    let found = volumes.filter_map(|volume| competition_for(volume, view, entry, elsewhere));
    found.min_by_key(|obstacle| !obstacle.breaks_application())
}

/// Finds a pod that can take or keep the volume. One on the node comes first, above all one of a long-running workload.
fn competition_for<'a>(
    volume: &PersistentVolume,
    view: &DrainView<'a>,
    entry: &PodEntry<'a>,
    elsewhere: &[&Pod],
) -> Option<EvictionHarm> {
    let here = view
        .entries
        .iter()
        .filter(|other| other.pod.metadata.name != entry.pod.metadata.name && competes_for(volume, other.pod))
        .filter(|other| !stay_together(view, entry, other))
        .map(|other| other.pod)
        .min_by_key(|other| workload_of(other).is_none());
    let other = here.or_else(|| elsewhere.iter().copied().find(|other| can_take_over(volume, entry, other)))?;

    let (namespace, claim) = volume.claim.as_ref()?;
    Some(EvictionHarm::SharedClaim {
        claim: format!("{namespace}/{claim}"),
        other: other.metadata.full_name(),
        is_neighbor: here.and_then(workload_of).is_some(),
    })
}

fn competes_for(volume: &PersistentVolume, pod: &Pod) -> bool {
    volume.is_used_by(pod) && pod.is_live()
}

/// Whether a pod that is not on the node can get the volume before the replacement does.
fn can_take_over(volume: &PersistentVolume, entry: &PodEntry<'_>, other: &Pod) -> bool {
    let pod = entry.pod;
    // A waiting replica of the same workload serves in the pod's place. Only one node can mount a local volume.
    let is_sibling =
        other.controller == pod.controller || pod.deployment().is_some_and(|name| other.deployment() == Some(name));
    competes_for(volume, other) && !is_sibling && (!entry.pinned || volume.is_for_one_pod)
}

/// Whether the pod's replacement ends up on the same node as the other pod or its replacement.
fn stay_together<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>, other: &PodEntry<'a>) -> bool {
    let pod = entry.pod;
    let other_moves = is_replaced(other) && !other.pinned;
    entry.pinned
        || follows(pod, other.pod)
        || (other_moves && follows(other.pod, pod))
        || (other_moves && view.entries.iter().any(|third| follows(pod, third.pod) && follows(other.pod, third.pod)))
        || land_together(view, entry, other)
}

/// Whether the pod's required affinity selects the other pod.
fn requires(pod: &Pod, other: &Pod) -> bool {
    pod.placement.companions.iter().any(|selector| selector.matches(&other.metadata.labels))
}

/// Of two pods that require each other, the scheduler places the first only if it matches its own term.
fn follows(pod: &Pod, other: &Pod) -> bool {
    requires(pod, other) && (!requires(other, pod) || requires(pod, pod) || requires(other, other))
}

/// Whether both replacements have the same single node to go to, or none.
fn land_together<'a>(view: &DrainView<'a>, first: &PodEntry<'a>, second: &PodEntry<'a>) -> bool {
    let nodes = possible_nodes(view, first);
    nodes.is_empty() || (nodes.len() == 1 && is_replaced(second) && nodes == possible_nodes(view, second))
}

/// The names of the nodes on which the replacement can start now, including the cordoned one.
fn possible_nodes<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>) -> Vec<&'a str> {
    let mut names: Vec<&str> =
        destinations(view, entry, view.facts.nodes.valid()).map(|node| node.metadata.name.as_str()).collect();
    if entry.returns.is_some() {
        names.push(view.node);
    }
    names
}
