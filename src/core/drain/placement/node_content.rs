//! Finds the images, data and devices that a pod leaves on its node. Its replacement stays where it is bound, also
//! after the uncordon.
//!
//! A host path holds no data of the node if every node that admits the pod mounts the same writable NFS, SMB, CephFS,
//! GlusterFS or SSHFS directory there. maint learns that from its daily examination of the hosts. Until it has examined
//! them all, the path counts as local. A pod with a host path moves without a surge.

use super::destination::{Destination, destinations};
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::pod::obstacle::EvictionHarm;
use crate::drain::pod::workload::{is_same_workload, workload_of};
use crate::facts::{Constraints, Facts, HOST_NAME, ImageName, Node, Pod, Taints};

/// The other nodes that the replacement can go to. There are none if it must follow a pod that waits for this node.
pub(in crate::drain) fn other_nodes<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>) -> impl Iterator<Item = &'a Node> {
    let pod = entry.pod;
    let waits = |entry: &PodEntry<'_>| view.destination(entry) != Destination::OtherNode;
    let moves = pod.would_move() && !waits(entry) && !view.followed_by(pod).any(waits);
    let nodes = view.facts.nodes.valid().take_while(move |_| moves);
    destinations(view, entry, nodes)
        .filter(move |node| pod.devices.iter().all(|name| node.devices.allocatable(name) > 0))
        .filter(move |node| !has_excluding_sibling(view, pod, node))
}

/// Whether the pod's required anti-affinity keeps it off the node, because another replica runs there. If runs can overlap,
/// that replica may leave too.
fn has_excluding_sibling(view: &DrainView<'_>, pod: &Pod, node: &Node) -> bool {
    let excludes = |other: &Pod| {
        other.node_name.as_ref() == Some(&node.metadata.name)
            && other.is_live()
            && is_same_workload(pod, other)
            && pod.placement.avoids(&other.metadata.labels)
    };
    pod.placement.has_anti_affinity() && !view.settings.is_parallel() && view.facts.other_pods.valid().any(excludes)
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
    let is_here = |image: &&String| view.facts.nodes.named(view.node).is_some_and(|node| !omits(view, node, image));
    entry.pod.node_content.images.iter().filter(is_here).collect()
}

/// A node lists only its largest images, so it can have this one all the same.
fn is_unlisted(node: &Node, image: &str) -> bool {
    node.local_images.as_ref().is_some_and(|listed| listed.size_of(&ImageName::parse(image)).is_none())
}

/// Whether a node that admits the pod, now or later, does not list an image that the pod cannot pull.
pub(in crate::drain) fn may_lack_image(view: &DrainView<'_>, pod: &Pod, image: &str) -> bool {
    let constraints = Constraints::for_pod(pod, view.facts);
    let may_lack = |node: &Node| {
        node.metadata.name != view.node && is_unlisted(node, image) && constraints.allow(node, Taints::Lasting)
    };
    let nodes = &view.facts.nodes;
    nodes.named(view.node).is_some_and(|own| !omits(view, own, image)) && nodes.valid().any(may_lack)
}

pub(in crate::drain) fn missing_image<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>) -> Option<EvictionHarm> {
    images(view, entry).into_iter().find_map(|image| {
        // For an application, a list that may be cut off is no reason to continue.
        let may_lack = |node: &&Node| omits(view, node, image) || (entry.is_protected() && is_unlisted(node, image));
        let lacking = other_nodes(view, entry).filter(may_lack);
        let nodes: Vec<String> = lacking.map(|node| node.metadata.name.clone()).collect();
        (!nodes.is_empty()).then(|| EvictionHarm::MissingImage {
            image: image.clone(),
            nodes,
            selector: node_selector(view.node, view.facts),
            is_certain: entry.surge.is_planned() && lacks_image_elsewhere(view, entry),
        })
    })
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
    let claimed = claimed_data_paths(pod, facts).map(|(_, path)| path);
    let read = pod.node_content.read_paths.iter().filter(|_| !reads_files_of_any_node(pod));
    let inline = pod.node_content.data_paths.iter().chain(read).filter(|path| !facts.is_on_share(path, pod));
    inline.chain(claimed).filter(|_| workload_of(pod).is_some()).cloned().collect()
}

/// An application reads its library from a host path. A component of the cluster reads what its installer has put on each node.
fn reads_files_of_any_node(pod: &Pod) -> bool {
    pod.metadata.namespace == "kube-system"
}

/// Each claim of the pod, with its path, if its volume is a host path on no particular node.
pub(crate) fn claimed_data_paths<'a>(pod: &'a Pod, facts: &'a Facts) -> impl Iterator<Item = (&'a String, &'a String)> {
    facts.volumes_of(pod).filter(|volume| volume.nodes.is_empty()).filter_map(|volume| {
        let ((_, claim), path) = volume.claim.as_ref().zip(volume.data_path.as_ref())?;
        (!facts.is_on_share(path, pod)).then_some((claim, path))
    })
}

/// The paths of the pod's devices that not every node has. One that runs to completion has none either.
pub(crate) fn device_paths(pod: &Pod, facts: &Facts) -> Vec<String> {
    let claimed = facts
        .volumes_of(pod)
        .filter(|volume| volume.nodes.is_empty())
        .filter_map(|volume| volume.plugged_device.as_ref());
    pod.node_content.plugged_devices.iter().chain(claimed).filter(|_| workload_of(pod).is_some()).cloned().collect()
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
