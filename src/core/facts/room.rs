//! Decides whether a pod fits on a node, by its requests and the number of pods.

use super::{Node, Resources};

/// What is left of a node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Room {
    pub resources: Resources,
    /// How many more pods the kubelet admits.
    pub pods: u64,
}

impl Room {
    /// That of the empty node. `None` if its allocatable resources are unknown.
    pub fn on_node(node: &Node) -> Option<Self> {
        Some(Self { resources: node.allocatable?, pods: node.max_pods.unwrap_or(u64::MAX) })
    }

    /// Whether one more pod with these requests fits.
    pub const fn can_fit(self, requests: Resources) -> bool {
        self.pods > 0 && self.resources.can_fit(requests)
    }

    /// Subtracts a pod with these requests, even if it does not fit.
    pub fn take(&mut self, requests: Resources) {
        self.resources = self.resources.combine(requests, u64::saturating_sub);
        self.pods = self.pods.saturating_sub(1);
    }
}
