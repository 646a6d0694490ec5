//! Finds the images, data and devices that a pod leaves on its node. Its replacement stays where it is bound, also
//! after the uncordon.
//!
//! A host path holds no data of the node if every node that admits the pod mounts the same writable NFS, SMB, CephFS,
//! GlusterFS or SSHFS directory there. maint learns that from its daily examination of the hosts. Until it has examined
//! them all, the path counts as local. A pod with a host path moves without a surge.

use super::destination::{Destination, destinations, has_devices_for};
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::pod::obstacle::EvictionHarm;
use crate::drain::pod::workload::{is_same_workload, workload_of};
use crate::facts::{Constraints, Facts, HOST_NAME, ImageName, Node, Pod, Taints};

/// The other nodes that the replacement can go to. There are none if it must follow a pod that waits for this node.
pub(in crate::drain) fn other_nodes<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>) -> impl Iterator<Item = &'a Node> {
    let pod = entry.pod;
    let moves = pod.would_move()
        && has_other_destination(view, entry)
        && view.followed_by(pod).all(|other| has_other_destination(view, other));
    let nodes = if moves { Some(view.facts.nodes.valid()) } else { None };
    destinations(view, entry, nodes.into_iter().flatten())
        .filter(move |node| has_devices_for(node, pod))
        .filter(move |node| !has_excluding_sibling(view, pod, node))
}

fn has_other_destination(view: &DrainView<'_>, entry: &PodEntry<'_>) -> bool {
    view.destination(entry) == Destination::OtherNode
}

/// Whether the pod's required anti-affinity keeps it off the node, because another replica runs there. If runs can overlap,
/// that replica may leave too.
fn has_excluding_sibling(view: &DrainView<'_>, pod: &Pod, node: &Node) -> bool {
    if !pod.placement.has_anti_affinity() || view.settings.is_parallel() {
        return false;
    }
    let mut on_node =
        view.facts.other_pods.valid().filter(|other| other.node_name.as_ref() == Some(&node.metadata.name));
    on_node.any(|other| other.is_live() && is_same_workload(pod, other) && pod.placement.avoids(&other.metadata.labels))
}

/// The node selector that keeps a pod on this node.
pub fn node_selector(node: &str, facts: &Facts) -> String {
    let label = facts.nodes.named(node).and_then(|node| node.metadata.labels.get(HOST_NAME));
    format!("{HOST_NAME}={}", label.map_or(node, String::as_str))
}

fn omits(view: &DrainView<'_>, node: &Node, image: &str) -> bool {
    let image = ImageName::parse(image);
    let size = view.facts.nodes.named(view.node).and_then(|own| own.local_images.as_ref()?.size_of(&image));
    node.local_images.as_ref().is_some_and(|listed| listed.omits(&image, size))
}

/// The images that the pod does not pull. If even its own node omits one, the lists say nothing about it.
fn images<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>) -> Vec<&'a String> {
    entry.pod.node_content.images.iter().filter(|image| may_be_on_own_node(view, image)).collect()
}

fn may_be_on_own_node(view: &DrainView<'_>, image: &str) -> bool {
    view.facts.nodes.named(view.node).is_some_and(|own| !omits(view, own, image))
}

/// A node lists only its largest images, so it can have this one all the same.
fn is_unlisted(node: &Node, image: &str) -> bool {
    node.local_images.as_ref().is_some_and(|listed| listed.size_of(&ImageName::parse(image)).is_none())
}

/// Whether a node that admits the pod, now or later, does not list an image that the pod cannot pull.
pub(in crate::drain) fn may_lack_image(view: &DrainView<'_>, pod: &Pod, image: &str) -> bool {
    if !may_be_on_own_node(view, image) {
        return false;
    }
    let constraints = Constraints::for_pod(pod, view.facts);
    let mut others = view.facts.nodes.valid().filter(|node| node.metadata.name != view.node);
    others.any(|node| is_unlisted(node, image) && constraints.allow(node, Taints::Lasting))
}

