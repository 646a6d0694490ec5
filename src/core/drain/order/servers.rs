//! Orders a pod that serves a volume, such as an NFS server, after its clients on the node.
//!
//! A client cannot unmount the volume without the server, so it would not terminate, and the node might not shut down.
//! Also finds the clients on other nodes, including those of a share that the node itself exports.
//!
//! A pod that serves a volume, such as a Longhorn share manager, is evicted after its clients on the node, whatever its
//! wave or `order`. maint reads the server's address from an inline volume or a PersistentVolume: `nfs`, `iscsi`, or
//! the CSI attribute `server`, `source`, `targetPortal`, `portal` or `portals`. The address can be that of a Service, a
//! pod, or a host port on the node.

use std::collections::{BTreeMap, BTreeSet};

use crate::drain::model::eviction::EvictionQueue;
use crate::drain::model::view::{DrainView, PodEntry, VolumeClient};
use crate::drain::model::wait::WaitReason;
use crate::drain::placement::capacity::is_small_cluster;
use crate::drain::pod::classify::Disposition;
use crate::drain::pod::waves::{Wave, WaveKind};
use crate::facts::{Facts, Host, Listed, Metadata, Observation, PersistentVolume, Pod, Service, VolumeServer};

/// The label with which a Longhorn share manager names its volume (`GetShareManagerLabels`).
const SHARE_MANAGER_LABEL: &str = "longhorn.io/share-manager";

/// Finds the clients of each pod, and moves each server to a wave after theirs.
pub(in crate::drain) fn order(entries: &mut [PodEntry<'_>], facts: &Facts, node: &str) {
    // The positions of a client and its server. They form no cycle.
    let mut ordered: Vec<(usize, usize)> = Vec::new();
    let pods: Vec<&Pod> = entries.iter().map(|entry| entry.pod).collect();
    for (client, server) in volume_clients(&pods, facts, node) {
        let leaves_first = can_precede(&entries[client], &entries[server]) && !precedes(&ordered, server, client);
        if leaves_first {
            ordered.push((client, server));
        }
        let pod = entries[client].pod;
        entries[server].clients.push(VolumeClient { pod, leaves_first });
    }
    // Each pass settles one more link of every chain.
    for _ in &ordered {
        for &(client, server) in &ordered {
            let first = entries[client].position();
            if let Disposition::Evict(wave) = &mut entries[server].disposition {
                *wave = (*wave).max(Wave { depth: first.depth + 1, ..first });
            }
        }
    }
}

/// Returns the wait of a server whose clients are still on the node.
pub(in crate::drain) fn wait(entry: &PodEntry<'_>) -> Option<WaitReason> {
    let names: Vec<String> = entry.awaited_clients().map(|pod| pod.metadata.full_name()).collect();
    (!names.is_empty()).then_some(WaitReason::Clients(names))
}

/// Why it is unknown whether the pod has clients.
pub(in crate::drain) fn unknown_clients(view: &DrainView<'_>, pod: &Pod) -> Option<String> {
    fn failure<T>(listed: &Listed<T>) -> Option<&String> {
        match listed {
            Observation::Failed { detail, .. } => Some(detail),
            _ => None,
        }
    }
    let why = failure(&view.facts.persistent_volumes)
        .or_else(|| failure(&view.facts.volume_services))
        .or_else(|| failure(&view.facts.volume_endpoints))?;
    let mut others = view.to_evict().map(|entry| entry.pod).filter(|other| other.metadata != pod.metadata);
    others.any(|other| !other.placement.claims.is_empty() || !other.volume_servers.is_empty()).then(|| why.clone())
}

/// The positions of each client and its server among the pods. The servers are taken to be on the node.
pub(crate) fn volume_clients(pods: &[&Pod], facts: &Facts, node: &str) -> BTreeSet<(usize, usize)> {
    let running = || pods.iter().copied().enumerate().filter(|(_, pod)| !pod.is_finished());
    let shares: Vec<(usize, &String)> =
        running().filter_map(|(at, pod)| Some((at, pod.metadata.labels.get(SHARE_MANAGER_LABEL)?))).collect();
    let volumes: Vec<&PersistentVolume> =
        facts.persistent_volumes.valid().filter(|volume| !volume.servers.is_empty() || !shares.is_empty()).collect();
    let mut found = BTreeSet::new();
    for (client, pod) in running() {
        let mounted = || volumes.iter().filter(|volume| volume.is_used_by(pod));
        for address in mounted().flat_map(|volume| &volume.servers).chain(pod.volume_servers.iter()) {
            let backends = Backends::find(address, &pod.metadata.namespace, facts, node);
            found.extend(running().filter(|(_, other)| backends.include(other)).map(|(server, _)| (client, server)));
        }
        for name in mounted().filter_map(|volume| volume.longhorn_volume.as_ref()) {
            found.extend(shares.iter().filter(|(_, share)| *share == name).map(|(server, _)| (client, *server)));
        }
    }
    found.retain(|(client, server)| client != server);
    found
}

/// Returns the pods on the node that serve a volume to some of `elsewhere`, each with those clients.
pub fn remote_clients<'v, 'a>(
    view: &'v DrainView<'a>,
    elsewhere: &[&Pod],
) -> Vec<(&'v PodEntry<'a>, BTreeSet<String>)> {
    let running = || elsewhere.iter().copied().filter(|pod| pod.node_name.is_some() && !pod.is_finished());
    if running().next().is_none() {
        return Vec::new();
    }
    let mut found: BTreeMap<usize, BTreeSet<String>> = BTreeMap::new();
    for volume in view.facts.persistent_volumes.valid() {
        let Some((namespace, _)) = &volume.claim else { continue };
        for server in volume.servers.iter().flat_map(|address| servers_at(view, address, namespace)) {
            let clients = running().filter(|pod| volume.is_used_by(pod));
            found.entry(server).or_default().extend(clients.map(|pod| pod.metadata.full_name()));
        }
    }
    for pod in running() {
        for server in pod.volume_servers.iter().flat_map(|address| servers_at(view, address, &pod.metadata.namespace)) {
            found.entry(server).or_default().insert(pod.metadata.full_name());
        }
    }
    let served = found.into_iter().filter(|(_, clients)| !clients.is_empty());
    served.map(|(server, clients)| (&view.entries[server], clients)).collect()
}

/// The positions of the node's pods that serve at this address, for a client in this namespace.
fn servers_at(view: &DrainView<'_>, address: &VolumeServer, namespace: &str) -> Vec<usize> {
    let backends = Backends::find(address, namespace, view.facts, view.node);
    let here = view.entries.iter().map(|entry| entry.pod).enumerate();
    here.filter(|(_, pod)| !pod.is_finished() && backends.include(pod)).map(|(at, _)| at).collect()
}

/// Returns the pods, on any node, that mount a volume from the node itself: its server has the node's address, and no
/// pod listens there. Only a small cluster checks that.
pub fn clients_of_node<'a>(view: &DrainView<'a>) -> Vec<&'a Pod> {
    if !is_small_cluster(view.facts, view.settings) {
        return Vec::new();
    }

    let shares: Vec<&PersistentVolume> =
        view.facts.persistent_volumes.valid().filter(|volume| is_share_of_node(view, volume)).collect();
    let here = view.entries.iter().map(|entry| entry.pod);
    let elsewhere =
        view.facts.other_pods.valid().filter(|pod| pod.node_name.as_deref().is_some_and(|node| node != view.node));

    let mut clients = Vec::new();
    for pod in here.chain(elsewhere).filter(|pod| pod.is_live()) {
        if is_exported(view, &pod.volume_servers, &pod.metadata.namespace)
            || shares.iter().any(|share| share.is_used_by(pod))
        {
            clients.push(pod);
        }
    }
    clients
}

