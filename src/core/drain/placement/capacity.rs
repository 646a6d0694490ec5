//! Estimates whether pods fit on the other nodes, by their number, requests, measured memory and constraints.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::api::SourceId;
use crate::config::Settings;
use crate::drain::model::view::DrainView;
use crate::facts::{Constraints, Facts, Node, Pod, Resources, Room, Taints};

/// The sources of measured memory. They decide nothing, so only the commands that show warnings to a user read them,
/// and a failing metrics server cannot delay a run.
pub const MEMORY_READS: [SourceId; 2] = [SourceId::NodeMetrics, SourceId::PodMetrics];

/// Whether the cluster is small enough to list all of its pods. The configuration can only raise that limit.
pub fn is_small_cluster(facts: &Facts, settings: &Settings) -> bool {
    checks_capacity(facts, settings)
        || facts.nodes.known().is_some_and(|nodes| nodes.len() <= settings.workloads.small_cluster_nodes)
}

/// Whether the room on other nodes is estimated.
pub fn checks_capacity(facts: &Facts, settings: &Settings) -> bool {
    facts.nodes.known().is_some_and(|nodes| nodes.len() <= settings.workloads.capacity_max_nodes)
}

/// Whether the scheduler may now place pods on a node other than the target.
pub(in crate::drain) fn is_destination(node: &Node, target: &str) -> bool {
    node.metadata.name != target && !node.is_cordoned() && node.is_ready()
}

/// The pod with its requests, if it has any.
pub(in crate::drain) fn with_requests(pod: &Pod) -> Option<(&Pod, Resources)> {
    pod.requests.filter(|requests| *requests != Resources::default()).map(|requests| (pod, requests))
}

/// Those of the node's `pods` whose memory is measured, each with that amount. If only the node as a whole is measured,
/// its pods are taken to use equal parts.
pub fn memory_in_use<'p>(view: &DrainView<'_>, pods: &[&'p Pod]) -> Vec<(&'p Pod, Resources)> {
    let measured: BTreeMap<_, _> =
        view.facts.pod_metrics.valid().map(|pod| ((pod.namespace.as_str(), pod.name.as_str()), pod.bytes)).collect();
    let running: u64 = view.entries.iter().map(|entry| u64::from(!entry.pod.is_finished())).sum();
    let node = view.facts.node_metrics.valid().find(|node| node.name == view.node);

    let mut found = Vec::new();
    for &pod in pods {
        let bytes = if measured.is_empty() {
            node.and_then(|node| node.bytes.checked_div(running))
        } else {
            measured.get(&(pod.metadata.namespace.as_str(), pod.metadata.name.as_str())).copied()
        };
        if let Some(bytes) = bytes {
            found.push((pod, Resources { millicores: 0, bytes }));
        }
    }
    found
}

/// The other Ready, schedulable nodes with their unrequested resources.
#[derive(Debug, Clone)]
pub struct FreeCapacity<'a>(BTreeMap<&'a str, (&'a Node, Room)>);

impl<'a> FreeCapacity<'a> {
    /// The capacity of empty nodes. `None` if that of one is unknown.
    pub fn on_other_nodes(nodes: impl IntoIterator<Item = &'a Node>, target: &str) -> Option<Self> {
        let others = nodes.into_iter().filter(|node| is_destination(node, target));
        let free = others.map(|node| Some((node.metadata.name.as_str(), (node, Room::on_node(node)?))));
        free.collect::<Option<_>>().map(Self)
    }

    /// What the pods of the other nodes leave free. `None` if that is unknown or not checked.
    pub fn observed(view: &DrainView<'a>) -> Option<Self> {
        let facts = view.facts;
        if facts.other_pods.known().is_none() || !view.checks_capacity {
            return None;
        }
        Self::on_other_nodes(facts.nodes.valid(), view.node)?.without(facts.other_pods.valid())
    }

    /// The memory that the other nodes do not use, by requests for one without metrics. `None` if none has any.
    pub fn measured(view: &DrainView<'a>) -> Option<Self> {
        let used: BTreeMap<&str, u64> =
            view.facts.node_metrics.valid().map(|node| (node.name.as_str(), node.bytes)).collect();
        if used.is_empty() {
            return None;
        }

        let mut free = Self::observed(view)?;
        for (name, (node, left)) in &mut free.0 {
            left.pods = u64::MAX;
            if let Some(bytes) = used.get(name) {
                left.resources.bytes = node.allocatable?.bytes.saturating_sub(*bytes);
            }
        }
        Some(free)
    }

    /// Subtracts the pods that are on the nodes. `None` if the requests of one are unknown.
    pub fn without<'p>(mut self, pods: impl IntoIterator<Item = &'p Pod>) -> Option<Self> {
        for pod in pods {
            if !pod.is_finished()
                && let Some(node) = pod.node_name.as_deref()
                && let Some((_, left)) = self.0.get_mut(node)
            {
                left.take(pod.requests?);
            }
        }
        Some(self)
    }

    /// Places the pods by best fit, largest first, and returns those that do not fit.
    pub fn place<'p>(&mut self, pods: Vec<(&'p Pod, Resources)>, facts: &Facts) -> Vec<(&'p Pod, Resources)> {
        self.place_if(pods, facts, |_, _| true)
    }

    /// The same, with another condition on the node of each pod.
    pub(crate) fn place_if<'p>(
        &mut self,
        mut pods: Vec<(&'p Pod, Resources)>,
        facts: &Facts,
        may_use: impl Fn(&Pod, &Node) -> bool,
    ) -> Vec<(&'p Pod, Resources)> {
        pods.sort_by_key(|(_, requests)| Reverse((requests.bytes, requests.millicores)));
        pods.retain(|&(pod, requests)| {
            let constraints = Constraints::for_pod(pod, facts);
            let nodes = self.0.values_mut().filter(|(node, _)| may_use(pod, node));
            let fitting = nodes.filter(|(node, left)| constraints.allow(node, Taints::All) && left.can_fit(requests));
            let Some((_, left)) = fitting.min_by_key(|(_, left)| left.resources.bytes) else { return true };
            left.take(requests);
            false
        });
        pods
    }

    /// The pod with its requests, if its room is in question. One without requests needs only a place among the pods of
    /// a node that admits it.
    pub fn demand<'p>(&self, pod: &'p Pod, facts: &Facts) -> Option<(&'p Pod, Resources)> {
        let requests = pod.requests?;
        if requests == Resources::default() && !self.admits(pod, facts) {
            return None;
        }
        Some((pod, requests))
    }

    /// Whether a node that admits the pod has the resources for it, even if it may run no more pods.
    pub fn has_resources_for(&self, pod: &Pod, requests: Resources, facts: &Facts) -> bool {
        let constraints = Constraints::for_pod(pod, facts);
        self.0.values().any(|(node, left)| constraints.allow(node, Taints::All) && left.resources.can_fit(requests))
    }

    /// Whether a node admits the pod, regardless of its requests.
    pub fn admits(&self, pod: &Pod, facts: &Facts) -> bool {
        let constraints = Constraints::for_pod(pod, facts);
        self.0.values().any(|(node, _)| constraints.allow(node, Taints::All))
    }
}