pub(in crate::drain) fn missing_image<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>) -> Option<EvictionHarm> {
    for image in images(view, entry) {
        let mut nodes = Vec::new();
        for node in other_nodes(view, entry) {
            // For an application, a list that may be cut off is no reason to continue.
            if omits(view, node, image) || (entry.is_protected() && is_unlisted(node, image)) {
                nodes.push(node.metadata.name.clone());
            }
        }
        if !nodes.is_empty() {
            return Some(EvictionHarm::MissingImage {
                image: image.clone(),
                nodes,
                selector: node_selector(view.node, view.facts),
                is_certain: entry.surge.is_planned() && lacks_image_elsewhere(view, entry),
            });
        }
    }
    None
}

/// Whether the replacement goes to another node, and is expected to work on none.
pub(in crate::drain) fn fails_elsewhere<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>) -> bool {
    lacks_image_elsewhere(view, entry) || host_device(view, entry).is_some()
}

/// Whether the replacement goes to another node, and none has its images.
pub(in crate::drain) fn lacks_image_elsewhere<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>) -> bool {
    let images = images(view, entry);
    !images.is_empty()
        && other_nodes(view, entry).next().is_some()
        && other_nodes(view, entry).all(|node| images.iter().any(|image| omits(view, node, image)))
}

/// The host paths in which the pod has data, unless they are on a network share or their volume says where that data
/// is. A pod that runs to completion has none, because each of its runs can be on another node anyway.
pub(crate) fn data_paths(pod: &Pod, facts: &Facts) -> Vec<String> {
    if workload_of(pod).is_none() {
        return Vec::new();
    }

    let mut paths: Vec<&String> = pod.node_content.data_paths.iter().collect();
    if !reads_files_of_any_node(pod) {
        paths.extend(&pod.node_content.read_paths);
    }
    paths.retain(|path| !facts.is_on_share(path, pod));
    paths.extend(claimed_data_paths(pod, facts).map(|(_, path)| path));
    paths.into_iter().cloned().collect()
}

/// An application reads its library from a host path. A component of the cluster reads what its installer has put on each node.
fn reads_files_of_any_node(pod: &Pod) -> bool {
    pod.metadata.namespace == "kube-system"
}

/// Each claim of the pod, with its path, if its volume is a host path on no particular node.
pub(crate) fn claimed_data_paths<'a>(pod: &'a Pod, facts: &'a Facts) -> impl Iterator<Item = (&'a String, &'a String)> {
    facts.volumes_of(pod).filter(|volume| volume.nodes.is_empty()).filter_map(|volume| {
        let (_, claim) = volume.claim.as_ref()?;
        let path = volume.data_path.as_ref()?;
        (!facts.is_on_share(path, pod)).then_some((claim, path))
    })
}

/// The paths of the pod's devices that not every node has. One that runs to completion has none either.
pub(crate) fn device_paths(pod: &Pod, facts: &Facts) -> Vec<String> {
    if workload_of(pod).is_none() {
        return Vec::new();
    }
    let claimed = facts
        .volumes_of(pod)
        .filter(|volume| volume.nodes.is_empty())
        .filter_map(|volume| volume.plugged_device.as_ref());
    pod.node_content.plugged_devices.iter().chain(claimed).cloned().collect()
}

pub(in crate::drain) fn host_data<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>) -> Option<EvictionHarm> {
    let paths = data_paths(entry.pod, view.facts);
    let is_left = !paths.is_empty() && !entry.treatment.accepts_move && other_nodes(view, entry).next().is_some();
    is_left.then(|| EvictionHarm::HostData { paths, selector: node_selector(view.node, view.facts) })
}

/// The API does not show which nodes have a device, and few clusters have two of a kind.
pub(in crate::drain) fn host_device<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>) -> Option<EvictionHarm> {
    let paths = device_paths(entry.pod, view.facts);
    let is_left = !paths.is_empty() && !entry.treatment.accepts_move && other_nodes(view, entry).next().is_some();
    is_left.then(|| EvictionHarm::HostDevice { paths, selector: node_selector(view.node, view.facts) })
}
