//! The record of where the pods of a shutdown ran.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::Document;

/// Key `shutdown-pods` of ConfigMap `maint-control`. The pods that the [`super::Shutdown`] with the same `since` has stopped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoppedPods {
    /// The start time of its shutdown.
    pub since: Timestamp,
    /// By node, the keys of the `NoSchedule` taints despite which its pods ran there. That of a cordon is one of them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub taints: BTreeMap<String, BTreeSet<String>>,
    /// The pods, in the order in which they return. Those that would be worst off on another node come first.
    pub pods: Vec<StoppedPod>,
}

impl Document for StoppedPods {
    const KIND: &'static str = "shutdown-pods";
}

/// The Deployment of a pod, or else its controller.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WorkloadName {
    /// Its namespace.
    pub namespace: String,
    /// Its kind.
    pub kind: String,
    /// Its name.
    pub name: String,
}

impl WorkloadName {
    /// Reads `Deployment shop/web`. Some records have no kind, which is then empty.
    pub fn parse(text: &str) -> Option<Self> {
        let (kind, full_name) = text.rsplit_once(' ').unwrap_or(("", text));
        let (namespace, name) = full_name.split_once('/')?;
        Some(Self { namespace: namespace.to_owned(), kind: kind.to_owned(), name: name.to_owned() })
    }

    /// `namespace/name`
    pub fn full_name(&self) -> String {
        format!("{}/{}", self.namespace, self.name)
    }

    /// Whether the replacement of its pod with this name has the same name.
    pub fn keeps_name(&self, pod: &str) -> bool {
        let is_generated = ["Deployment", "ReplicaSet", "ReplicationController", "DaemonSet", "Job"];
        let is_numbered = pod.rsplit_once('-').is_some_and(|(_, number)| number.parse::<u32>().is_ok());
        is_numbered && !is_generated.contains(&self.kind.as_str())
    }

    /// Whether, by their names, its pod `candidate` is its pod `former` or can be the replacement.
    pub fn may_replace(&self, former: &str, candidate: &str) -> bool {
        !self.keeps_name(former) || candidate == former
    }
}

/// As in `Deployment shop/web`.
impl std::fmt::Display for WorkloadName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let separator = if self.kind.is_empty() { "" } else { " " };
        write!(f, "{}{separator}{}/{}", self.kind, self.namespace, self.name)
    }
}

/// A pod that a shutdown stops.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoppedPod {
    /// Its workload.
    pub workload: WorkloadName,
    /// Its name.
    pub name: String,
    /// Its node.
    pub node: String,
    /// A digest of its template's revision and of its claims.
    pub template: String,
    /// It could be scheduled on another node, and would lack its data, a device or an image there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_node: bool,
    /// The host paths of that data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data_paths: Vec<String>,
    /// All paths of its node that it uses, also if it is pinned there or only reads them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub host_paths: Vec<String>,
    /// All of those are on network shares that the other nodes mount too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_on_share: bool,
}

impl StoppedPod {
    /// Whether it uses anything of its node, also if it is pinned there.
    pub const fn uses_node(&self) -> bool {
        self.needs_node || !self.host_paths.is_empty()
    }

    /// `namespace/name` of the pod if its replacement has that name too, or else of its workload.
    pub fn display_name(&self) -> String {
        format!("{}/{}", self.workload.namespace, if self.keeps_name() { &self.name } else { &self.workload.name })
    }

    /// Whether its replacement has the same name, as the numbered members of a StatefulSet or a database do.
    pub fn keeps_name(&self) -> bool {
        self.workload.keeps_name(&self.name)
    }
}
