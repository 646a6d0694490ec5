//! The binding of the admission policy that keeps pods from being scheduled during a shutdown.

use jiff::Timestamp;

use super::{Facts, Fields, Malformed, Metadata};
use crate::api::names;

/// The ValidatingAdmissionPolicyBinding [`names::SHUTDOWN_POLICY`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShutdownPolicy {
    /// `metadata.uid`
    pub uid: String,
    /// `metadata.resourceVersion`
    pub resource_version: String,
    /// The start time of the shutdown that wrote it last.
    pub since: Option<Timestamp>,
    /// Whether it has `spec.paramRef`, without which the start cannot release only some pods.
    pub has_parameter: bool,
}

impl ShutdownPolicy {
    /// Decodes the binding.
    /// Fails if its metadata is invalid.
    pub fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let Metadata { uid, resource_version, annotations, .. } = Metadata::decode(root)?;
        let since = annotations.get(names::ANNOTATION_SHUTDOWN).and_then(|time| time.parse().ok());
        let has_parameter = root.object_or_empty("spec")?.optional_object("paramRef")?.is_some();
        Ok(Self { uid, resource_version, since, has_parameter })
    }
}

impl Facts {
    /// The time that the policy expects in a Binding and in a release, for the shutdown that began at `since`. It is an
    /// earlier one if a repeated command has ended before it wrote the policy.
    pub fn since_of_policy(&self, since: Timestamp) -> Timestamp {
        self.shutdown_policy.known().and_then(|policy| policy.since).map_or(since, |written| written.min(since))
    }
}
