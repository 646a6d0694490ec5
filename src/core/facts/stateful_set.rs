//! StatefulSets, whose pods are evicted one at a time.

use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Listed, Malformed, Metadata, Pod};
use crate::api::SourceId;

/// A StatefulSet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatefulSet {
    /// Name, namespace, uid.
    pub metadata: Metadata,
    /// `spec.replicas`, which defaults to 1 (apps/v1).
    pub replicas: i64,
    /// `status.readyReplicas`, which the API omits when it is 0. Includes terminating pods that are still Ready.
    pub ready_replicas: i64,
    /// Pods that are not terminating, Ready or not: `status.currentReplicas`, plus `status.updatedReplicas` while there
    /// are two revisions. These are the only counts from which the controller's `computeReplicaStatus` excludes
    /// terminating pods.
    pub non_terminating_replicas: i64,
    /// `spec.template.spec.nodeName`, which binds its pods without the scheduler.
    pub node_name: Option<String>,
    /// Whether `spec.podManagementPolicy` is `OrderedReady`, the default. A pod is then created only while those with
    /// lower ordinals are Ready.
    pub is_ordered: bool,
    /// `spec.ordinals.start`
    first_ordinal: i64,
}

impl StatefulSet {
    /// How many of its desired pods have a higher ordinal than the one with this name. `None` if that is not desired.
    pub fn members_above(&self, pod: &str) -> Option<i64> {
        let ordinal: i64 = pod.strip_prefix(&self.metadata.name)?.strip_prefix('-')?.parse().ok()?;
        let end = self.first_ordinal.saturating_add(self.replicas);
        (self.first_ordinal..end).contains(&ordinal).then(|| end - 1 - ordinal)
    }
}

impl Listed<StatefulSet> {
    /// The StatefulSet with this namespace and name, if it was read.
    pub fn named(&self, namespace: &str, name: &str) -> Option<&StatefulSet> {
        self.valid().find(|set| set.metadata.namespace == namespace && set.metadata.name == name)
    }

    /// The StatefulSet that controls the pod, if it was read.
    pub fn controlling(&self, pod: &Pod) -> Option<&StatefulSet> {
        let owner = pod.controller.as_ref().filter(|owner| owner.kind == "StatefulSet")?;
        self.named(&pod.metadata.namespace, &owner.name)
    }
}

impl Source for StatefulSet {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::StatefulSets,
        group: "apps",
        version: "v1",
        kind: "StatefulSet",
        resource: "statefulsets",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let (spec, status) = (root.object("spec")?, root.object("status")?);
        let count = |field: &'static str| status.optional_i64(field).map(Option::unwrap_or_default);
        let has_one_revision = status.optional_str("currentRevision")? == status.optional_str("updateRevision")?;
        let updated = if has_one_revision { 0 } else { count("updatedReplicas")? };
        Ok(Self {
            metadata: Metadata::decode(root)?,
            replicas: spec.optional_i64("replicas")?.unwrap_or(1),
            ready_replicas: count("readyReplicas")?,
            non_terminating_replicas: count("currentReplicas")?.saturating_add(updated),
            node_name: super::replica_set::template_node_name(root)?,
            is_ordered: spec.optional_str("podManagementPolicy")? != Some("Parallel"),
            first_ordinal: spec.object_or_empty("ordinals")?.optional_i64("start")?.unwrap_or(0),
        })
    }
}
