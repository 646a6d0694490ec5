//! The canary: a short pod that proves a returned node by using it.

use serde::{Deserialize, Serialize};

/// A short pod on the returned node shows that it can pull, run and ask DNS.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Canary {
    /// Off by default: it needs the namespace and the rights of `deploy/canary`.
    pub enabled: bool,
    /// maint's own image.
    pub image: String,
    /// Whether the registry is asked also where the image is on the node.
    pub always_pull: bool,
    /// The full name that DNS is asked for.
    pub name: String,
    /// Queries over UDP, and as many over TCP.
    pub queries: u16,
    /// Queries that may be lost over each of the two.
    pub max_lost: u16,
    /// Seconds for pull, start and queries; then the run is held.
    pub timeout_seconds: i64,
}

impl Default for Canary {
    fn default() -> Self {
        Self {
            enabled: false,
            image: String::new(),
            always_pull: true,
            name: "kubernetes.default.svc.cluster.local".to_owned(),
            queries: 200,
            max_lost: 2,
            timeout_seconds: 300,
        }
    }
}
