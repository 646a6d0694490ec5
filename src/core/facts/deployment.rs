//! Deployments: CoreDNS and its autoscaler, those whose pods may surge, and those that lack Ready pods.

use jiff::Timestamp;

use super::source::{Namespaces, Source, SourceSpec};
use super::{Condition, Fields, Malformed, Metadata, NetworkIdentity, TriState};
use crate::api::SourceId;
use crate::api::meta::selector::Labels;

/// A Deployment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deployment {
    /// Name, namespace, labels, generation.
    pub metadata: Metadata,
    /// `spec.replicas`; absent means 1 (apps/v1).
    pub replicas: i64,
    /// `spec.template.metadata.labels`
    pub pod_labels: Labels,
    /// Images of its containers.
    pub images: Vec<String>,
    /// `status.observedGeneration`
    pub observed_generation: Option<i64>,
    /// `status.updatedReplicas`. The API omits zero.
    pub updated_replicas: i64,
    /// `status.readyReplicas`. The API omits zero.
    pub ready_replicas: i64,
    /// `status.replicas`: the pods of all its templates.
    pub current_replicas: i64,
    /// When the condition `Available` became False, if it is.
    pub unavailable_since: Option<Timestamp>,
    /// How `spec.strategy` replaces a single pod.
    pub rollout: Rollout,
    /// The identity of its pods that only their template shows.
    pub network_identity: Option<NetworkIdentity>,
    /// `spec.paused`
    pub is_paused: bool,
    /// `spec.minReadySeconds`
    pub min_ready_seconds: i64,
    /// `spec.progressDeadlineSeconds`
    pub progress_deadline_seconds: Option<i64>,
}

impl Deployment {
    /// The source for the Deployments whose pods may surge. [`crate::gates::follow_up`] narrows it.
    pub const OF_SURGES: SourceSpec =
        SourceSpec { id: SourceId::SurgeDeployments, namespaces: Namespaces::All, ..<Self as Source>::SPEC };
    /// The source for the Deployments that may lack Ready pods. [`crate::gates::follow_up`] narrows it.
    pub const OF_WORKLOADS: SourceSpec = SourceSpec { id: SourceId::WorkloadDeployments, ..Self::OF_SURGES };
    /// The source for the Deployments whose ReplicaSets do not show their size. [`crate::gates::follow_up`] narrows it.
    pub const OF_ROLLBACKS: SourceSpec = SourceSpec { id: SourceId::RolledBackDeployments, ..Self::OF_SURGES };
}

/// How a Deployment with one replica replaces its pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rollout {
    /// The strategy is `Recreate`, or `maxSurge` is zero.
    OnePod,
    /// It starts the new pod, and `maxUnavailable` lets it stop the old one at once.
    StopsOldPod,
    /// The old pod runs until the new one is available.
    WaitsForNewPod,
}

impl Rollout {
    /// The defaults are `RollingUpdate` and 25%. `maxSurge` is rounded up, and `maxUnavailable` down (apps/v1).
    fn decode(spec: &Fields<'_>) -> Result<Self, Malformed> {
        let Some(strategy) = spec.optional_object("strategy")? else { return Ok(Self::WaitsForNewPod) };
        if !matches!(strategy.optional_str("type")?, None | Some("RollingUpdate")) {
            return Ok(Self::OnePod);
        }
        let Some(rolling) = strategy.optional_object("rollingUpdate")? else { return Ok(Self::WaitsForNewPod) };
        Ok(if !rolling.optional_int_or_string("maxSurge")?.as_deref().is_none_or(is_positive) {
            Self::OnePod
        } else if rolling.optional_int_or_string("maxUnavailable")?.as_deref().is_none_or(rounds_to_zero) {
            Self::WaitsForNewPod
        } else {
            Self::StopsOldPod
        })
    }
}

/// Whether a number or a percentage is above zero.
fn is_positive(amount: &str) -> bool {
    amount.trim_end_matches('%').parse::<i64>().is_ok_and(|number| number > 0)
}

/// Whether a number or a percentage of one replica is rounded down to zero.
fn rounds_to_zero(amount: &str) -> bool {
    match amount.strip_suffix('%') {
        Some(percent) => percent.parse::<u64>().is_ok_and(|percent| percent < 100),
        None => amount == "0",
    }
}

impl Deployment {
    /// Whether it is a cluster-proportional autoscaler, judging by its image or by the labels that the Kubernetes
    /// addon, RKE2 and AKS use. Its target argument is not read. One in the DNS namespace is assumed to scale DNS.
    pub fn is_proportional_autoscaler(&self) -> bool {
        let label = self.pod_labels.get(crate::api::names::LABEL_DNS.0).map(String::as_str);
        matches!(label, Some("kube-dns-autoscaler" | "coredns-autoscaler"))
            || self.images.iter().any(|image| image.contains("cluster-proportional-autoscaler"))
    }
}

impl Source for Deployment {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::Deployments,
        group: "apps",
        version: "v1",
        kind: "Deployment",
        resource: "deployments",
        namespaces: Namespaces::Dns,
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let spec = root.object("spec")?;
        let template = spec.object("template")?;
        let pod_metadata = template.object_or_empty("metadata")?;
        let status = root.object("status")?;
        let containers = template.object("spec")?.objects("containers")?;
        Ok(Self {
            metadata: Metadata::decode(root)?,
            replicas: spec.optional_i64("replicas")?.unwrap_or(1),
            pod_labels: pod_metadata.string_map("labels")?.into(),
            images: containers
                .iter()
                .map(|container| Ok(container.optional_str("image")?.unwrap_or_default().to_owned()))
                .collect::<Result<_, Malformed>>()?,
            observed_generation: status.optional_i64("observedGeneration")?,
            updated_replicas: status.optional_i64("updatedReplicas")?.unwrap_or(0),
            ready_replicas: status.optional_i64("readyReplicas")?.unwrap_or(0),
            current_replicas: status.optional_i64("replicas")?.unwrap_or(0),
            unavailable_since: Condition::list(&status)?
                .into_iter()
                .find(|condition| condition.kind == "Available" && condition.status == TriState::False)
                .and_then(|condition| condition.last_transition),
            rollout: Rollout::decode(&spec)?,
            network_identity: NetworkIdentity::of_template(&template)?,
            is_paused: spec.optional_bool("paused")?.unwrap_or(false),
            min_ready_seconds: spec.optional_i64("minReadySeconds")?.unwrap_or(0),
            progress_deadline_seconds: spec.optional_i64("progressDeadlineSeconds")?,
        })
    }
}