/// Whether one of the node's pods is such a client. The host could not unmount the share after its server has stopped.
pub(in crate::drain) fn mounts_share_of_node(view: &DrainView<'_>, pod: &Pod) -> bool {
    has_loopback(&pod.volume_servers)
        || is_exported(view, &pod.volume_servers, &pod.metadata.namespace)
        || view.facts.volumes_in_use(pod).any(|volume| has_loopback(&volume.servers) || is_share_of_node(view, volume))
}

fn has_loopback(servers: &[VolumeServer]) -> bool {
    servers.iter().any(|server| server.host.is_loopback())
}

fn is_share_of_node(view: &DrainView<'_>, volume: &PersistentVolume) -> bool {
    volume.claim.as_ref().is_some_and(|(namespace, _)| is_exported(view, &volume.servers, namespace))
}

/// Whether one of these servers has the node's address, and no pod listens there.
fn is_exported(view: &DrainView<'_>, servers: &[VolumeServer], namespace: &str) -> bool {
    let mut backends = servers.iter().map(|address| Backends::find(address, namespace, view.facts, view.node));
    backends.any(|backends| {
        backends.is_at_node()
            && !view.entries.iter().any(|entry| !entry.pod.is_finished() && backends.include(entry.pod))
    })
}

/// The pods behind the address of a volume's server.
struct Backends<'a> {
    address: &'a VolumeServer,
    /// The address, and those behind a Service without a selector. Each is marked if it is the node's, which all pods on
    /// the host network have.
    hosts: Vec<(Host, bool)>,
    /// The Services with the address, each with the host name of one pod if the address has one.
    services: Vec<(&'a Service, Option<&'a str>)>,
}

