//! `[workloads]` and `[[databases]]`: information about pods that maint cannot discover by itself.

use serde::{Deserialize, Serialize};

use super::PodSelection;
use crate::api::meta::selector::Labels;

/// Settings for the warnings of the `workloads` gate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Workloads {
    /// Label selectors for pods of Jobs that should not be interrupted.
    pub jobs: Vec<PodSelection>,
    /// Label selectors for identity provider pods, one per provider.
    pub identity_providers: Vec<PodSelection>,
    /// Maximum cluster size for the capacity check, which lists all pods.
    pub capacity_max_nodes: usize,
    /// The size up to which all pods are listed even without that check, because other checks need them. It is not a key of
    /// the configuration.
    #[serde(skip)]
    pub small_cluster_nodes: usize,
}

impl Default for Workloads {
    fn default() -> Self {
        let known = [
            "app.kubernetes.io/name=authelia",
            "app.kubernetes.io/name=authentik,app.kubernetes.io/component=server",
            "app.kubernetes.io/name=dex",
            "app.kubernetes.io/name=keycloak",
        ];
        let identity_providers = known.iter().filter_map(|labels| labels.parse().ok()).collect();
        Self { jobs: Vec::new(), identity_providers, capacity_max_nodes: 50, small_cluster_nodes: 50 }
    }
}

impl Workloads {
    /// Treats a cluster with more nodes than this as large, so that a test needs only a few.
    pub const fn set_large_above(&mut self, nodes: usize) {
        (self.capacity_max_nodes, self.small_cluster_nodes) = (nodes, nodes);
    }
}

/// A database identified by the labels of its pods.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Database {
    /// Namespace of the pods.
    pub namespace: String,
    /// Label selector for the instances.
    pub pods: PodSelection,
    /// The expected number of instances, which maint needs to detect a missing pod.
    pub instances: usize,
}

impl Database {
    /// Whether a pod in this namespace with these labels belongs to it.
    pub fn selects(&self, namespace: &str, labels: &Labels) -> bool {
        self.namespace == namespace && self.pods.selector().matches(labels)
    }
}
