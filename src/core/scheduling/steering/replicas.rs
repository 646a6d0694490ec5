//! Whether the taint could join pods that the scheduler would otherwise keep apart.
//!
//! The scheduler gives taints the weight 3, and pod affinity and topology spread 2 each. So a replacement goes to an
//! untainted node even if its siblings are there. That is harmless if no tainted node has fewer of them, or if enough
//! untainted nodes have the fewest and nothing else counts against those.

use std::collections::{BTreeMap, BTreeSet};

use crate::api::Phase;
use crate::api::names::is_dns;
use crate::drain::workload_of;
use crate::facts::{Constraints, Facts, Item, Node, Observation, Pod, Resources, Spreading, Taints};

/// The pods of the cluster during a drain. Each replica counts once: as the old pod, or as its replacement.
pub(super) struct Replicas<'a> {
    facts: &'a Facts,
    /// The nodes that take pods.
    nodes: Vec<&'a Node>,
    /// The pods that the scheduler has yet to place.
    moving: Vec<&'a Pod>,
    /// The other pods, with their nodes.
    staying: Vec<(&'a Pod, &'a Node)>,
}

/// Where the pods are that one pod should stay apart from, by one topology key.
struct Peers<'a> {
    key: &'a str,
    /// Their number in each domain.
    placed: BTreeMap<&'a str, usize>,
    /// The number of those that move too.
    moving: usize,
}

impl<'a> Replicas<'a> {
    /// `None` if a pod could not be read.
    pub(super) fn from_facts(facts: &'a Facts) -> Option<Self> {
        let pods = &facts.workload_pods;
        let is_malformed = pods.known().into_iter().flatten().any(|item| matches!(item, Item::Malformed(_)));
        if is_malformed || matches!(pods, Observation::Failed { .. }) {
            return None;
        }
        let draining = facts.maintenances.valid().filter(|run| run.phase == Phase::Draining);
        let draining: BTreeSet<&str> = draining.map(|run| run.node_name.as_str()).collect();
        let (mut moving, mut staying) = (Vec::new(), Vec::new());
        for pod in pods.valid().filter(|pod| is_replica(pod)) {
            if let Some(node) = pod.node_name.as_deref()
                && !draining.contains(node)
                && !pod.is_terminating()
            {
                staying.extend(facts.nodes.named(node).map(|node| (pod, node)));
            } else {
                moving.push(pod);
            }
        }
        let schedulable = facts.nodes.valid().filter(|node| node.is_ready() && !node.is_cordoned());
        let nodes = schedulable.filter(|node| !draining.contains(node.metadata.name.as_str())).collect();
        Some(Self { facts, nodes, moving, staying })
    }

    /// Whether a workload with several replicas has fewer pods than when its run began.
    pub(super) fn is_one_missing(&self) -> bool {
        self.facts.maintenances.valid().flat_map(|run| &run.replicated).any(|workload| {
            let (namespace, kind, name) = workload.key();
            let pods = self.moving.iter().chain(self.staying.iter().map(|(pod, _)| pod));
            let own = pods.filter(|pod| pod.metadata.namespace == namespace && belongs_to(pod, kind, name));
            i64::try_from(own.count()).is_ok_and(|found| found < workload.ready)
        })
    }

    /// Whether a taint on these nodes could place a moving pod with more of its peers.
    pub(super) fn could_be_joined(&self, tainted: &BTreeSet<&str>) -> bool {
        if tainted.is_empty() {
            return false;
        }
        let with_room = self.nodes_with_room();
        self.schedulable().any(|pod| self.could_join(pod, tainted, &with_room))
    }

