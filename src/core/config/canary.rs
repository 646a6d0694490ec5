//! `[canary]`: a short-lived pod that verifies a node after it returns.

use serde::{Deserialize, Serialize};

/// A short-lived pod checks that the returned node can run a container and resolve DNS names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Canary {
    /// Off by default, because it needs the namespace and permissions in `deploy/canary`.
    pub enabled: bool,
    /// An image of maint; empty for the service's own.
    pub image: String,
    /// Whether to pull the image even if it is already on the node. An image under `.invalid` never is.
    pub always_pull: bool,
    /// The fully qualified name to resolve; empty for the API's Service in the cluster's domain.
    pub name: String,
    /// Number of queries per protocol (UDP and TCP).
    pub queries: u16,
    /// Maximum number of lost queries per protocol.
    pub max_lost: u16,
    /// Seconds allowed for the pull, the start and the queries. After that, the run is held.
    pub timeout_seconds: i64,
}

impl Default for Canary {
    fn default() -> Self {
        Self {
            enabled: false,
            image: String::new(),
            always_pull: false,
            name: String::new(),
            queries: 200,
            max_lost: 2,
            timeout_seconds: 300,
        }
    }
}
