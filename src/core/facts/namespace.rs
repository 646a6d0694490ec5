//! Namespaces, whose labels decide which admission webhooks apply.

use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Malformed, Metadata};
use crate::api::SourceId;

/// A Namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Namespace {
    /// Name and labels.
    pub metadata: Metadata,
}

impl Namespace {
    /// The label that the API server sets to the name of each namespace.
    pub const NAME_LABEL: &'static str = "kubernetes.io/metadata.name";
}

impl Source for Namespace {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::Namespaces,
        group: "",
        version: "v1",
        kind: "Namespace",
        resource: "namespaces",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let mut metadata = Metadata::of(root)?;
        let labels = metadata.labels.entries().map(|(key, value)| (key.as_str(), value));
        metadata.labels = labels.chain([(Self::NAME_LABEL, &metadata.name)]).collect();
        Ok(Self { metadata })
    }
}
