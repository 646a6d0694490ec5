//! Identifies the DaemonSets that run network plugin agents.
//!
//! The flannel built into k3s runs inside the k3s process and has no DaemonSet.

use crate::facts::{DaemonSet, FailureKind, Listed, PodSelector};

/// A network plugin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Plugin {
    /// Display name.
    pub name: &'static str,
    /// The pod selector label of its DaemonSet in the upstream manifests and charts.
    pub label: (&'static str, &'static str),
}

/// The known plugins.
pub const PLUGINS: &[Plugin] = &[
    Plugin { name: "Cilium", label: ("k8s-app", "cilium") },
    Plugin { name: "Calico", label: ("k8s-app", "calico-node") },
    Plugin { name: "Canal", label: ("k8s-app", "canal") },
    Plugin { name: "flannel", label: ("k8s-app", "flannel") },
    Plugin { name: "flannel", label: ("app", "flannel") },
    Plugin { name: "Antrea", label: ("component", "antrea-agent") },
    Plugin { name: "kube-router", label: ("k8s-app", "kube-router") },
    Plugin { name: "Kube-OVN", label: ("app", "kube-ovn-cni") },
    Plugin { name: "OVN-Kubernetes", label: ("app", "ovnkube-node") },
    Plugin { name: "Weave Net", label: ("name", "weave-net") },
    Plugin { name: "Amazon VPC CNI", label: ("k8s-app", "aws-node") },
];

/// The plugin that a DaemonSet runs, if it is trusted.
pub fn plugin_of(daemon_set: &DaemonSet) -> Option<Plugin> {
    if daemon_set.metadata.is_untrusted {
        return None;
    }
    resembled_plugin(daemon_set)
}

/// Matches the selector, or the DaemonSet's own labels if it selects by expressions.
pub(crate) fn resembled_plugin(daemon_set: &DaemonSet) -> Option<Plugin> {
    let (selector, labels) = (&daemon_set.selector, &daemon_set.metadata.labels);
    PLUGINS.iter().copied().find(|plugin| {
        let (key, wanted) = plugin.label;
        let value = if selector.is_empty() { labels.get(key) } else { selector.get(key) };
        value.is_some_and(|value| value == wanted)
    })
}

/// Whether a DaemonSet runs Cilium's agents.
pub fn is_cilium(daemon_set: &DaemonSet) -> bool {
    plugin_of(daemon_set).is_some_and(|plugin| plugin.name == "Cilium")
}

/// The distinct selectors of the agent pods.
/// Fails if the DaemonSets are unknown, or if one is malformed, because it could be an agent's.
pub fn pod_selectors(daemon_sets: &Listed<DaemonSet>) -> Result<Vec<PodSelector>, (FailureKind, String)> {
    PodSelector::of_daemon_sets(daemon_sets, "the network agents'", |set| plugin_of(set).is_some())
}