impl<'a> Backends<'a> {
    fn find(address: &'a VolumeServer, client_namespace: &str, facts: &'a Facts, node: &str) -> Self {
        let host = &address.host;
        let labels: Vec<&str> = match host {
            Host::Name(name) if !is_node(host, node, facts) => name.split('.').collect(),
            _ => Vec::new(),
        };
        let named = match labels[..] {
            [name] => Some((None, name, client_namespace)),
            [name, namespace] | [name, namespace, "svc", ..] => Some((None, name, namespace)),
            [pod, name, namespace] | [pod, name, namespace, "svc", ..] => Some((Some(pod), name, namespace)),
            _ => None,
        };
        let mut services = Vec::new();
        for service in facts.volume_services.valid() {
            if has_address(service, address) {
                services.push((service, None));
            } else if let Some((pod, name, namespace)) = named
                && service.metadata.name == name
                && service.metadata.namespace == namespace
            {
                services.push((service, pod));
            }
        }

        // `nas.lan` is node `nas`, unless it names a Service or another node.
        let is_alias = services.is_empty()
            && !labels.contains(&"svc")
            && facts.nodes.named(node).is_some_and(|node| node.host_names().any(|name| host.is_form_of(name)))
            && !facts.nodes.valid().any(|other| *host == Host::from_name(&other.metadata.name));
        let mut hosts = vec![(host.clone(), is_node(host, node, facts) || is_alias)];
        for (service, _) in services.iter().filter(|(service, _)| service.selector.is_empty()) {
            let Metadata { namespace, name, .. } = &service.metadata;
            let slices = facts.volume_endpoints.valid().filter(|slice| slice.belongs_to(namespace, name));
            for text in slices.flat_map(|slice| &slice.endpoints).flat_map(|endpoint| &endpoint.addresses) {
                let host = Host::from_name(text);
                let is_own = is_node(&host, node, facts);
                hosts.push((host, is_own));
            }
        }
        Self { address, hosts, services }
    }

    fn is_at_node(&self) -> bool {
        self.hosts.iter().any(|(_, is_node)| *is_node)
    }

    fn include(&self, pod: &Pod) -> bool {
        let is_direct = self.hosts.iter().any(|(host, is_node)| {
            if *is_node { self.address.may_use(&pod.host_ports) } else { host.is_among(&pod.ips) }
        });
        is_direct
            || self.services.iter().any(|(service, name)| {
                service.metadata.namespace == pod.metadata.namespace
                    && service.selects(&pod.metadata.labels)
                    && name.is_none_or(|name| may_have_host_name(pod, name))
            })
    }
}

/// Whether the host is the node's name or one of its addresses.
fn is_node(host: &Host, node: &str, facts: &Facts) -> bool {
    *host == Host::from_name(node) || facts.nodes.named(node).is_some_and(|node| host.is_among(&node.addresses()))
}

/// Whether the server's address is a cluster IP or an external address of the Service.
fn has_address(service: &Service, server: &VolumeServer) -> bool {
    // Several Services can share an external address, which can also be that of a node.
    let is_external = server.host.is_among(&service.external_addresses)
        && (service.ports.is_empty() || server.may_use(&service.ports));
    is_external || server.host.is_among(&service.cluster_ips)
}

/// The host name of a StatefulSet's pod is its name. Other pods set their own.
fn may_have_host_name(pod: &Pod, name: &str) -> bool {
    name == pod.metadata.name || !pod.is_controlled_by("StatefulSet")
}

/// Whether the client leaves, and does not have to wait for the server in turn.
fn can_precede(client: &PodEntry<'_>, server: &PodEntry<'_>) -> bool {
    let is_last = matches!(client.position().kind, WaveKind::Storage | WaveKind::Own);
    let is_sibling = client.pod.controller.is_some() && client.pod.controller == server.pod.controller;
    // The budget would wait for the client's replacement, which needs the node.
    let exhausts_budget =
        client.pinned && matches!(client.queue, EvictionQueue::Budget(_)) && client.queue == server.queue;
    !client.stays() && (server.stays() || !(is_last || is_sibling || exhausts_budget))
}

/// Whether a chain of clients and their servers leads from one pod to another.
pub(crate) fn precedes(ordered: &[(usize, usize)], from: usize, to: usize) -> bool {
    let (mut seen, mut open) = (BTreeSet::from([from]), vec![from]);
    while let Some(pod) = open.pop() {
        open.extend(
            ordered.iter().filter(|(client, server)| *client == pod && seen.insert(*server)).map(|pair| pair.1),
        );
    }
    seen.contains(&to)
}

#[cfg(test)]
mod tests;
