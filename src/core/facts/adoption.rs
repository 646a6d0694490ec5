//! The selectors by which controllers adopt pods without an owner. ReplicationControllers are read only for this.

use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Malformed, Metadata};
use crate::api::SourceId;
use crate::api::meta::selector::{LabelSelector, Labels};
use crate::api::names::LABEL_TEMPLATE_HASH;

/// The labels that Kubernetes adds to the selectors of ReplicaSets and Jobs. A released pod has none of them.
const GENERATED_LABELS: [&str; 3] = [LABEL_TEMPLATE_HASH, "batch.kubernetes.io/controller-uid", "controller-uid"];

/// The selector of a controller, if it can match a pod that is released from its ReplicaSet.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Adoption(Option<Box<LabelSelector>>);

impl Adoption {
    /// Reads `selector` of a workload's `spec`.
    pub(super) fn decode(spec: &Fields<'_>) -> Result<Self, Malformed> {
        let Some(selector) = spec.optional_object("selector")? else { return Ok(Self::default()) };
        LabelSelector::decode(&selector).map(Self::new)
    }

    /// The API server refuses a controller with an empty selector, so a dump has lost its content.
    fn new(selector: LabelSelector) -> Self {
        let is_generated = GENERATED_LABELS.iter().any(|label| selector.match_labels.contains_key(label));
        if is_generated || selector == LabelSelector::default() {
            return Self(None);
        }
        Self(Some(Box::new(selector)))
    }

    /// Whether it can match any released pod.
    pub const fn is_possible(&self) -> bool {
        self.0.is_some()
    }

    /// Whether it matches a released pod with these labels.
    pub fn matches(&self, labels: &Labels) -> bool {
        self.0.as_ref().is_some_and(|selector| selector.matches(labels))
    }
}

/// A ReplicationController.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicationController {
    /// Name, namespace, deletion.
    pub metadata: Metadata,
    /// `spec.selector`
    pub adoption: Adoption,
}

impl Source for ReplicationController {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::ReplicationControllers,
        group: "",
        version: "v1",
        kind: "ReplicationController",
        resource: "replicationcontrollers",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let match_labels = root.object("spec")?.string_map("selector")?.into();
        let adoption = Adoption::new(LabelSelector { match_labels, expressions: Vec::new() });
        Ok(Self { metadata: Metadata::decode(root)?, adoption })
    }
}
