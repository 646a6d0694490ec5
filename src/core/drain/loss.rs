//! What a pod keeps in a plain reboot of its node, and loses by its deletion. The drain, `maint check`, `maint init` and the
//! shutdown share this rule.
//!
//! A pod with any loss [stays](super::staying). If it cannot, the [`Weight`] of the loss decides whether its node is blocked.

use super::classify::Disposition;
use super::database::cluster_of_instance;
use super::destination::{Destination, excluding_taint};
use super::node_content::{data_paths, device_paths, may_lack_image};
use super::obstacle::pod_security;
use super::operator::Operator;
use super::pinning::is_pinned;
use super::view::{DrainView, PodEntry};
use super::workload::workload_of;
use crate::config::{Settings, Then};
use crate::facts::{Access, Content, Facts, LastingVolume, OwnVolume, Pod, Storage, components};
use crate::text::list;

/// A pod that listens on one of these ports of its node is an entry to the cluster, such as an ingress controller.
const WEB_PORTS: [i64; 2] = [80, 443];

/// What a move costs a pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Loss {
    /// What it needs on its node.
    Dependencies(NodeDependencies),
    /// The only node that admits it. That node has got the taint with this key since the pod started.
    OnlyNode(String),
    /// These volumes, which are all the writable storage that it has.
    State(Vec<String>),
    /// The same, if they often hold nothing of value: a StatefulSet's home directory, or the silences of Alertmanager.
    PossibleState(Vec<String>),
    /// These directories, in which it writes below a system's data directory.
    SystemData(Vec<String>),
    /// Its admission, because its namespace has since got a Pod Security level that it violates.
    Admission,
    /// The address at which its clients find it.
    Address(NodeAddress),
}

/// How certain the harm of a loss is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Weight {
    /// It may cost nothing. A pod that cannot stay moves, and the plan and the result name the loss.
    Doubtful,
    /// The replacement works, without the data. That blocks the node if the user can remove what keeps the pod from staying.
    Erases,
    /// The replacement does not work as it should. That blocks the node.
    Breaks,
}

impl Loss {
    pub(super) const fn weight(&self) -> Weight {
        match self {
            Self::Dependencies(_) | Self::OnlyNode(_) => Weight::Breaks,
            Self::State(_) => Weight::Erases,
            Self::PossibleState(_) | Self::SystemData(_) | Self::Admission | Self::Address(_) => Weight::Doubtful,
        }
    }
}

impl std::fmt::Display for Loss {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Dependencies(dependencies) => write!(f, "{dependencies}"),
            Self::OnlyNode(taint) => write!(f, "place despite the taint {taint}"),
            Self::State(volumes) | Self::PossibleState(volumes) => write!(f, "emptyDir {}", list(volumes, 3)),
            Self::SystemData(paths) => write!(f, "host path {}", list(paths, 3)),
            Self::Admission => f.write_str("admission despite its namespace's Pod Security level"),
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

/// What an eviction costs the pod. One whose replacement waits for this node leaves nothing behind there.
pub(super) fn of<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>) -> Vec<Loss> {
    let (pod, facts) = (entry.pod, view.facts);
    let can_move = view.destination(entry) == Destination::OtherNode;
    let mut losses = Vec::new();

    let mut dependencies = NodeDependencies::of(pod, facts);
    dependencies.images.retain(|image| may_lack_image(view, pod, image));
    if can_move && !dependencies.is_empty() {
        losses.push(Loss::Dependencies(dependencies));
    }
    if let Some(taint) = excluding_taint(view, entry) {
        losses.push(Loss::OnlyNode(taint.key.clone()));
    }
    losses.extend(own_state(pod, facts, view.settings));

    let system_data = &pod.node_content.system_data_paths;
    if can_move && !system_data.is_empty() && !is_component(pod, facts, view.settings) {
        losses.push(Loss::SystemData(system_data.iter().cloned().collect()));
    }
    if pod_security(facts, pod, false).is_some() {
        losses.push(Loss::Admission);
    }
    if can_move && view.workloads.replicas(pod) == Some(1) {
        losses.extend(node_address(view, pod).map(Loss::Address));
    }
    losses
}

/// The loss of the volumes that are deleted with the pod, if they are the only writable storage of an application.
pub fn own_state(pod: &Pod, facts: &Facts, settings: &Settings) -> Option<Loss> {
    let content = deleted_volumes(pod).iter().map(|volume| volume.content).max()?;
    let volumes = deleted_volumes(pod).iter().filter(|volume| volume.content == content);
    let names = volumes.map(|volume| volume.name.clone()).collect();
    let is_member = pod.is_controlled_by("StatefulSet");

    let loss = match content {
        Content::State if components::is_alertmanager(pod) => Loss::PossibleState(names),
        Content::State => Loss::State(names),
        Content::Home if is_member => Loss::PossibleState(names),
        Content::Home | Content::Scratch => return None,
    };
    // A StatefulSet with state is taken at its word, also in the namespace of a component.
    let is_exempt = || !(is_member && content == Content::State) && is_component(pod, facts, settings);
    let is_disposable = workload_of(pod).is_none() || writes_elsewhere(pod) || has_twin(pod, facts) || is_exempt();
    (!is_disposable).then_some(loss)
}

/// The volumes that the pod's deletion erases and a reboot keeps. Those of a database instance hold nothing that counts.
pub fn deleted_volumes(pod: &Pod) -> &[OwnVolume] {
    if cluster_of_instance(pod).is_some() { &[] } else { &pod.placement.own_volumes }
}

/// Whether the pod can write to storage that outlives it. Its own volumes are then usually helpers.
fn writes_elsewhere(pod: &Pod) -> bool {
    let is_storage =
        |volume: &LastingVolume| volume.access == Access::Writable && volume.inline != Some(Storage::Unknown);
    pod.lasting_volumes.iter().any(is_storage) || !pod.node_content.data_paths.is_empty()
}

/// Whether the pod is one of several that are interchangeable, so that none can have data of its own.
fn has_twin(pod: &Pod, facts: &Facts) -> bool {
    let is_replicated = pod.is_controlled_by("ReplicaSet") || pod.is_controlled_by("ReplicationController");
    let Some(owner) = pod.controller.as_ref().filter(|_| is_replicated) else { return false };
    if let Some(set) = facts.replica_sets.valid().find(|set| set.metadata.uid == owner.uid) {
        return set.replicas > 1;
    }

    let mut pods = facts.target_pods.valid().chain(facts.other_pods.valid());
    pods.any(|other| other.controller == pod.controller && other.metadata.name != pod.metadata.name && other.is_live())
}

/// Whether the pod rebuilds its files from the API or from Git.
fn is_component(pod: &Pod, facts: &Facts, settings: &Settings) -> bool {
    let mut operators = Operator::ALL.iter().flat_map(|operator| operator.controllers());

    components::is_gitops_controller(pod)
        || components::is_ingress_controller(pod)
        || Operator::of_pod(pod) == Some(Operator::Rook)
        || operators.any(|controller| controller.runs_in(pod))
        || components::is_infrastructure(pod, facts, settings)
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
