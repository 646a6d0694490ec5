//! StatefulSets, whose pods are evicted one at a time.

use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Malformed, Metadata};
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
        let status = root.object("status")?;
        let count = |field: &'static str| status.optional_i64(field).map(Option::unwrap_or_default);
        let revision = |field: &'static str| status.optional_str(field);
        let updated =
            if revision("currentRevision")? == revision("updateRevision")? { 0 } else { count("updatedReplicas")? };
        Ok(Self {
            metadata: Metadata::of(root)?,
            replicas: root.object("spec")?.optional_i64("replicas")?.unwrap_or(1),
            ready_replicas: count("readyReplicas")?,
            non_terminating_replicas: count("currentReplicas")?.saturating_add(updated),
            node_name: super::replica_set::template_node_name(root)?,
        })
    }
}
