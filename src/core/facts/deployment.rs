//! Deployments: CoreDNS and its autoscaler, and those whose pods may surge.

use std::collections::BTreeMap;

use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Malformed, Metadata};
use crate::api::SourceId;
use crate::meta::selector::Labels;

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
    /// Whether a rollout runs more pods than `replicas`: the strategy is `RollingUpdate` with a `maxSurge` above zero.
    pub allows_surge: bool,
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
}

/// The defaults are `RollingUpdate` and 25%. A percentage is rounded up (apps/v1).
fn allows_surge(spec: &Fields<'_>) -> Result<bool, Malformed> {
    let Some(strategy) = spec.optional_object("strategy")? else { return Ok(true) };
    let is_rolling = matches!(strategy.optional_str("type")?, None | Some("RollingUpdate"));
    let Some(rolling) = strategy.optional_object("rollingUpdate")? else { return Ok(is_rolling) };
    let is_positive = |text: String| text.trim_end_matches('%').parse::<i64>().is_ok_and(|number| number > 0);
    Ok(rolling.optional_int_or_string("maxSurge")?.is_none_or(is_positive) && is_rolling)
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
        let labels = template.optional_object("metadata")?;
        let status = root.object("status")?;
        let containers = template.object("spec")?.objects("containers")?;
        Ok(Self {
            metadata: Metadata::of(root)?,
            replicas: spec.optional_i64("replicas")?.unwrap_or(1),
            pod_labels: labels.map_or_else(|| Ok(BTreeMap::new()), |metadata| metadata.string_map("labels"))?.into(),
            images: containers
                .iter()
                .map(|container| Ok(container.optional_str("image")?.unwrap_or_default().to_owned()))
                .collect::<Result<_, Malformed>>()?,
            observed_generation: status.optional_i64("observedGeneration")?,
            updated_replicas: status.optional_i64("updatedReplicas")?.unwrap_or(0),
            ready_replicas: status.optional_i64("readyReplicas")?.unwrap_or(0),
            current_replicas: status.optional_i64("replicas")?.unwrap_or(0),
            allows_surge: allows_surge(&spec)?,
            is_paused: spec.optional_bool("paused")?.unwrap_or(false),
            min_ready_seconds: spec.optional_i64("minReadySeconds")?.unwrap_or(0),
            progress_deadline_seconds: spec.optional_i64("progressDeadlineSeconds")?,
        })
    }
}
