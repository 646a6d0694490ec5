//! Estimates whether pods fit on the other nodes, by their requests and scheduling constraints.

use std::cmp::Reverse;

use super::view::DrainView;
use crate::config::Settings;
use crate::facts::{Constraints, Facts, Node, Pod, Resources, Taints};

/// Whether the cluster is small enough to list all of its pods.
pub fn is_small_cluster(facts: &Facts, settings: &Settings) -> bool {
    facts.nodes.known().is_some_and(|nodes| nodes.len() <= settings.workloads.capacity_max_nodes)
}

/// Whether the scheduler may now place pods on a node other than the target.
pub(super) fn is_destination(node: &Node, target: &str) -> bool {
    node.metadata.name != target && !node.is_cordoned() && node.is_ready()
}

/// The pod with its requests, if it has any.
pub(super) fn with_requests(pod: &Pod) -> Option<(&Pod, Resources)> {
    pod.requests.filter(|requests| *requests != Resources::default()).map(|requests| (pod, requests))
}

/// The other Ready, schedulable nodes with their unrequested resources.
#[derive(Debug, Clone)]
pub struct FreeCapacity<'a>(std::collections::BTreeMap<&'a str, (&'a Node, Resources)>);

impl<'a> FreeCapacity<'a> {
    /// The capacity of empty nodes. `None` if that of one is unknown.
    pub fn of(nodes: impl IntoIterator<Item = &'a Node>, target: &str) -> Option<Self> {
        let others = nodes.into_iter().filter(|node| is_destination(node, target));
        let free = others.map(|node| Some((node.metadata.name.as_str(), (node, node.allocatable?))));
        free.collect::<Option<_>>().map(Self)
    }

    /// What the pods of the other nodes leave free. `None` if that is unknown or not checked.
    pub(super) fn observed(view: &DrainView<'a>) -> Option<Self> {
        let facts = view.facts;
        facts.other_pods.known().filter(|_| view.checks_capacity)?;
        Self::of(facts.nodes.valid(), view.node)?.without(facts.other_pods.valid())
    }

    /// Subtracts the pods that are on the nodes. `None` if the requests of one are unknown.
    pub fn without<'p>(mut self, pods: impl IntoIterator<Item = &'p Pod>) -> Option<Self> {
        for pod in pods {
            let node = pod.node_name.as_deref().filter(|_| !pod.is_finished());
            if let Some((_, left)) = node.and_then(|node| self.0.get_mut(node)) {
                *left = left.combine(pod.requests?, u64::saturating_sub);
            }
        }
        Some(self)
    }

    /// Places the pods by best fit, largest first, and returns those that do not fit.
    pub fn place<'p>(&mut self, pods: Vec<(&'p Pod, Resources)>, facts: &Facts) -> Vec<(&'p Pod, Resources)> {
        self.place_if(pods, facts, |_, _| true)
    }

    /// The same, with another condition on the node of each pod.
    pub(super) fn place_if<'p>(
        &mut self,
        mut pods: Vec<(&'p Pod, Resources)>,
        facts: &Facts,
        may_use: impl Fn(&Pod, &Node) -> bool,
    ) -> Vec<(&'p Pod, Resources)> {
        pods.sort_by_key(|(_, requests)| Reverse((requests.bytes, requests.millicores)));
        pods.retain(|&(pod, requests)| {
            let constraints = Constraints::of(pod, facts);
            let nodes = self.0.values_mut().filter(|(node, _)| may_use(pod, node));
            let fitting = nodes.filter(|(node, left)| constraints.allow(node, Taints::All) && left.can_fit(requests));
            let Some((_, left)) = fitting.min_by_key(|(_, left)| left.bytes) else { return true };
            *left = left.combine(requests, u64::saturating_sub);
            false
        });
        pods
    }

    /// Whether a node admits the pod, regardless of its requests.
    pub fn admits(&self, pod: &Pod, facts: &Facts) -> bool {
        let constraints = Constraints::of(pod, facts);
        self.0.values().any(|(node, _)| constraints.allow(node, Taints::All))
    }
}
