//! The stored progress of a drain.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::{Lenient, Time};
use crate::text::{list, plural};

/// Maximum number of Jobs or workloads that a message names.
const MAX_NAMED: usize = 10;

/// Progress of the drain. Lists are sorted worst first and can be truncated.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DrainStatus {
    /// The number of pods to evict when the drain started.
    pub planned: i64,
    /// The number of evictions that the API server accepted.
    pub evicted: i64,
    /// The number of pods still on the node.
    pub left: i64,
    /// The remaining pods and what each is waiting for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<String>,
    /// The same pods as in `waiting`, for programs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pods: Vec<RemainingPod>,
    /// When the first eviction was sent, RFC 3339 UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_eviction_at: Option<Time>,
    /// Pods that a controller creates on the node after this time are not evicted. RFC 3339 UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cutoff: Option<Time>,
    /// Since when the drain cannot finish unless a user intervenes. RFC 3339 UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub impossible_since: Option<Time>,
    /// Set if the drain has waited for replacements that run on other software.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kernel_wait: Option<KernelWait>,
    /// Set once the pods that can run only on this node are next.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pinned_wait: Option<PinnedWait>,
    /// The unfinished pods of Jobs that were evicted, or are being evicted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub evicted_job_pods: Vec<EvictedJobPod>,
    /// The pods whose eviction erases volumes that may have state. The list can be truncated.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub erased: Vec<ErasedVolumes>,
}

/// The `emptyDir` and ephemeral volumes of an evicted pod that may have had state.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ErasedVolumes {
    /// The pod's workload, as `namespace/name`.
    pub workload: String,
    /// The pod's UID.
    pub uid: String,
    /// The names of the volumes.
    pub volumes: Vec<String>,
}

/// A pod that stays on the node, and whose tolerations the run raises. The entry is stored before they change.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RaisedTolerations {
    /// `namespace/name`
    pub name: String,
    /// The pod's UID.
    pub uid: String,
    /// The values to restore.
    pub before: Vec<TolerationSeconds>,
    /// The requests for the present change.
    pub attempts: i64,
    /// When the last of them was sent, RFC 3339 UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tried_at: Option<Time>,
    /// Whether the present change restores the values.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_restoring: bool,
}

/// The limit of one toleration of a pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TolerationSeconds {
    /// Its position in `spec.tolerations`.
    pub index: i64,
    /// Its `tolerationSeconds`.
    pub seconds: i64,
}

/// The time for which pinned pods keep running, because the action would have to wait for something else.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PinnedWait {
    /// When it began, RFC 3339 UTC.
    pub since: Time,
    /// Whether it has ended.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_over: bool,
}

/// A pod whose eviction interrupts a Job.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct EvictedJobPod {
    /// The Job, as `namespace/name`.
    pub job: String,
    /// The pod's UID.
    pub uid: String,
}

/// The time that a drain has spent on replacements that run on other software, until they were stable.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KernelWait {
    /// Since when it is waiting, RFC 3339 UTC. Not set after the wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// The length of the waits that have ended.
    pub seconds: i64,
}

crate::api::names! {
    /// What a pod on a draining node waits for.
    PodWait, "state", {
        /// It is being evicted or is terminating, and is not overdue.
        Leaving = "leaving",
        /// An earlier wave comes first.
        Wave = "wave",
        /// Its eviction was refused, or would be.
        Blocked = "blocked",
        /// Anything else.
        Waiting = "waiting",
    }
}

/// A pod that is still on the node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RemainingPod {
    /// `namespace/name`
    pub name: String,
    /// `leaving`, `wave`, `blocked` or `waiting`.
    pub state: Lenient<PodWait>,
    /// A description that stays the same while the pod waits for the same thing.
    pub cause: String,
    /// Since when it has had this cause, RFC 3339 UTC. Not set for a terminating pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// In state `wave`: the wave that comes first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wave: Option<String>,
    /// Whether it waits for its replacement, or to learn whether it can surge.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub surges: bool,
}

/// A pod whose replacement starts before its eviction. The entry is stored before the pod is released from its
/// ReplicaSet.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SurgeStatus {
    /// `namespace/name`
    pub name: String,
    /// The pod's UID.
    pub uid: String,
    /// Since when the drain has waited for the replacement, RFC 3339 UTC. Not set while the pod waits for
    /// something else, or during a halt.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
}

impl DrainStatus {
    /// `Job backup/dump`, if the drain has interrupted any.
    pub fn interrupted_jobs(&self) -> Option<String> {
        let jobs: BTreeSet<&String> = self.evicted_job_pods.iter().map(|pod| &pod.job).collect();
        let kind = plural(jobs.len(), "Job", "Jobs");
        (!jobs.is_empty()).then(|| format!("{kind} {}", list(jobs, MAX_NAMED)))
    }

    /// The line of a result that names the erased volumes.
    pub fn erased_line(&self) -> Option<String> {
        self.erased_volumes().map(|erased| format!("erased: {erased}"))
    }

    /// `emptyDir config of media/sonarr`, for each workload whose volumes the drain has erased.
    pub fn erased_volumes(&self) -> Option<String> {
        let described = self.erased.iter().map(|pod| format!("{} of {}", pod.volumes.join(" and "), pod.workload));
        let described: BTreeSet<String> = described.collect();
        (!described.is_empty()).then(|| format!("emptyDir {}", list(described, MAX_NAMED)))
    }

    /// Each listed pod, with its line of `waiting`.
    pub fn remaining(&self) -> impl Iterator<Item = (RemainingPod, &str)> {
        self.pods.iter().cloned().zip(self.waiting.iter().map(String::as_str))
    }
}
