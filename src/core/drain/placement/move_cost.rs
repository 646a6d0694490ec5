//! What a pod keeps in a plain reboot of its node, and loses by its deletion. The drain, `maint check`, `maint init` and the
//! shutdown share this rule.
//!
//! A pod with any loss [stays](crate::drain::staying). If it cannot, the [weight](Loss::weight) of the loss decides whether its node is blocked.

use super::destination::{Destination, excluding_taint};
use super::node_content::{data_paths, device_paths, may_lack_image};
use crate::config::Settings;
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::pod::loss::{Loss, NodeAddress, NodeDependencies};
use crate::drain::pod::obstacle::pod_security;
use crate::drain::pod::operator::Operator;
use crate::drain::pod::pinning::is_pinned;
use crate::drain::pod::workload::{cluster_of_instance, workload_of};
use crate::facts::{Access, Content, Facts, Node, OwnVolume, Pod, Service, Storage, components};

/// A pod that listens on one of these ports of its node is an entry to the cluster, such as an ingress controller.
const WEB_PORTS: [i64; 2] = [80, 443];

/// What an eviction costs the pod. One whose replacement waits for this node leaves nothing behind there.
pub(in crate::drain) fn losses<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>) -> Vec<Loss> {
    let (pod, facts) = (entry.pod, view.facts);
    let can_move = view.destination(entry) == Destination::OtherNode;
    let mut losses = Vec::new();

    let mut dependencies = NodeDependencies::for_pod(pod, facts);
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

/// The loss of the volumes that are deleted with the pod, if they may have the only copy of an application's state, or hold
/// certificates.
pub fn own_state(pod: &Pod, facts: &Facts, settings: &Settings) -> Option<Loss> {
    workload_of(pod)?;
    if let Some(state) = state_of_application(pod, facts, settings) {
        return Some(state);
    }
    let certificates = volumes_with(pod, Content::Certificates);
    if certificates.is_empty() { None } else { Some(Loss::Certificates(certificates)) }
}

fn volumes_with(pod: &Pod, content: Content) -> Vec<String> {
    let volumes = deleted_volumes(pod).iter().filter(|volume| volume.content == content);
    volumes.map(|volume| volume.name.clone()).collect()
}

fn state_of_application(pod: &Pod, facts: &Facts, settings: &Settings) -> Option<Loss> {
    let content = most_valuable_content(pod, facts, settings)?;
    if has_twin(pod, facts) {
        return None;
    }

    let names = volumes_with(pod, content);
    match other_storage(pod, facts) {
        // An application keeps its database on such a volume, so its own are usually helpers.
        OtherStorage::Disk => None,
        OtherStorage::Files => Some(Loss::PossibleState(names)),
        OtherStorage::None if content == Content::Home || components::is_alertmanager(pod) => {
            Some(Loss::PossibleState(names))
        }
        OtherStorage::None => Some(Loss::State(names)),
    }
}

/// What the own volumes of an application hold, if that is more than scratch space.
fn most_valuable_content(pod: &Pod, facts: &Facts, settings: &Settings) -> Option<Content> {
    let contents = deleted_volumes(pod).iter().map(|volume| volume.content);
    let content = contents.filter(|content| *content != Content::Certificates).max()?;
    let is_member = pod.is_controlled_by("StatefulSet");

    let counts = match content {
        // A StatefulSet with state is taken at its word, also in the namespace of a component.
        Content::State => is_member || !is_component(pod, facts, settings),
        Content::Home => is_member && !is_component(pod, facts, settings),
        Content::Scratch | Content::Certificates => false,
    };
    counts.then_some(content)
}

/// The volumes that may have state, and that the pod's deletion erases. Plans and results name these, even if the pod is free
/// to move.
pub fn erased_volumes(pod: &Pod, facts: &Facts, settings: &Settings) -> Vec<String> {
    // A Job starts its work again, and a pod that has ended has lost them already.
    if pod.is_controlled_by("Job") || pod.is_finished() {
        return Vec::new();
    }

    let mut names = most_valuable_content(pod, facts, settings).map_or_default(|content| volumes_with(pod, content));
    names.extend(volumes_with(pod, Content::Certificates));
    names
}

/// The volumes that the pod's deletion erases and a reboot keeps. Those of a database instance hold nothing that counts.
pub fn deleted_volumes(pod: &Pod) -> &[OwnVolume] {
    if cluster_of_instance(pod).is_some() { &[] } else { &pod.placement.own_volumes }
}

/// The storage that outlives a pod, and to which it can write. A later variant says more about where its state is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum OtherStorage {
    None,
    /// A share or a host path, which often has only a library. So may a claim whose volume is unknown.
    Files,
    /// A block volume, or a local one.
    Disk,
}

