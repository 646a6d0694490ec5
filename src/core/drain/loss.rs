//! What a pod keeps in a reboot of its node, and loses if it is replaced. The drain, `maint init` and the shutdown share
//! these rules.

use super::classify::Disposition;
use super::database::cluster_of_instance;
use super::destination::Destination;
use super::node_content::{data_paths, device_paths, may_lack_image};
use super::pinning::is_pinned;
use super::view::{DrainView, PodEntry};
use super::workload::workload_of;
use crate::config::Then;
use crate::facts::{Facts, Pod, components};
use crate::text::list;

/// The namespace of Flux's controllers, whose volumes are caches.
const FLUX_NAMESPACE: &str = "flux-system";
/// A pod that listens on one of these ports of its node is an entry to the cluster, such as an ingress controller.
const WEB_PORTS: [i64; 2] = [80, 443];

/// What a move costs a pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Loss {
    /// What it needs on its node.
    Dependencies(NodeDependencies),
    /// These volumes, which are all the state that its application has.
    State(Vec<String>),
    /// The address at which its clients find it.
    Address(NodeAddress),
}

impl Loss {
    /// Whether the replacement does not work as it should, so that an unattended run must not move the pod.
    pub const fn breaks_application(&self) -> bool {
        matches!(self, Self::Dependencies(_))
    }
}

impl std::fmt::Display for Loss {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Dependencies(dependencies) => write!(f, "{dependencies}"),
            Self::State(volumes) => write!(f, "emptyDir {}", list(volumes, 3)),
            Self::Address(address) => write!(f, "address through {address}"),
        }
    }
}

/// How a pod serves at the address of its node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeAddress {
    /// `spec.hostNetwork`
    HostNetwork,
    /// A container has this `hostPort`.
    HostPort(i64),
    /// The Service of this name has the node's address, and only a node with a pod answers.
    Service(String),
}

impl std::fmt::Display for NodeAddress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::HostNetwork => f.write_str("the host network"),
            Self::HostPort(port) => write!(f, "host port {port}"),
            Self::Service(name) => write!(f, "Service {name}"),
        }
    }
}

/// Whether the drain would replace this pod of an application, and the user has not accepted what that costs.
pub(super) fn is_protected(entry: &PodEntry<'_>) -> bool {
    matches!(entry.disposition, Disposition::Evict(wave) if !wave.own)
        && entry.treatment.then == Then::Evict
        && !entry.treatment.accepts_move
        && entry.pod.would_move()
        && !entry.pod.is_released()
        && workload_of(entry.pod).is_some()
}

/// What an eviction costs the pod. One whose replacement waits for this node loses only its own volumes.
pub(super) fn of<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>) -> Vec<Loss> {
    let pod = entry.pod;
    let is_single = view.workloads.replicas(pod) == Some(1);
    let can_move = view.destination(entry) == Destination::OtherNode;
    let mut losses = Vec::new();

    let mut dependencies = NodeDependencies::of(pod, view.facts);
    dependencies.images.retain(|image| may_lack_image(view, pod, image));
    if can_move && !dependencies.is_empty() {
        losses.push(Loss::Dependencies(dependencies));
    }

    // A Deployment's state counts only if its eviction would save no downtime. Most such volumes hold nothing of value.
    let of_deployment = || (is_single && !can_move).then(|| of_application_state(view, pod)).flatten();
    losses.extend(of_state(pod, view.facts).or_else(of_deployment));

    if is_single && can_move {
        losses.extend(node_address(view, pod).map(Loss::Address));
    }
    losses
}

/// The loss of the volumes that hold the only copy of a StatefulSet's state.
pub(super) fn of_state(pod: &Pod, facts: &Facts) -> Option<Loss> {
    // The hand-over reads no StatefulSets.
    let sets = &facts.stateful_sets;
    let is_single = || sets.controlling(pod).map_or(sets.known().is_none(), |set| set.replicas == 1);
    of_own_volumes(pod).filter(|_| keeps_state(pod) && is_single())
}

/// The same for the pod of a Deployment. The cluster's own components rebuild their state from the API.
pub(super) fn of_application_state(view: &DrainView<'_>, pod: &Pod) -> Option<Loss> {
    let is_component =
        || components::is_infrastructure(pod, view.facts, view.settings) || pod.metadata.namespace == FLUX_NAMESPACE;
    of_own_volumes(pod).filter(|_| pod.is_controlled_by("ReplicaSet") && !is_component())
}