    /// The moving pods, except those that already wait for lack of a node.
    fn schedulable(&self) -> impl Iterator<Item = &'a Pod> {
        self.moving.iter().copied().filter(|pod| pod.unschedulable().is_none())
    }

    fn could_join(&self, pod: &'a Pod, tainted: &BTreeSet<&str>, with_room: &BTreeSet<&str>) -> bool {
        let (avoided, preferred): (Vec<&Node>, Vec<&Node>) =
            self.candidates(pod).into_iter().partition(|node| tainted.contains(node.metadata.name.as_str()));
        let groups = self.peers_of(pod);
        let mut best = preferred.clone();
        best.retain(|node| with_room.contains(node.metadata.name.as_str()) && self.has_no_drawback(pod, node));
        for peers in &groups {
            let fewest = peers.domains(&avoided).into_values().min().unwrap_or(usize::MAX);
            best.retain(|node| peers.domain(node).is_none_or(|(_, count)| count <= fewest));
        }
        groups.iter().any(|peers| peers.can_be_more(&preferred, &avoided) && peers.domains(&best).len() <= peers.moving)
    }

    /// The nodes that admit the pod.
    fn candidates(&self, pod: &'a Pod) -> Vec<&'a Node> {
        let taken = self.staying.iter().filter(|(other, _)| must_avoid(pod, other));
        let taken: BTreeSet<&String> = taken.map(|(_, node)| &node.metadata.name).collect();
        let constraints = Constraints::for_pod(pod, self.facts);
        let free = self.nodes.iter().copied().filter(|node| !taken.contains(&node.metadata.name));
        free.filter(|node| constraints.allow(node, Taints::All)).collect()
    }

    /// The pod's siblings, the pods that avoid it, and those that each of its own terms selects.
    fn peers_of(&self, pod: &'a Pod) -> Vec<Peers<'a>> {
        let mut groups = Vec::new();
        for key in Spreading::DEFAULT_KEYS {
            groups.push(self.peers(pod, key, |other| are_siblings(pod, other)));
            groups.push(self.peers(pod, key, |other| spreads_from(other, pod)));
        }
        for term in &pod.spreading.terms {
            groups.push(self.peers(pod, &term.topology_key, |other| term.selector.matches(&other.metadata.labels)));
        }
        groups.retain(|peers| peers.moving > 0 || !peers.placed.is_empty());
        groups
    }

    fn peers(&self, pod: &Pod, key: &'a str, selects: impl Fn(&Pod) -> bool) -> Peers<'a> {
        let is_peer = |other: &Pod| is_other_in_namespace(pod, other) && selects(other);
        let mut placed = BTreeMap::new();
        let hosts = self.staying.iter().filter(|(other, _)| is_peer(other));
        for domain in hosts.filter_map(|(_, node)| domain_of(node, key)) {
            *placed.entry(domain).or_default() += 1;
        }
        Peers { key, placed, moving: self.schedulable().filter(|other| is_peer(other)).count() }
    }

    /// The nodes that can take all moving pods and are at most half full, so that spreading outweighs their load.
    fn nodes_with_room(&self) -> BTreeSet<&'a str> {
        let arriving = self.schedulable().fold(Resources::default(), add_requests);
        let mut requested: BTreeMap<&str, Resources> = BTreeMap::new();
        for pod in self.facts.workload_pods.valid().filter(|pod| !pod.is_finished()) {
            let sum = requested.entry(pod.node_name.as_deref().unwrap_or_default()).or_default();
            *sum = add_requests(*sum, pod);
        }
        let mut with_room = BTreeSet::new();
        for node in &self.nodes {
            let name = node.metadata.name.as_str();
            let used = requested.get(name).copied().unwrap_or_default();
            let free = node.allocatable.unwrap_or_default().combine(used, u64::saturating_sub);
            if free.can_fit(used) && free.can_fit(arriving) {
                with_room.insert(name);
            }
        }
        with_room
    }

    /// Whether nothing but its load and the pod's peers can keep the pod from a node that admits it.
    fn has_no_drawback(&self, pod: &Pod, node: &Node) -> bool {
        let [_, zone] = Spreading::DEFAULT_KEYS;
        let own = pod.node_name.as_deref().and_then(|name| self.facts.nodes.named(name));
        // Volumes are not read, and one may be confined to its zone.
        let reaches_volumes =
            pod.placement.claims.is_empty() || own.and_then(|own| domain_of(own, zone)) == domain_of(node, zone);
        reaches_volumes
            && node.taints.iter().all(|taint| taint.is_reboot_pending() || pod.placement.tolerates(taint))
            && !pod.spreading.has_affinity
            && pod.devices.is_empty()
            && pod.host_ports.is_empty()
    }
}

impl Peers<'_> {
    /// The node's domain, and the number of peers in it.
    fn domain<'n>(&self, node: &'n Node) -> Option<(&'n str, usize)> {
        domain_of(node, self.key).map(|domain| (domain, self.placed.get(domain).copied().unwrap_or(0)))
    }

    fn domains<'n>(&self, nodes: &[&'n Node]) -> BTreeMap<&'n str, usize> {
        nodes.iter().filter_map(|node| self.domain(node)).collect()
    }

    /// Whether the pod can meet more peers on a preferred node than on an avoided one, if the moving ones arrive first.
    fn can_be_more(&self, preferred: &[&Node], avoided: &[&Node]) -> bool {
        let avoided = self.domains(avoided);
        let mut occupied = self.domains(preferred).into_iter().filter(|(_, count)| count + self.moving > 0);
        occupied
            .any(|(here, count)| avoided.iter().any(|(there, other)| here != *there && count + self.moving > *other))
    }
}

fn domain_of<'n>(node: &'n Node, key: &str) -> Option<&'n str> {
    let [host, _] = Spreading::DEFAULT_KEYS;
    if key == host { Some(&node.metadata.name) } else { node.metadata.labels.get(key).map(String::as_str) }
}

/// Whether the pod belongs to the workload of this kind and name.
fn belongs_to(pod: &Pod, kind: &str, name: &str) -> bool {
    // The run names the owner of a ReplicaSet, which a pod shows only if that is a Deployment.
    match workload_of(pod) {
        Some(("ReplicaSet", set)) if kind != "ReplicaSet" => set.starts_with(name),
        other => other == Some((kind, name)),
    }
}

fn must_avoid(pod: &Pod, other: &Pod) -> bool {
    other.metadata.namespace == pod.metadata.namespace && pod.placement.avoids(&other.metadata.labels)
}

/// Whether one of the pod's spreading terms selects the other.
fn spreads_from(pod: &Pod, other: &Pod) -> bool {
    pod.spreading.terms.iter().any(|term| term.selector.matches(&other.metadata.labels))
}

fn is_other_in_namespace(pod: &Pod, other: &Pod) -> bool {
    other.metadata.namespace == pod.metadata.namespace && !std::ptr::eq(pod, other)
}

fn add_requests(sum: Resources, pod: &Pod) -> Resources {
    sum.combine(pod.requests.unwrap_or_default(), u64::saturating_add)
}

/// A ReplicaSet replaces a terminating or released pod at once. Other controllers wait until it is gone.
fn is_replica(pod: &Pod) -> bool {
    let is_replaced = pod.is_released() || (pod.is_terminating() && pod.is_controlled_by("ReplicaSet"));
    !is_replaced && !pod.is_finished() && !pod.is_controlled_by("DaemonSet") && workload_of(pod).is_some()
}

/// The pods of DNS are siblings whatever their controllers.
fn are_siblings(pod: &Pod, other: &Pod) -> bool {
    workload_of(pod) == workload_of(other) || (is_dns(&pod.metadata.labels) && is_dns(&other.metadata.labels))
}