fn other_storage(pod: &Pod, facts: &Facts) -> OtherStorage {
    let mut found = if pod.node_content.data_paths.is_empty() { OtherStorage::None } else { OtherStorage::Files };
    for volume in pod.lasting_volumes.iter().filter(|volume| volume.access == Access::Writable) {
        found = found.max(match volume.inline {
            Some(Storage::Block) => OtherStorage::Disk,
            Some(Storage::Files) => OtherStorage::Files,
            Some(Storage::Unknown) => OtherStorage::None,
            None => storage_of_claim(pod, &volume.name, facts),
        });
    }
    found
}

fn storage_of_claim(pod: &Pod, claim: &str, facts: &Facts) -> OtherStorage {
    let mut volumes = facts.volumes_of(pod);
    let Some(volume) = volumes.find(|volume| volume.claim.as_ref().is_some_and(|(_, name)| name == claim)) else {
        return OtherStorage::Files;
    };

    // The local-path provisioner creates host paths with a node affinity, and names them after their claim's UID. One that
    // a user has written is more often a library.
    let is_local = !volume.nodes.is_empty() && volume.is_host_path() && volume.name.starts_with("pvc-");
    let is_share = volume.is_file_share || (volume.is_for_many_nodes && volume.storage == Storage::Files);
    if is_share && !is_local { OtherStorage::Files } else { OtherStorage::Disk }
}

/// Whether the pod is one of several that are interchangeable, so that none can have data of its own.
fn has_twin(pod: &Pod, facts: &Facts) -> bool {
    let is_replicated = pod.is_controlled_by("ReplicaSet") || pod.is_controlled_by("ReplicationController");
    if !is_replicated {
        return false;
    }
    let Some(owner) = &pod.controller else { return false };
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

    // kube-proxy drops the traffic for such an address on a node without a pod of the Service.
    let service = local_services(view, pod).find(|service| has_address_of_node(view, &service.external_ips))?;
    Some(NodeAddress::ExternalIp(service.metadata.name.clone()))
}

/// Whether the pod is behind k3s's ServiceLB with `externalTrafficPolicy: Local`, whose status has the addresses of the
/// nodes with a Ready pod. A move costs it no address: on every node, a pod of ServiceLB forwards to the node port, and
/// kube-proxy sends the traffic of a pod to any endpoint (`newDaemonSet` in servicelb.go).
pub(in crate::drain) fn is_behind_local_service_lb(view: &DrainView<'_>, pod: &Pod) -> bool {
    local_services(view, pod).any(|service| {
        has_address_of_node(view, &service.external_addresses) && !has_address_of_node(view, &service.external_ips)
    })
}

fn local_services<'a>(view: &DrainView<'a>, pod: &'a Pod) -> impl Iterator<Item = &'a Service> + use<'a> {
    components::services_of(pod, view.facts).filter(|service| service.has_local_traffic)
}

fn has_address_of_node(view: &DrainView<'_>, addresses: &[String]) -> bool {
    let own = view.facts.nodes.named(view.node).map_or_default(Node::addresses);
    addresses.iter().any(|address| own.contains(address))
}

impl NodeDependencies {
    /// There are none if the replacement cannot go to another node. A taint does not count, because it can be removed.
    pub fn for_pod(pod: &Pod, facts: &Facts) -> Self {
        let images = pod.node_content.images.iter().cloned().collect();
        let found = Self { data_paths: data_paths(pod, facts), devices: device_paths(pod, facts), images };

        if !found.is_empty() && can_leave_its_node(pod, facts) { found } else { Self::default() }
    }
}

/// Whether the pod's replacement could go to another node if no node had a taint.
fn can_leave_its_node(pod: &Pod, facts: &Facts) -> bool {
    let Some(node) = pod.node_name.as_deref() else { return false };
    pod.would_move() && (facts.selects_other_node(pod, node) || !is_pinned(pod, node, facts))
}
