//! Namespaces, whose labels decide which admission webhooks and which Pod Security level apply.

use jiff::Timestamp;

use super::node::minor_version;
use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Listed, Malformed, Metadata, SecurityLevel, SecurityPolicy};
use crate::api::SourceId;

const ENFORCE: &str = "pod-security.kubernetes.io/enforce";
const ENFORCE_VERSION: &str = "pod-security.kubernetes.io/enforce-version";

/// A Namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Namespace {
    /// Name and labels.
    pub metadata: Metadata,
    /// The Pod Security policy in its labels, unless that is `privileged`.
    pub enforces: Option<SecurityPolicy>,
    /// A time since which those labels have not changed, if `metadata.managedFields` shows one.
    pub enforced_at: Option<Timestamp>,
}

impl Namespace {
    /// The label that the API server sets to the name of each namespace.
    pub const NAME_LABEL: &'static str = "kubernetes.io/metadata.name";
}

impl Listed<Namespace> {
    /// The namespace of this name, unless it is missing or malformed.
    pub fn named(&self, name: &str) -> Option<&Namespace> {
        self.find_by_name(name, |namespace| &namespace.metadata.name)
    }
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
        let mut metadata = Metadata::decode(root)?;
        let labels = metadata.labels.entries().map(|(key, value)| (key.as_str(), value));
        metadata.labels = labels.chain([(Self::NAME_LABEL, &metadata.name)]).collect();
        // Admission treats an invalid level as `restricted`, and an invalid version as `latest`.
        let enforces =
            metadata.labels.get(ENFORCE).filter(|level| *level != "privileged").map(|level| SecurityPolicy {
                level: level.parse().unwrap_or(SecurityLevel::Restricted),
                version: metadata.labels.get(ENFORCE_VERSION).and_then(|version| minor_version(version)),
            });
        Ok(Self { metadata, enforces, enforced_at: enforced_at(&root.object("metadata")?)? })
    }
}

/// The last write by a manager of the labels that set the policy.
fn enforced_at(metadata: &Fields<'_>) -> Result<Option<Timestamp>, Malformed> {
    let mut last = None;
    for entry in metadata.objects("managedFields")? {
        let Some(fields) = entry.optional_object("fieldsV1")? else { continue };
        let Some(owned) = fields.optional_object("f:metadata")? else { continue };
        let Some(labels) = owned.optional_object("f:labels")? else { continue };
        if labels.has_any_object(&[&format!("f:{ENFORCE}"), &format!("f:{ENFORCE_VERSION}")])? {
            last = last.max(entry.optional_time("time")?);
        }
    }
    Ok(last)
}
