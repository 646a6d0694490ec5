//! PersistentVolumeClaims, and whether they are being deleted.

use super::source::{Source, SourceSpec};
use super::{Fields, Malformed, PersistentVolume};
use crate::api::SourceId;

/// A PersistentVolumeClaim.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PersistentVolumeClaim {
    /// `metadata.namespace`
    pub namespace: String,
    /// `metadata.name`
    pub name: String,
    /// Whether `metadata.deletionTimestamp` is set. A finalizer then keeps the claim until no pod uses it.
    pub is_being_deleted: bool,
    /// Whether none of `spec.accessModes` is for several nodes.
    pub is_exclusive: bool,
}

impl PersistentVolumeClaim {
    /// `namespace/name`
    pub fn full_name(&self) -> String {
        format!("{}/{}", self.namespace, self.name)
    }
}

impl Source for PersistentVolumeClaim {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::PersistentVolumeClaims,
        kind: "PersistentVolumeClaim",
        resource: "persistentvolumeclaims",
        ..PersistentVolume::SPEC
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let metadata = root.object("metadata")?;
        let modes = root.object_or_empty("spec")?.strings("accessModes")?;
        Ok(Self {
            namespace: metadata.str("namespace")?.to_owned(),
            name: metadata.str("name")?.to_owned(),
            is_being_deleted: metadata.optional_time("deletionTimestamp")?.is_some(),
            is_exclusive: !modes.iter().any(|mode| matches!(mode.as_str(), "ReadWriteMany" | "ReadOnlyMany")),
        })
    }
}
