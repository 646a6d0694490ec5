//! The workloads that a run disrupts.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::is_zero;
use crate::api::Time;

/// A controller and its Ready pods before the drain.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct WorkloadStatus {
    /// The controller's kind, such as Deployment.
    pub kind: String,
    /// The controller's namespace.
    pub namespace: String,
    /// The controller's name.
    pub name: String,
    /// The number of Ready pods across all nodes, including those on the node that were only briefly unready.
    pub ready: i64,
    /// The number of its pods on the node at the cordon, if known.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub on_node: i64,
    /// The UIDs of the pods that `ready` does not count. The list can be truncated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unready: Vec<String>,
    /// The host paths behind the claims of its pods on the node, by the claim's name. The map can be truncated.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub host_paths: BTreeMap<String, String>,
    /// If it has data in a host path: the node with the data of each of its pods, by the pod's name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pod_nodes: BTreeMap<String, String>,
    /// Whether its host paths were all on a network share at the cordon.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub data_is_shared: bool,
    /// Whether a replacement crashed before the commit, and no pod has worked since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub crashed_before_commit: bool,
    /// A digest of its images at the cordon. Set if it is watched after the run, for as long as it has these images.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub images: String,
    /// The revision of its pods at the cordon, if its controller labels them. Another one ends the watch too.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub revision: String,
    /// Release 0.8.0 stored its last crash before the cordon here, RFC 3339 UTC. Nothing reads it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crashed_at: Option<Time>,
    /// Since when its pods have been seen failing, RFC 3339 UTC. Absent while it works.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub down_since: Option<Time>,
}

impl WorkloadStatus {
    /// The workload as the subject of evidence.
    pub(crate) fn subject(&self) -> crate::api::Subject {
        crate::api::Subject::verbatim(self.to_string())
    }

    /// Namespace, kind and name.
    pub fn key(&self) -> (&str, &str, &str) {
        (&self.namespace, &self.kind, &self.name)
    }
}

impl std::fmt::Display for WorkloadStatus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}/{}", self.kind, self.namespace, self.name)
    }
}
