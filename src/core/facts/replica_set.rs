//! ReplicaSets, used to count a workload's pods.

use super::source::{Namespaces, Source, SourceSpec};
use super::{Adoption, Condition, Fields, Malformed, Metadata, OwnerReference, TriState};
use crate::api::{Denial, SourceId};

/// A ReplicaSet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaSet {
    /// Name, namespace, uid.
    pub metadata: Metadata,
    /// `spec.replicas`; 1 where it is not set (apps/v1).
    pub replicas: i64,
    /// The replicas of its Deployment when that last scaled it, from [`ReplicaSet::DESIRED_ANNOTATION`].
    pub replicas_of_owner: Option<i64>,
    /// Its place among the ReplicaSets of its Deployment, from [`ReplicaSet::REVISION_ANNOTATION`].
    pub revision: Option<i64>,
    /// Whether a rollback has returned to it, from [`ReplicaSet::HISTORY_ANNOTATION`].
    pub is_reused: bool,
    /// `status.readyReplicas`; left out when it is 0.
    pub ready_replicas: i64,
    /// `status.availableReplicas`: those that have been Ready for `minReadySeconds`.
    pub available_replicas: i64,
    /// The Deployment, or another controller, that owns it.
    pub controller: Option<OwnerReference>,
    /// The released pods that it would adopt.
    pub adoption: Adoption,
    /// Why it cannot create pods: the message of condition `ReplicaFailure`.
    pub failure: Option<String>,
    /// `spec.template.spec.nodeName`, which binds its pods without the scheduler.
    pub node_name: Option<String>,
}

impl ReplicaSet {
    /// The annotation that the Deployment controller writes whenever it scales a ReplicaSet.
    pub const DESIRED_ANNOTATION: &'static str = "deployment.kubernetes.io/desired-replicas";
    /// The annotation whose number is highest on the ReplicaSet that a Deployment has used last.
    pub const REVISION_ANNOTATION: &'static str = "deployment.kubernetes.io/revision";
    /// The annotation with the earlier revisions of a ReplicaSet that a rollback has returned to.
    pub const HISTORY_ANNOTATION: &'static str = "deployment.kubernetes.io/revision-history";

    /// The source for the CloudNativePG operator. [`crate::gates::follow_up`] narrows it.
    pub const CNPG_OPERATORS: SourceSpec = SourceSpec { id: SourceId::CnpgOperators, ..<Self as Source>::SPEC };

    /// Whether it cannot create pods for lack of quota, which the deletion of one of them frees.
    pub fn exceeds_quota(&self) -> bool {
        self.failure.as_ref().is_some_and(|failure| Denial::Quota.matches(failure))
    }

    /// Whether its status counts all desired pods as Ready.
    pub const fn is_ready(&self) -> bool {
        self.ready_replicas >= self.replicas
    }
}

/// Why it cannot create pods, without what the message may quote of their template.
fn failure(status: &Fields<'_>) -> Result<Option<String>, Malformed> {
    for (condition, fields) in Condition::list(status)?.iter().zip(status.objects("conditions")?) {
        if condition.kind == "ReplicaFailure" && condition.status == TriState::True {
            return Ok(Some(Denial::safe_part(fields.optional_str("message")?.unwrap_or_default()).to_owned()));
        }
    }
    Ok(None)
}

impl Source for ReplicaSet {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::ReplicaSets,
        group: "apps",
        version: "v1",
        kind: "ReplicaSet",
        resource: "replicasets",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let annotations = root.object("metadata")?.string_map("annotations")?;
        let number = |key: &str| annotations.get(key).and_then(|text| text.parse().ok());
        Ok(Self {
            metadata: Metadata::decode(root)?,
            replicas: root.object("spec")?.optional_i64("replicas")?.unwrap_or(1),
            replicas_of_owner: number(Self::DESIRED_ANNOTATION),
            revision: number(Self::REVISION_ANNOTATION),
            is_reused: annotations.contains_key(Self::HISTORY_ANNOTATION),
            ready_replicas: root.object("status")?.optional_i64("readyReplicas")?.unwrap_or_default(),
            available_replicas: root.object("status")?.optional_i64("availableReplicas")?.unwrap_or_default(),
            controller: OwnerReference::list(&root.object("metadata")?)?.into_iter().find(|owner| owner.controller),
            failure: failure(&root.object("status")?)?,
            adoption: Adoption::decode(&root.object("spec")?)?,
            node_name: template_node_name(root)?,
        })
    }
}

/// Reads `spec.template.spec.nodeName` of a workload.
pub(super) fn template_node_name(root: &Fields<'_>) -> Result<Option<String>, Malformed> {
    let Some(template) = root.object("spec")?.optional_object("template")? else { return Ok(None) };
    let Some(spec) = template.optional_object("spec")? else { return Ok(None) };
    Ok(spec.optional_str("nodeName")?.map(str::to_owned))
}
