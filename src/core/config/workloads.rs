//! `[workloads]` and `[[databases]]`: what only the owner of a cluster can say of its pods.

use serde::{Deserialize, Serialize};

use super::PodSelection;

/// What gate `workloads` warns of.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Workloads {
    /// Labels of the pods of Jobs that should not be cut short.
    pub jobs: Vec<PodSelection>,
    /// Labels of the pods that people log in by, one entry for each provider.
    pub identity_providers: Vec<PodSelection>,
    /// Nodes up to which room is counted, which takes a list of all pods.
    pub capacity_max_nodes: usize,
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
        Self { jobs: Vec::new(), identity_providers, capacity_max_nodes: 50 }
    }
}

/// A database that is known by the labels of its pods.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Database {
    /// Its namespace.
    pub namespace: String,
    /// Labels of its instances.
    pub pods: PodSelection,
    /// How many there are when it is whole: a pod that is missing cannot tell.
    pub instances: usize,
}
