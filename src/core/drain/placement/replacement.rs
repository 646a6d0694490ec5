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
use crate::facts::{Node, Pod};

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
        pod_security(self.view.facts, pod, true).filter(|_| pod.is_recreated()).into_iter().collect()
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
    let has = |node: &Node, driver: &String| node.csi_drivers.contains(driver);
    drivers.retain(|driver| has(here, driver));
    if drivers.is_empty() {
        return None;
    }
    let lacks_any = |node: &&Node| here.csi_drivers.iter().any(|driver| !has(node, driver));
    let lacking = lacking.get_or_init(|| facts.nodes.valid().filter(lacks_any).collect());
    let nodes: Vec<&Node> = destinations(view, entry, lacking.iter().copied()).collect();
    let driver = *drivers.iter().find(|driver| nodes.iter().any(|node| !has(node, driver)))?;
    let can_work =
        destinations(view, entry, facts.nodes.valid()).any(|node| drivers.iter().all(|driver| has(node, driver)));
    Some(EvictionHarm::MissingDriver {
        driver: driver.clone(),
        nodes: nodes.iter().filter(|node| !has(node, driver)).map(|node| node.metadata.name.clone()).collect(),
        // `force` accepts the loss of the pod.
        is_certain: !can_work
            && !entry.treatment.force
            && entry.returns.is_none()
            && pod.placement.companions.is_empty(),
    })
}

/// A `ReadWriteOnce` volume serves the pods of one node. The first pod that gets it keeps the others waiting.
fn shared_claim<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>, elsewhere: &[&Pod]) -> Option<EvictionHarm> {
    let pod = entry.pod;
    let requires =
        |pod: &Pod, other: &Pod| pod.placement.companions.iter().any(|to| to.matches(&other.metadata.labels));
    // Of two pods that require each other, the scheduler places the first only if it matches its own term.
    let follows = |pod: &Pod, other: &Pod| {
        requires(pod, other) && (!requires(other, pod) || requires(pod, pod) || requires(other, other))
    };
    let volumes = view
        .facts
        .volumes_of(pod)
        .filter(|volume| volume.is_for_one_pod || (volume.exclusive && !volume.is_file_share));
    let is_neighbor = |other: &Pod| workload_of(other).is_some();

    let found = volumes.filter_map(|volume| {
        let competes = |other: &Pod| volume.is_used_by(other) && other.is_live();
        let may_part = |other: &&PodEntry<'a>| {
            let stay_together = || {
                entry.pinned
                    || follows(pod, other.pod)
                    || (is_replaced(other) && !other.pinned && follows(other.pod, pod))
                    || (is_replaced(other)
                        && !other.pinned
                        && view.entries.iter().any(|third| follows(pod, third.pod) && follows(other.pod, third.pod)))
                    || land_together(view, entry, other)
            };
            other.pod.metadata.name != pod.metadata.name && competes(other.pod) && !stay_together()
        };
        // A waiting replica of the same workload serves in the pod's place. Only one node can mount a local volume.
        let takes_over = |other: &&Pod| {
            let is_sibling = other.controller == pod.controller
                || pod.deployment().is_some_and(|name| other.deployment() == Some(name));
            competes(other) && !is_sibling && (!entry.pinned || volume.is_for_one_pod)
        };
        let here = view.entries.iter().filter(may_part).map(|other| other.pod).min_by_key(|other| !is_neighbor(other));
        let other = here.or_else(|| elsewhere.iter().copied().find(takes_over))?.metadata.full_name();
        let (namespace, claim) = volume.claim.as_ref()?;
        Some(EvictionHarm::SharedClaim {
            claim: format!("{namespace}/{claim}"),
            other,
            is_neighbor: here.is_some_and(is_neighbor),
        })
    });
    found.min_by_key(|obstacle| !obstacle.breaks_application())
}

/// Whether both replacements have the same single node to go to, or none.
fn land_together<'a>(view: &DrainView<'a>, first: &PodEntry<'a>, second: &PodEntry<'a>) -> bool {
    let names = |entry: &PodEntry<'a>| -> Vec<&str> {
        let others = destinations(view, entry, view.facts.nodes.valid()).map(|node| node.metadata.name.as_str());
        others.chain(entry.returns.map(|_| view.node)).collect()
    };
    let nodes = names(first);
    nodes.is_empty() || (nodes.len() == 1 && is_replaced(second) && nodes == names(second))
}