/// The loss of the volumes that are deleted with the pod, if it has no other storage and they are not scratch space.
pub(super) fn of_own_volumes(pod: &Pod) -> Option<Loss> {
    let volumes: Vec<String> = lost_state(pod).into_iter().map(str::to_owned).collect();
    (has_no_lasting_storage(pod) && !volumes.is_empty()).then_some(Loss::State(volumes))
}

fn node_address(view: &DrainView<'_>, pod: &Pod) -> Option<NodeAddress> {
    if pod.node_content.uses_host_network {
        let is_entry = pod.host_ports.iter().any(|port| WEB_PORTS.contains(port));
        if is_entry || !components::is_infrastructure(pod, view.facts, view.settings) {
            return Some(NodeAddress::HostNetwork);
        }
    } else if let Some(port) = pod.host_ports.iter().find(|port| **port > 0) {
        return Some(NodeAddress::HostPort(*port));
    }

    // k3s's ServiceLB gives such a Service the addresses of the nodes with a Ready pod (`getStatus` in servicelb.go).
    let is_of_node = |address| view.facts.nodes.named(view.node).is_some_and(|node| node.addresses().contains(address));
    let mut local = components::services_of(pod, view.facts).filter(|service| service.has_local_traffic);
    let service = local.find(|service| service.external_addresses.iter().any(is_of_node))?;
    Some(NodeAddress::Service(service.metadata.name.clone()))
}

/// Whether the pod's own volumes are all that a stateful application has, as with a chart whose persistence is off.
pub fn keeps_state(pod: &Pod) -> bool {
    pod.is_controlled_by("StatefulSet") && has_no_lasting_storage(pod)
}

fn has_no_lasting_storage(pod: &Pod) -> bool {
    let has_claim = pod.placement.lasting_claims().next().is_some();
    !has_claim && pod.volume_servers.is_empty() && pod.node_content.data_paths.is_empty()
}

/// Whether the pod's `emptyDir` volumes may hold data of the user. Those of a database instance are scratch space.
pub(super) fn loses_data(pod: &Pod) -> bool {
    !pod.placement.empty_dirs.is_empty() && cluster_of_instance(pod).is_none()
}

/// The names of the volumes on a disk that are deleted with the pod. One in memory does not survive a reboot either.
pub fn lost_volumes(pod: &Pod) -> Vec<&str> {
    let directories = pod.placement.empty_dirs.iter().filter(|one| !one.in_memory && loses_data(pod));
    directories.map(|one| &one.name).chain(pod.placement.ephemeral_volumes()).map(String::as_str).collect()
}

/// Those of them that are not scratch space.
pub fn lost_state(pod: &Pod) -> Vec<&str> {
    lost_volumes(pod).into_iter().filter(|name| !pod.placement.is_scratch(name)).collect()
}

/// What a pod has on its node, and its replacement would lack on another. The scheduler considers none of it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeDependencies {
    /// The host paths in which it has data.
    pub data_paths: Vec<String>,
    /// The paths of the devices that not every node has.
    pub devices: Vec<String>,
    /// The images that no node pulls.
    pub images: Vec<String>,
}

impl NodeDependencies {
    /// There are none if the replacement cannot go to another node. A taint does not count, because it can be removed.
    pub fn of(pod: &Pod, facts: &Facts) -> Self {
        let images = pod.node_content.images.iter().cloned().collect();
        let found = Self { data_paths: data_paths(pod, facts), devices: device_paths(pod, facts), images };

        let can_move = |node| pod.would_move() && (facts.selects_other_node(pod, node) || !is_pinned(pod, node, facts));
        if !found.is_empty() && pod.node_name.as_deref().is_some_and(can_move) { found } else { Self::default() }
    }

    /// Whether the replacement works on any node that admits it.
    pub const fn is_empty(&self) -> bool {
        self.data_paths.is_empty() && self.devices.is_empty() && self.images.is_empty()
    }
}

/// All of them, as in `host path /srv/photos, device /dev/ttyUSB0`.
impl std::fmt::Display for NodeDependencies {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let kinds = [("host path", &self.data_paths), ("device", &self.devices), ("image", &self.images)];
        let all = kinds.into_iter().flat_map(|(kind, names)| names.iter().map(move |name| format!("{kind} {name}")));
        f.write_str(&list(all, usize::MAX))
    }
}
