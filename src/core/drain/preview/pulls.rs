//! Finds the images that must be pulled before a workload that a run takes down can start again.

use std::collections::{BTreeMap, BTreeSet};

use super::downtime::expected_downtime;
use crate::api::v1alpha1::PullStatus;
use crate::drain::model::down_until::DownUntil;
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::placement::node_content::other_nodes;
use crate::drain::pod::workload::workload_of;
use crate::facts::working::is_failing;
use crate::facts::working::is_in_crash_loop;
use crate::facts::{ImageName, Node, Pod, PodPhase, Taint, TriState};

/// The most nodes onto which an image is pulled. The scheduler may still choose another.
pub const MAX_PULLING_NODES: usize = 3;

/// An image that a node will have to pull.
#[derive(Debug, Clone)]
pub struct NeededPull<'a> {
    /// The image.
    pub image: &'a str,
    /// The node.
    pub node: &'a str,
    /// Whether the pull policy is `Always`.
    pub is_always: bool,
    /// The pods that need it.
    pub pods: Vec<&'a Pod>,
}

impl NeededPull<'_> {
    /// Whether that is the state of this pull.
    pub fn is(&self, stored: &PullStatus) -> bool {
        (self.image, self.node, self.is_always) == stored.key()
    }
}

/// The pulls for the pods whose workloads will be down, except those with pull secrets, which maint may not read.
pub fn needed_pulls<'a>(view: &DrainView<'a>, evicts: bool, reboots: bool) -> Vec<NeededPull<'a>> {
    let mut found: BTreeMap<_, Vec<&Pod>> = BTreeMap::new();
    for entry in going_down(view, evicts, reboots).filter(|entry| !entry.pod.node_content.has_pull_secrets) {
        for pull in pulls_of(view, entry, evicts, has_space) {
            found.entry(pull).or_default().push(entry.pod);
        }
    }
    found.into_iter().map(|((image, node, is_always), pods)| NeededPull { image, node, is_always, pods }).collect()
}

/// The images that are not pulled, because each node that could get their pods is short of disk space.
pub fn images_without_space<'a>(view: &DrainView<'a>, evicts: bool, reboots: bool) -> BTreeSet<&'a str> {
    let mut images = BTreeSet::new();
    for entry in going_down(view, evicts, reboots).filter(|entry| !entry.pod.node_content.has_pull_secrets) {
        let is_tried = nodes_of(view, entry, evicts, has_space).iter().any(|node| node.metadata.name != view.node);
        if is_tried {
            continue;
        }
        for (image, node, _) in pulls_of(view, entry, evicts, |_| true) {
            if view.facts.nodes.named(node).is_some_and(|node| !has_space(node)) {
                images.insert(image);
            }
        }
    }
    images
}

/// The pods that would have to pull an image after a drain and a reboot.
pub(in crate::drain) fn pods_that_pull<'a>(view: &DrainView<'a>) -> Vec<&'a Pod> {
    let pulling = going_down(view, true, true).filter(|entry| !pulls_of(view, entry, true, has_space).is_empty());
    pulling.map(|entry| entry.pod).collect()
}

/// The Ready pods of the workloads that have none until one starts again. A workload's only pod also counts while it is
/// briefly unready. One in a crash loop never does: what was broken before the run blocks nothing.
fn going_down<'v, 'a>(view: &'v DrainView<'a>, evicts: bool, reboots: bool) -> impl Iterator<Item = &'v PodEntry<'a>> {
    let down: BTreeSet<(String, String, String)> = expected_downtime(view, evicts, reboots)
        .into_iter()
        .filter(|one| matches!(one.until, DownUntil::Replaced | DownUntil::NodeReturns | DownUntil::Unknown))
        .map(|one| (one.namespace, one.kind, one.name))
        .collect();

    view.entries.iter().filter(|entry| !is_in_crash_loop(entry.pod, view.pods_at)).filter(move |entry| {
        let pod = entry.pod;
        let Some((kind, name)) = workload_of(pod) else { return false };
        if pod.is_ready() {
            down.contains(&(pod.metadata.namespace.clone(), kind.to_owned(), name.to_owned()))
        } else {
            is_briefly_unready(view, pod) && view.workloads.replicas(pod) == Some(1)
        }
    })
}

fn is_briefly_unready(view: &DrainView<'_>, pod: &Pod) -> bool {
    pod.phase == PodPhase::Running && !pod.is_terminating() && !is_failing(pod, view.pods_at)
}

fn has_space(node: &Node) -> bool {
    node.condition("DiskPressure").is_none_or(|found| found.status != TriState::True)
}

/// The nodes on which a pod can start again, among those that are `usable`.
fn nodes_of<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>, evicts: bool, usable: fn(&Node) -> bool) -> Vec<&'a Node> {
    let is_evicted = evicts && !entry.stays();
    let mut nodes: Vec<&Node> = other_nodes(view, entry).filter(|node| is_evicted && usable(node)).collect();
    if nodes.is_empty() {
        // It starts again on its own node, which has its images. With policy `Always`, it still needs the registry.
        nodes.extend(view.facts.nodes.named(view.node).filter(|node| node.is_ready() && usable(node)));
    }
    nodes
}

/// The image, the node and the policy of each pull for one pod.
fn pulls_of<'a>(
    view: &DrainView<'a>,
    entry: &PodEntry<'a>,
    evicts: bool,
    usable: fn(&Node) -> bool,
) -> Vec<(&'a str, &'a str, bool)> {
    let mut nodes = nodes_of(view, entry, evicts, usable);

    // The scheduler prefers the nodes that do not wait for a reboot.
    nodes.sort_by_key(|node| (node.taints.iter().any(Taint::is_reboot_pending), &node.metadata.name));

    let mut pulls = Vec::new();
    for (image, is_always) in &entry.pod.node_content.pulled_images {
        let pulling =
            nodes.iter().filter(|node| *is_always || (node.metadata.name != view.node && !lists_image(node, image)));
        let chosen = pulling.take(MAX_PULLING_NODES);
        pulls.extend(chosen.map(|node| (image.as_str(), node.metadata.name.as_str(), *is_always)));
    }
    pulls
}

fn lists_image(node: &Node, image: &str) -> bool {
    node.local_images.as_ref().is_some_and(|listed| listed.size_of(&ImageName::parse(image)).is_some())
}
