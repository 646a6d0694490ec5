//! Flux Kustomizations and HelmReleases (`kustomize.toolkit.fluxcd.io/v1`, `helm.toolkit.fluxcd.io/v2`).

use super::source::{Namespaces, Source, SourceSpec};
use super::{Condition, Fields, Malformed, Metadata, TriState};
use crate::api::SourceId;

/// The kstatus fields that both kinds share.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FluxObject {
    /// Name, namespace, labels, generation, deletion.
    pub metadata: Metadata,
    /// `spec.suspend`: unset means false (KustomizationSpec, HelmReleaseSpec).
    pub suspended: bool,
    /// `status.observedGeneration`. `None` until the controller has seen the object.
    pub observed_generation: Option<i64>,
    /// `observedGeneration` of the Ready condition.
    pub ready_generation: Option<i64>,
    /// `status.conditions`
    pub conditions: Vec<Condition>,
}

/// The reconciliation state of a Flux object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FluxState<'a> {
    /// Ready at the current generation.
    Ready,
    /// Not reconciled until a user resumes it.
    Suspended,
    /// A reconciliation is in progress, or a change has not been observed yet.
    Reconciling(Option<&'a Condition>),
    /// The last attempt failed, or the object is stalled.
    Failing(&'a Condition),
}

impl FluxObject {
    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let (spec, status) = (root.object("spec")?, root.object_or_empty("status")?);
        let mut ready_generation = None;
        for condition in status.objects("conditions")? {
            if condition.optional_str("type")? == Some("Ready") {
                ready_generation = condition.optional_i64("observedGeneration")?;
            }
        }
        Ok(Self {
            ready_generation,
            metadata: Metadata::decode(root)?,
            suspended: spec.optional_bool("suspend")?.unwrap_or(false),
            observed_generation: status.optional_i64("observedGeneration")?,
            conditions: Condition::list(&status)?,
        })
    }

    fn condition(&self, kind: &str) -> Option<&Condition> {
        self.conditions.iter().find(|condition| condition.kind == kind)
    }

    /// Returns the reconciliation state. Conditions are outdated if the object is suspended or its generation has not
    /// been observed.
    pub fn state(&self) -> FluxState<'_> {
        let ready = self.condition("Ready");
        let stalled = self.condition("Stalled").filter(|condition| condition.status == TriState::True);
        // kustomize-controller advances `status.observedGeneration` only on success (`finalizeStatus`).
        let is_current = self.ready_generation.is_some() && self.ready_generation == self.metadata.generation;
        let failed = ready.filter(|condition| is_current && condition.status == TriState::False);
        if self.suspended {
            FluxState::Suspended
        } else if let Some(stalled) = stalled {
            FluxState::Failing(ready.filter(|condition| condition.status == TriState::False).unwrap_or(stalled))
        } else if let Some(failed) = failed {
            FluxState::Failing(failed)
        } else if self.observed_generation.is_none() || self.observed_generation != self.metadata.generation {
            FluxState::Reconciling(ready)
        } else {
            match ready {
                Some(ready) if ready.status == TriState::True => FluxState::Ready,
                Some(ready) if ready.status == TriState::False => FluxState::Failing(ready),
                other => FluxState::Reconciling(other),
            }
        }
    }
}

/// A Kustomization.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kustomization(pub FluxObject);

impl Source for Kustomization {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::FluxKustomizations,
        group: "kustomize.toolkit.fluxcd.io",
        version: "v1",
        kind: "Kustomization",
        resource: "kustomizations",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: false,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        FluxObject::decode(root).map(Self)
    }
}

/// A HelmRelease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HelmRelease(pub FluxObject);

impl Source for HelmRelease {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::FluxHelmReleases,
        group: "helm.toolkit.fluxcd.io",
        version: "v2",
        kind: "HelmRelease",
        resource: "helmreleases",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: false,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        FluxObject::decode(root).map(Self)
    }
}
